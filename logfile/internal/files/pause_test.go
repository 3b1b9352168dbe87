package files

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestRotationsDuringAPause(t *testing.T) {
	t.Parallel()
	const xz = "\xfd7zXZ\x00\n"
	old, rest, between, fresh := requests(100, 120), requests(120, 123), requests(123, 134), requests(134, 138)
	for name, c := range map[string]struct {
		before, moved string            // the text of web1.log at the pause, and its name afterwards
		others        map[string]string // written during the pause
		want, gap     string
	}{
		"numbers": {old, "web1_0301.log", map[string]string{"web1_0302.log": between}, between, ""},
		"plain and gzip": {old, "web1_0301.log", map[string]string{
			"web1_0302.log": between, "web1_0302.log.gz": gzipped(t, between),
		}, between, ""},
		"lumberjack": {old, "web1-2026-03-01T10-00-00.000-size.log.gz", map[string]string{
			"web1-2026-03-02T10-00-00.000-time.log.gz": gzipped(t, between), "error.log": "no request\n", "shop.log": requests(0, 130),
		}, between, ""},
		"words":           {old, "monday", map[string]string{"tuesday": between}, "", "tuesday"},
		"another site":    {old, "web1_0301.log", map[string]string{"web2_0302.log": between}, "", "web2_0302.log"},
		"older requests":  {old, "web1_0301.log", map[string]string{"web1_8080.log": requests(0, 130)}, "", "web1_8080.log"},
		"newer requests":  {old, "web1_0301.log", map[string]string{"web1_8080.log": requests(125, 140)}, "", "web1_8080.log"},
		"a busy neighbor": {old, "web1_0301.log", map[string]string{"shop.log": requests(125, 140)}, "", ""},
		"numbers and xz":  {old, "web1_0301.log", map[string]string{"web1_0302.log.xz": xz}, "", "web1_0302.log.xz"},
		"xz in between":   {old, "web1.log.2", map[string]string{"web1.log.1.xz": xz}, "", "web1.log.1.xz"},
		"known names":     {old, "web1.log.1", map[string]string{"web1_8080.log": between}, "", ""},
		"empty, then xz":  {"", "web1.log.2", map[string]string{"web1.log.1.xz": xz}, "", "web1.log.1.xz"},
		"empty, then zip": {"", "web1.log.2", map[string]string{"web1.log.1.zip": "PK\x03\x04\n"}, "", "web1.log.1.zip"},
		"empty, numbers":  {"", "web1_0301.log", map[string]string{"web1_0302.log": between, "shop.log": between}, "", "web1_0302.log"},
	} {
		for _, pause := range []string{"stop", "stall"} {
			t.Run(name+"/"+pause, func(t *testing.T) {
				path := write(t, "web1.log", c.before)
				beside := func(name string) string { return filepath.Join(filepath.Dir(path), name) }
				appendTo(t, beside("web1_0228.log"), requests(0, 100))
				appendTo(t, beside("web1.log.9.xz"), xz)
				for _, name := range []string{"web1.log", "web1_0228.log", "web1.log.9.xz"} {
					must(t, os.Chtimes(beside(name), time.Time{}, time.Now().Add(-time.Second)))
				}
				r := newReader(t, path)
				r.expect(c.before)
				if r.now = r.now.Add(2 * stall); pause == "stop" {
					r.stop()
				}
				want := c.before
				if want != "" {
					want += rest
					appendTo(t, path, rest)
				}
				must(t, os.Rename(path, beside(c.moved)))
				appendTo(t, path, fresh)
				if filepath.Ext(c.moved) == ".gz" {
					must(t, os.Rename(write(t, "x", gzipped(t, want)), beside(c.moved)))
				}
				for name, text := range c.others {
					appendTo(t, beside(name), text)
				}
				r.poll(1, true) // the files in between are found, but not yet read
				r.stop()
				r.expect(want + c.want + fresh)
				if c.want != "" {
					r.expectNotice("is counted as a rotated file of")
				}
				if c.gap == "" {
					r.expectWarnings()
				} else {
					r.expectWarnings(c.gap)
				}
			})
		}
	}
}

func TestFileInBetweenIsRemovedBeforeItIsRead(t *testing.T) {
	path := write(t, "access.log", requests(0, 20))
	must(t, os.Chtimes(path, time.Time{}, time.Now().Add(-time.Second)))
	r := newReader(t, path)
	r.expect(requests(0, 20))
	r.stop()
	appendTo(t, path, requests(20, 25))
	must(t, os.Rename(path, path+"_1"))
	appendTo(t, path+"_2", requests(25, 30))
	r.poll(1, true)
	r.stop()
	must(t, os.Remove(path+"_2"))
	r.expect(requests(0, 25))
	r.expectWarnings("access.log_2")
}

func TestFileInBetweenWithoutTimesIsReported(t *testing.T) {
	for moved, between := range map[string]string{"@400000006b3a1f2c0a1b2c3d.s": "@400000006b3a2e9d1ffe03a4.s", "monday": "tuesday"} {
		path := write(t, "current", "a\n")
		must(t, os.Chtimes(path, time.Time{}, time.Now().Add(-time.Second)))
		r := newReader(t, path)
		r.format = wholeLines
		r.catchUp()
		r.stop()
		must(t, os.Rename(path, filepath.Join(filepath.Dir(path), moved)))
		appendTo(t, filepath.Join(filepath.Dir(path), between), "b\n")
		appendTo(t, path, "c\n")
		r.catchUp()
		r.expectWarnings(between)
	}
}
