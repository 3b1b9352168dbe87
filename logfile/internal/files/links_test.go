package files

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// TestEachLineOfDatedFilesCountsOnce has a job that writes a short file a day, which often equals another or its start.
func TestEachLineOfDatedFilesCountsOnce(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Size[uint64](10, 500) {
		random, dir := rand.New(rand.NewPCG(seed, 81)), t.TempDir()
		link, written := filepath.Join(dir, "current"), []string(nil)
		r := newReader(t, []string{link, filepath.Join(dir, "job-*.log")}[seed%2])
		r.format = wholeLines
		for day := range 12 {
			path := filepath.Join(dir, fmt.Sprintf("job-2026-03-%02d.log", 1+day))
			text := []string{"started", "copying", fmt.Sprint("done", random.IntN(2))}[:1+random.IntN(3)]
			appendTo(t, path, strings.Join(text, "\n")+"\n")
			must(t, os.Chtimes(path, time.Time{}, time.Now().Add(time.Duration(day-20)*time.Hour)))
			must(t, os.Symlink(path, link+".new"))
			must(t, os.Rename(link+".new", link))
			if written = append(written, text...); day == 0 || random.IntN(3) == 0 {
				r.catchUp()
			} else if r.stop(); random.IntN(3) == 0 {
				r.poll(1+random.IntN(3), random.IntN(2) == 0)
			}
		}
		if slices.Sort(written); r.values() != strings.Join(written, " ") {
			t.Fatalf("seed %d:\n got %s\nwant %s", seed, r.values(), strings.Join(written, " "))
		}
		r.stop()
	}
}

// TestLinkMovesOnDuringAPause has the layouts of rotatelogs -L and cronolog.
func TestLinkMovesOnDuringAPause(t *testing.T) {
	t.Parallel()
	old, between, fresh := requests(100, 120), requests(120, 130), requests(130, 140)
	for name, c := range map[string]struct{ first, between, last, other, want, gap string }{
		"dates":       {"web1-2026-03-01.log", "web1-2026-03-02.log", "web1-2026-03-03.log", "web2-2026-03-02.log", between, ""},
		"gzip":        {"a9", "a10.gz", "a11", "b10", between, ""},
		"directories": {"2026/12/31/web1.log", "2027/01/01/web1.log", "2027/01/02/web1.log", "2027/01/01/error.log", between, ""},
		"and size":    {"a-01.log", "a-02.log.1", "a-03.log", "error.log.1", between, ""},
		"same hour":   {"0301-10.log", "0301-11.log", "0302-10.log", "error.log", "", "0301-11.log"},
		"words":       {"monday", "tuesday", "wednesday", "error.log", "", "monday to"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, link := t.TempDir(), filepath.Join(t.TempDir(), "current.log")
			put := func(name, text string) string {
				path := filepath.Join(dir, name)
				if filepath.Ext(name) == ".gz" {
					text = gzipped(t, text)
				}
				must(t, os.MkdirAll(filepath.Dir(path), 0o700))
				appendTo(t, path, text)
				return path
			}
			first := put(c.first, old)
			must(t, os.Chtimes(first, time.Time{}, time.Now().Add(-time.Second)))
			must(t, os.Symlink(first, link))
			r := newReader(t, link)
			r.expect(old)
			r.stop()
			put(c.between, between)
			put(c.other, requests(0, 50))
			must(t, os.Remove(link))
			must(t, os.Symlink(filepath.Join(dir, c.last), link))
			if name == "dates" || name == "words" { // the link dangles at first
				r.catchUp()
			}
			put(c.last, fresh)
			r.poll(1, true)
			r.stop()
			r.expect(old + c.want + fresh)
			if c.gap == "" {
				r.expectWarnings()
			} else {
				r.expectWarnings(c.gap)
			}
		})
	}
}

func TestLinksOfTwoSitesLeaveNoGap(t *testing.T) {
	t.Parallel()
	dir, want := t.TempDir(), ""
	r := newReader(t, filepath.Join(dir, "*.log"))
	for day := range 6 {
		for site := range 2 {
			path, text := filepath.Join(dir, fmt.Sprintf("030%d-web%d.txt", day, site)), requests(10*day+5*site, 10*day+5*site+5)
			appendTo(t, path, text)
			must(t, os.Chtimes(path, time.Time{}, time.Now().Add(time.Duration(2*day+site-20)*time.Hour)))
			must(t, os.Symlink(path, filepath.Join(dir, "new")))
			must(t, os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, fmt.Sprint(site, ".log"))))
			if want += text; day < 3 {
				r.catchUp()
			} else {
				r.stop()
			}
		}
	}
	r.expect(want)
	r.expectWarnings()
}
