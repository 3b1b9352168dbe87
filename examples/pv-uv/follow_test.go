//go:build examples

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// reader drives a follower as the feeder does, with a clock of its own, and with maps in place of the topics.
type reader struct {
	t        *testing.T
	patterns []string
	running  *follower
	now      time.Time
	saved    map[int][]byte
	views    []view
	said     []string
	note     func(string, ...any) // may be nil
}

func newReader(t *testing.T, patterns ...string) *reader {
	r := &reader{t: t, patterns: patterns, now: time.Now(), saved: map[int][]byte{}}
	t.Cleanup(r.stop)
	return r
}

func (r *reader) stop() {
	if r.running != nil {
		r.running.close()
		r.running = nil
	}
}

// poll starts the follower if it is stopped. Without commit, it crashes before its transaction ends.
func (r *reader) poll(limit int, commit bool) {
	if r.running == nil {
		saved := map[int]position{}
		for id, text := range r.saved {
			var p position
			if err := json.Unmarshal(text, &p); err != nil {
				r.t.Fatal(err)
			}
			saved[id] = p
		}
		r.running = newFollower(r.patterns, saved, func(message string) { r.said = append(r.said, message) })
	}
	r.now = r.now.Add(400 * time.Millisecond)
	views, positions := r.running.poll(r.now, limit)
	if !commit {
		r.stop()
		return
	}
	r.views = append(r.views, views...)
	for _, p := range positions {
		r.saved[p.ID], _ = json.Marshal(p)
		if r.note != nil {
			r.note("  log %d is in %s, at %d, gone %t", p.ID, filepath.Base(p.Path), p.Offset, p.Gone)
		}
	}
}

// catchUp polls for longer than a file takes to settle.
func (r *reader) catchUp() {
	for range 5 {
		r.poll(maxViews, true)
	}
}

// expect catches up, and compares the counts with those of a log.
func (r *reader) expect(log string) {
	r.t.Helper()
	r.catchUp()
	var got strings.Builder
	for _, v := range r.views {
		fmt.Fprintf(&got, "%s - - [%s] \"GET %s HTTP/1.1\" 200 1\n", v.visitor, v.at.Format("02/Jan/2006:15:04:05 -0700"), v.page)
	}
	compare(r.t, referenceCounts(strings.NewReplacer("\r", "", "\uFEFF", "").Replace(log)), referenceCounts(got.String()))
}

// expectMessages checks that one message has each of the texts, and that there are no others.
func (r *reader) expectMessages(texts ...string) {
	r.t.Helper()
	if !slices.EqualFunc(r.said, texts, strings.Contains) {
		r.t.Errorf("got %q, want %q", r.said, texts)
	}
}

// requests returns the lines with the numbers from up to to.
func requests(from, to int) (text string) {
	for n := from; n < to; n++ {
		text += request(n, fmt.Sprint("/", n))
	}
	return text
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestEachLineCountsOnce(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Size[uint64](12, 2000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newServer(t, seed)
			r := newReader(t, filepath.Join(s.dir, []string{"*.log", "*"}[seed/6%2]))
			s.catchUp, r.note = r.catchUp, s.note
			r.poll(1, true)
			busy := 1 + s.rng.IntN(20) // the server's steps for each of the reader's
			for range 150 {
				s.step()
				if s.rng.IntN(busy) > 0 {
					continue
				}
				limit, fate := 1+s.rng.IntN(40), s.rng.IntN(8)
				s.note("poll %d views, commit %t, stop %t", limit, fate != 0, fate < 3)
				if r.poll(limit, fate != 0); fate < 3 {
					r.stop()
				}
			}
			s.sync()
			r.expect(s.written.String())
			if bad := r.running.status().Bad; bad > 0 {
				t.Errorf("%d lines are not valid: %q", bad, r.said)
			}
		})
	}
}

