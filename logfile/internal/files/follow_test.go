package files

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/logtest"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/logfile/internal/lines"
)

// reader drives a follower as a shipper does, with a clock of its own, and with maps in place of the topics.
type reader struct {
	t        *testing.T
	patterns []string
	format   lines.Format
	running  *Follower
	now      time.Time
	saved    map[int][]byte
	views    []lines.Record
	said     []string
	note     func(string, ...any) // may be nil
}

func newReader(t *testing.T, patterns ...string) *reader {
	r := &reader{t: t, patterns: patterns, format: accessLog, now: time.Now(), saved: map[int][]byte{}}
	t.Cleanup(r.stop)
	return r
}

func (r *reader) stop() {
	if r.running != nil {
		r.running.Close()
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
		r.running = newFollower(r.patterns, r.format, saved, func(message string) { r.said = append(r.said, message) })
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

// expect catches up, and compares the requests with those of a log.
func (r *reader) expect(log string) {
	r.t.Helper()
	r.catchUp()
	var got []string
	for _, v := range r.views {
		got = append(got, fmt.Sprintf("%s %s %s", v.Time.Format("02/Jan/2006:15:04:05 -0700"), v.Value, v.Key))
	}
	slices.Sort(got)
	want := referenceRequests(log)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			r.t.Fatalf("request %d of %d/%d is %s, want %s", i+1, len(got), len(want), got[i], want[i])
		}
	}
	if len(got) != len(want) {
		r.t.Fatalf("%d requests, want %d", len(got), len(want))
	}
}

// expectMessages checks that one message has each of the texts, and that there are no others.
func (r *reader) expectMessages(texts ...string) {
	r.t.Helper()
	if !slices.EqualFunc(r.said, texts, strings.Contains) {
		r.t.Errorf("got %q, want %q", r.said, texts)
	}
}

func TestEachLineCountsOnce(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Size[uint64](12, 2000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := logtest.NewServer(t, seed)
			r := newReader(t, filepath.Join(s.Dir, []string{"*.log", "*"}[seed/6%2]))
			s.CatchUp, r.note = r.catchUp, s.Note
			r.poll(1, true)
			busy := 1 + s.Rand.IntN(20) // the server's steps for each of the reader's
			for range 150 {
				s.Step()
				if s.Rand.IntN(busy) > 0 {
					continue
				}
				limit, fate := 1+s.Rand.IntN(40), s.Rand.IntN(8)
				s.Note("poll %d views, commit %t, stop %t", limit, fate != 0, fate < 3)
				if r.poll(limit, fate != 0); fate < 3 {
					r.stop()
				}
			}
			s.Sync()
			r.expect(s.Written.String())
			if bad := r.running.Status().Invalid; bad > 0 {
				t.Errorf("%d lines are not valid: %q", bad, r.said)
			}
		})
	}
}