// TestAnyFileCountsTheSameByteByByte compares a file that grows by a few bytes, with restarts in between, with the file as a whole.
func TestAnyFileCountsTheSameByteByByte(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("testdata/*.log")
	must(t, err)
	texts := map[string]string{
		"gzip":            gzipped(t, "\uFEFF"+requests(0, 3)) + gzipped(t, strings.TrimSpace(requests(3, 5))),
		"CRLF and a BOM":  "\uFEFF" + strings.TrimSpace(strings.ReplaceAll(requests(0, 5), "\n", "\r\n")),
		"zeros":           strings.Repeat("\x00", 1500) + requests(0, 5),
		"W3C, page last":  "#Fields: date time c-ip cs-uri-stem\n" + strings.Repeat("2026-03-01 10:00:00 10.0.0.1 /about\n", 5),
		"no last newline": strings.TrimSpace(requests(0, 5)),
	}
	for _, path := range paths {
		texts[path] = readFile(t, path)
	}
	for name, text := range texts {
		path := write(t, "access.log", "")
		r := newReader(t, path)
		for i, piece := range slices.Collect(slices.Chunk([]byte(text), testkit.Size(5, 1))) {
			appendTo(t, path, string(piece))
			r.now = time.Now()
			r.poll(maxViews, true)
			if i%7 == 0 {
				r.stop()
			}
		}
		r.catchUp()
		in, err := filesAsTheyAre([]string{path})
		must(t, err)
		var want []view
		bad := int64(0)
		for e, err := range in.entries(t.Context()) {
			if must(t, err); e.err == nil {
				want = append(want, e.view)
			} else if e.err != errDirective { //nolint:errorlint // never wrapped
				bad++
			}
		}
		same := func(a, b view) bool { return a.page == b.page && a.visitor == b.visitor && a.at.Equal(b.at) }
		if got := r.running.status().Bad; len(want) != 5 || !slices.EqualFunc(r.views, want, same) || got != bad {
			t.Errorf("%s: %d invalid lines, want %d\n got %v\nwant %v", name, got, bad, r.views, want)
		}
	}
}

func TestLastW3CColumnCountsWhenTheFileIsIdle(t *testing.T) {
	r := newReader(t, write(t, "iis.log", "#Fields: date time c-ip cs-uri-stem\n2026-03-01 10:00:00 10.0.0.0 /0"))
	r.expect("")
	r.now = r.now.Add(quiet)
	r.expect(requests(0, 1))
}

func TestLongLinesAndLargeFiles(t *testing.T) {
	t.Parallel()
	path := write(t, "access.log", requests(0, 2000)+strings.Repeat("x", 2*maxLine))
	r := newReader(t, path)
	r.poll(1500, true)
	r.stop()
	appendTo(t, path, "x\n"+requests(2000, 2100))
	appendTo(t, path+".1.gz", gzipped(t, readFile(t, path)))
	must(t, os.Remove(path))
	appendTo(t, path, "")
	r.expect(requests(0, 2100))
	r.expectMessages("access.log.1.gz: not counted: line 2001")
}

func TestRotations(t *testing.T) {
	old, missed, fresh := requests(0, 50), requests(50, 60), requests(60, 130)
	for name, c := range map[string]struct {
		rotate   func(t *testing.T, r *reader, path string)
		want     string
		messages []string
	}{
		"truncated during a stop": {func(t *testing.T, r *reader, path string) {
			r.stop()
			appendTo(t, path, missed)
			must(t, os.WriteFile(path, []byte(fresh), 0o600))
		}, old + fresh, []string{"access.log was truncated or removed while it was not being read; any lines after its line 50"}},
		"truncated during a stall": {func(t *testing.T, r *reader, path string) {
			r.now = r.now.Add(time.Minute)
			must(t, os.WriteFile(path, []byte(fresh), 0o600))
		}, old + fresh, []string{"possible gap"}},
		"truncated while followed": {func(t *testing.T, _ *reader, path string) {
			must(t, os.WriteFile(path, []byte(fresh), 0o600))
		}, old + fresh, []string{"it had been read to its end"}},
		"truncated under a writer that does not append": {func(t *testing.T, _ *reader, path string) {
			appendTo(t, path+".1", old+missed)
			must(t, os.WriteFile(path, []byte(strings.Repeat("\x00", len(old+missed))+fresh), 0o600))
		}, old + missed + fresh, nil},
		"rotated twice during a stop": {func(t *testing.T, r *reader, path string) {
			r.stop()
			appendTo(t, path+"-20260301.gz", gzipped(t, old+missed))
			appendTo(t, path+"-20260302", requests(60, 70))
			must(t, os.WriteFile(path, []byte(requests(70, 130)), 0o600))
		}, old + missed + fresh, nil},
		"given any name during a stop": {func(t *testing.T, r *reader, path string) {
			r.stop()
			appendTo(t, path, missed)
			must(t, os.Rename(path, filepath.Join(filepath.Dir(path), "monday")))
			appendTo(t, path, fresh)
		}, old + missed + fresh, nil},
		"moved to another directory": {func(t *testing.T, r *reader, path string) {
			moved := filepath.Join(t.TempDir(), "old")
			must(t, os.Rename(path, moved))
			appendTo(t, path, fresh)
			r.catchUp()
			appendTo(t, moved, missed)
			r.catchUp()
			r.now = r.now.Add(quiet)
			if r.catchUp(); len(r.running.files) != 2 {
				t.Errorf("%d files are open", len(r.running.files))
			}
		}, old + missed + fresh, nil},
		"replaced by a longer copy": {func(t *testing.T, _ *reader, path string) {
			must(t, os.Rename(write(t, "new", old+fresh), path))
		}, old + fresh, nil},
		"away during a stop": {func(t *testing.T, r *reader, path string) {
			r.stop()
			must(t, os.Remove(path))
			r.catchUp()
			appendTo(t, path, old+fresh)
		}, old + fresh, []string{"there is no such file yet", "possible gap", "no lines are missing"}},
		"an old file is deleted during a stop": {func(t *testing.T, r *reader, path string) {
			must(t, os.Rename(path, path+".1"))
			appendTo(t, path, fresh)
			r.now = r.now.Add(quiet)
			r.catchUp()
			r.stop()
			must(t, os.Remove(path+".1"))
			must(t, os.Remove(path+".7.gz"))
		}, old + fresh, nil},
	} {
		t.Run(name, func(t *testing.T) {
			path := write(t, "access.log", old)
			appendTo(t, path+".7.gz", gzipped(t, requests(200, 210))) // rotated before the first run
			r := newReader(t, path)
			r.expect(old)
			c.rotate(t, r, path)
			r.expect(c.want)
			gaps := r.running.status().Gaps
			r.stop()
			r.expect(c.want)
			r.expectMessages(c.messages...)
			hasGap := len(r.said) > 0 && strings.Contains(r.said[len(r.said)-1], "gap")
			if again := r.running.status().Gaps; !slices.Equal(again, gaps) || hasGap != (len(gaps) == 1) {
				t.Errorf("gaps %q, and after a restart %q", gaps, again)
			}
		})
	}
}