// TestAnyFileCountsTheSameByteByByte compares a file that grows by a few bytes, with restarts in between, with the file as a whole.
func TestAnyFileCountsTheSameByteByByte(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("../formats/testdata/*.log")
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
		in, err := Snapshot([]string{path}, accessLog)
		must(t, err)
		var want []lines.Record
		bad := int64(0)
		for e, err := range in.Entries() {
			if must(t, err); e.Err == nil {
				want = append(want, e.Record)
			} else if e.Err != lines.ErrSkip { //nolint:errorlint // never wrapped
				bad++
			}
		}
		same := func(a, b lines.Record) bool {
			return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && a.Time.Equal(b.Time)
		}
		if got := r.running.Status().Invalid; len(want) != 5 || !slices.EqualFunc(r.views, want, same) || got != bad {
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
	path := write(t, "access.log", requests(0, 2000)+strings.Repeat("x", 2*lines.MaxLength))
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
			gaps := r.running.Status().Gaps
			r.stop()
			r.expect(c.want)
			r.expectMessages(c.messages...)
			hasGap := len(r.said) > 0 && strings.Contains(r.said[len(r.said)-1], "gap")
			if again := r.running.Status().Gaps; !slices.Equal(again, gaps) || hasGap != (len(gaps) == 1) {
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
	if len(r.views) != 121 || !slices.IsSortedFunc(r.views, func(a, b lines.Record) int { return a.Time.Compare(b.Time) }) {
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
	if r.expect(requests(0, 50)); len(r.running.Status().Problems) != 3 {
		t.Error(r.running.Status().Problems)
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

func TestLinesWithoutTimesKeepTheirOrderAcrossRotations(t *testing.T) {
	path := write(t, "app.log", "one\ntw")
	r := newReader(t, path)
	r.format = wholeLines
	r.catchUp()
	r.stop()
	appendTo(t, path, "o\n")
	must(t, os.Rename(path, path+".2"))
	appendTo(t, path+".1.gz", gzipped(t, "three\n"))
	appendTo(t, path, "four\nfive")
	for i, name := range []string{".1.gz", ".2"} {
		must(t, os.Chtimes(path+name, time.Time{}, time.Now().Add(-time.Duration(1+i)*time.Second)))
	}
	r.catchUp()
	r.now = r.now.Add(quiet)
	r.catchUp()
	appendTo(t, path, "teen\n")
	r.catchUp()
	var got []string
	for _, v := range r.views {
		got = append(got, string(v.Value))
	}
	if strings.Join(got, " ") != "one two three four five teen" {
		t.Errorf("got %q", got)
	}
	r.expectMessages()
}

func TestPollLimitsItsBytes(t *testing.T) {
	const length = maxPollBytes / 32
	r := newReader(t, write(t, "app.log", strings.Repeat(strings.Repeat("x", length)+"\n", 33)))
	r.format = wholeLines
	for _, want := range []int{32, 33} {
		if r.poll(maxViews, true); len(r.views) != want || r.running.Status().CaughtUp != (want == 33) {
			t.Errorf("%d records, want %d; %+v", len(r.views), want, r.running.Status())
		}
	}
}

func TestDamagedPositionIsAnError(t *testing.T) {
	if _, err := Follow(nil, accessLog, map[string][]byte{"import": nil, "7": []byte("{")}, nil, nil); !strings.Contains(fmt.Sprint(err), "position 7") {
		t.Error(err)
	}
}

func TestCheckAcceptsLogsThatAreStarting(t *testing.T) {
	for _, text := range []string{"", "10.0.0.1 - - [01/M", "#Version: 1.0\n", dockerLine("stdout", "starting\n"), gzipMagic} {
		if err := CheckFollowed([]string{write(t, "l", text), filepath.Join(t.TempDir(), "gone*")}, accessLog); err != nil {
			t.Errorf("a log that begins with %q: %v", text, err)
		}
	}
}

// values returns the records of a reader of whole lines, sorted.
func (r *reader) values() string {
	r.catchUp()
	var all []string
	for _, v := range r.views {
		all = append(all, string(v.Value))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestEqualFilesOfTwoDaysBothCount(t *testing.T) {
	for first, second := range map[string]string{
		"job-2026-03-01.log": "job-2026-03-02.log", "job.log.20260301": "job.log.20260302.gz", "10.0.0.1.log": "10.0.0.2.log",
	} {
		dir := filepath.Dir(write(t, first, "a\nb\n"))
		r := newReader(t, filepath.Join(dir, "*"))
		r.format = wholeLines
		r.catchUp()
		appendTo(t, filepath.Join(dir, first+".gz"), gzipped(t, "a\nb\n"))
		if filepath.Ext(second) == ".gz" {
			appendTo(t, filepath.Join(dir, second), gzipped(t, "a\n"))
		} else {
			appendTo(t, filepath.Join(dir, second), "a\n")
		}
		if got := r.values(); got != "a a b" {
			t.Errorf("%s: got %q", second, got)
		}
	}
}

func TestLastingCopyIsReported(t *testing.T) {
	path := write(t, "app.log", "a\n")
	r := newReader(t, path)
	r.format = wholeLines
	r.catchUp()
	appendTo(t, path+".1", "a\n")
	r.catchUp()
	r.expectMessages()
	r.now = r.now.Add(quiet)
	r.catchUp()
	r.expectMessages("app.log.1: not read: it seems to be a copy")
}

func TestHeaderAfterARotationIsNoDoubleCount(t *testing.T) {
	path := write(t, "app.log", "id\n1\n")
	r := newReader(t, path)
	r.format = wholeLines
	r.catchUp()
	must(t, os.Rename(path, path+".1"))
	appendTo(t, path, "id\n")
	if got := r.values(); got != "1 id id" {
		t.Errorf("got %q", got)
	}
	r.expectMessages()
}

func TestNeighborWithARotatedNameIsReported(t *testing.T) {
	path := write(t, "app.log", requests(0, 5))
	r := newReader(t, path)
	r.catchUp()
	for i := range 2 {
		appendTo(t, filepath.Join(filepath.Dir(path), "app.2.log"), requests(10+i, 11+i))
		r.catchUp()
	}
	r.expectNotice("app.2.log is counted as a rotated file")
}

func TestUnfinishedLineWaits(t *testing.T) {
	path := write(t, "app.log", "10%\r50%\r")
	r := newReader(t, path)
	r.format = wholeLines
	r.catchUp()
	appendTo(t, path, "done\nlast")
	if got := r.values(); got != "10%\r50%\rdone" {
		t.Errorf("got %q", got)
	}
	must(t, os.Truncate(path, 0))
	r.catchUp()
	r.expectWarnings("before its line 2 was complete")
}

func TestShortLogIsFoundUnderItsNextName(t *testing.T) {
	for from, to := range map[string]string{
		"app.1.log": "app.2.log.gz", "app-2026-03-01.log": "app-2026-03-01.1.log.gz", "app-20260301.log": "app-20260301.log.1.gz",
		"app-2026-03-02.log": "app-2026-03-02-1.log.gz",
	} {
		path := write(t, from, "a\n")
		r := newReader(t, filepath.Join(filepath.Dir(path), "*"))
		r.format = wholeLines
		r.catchUp()
		r.stop()
		appendTo(t, filepath.Join(filepath.Dir(path), to), gzipped(t, "a\nb\n"))
		must(t, os.Remove(path))
		if got := r.values(); got != "a b" {
			t.Errorf("%s: got %q", to, got)
		}
	}
}

func TestEqualDaysOfOneLogAllCount(t *testing.T) {
	path := write(t, "app.log", "ok\n")
	r := newReader(t, path)
	r.format = wholeLines
	r.catchUp()
	r.stop()
	must(t, os.Rename(path, path+"-20260301"))
	appendTo(t, path+"-20260302", "ok\n")
	appendTo(t, path+"-20260303.gz", gzipped(t, "ok\n"))
	appendTo(t, path, "new\n")
	if got := r.values(); got != "new ok ok ok" {
		t.Errorf("got %q", got)
	}
}