func TestLinkIsFollowedToItsRotatedFiles(t *testing.T) {
	target, link := write(t, "0.log", requests(0, 2)), filepath.Join(t.TempDir(), "web.log")
	must(t, os.Symlink(target, link))
	r := newReader(t, filepath.Join(filepath.Dir(link), "*.log"), target)
	r.expect(requests(0, 2))
	r.stop()
	must(t, os.Rename(target, target+".20260301-100000"))
	appendTo(t, target+".20260301-110000", requests(2, 4))
	appendTo(t, target, requests(4, 6))
	r.expect(requests(0, 6))
}

func TestEqualFilesOfTwoSitesBothCount(t *testing.T) {
	r := newReader(t, write(t, "a.log", requests(0, 30)), write(t, "b.log", requests(0, 30)))
	r.expect(requests(0, 30) + requests(0, 30))
	r.stop()
	r.expect(requests(0, 30) + requests(0, 30))
}

func TestFilesAreMergedByTime(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.log": requests(40, 80), "a.log.1": strings.TrimSpace(requests(0, 40)), "b.log": requests(20, 60), "idle.log": requests(0, 1),
	} {
		appendTo(t, filepath.Join(dir, name), text)
	}
	r := newReader(t, filepath.Join(dir, "*"))
	for range 20 {
		r.poll(7, true)
	}
	if len(r.views) != 121 || !slices.IsSortedFunc(r.views, func(a, b view) int { return a.at.Compare(b.at) }) {
		t.Errorf("%d views: %v", len(r.views), r.views)
	}
}

func TestUnreadableFilesAreReportedOnce(t *testing.T) {
	dir, packed := t.TempDir(), gzipped(t, requests(0, 50))
	files := map[string][2]string{
		"a.gz": {packed[:len(packed)/2], "a.gz: not read: the gzip stream is truncated"},
		"b.gz": {packed[:len(packed)-8] + "12345678", "b.gz: not read: the gzip stream is corrupt"},
		"c":    {"\xff\xfe1\x00.\x00", "c: not read: it is UTF-16"},
		"d.xz": {"\xfd7zXZ\x00\n", "d.xz: not read: it is binary"},
	}
	var want []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		appendTo(t, filepath.Join(dir, name), files[name][0])
		want = append(want, files[name][1])
	}
	r := newReader(t, filepath.Join(dir, "*"))
	r.now = r.now.Add(stall)
	r.expect("")
	r.expectMessages(want...)
	appendTo(t, filepath.Join(dir, "a.gz"), packed[len(packed)/2:])
	if r.expect(requests(0, 50)); len(r.running.status().Problems) != 3 {
		t.Error(r.running.status().Problems)
	}
}

func TestCarriageReturnsAloneAreReported(t *testing.T) {
	r := newReader(t, write(t, "access.log", strings.ReplaceAll(requests(0, 3), "\n", "\r")))
	r.expect("")
	r.expectMessages("it contains control characters")
}

func TestGzipLogIsTruncatedAndGrows(t *testing.T) {
	path := write(t, "access.log.gz", gzipped(t, requests(0, 5)))
	r := newReader(t, path)
	r.expect(requests(0, 5))
	must(t, os.WriteFile(path, []byte(gzipped(t, requests(5, 50))), 0o600))
	r.expect(requests(0, 50))
	r.stop()
	appendTo(t, path, gzipped(t, requests(50, 60)))
	r.expect(requests(0, 60))
}
