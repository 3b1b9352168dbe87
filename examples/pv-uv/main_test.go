//go:build examples

package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sort"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstream/weir/examples/pv-uv/internal/traffic"
	"github.com/weirstream/weir/internal/testing/logtest"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

var (
	requests           = logtest.Requests
	write, gzipped     = logtest.Write, logtest.Gzipped
	readFile, appendTo = logtest.ReadFile, logtest.AppendTo
)

// asProgram is the environment variable that makes the test binary run main, which saves a build.
const asProgram = "PV_UV_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	testkit.Overlap()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// command is like exec.Command, but sets asProgram so that os.Args[0] runs the program.
func command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	return cmd
}

// referenceCounts computes the expected output with its own regexp and maps. It shares no code
// with the program.
func referenceCounts(text string) []string {
	pattern := regexp.MustCompile(`^(\S+) \S+ \S[^\[]* \[([^\]]+)\] "(?:[^ "\\]|\\.)+ (?:((?:[^ "\\]|\\.)+)(?: (?:[^ "\\]|\\.)+)?|([^ "\\](?:[^"\\]|\\.)*) HTTP/\S+)" \d{3} (?:\d+|-)(?: .*)?$`)
	type key struct{ window, page string }
	views := map[key]int{}
	visitors := map[key]map[string]bool{}
	for line := range strings.SplitSeq(text, "\n") {
		m := pattern.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		at, err := time.Parse("02/Jan/2006:15:04:05 -0700", m[2])
		if err != nil {
			continue
		}
		page, _, _ := strings.Cut(m[3]+m[4], "?")
		if page == "*" {
			page = "/*"
		}
		for _, p := range []string{page, "*"} {
			k := key{at.UTC().Truncate(time.Minute).Format("2006-01-02T15:04:05Z"), p}
			views[k]++
			if visitors[k] == nil {
				visitors[k] = map[string]bool{}
			}
			visitors[k][m[1]] = true
		}
	}
	keys := make([]key, 0, len(views))
	for k := range views {
		keys = append(keys, k)
	}
	sort.Slice(keys, func(i, j int) bool {
		if keys[i].window != keys[j].window {
			return keys[i].window < keys[j].window
		}
		return keys[i].page < keys[j].page
	})
	var lines []string
	for _, k := range keys {
		var b strings.Builder
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false)
		if err := enc.Encode(map[string]any{"window": k.window, "page": k.page, "pv": views[k], "uv": len(visitors[k])}); err != nil {
			panic(err)
		}
		lines = append(lines, canonical(b.String()))
	}
	return lines
}

// canonical sorts the fields of a JSON line, so that only the values are compared.
func canonical(line string) string {
	var v map[string]any
	if err := json.Unmarshal([]byte(line), &v); err != nil {
		return "not JSON: " + line
	}
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

func canonicalLines(out string) []string {
	var lines []string
	for line := range strings.Lines(out) {
		lines = append(lines, canonical(line))
	}
	return lines
}

func compare(t *testing.T, want, got []string) {
	t.Helper()
	for i := range max(len(want), len(got)) {
		w, g := at(want, i), at(got, i)
		if w != g {
			t.Fatalf("line %d of %d/%d:\n got %s\nwant %s", i+1, len(got), len(want), g, w)
		}
	}
}

func at(lines []string, i int) string {
	if i < len(lines) {
		return lines[i]
	}
	return "(nothing)"
}

// seededLog returns a log with the quirks of real ones: lines out of order, odd targets,
// escapes, bytes that are not UTF-8, HTTP/0.9, broken lines.
func seededLog(lines int) string {
	text, err := io.ReadAll(traffic.Sample(lines))
	if err != nil {
		panic(err)
	}
	return string(text) + strings.Join([]string{
		`\x16\x03\x01 - - - not a request`,
		`1.1.1.1 - - [17/May/2015:10:05:01 +0000] "OPTIONS * HTTP/1.0" 200 -`,
		`1.1.1.2 - bob [17/May/2015:12:05:02 +0200] "GET /old" 404 0`,
		`1.1.1.3 - - [17/May/2015:10:05:03 +0000] "GET /a\"b\\c?q=1 HTTP/1.1" 200 5 "-" "ua"`,
		`1.1.1.3 - - [17/May/2015:10:05:03 +0000] "GET /<b>&amp; HTTP/1.1" 500 5`,
		`2001:db8::1 - - [17/May/2015:10:05:59 +0000] "GET /ü HTTP/1.1" 200 5`,
		`1.1.1.5 - Ada Lovelace [17/May/2015:10:05:03 +0000] "GET /my report.pdf?page=1 HTTP/1.1" 200 5`,
		`1.1.1.4 - - [17/May/2015:10:05:03] "GET /nozone HTTP/1.1" 200 5`,
		`1.1.1.4 - - [17/May/2015:10:05:03 +0000] "GET /status HTTP/1.1" 20 5`,
		`1.1.1.4 - - [17/May/2015:10:05:03 +0000] "-" 408 -`,
		`1.1.1.4 - - [17/May/2015:10:05:03 +0000] "GET /size HTTP/1.1" 200 5x`,
		``,
		`no newline at the end - - -`,
	}, "\n")
}

func count(t *testing.T, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := run(ctx, append([]string{"-once", "-json"}, args...), strings.NewReader(""), &out, &errs); err != nil {
		t.Fatalf("%v\n%s", err, errs.String())
	}
	return out.String(), errs.String()
}

func TestOnceEqualsAnIndependentCount(t *testing.T) {
	t.Parallel()
	text := seededLog(5000)
	out, stderr := count(t, "-input", write(t, "access.log", text), "-data", t.TempDir())
	compare(t, referenceCounts(text), canonicalLines(out))
	if !strings.Contains(stderr, "lines are not valid") {
		t.Errorf("broken lines are not reported: %q", stderr)
	}
}

func TestOnceBeginsWithItsResults(t *testing.T) {
	t.Parallel()
	var terminal sharedBuffer
	must(t, run(t.Context(), []string{"-once", "-data", t.TempDir()}, nil, &terminal, &terminal))
	if text := terminal.String(); !strings.HasPrefix(text, "NEWEST WINDOWS") || !strings.Contains(text, " 0 lines are not valid") {
		t.Error(text)
	}
}

func TestGraceCountsAnOrderedLogAndForgetsOldWindows(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	for i := range 5000 {
		at := time.Date(2015, 5, 17, 0, 0, 7*i, 0, time.UTC).Format("02/Jan/2006:15:04:05 -0700")
		fmt.Fprintf(&log, "1.1.1.%d - - [%s] \"GET /%d HTTP/1.1\" 200 5\n", i%7, at, i%13)
	}
	out, _ := count(t, "-input", write(t, "access.log", log.String()), "-data", t.TempDir(), "-grace", "0s")
	compare(t, referenceCounts(log.String()), canonicalLines(out))

	o := options{window: time.Minute, grace: time.Minute, uv: "exact"}
	n := namesFor(o, input{})
	limited, err := topology(n, o)
	if err != nil {
		t.Fatal(err)
	}
	d, err := streamstest.New(limited)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for minute := range int64(100) {
		if err := streamstest.Input(d, n.views, serde.String(), serde.String()).Pipe("/", "1.1.1.1", minute*60_000); err != nil {
			t.Fatal(err)
		}
	}
	store, err := streamstest.Window(d, "pv-uv", serde.String(), serde.JSON[pageCounts]())
	if err != nil {
		t.Fatal(err)
	}
	rows := 0
	for range store.FetchAll(0, 100*60_000, statestore.Ascending) {
		rows++
	}
	if rows != 4 {
		t.Errorf("the store has %d rows, want the page and the total of two windows", rows)
	}
}

func TestSecondRunFeedsNothingAndPrintsTheSameCounts(t *testing.T) {
	t.Parallel()
	input, data := write(t, "access.log", seededLog(2000)), t.TempDir()
	first, _ := count(t, "-input", input, "-data", data)
	second, _ := count(t, "-input", input, "-data", data)
	compare(t, canonicalLines(first), canonicalLines(second))
	other, _ := count(t, "-input", input, "-data", data, "-window", "1h", "-uv", "hll")
	if strings.Contains(other, "10:05:00Z") {
		t.Error("another window got the counts of the first")
	}
}

// tarred returns a tar archive that contains the log.
func tarred(t *testing.T, text string) string {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	if err := w.WriteHeader(&tar.Header{Name: "access.log", Mode: 0o600, Size: int64(len(text))}); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(w, text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// TestLogTruncatedWhileWritten checks that a log with zero bytes in place of its earlier lines is not taken for an archive.
func TestLogTruncatedWhileWritten(t *testing.T) {
	t.Parallel()
	text := seededLog(1000)
	out, _ := count(t, "-input", write(t, "access.log", strings.Repeat("\x00", 4096)+"\n"+text), "-data", t.TempDir())
	compare(t, referenceCounts(text), canonicalLines(out))
}

func TestGzipAndStandardInputCountTheSame(t *testing.T) {
	t.Parallel()
	text := seededLog(1000)
	out, _ := count(t, "-input", write(t, "access.log.gz", gzipped(t, text)), "-data", t.TempDir())
	compare(t, referenceCounts(text), canonicalLines(out))
	var piped, errs bytes.Buffer
	if err := run(t.Context(), []string{"-once", "-json", "-input", "-", "-data", t.TempDir()}, strings.NewReader(text), &piped, &errs); err != nil {
		t.Fatal(err)
	}
	compare(t, referenceCounts(text), canonicalLines(piped.String()))
}

// TestCancelWhileInputIsIdle cancels the program while it waits for the next line.
func TestCancelWhileInputIsIdle(t *testing.T) {
	for _, mode := range []string{"-once", "-http=off"} {
		ctx, cancel := context.WithCancel(t.Context())
		lines, in := io.Pipe()
		counts, out := io.Pipe()
		done := make(chan error, 1)
		go func() {
			err := run(ctx, []string{mode, "-json", "-input", "-", "-data", t.TempDir()}, lines, out, io.Discard)
			_ = out.Close()
			done <- err
		}()
		if _, err := io.WriteString(in, seededLog(10)); err != nil {
			t.Fatal(err)
		}
		if mode != "-once" {
			if _, err := counts.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
		}
		cancel()
		_, _ = io.Copy(io.Discard, counts)
		if err := <-done; err != nil {
			t.Errorf("%s: %v", mode, err)
		}
	}
}

func TestBytesThatAreNotUTF8AreShownAsHex(t *testing.T) {
	t.Parallel()
	text := "1.1.1.1 - - [17/May/2015:10:05:01 +0000] \"GET /\xff\xfe HTTP/1.0\" 200 1\n"
	out, _ := count(t, "-input", write(t, "l", text), "-data", t.TempDir())
	if !strings.Contains(out, `"page":"/\\xFF\\xFE"`) {
		t.Errorf("got %s", out)
	}
}

func TestBadInputIsReportedAndWritesNothing(t *testing.T) {
	whole := []byte(gzipped(t, seededLog(2000)))
	flipped := bytes.Clone(whole)
	flipped[len(flipped)/2] ^= 0xff
	const packed = "it is binary; extract it if it is an archive, or specify a log"
	archived := tarred(t, seededLog(2000))
	var stored bytes.Buffer
	z := zip.NewWriter(&stored)
	f, err := z.CreateHeader(&zip.FileHeader{Name: "access.log", Method: zip.Store})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(f, seededLog(2000)); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, input, want string }{
		{"missing", filepath.Join(t.TempDir(), "gone.log"), "no such file"},
		{"a directory", t.TempDir(), "is a directory"},
		{"empty", write(t, "l", ""), "it is empty"},
		{"binary", write(t, "l", "\x7fELF\x00\x00\x01"), packed},
		{"a tar archive", write(t, "l.tar", archived), packed},
		{"a gzipped tar archive", write(t, "l.tgz", gzipped(t, archived)), packed},
		{"a stored zip archive", write(t, "l.zip", stored.String()), packed},
		{"UTF-16", write(t, "l", "\xff\xfe1\x00.\x001\x00"), "it is UTF-16; save it as UTF-8"},
		{"UTF-16 without a BOM", write(t, "l", "1\x00.\x001\x00"), "specify a log in UTF-8"},
		{"no requests", write(t, "l", "#Version: 1.0\n\n"), "it has only blank or skipped lines"},
		{"another format", write(t, "l", "\nInvoice;Amount\n1;2\n"), `line 2, "Invoice;Amount": it has no time like [17/May/2015:10:05:03 +0000]; supported formats: the common`},
		{"short gzip", write(t, "l.gz", string(whole[:len(whole)/2])), "is truncated"},
		{"short gzip header", write(t, "l.gz", string(whole[:5])), "is truncated"},
		{"damaged gzip", write(t, "l.gz", string(flipped)), "is corrupt"},
	} {
		t.Run(c.name, func(t *testing.T) {
			data := filepath.Join(t.TempDir(), "data")
			err := run(t.Context(), []string{"-once", "-input", c.input, "-data", data}, strings.NewReader(""), io.Discard, io.Discard)
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.input) {
				t.Errorf("error %v, want %q with the name of the file", err, c.want)
			}
			if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
				t.Error("something was written")
			}
		})
	}
}

func TestInvalidFlagsAreRejected(t *testing.T) {
	for _, args := range [][]string{
		{"-window", "0s"},
		{"-window", "1ns"},
		{"-grace", "-1s"},
		{"-grace", "long"},
		{"-uv", "guess"},
		{"-guarantee", "exactly_once"},
		{"access.log"},
		{"-nope"},
		{"-join"},
		{"-beacon", "127.0.0.1:0", "-once"},
		{"-beacon", "127.0.0.1:0", "-input", "-"},
		{"-origins", "https://example.com"},
		{"-zone", "Mars/Olympus"},
		{"-zone", "Local"},
		{"-zone", ""},
	} {
		if err := run(t.Context(), args, strings.NewReader(""), io.Discard, io.Discard); err == nil {
			t.Errorf("%q was accepted", args)
		}
	}
}

// TestClosedOutputPipe checks that the program exits cleanly when its reader exits, because it has to leave its group.
func TestClosedOutputPipe(t *testing.T) {
	t.Parallel()
	cmd := command("sh", "-c", `{ "$0" -json -http off -data "$1"; echo ended with $? >&2; } | head -n 1`, os.Args[0], t.TempDir())
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if out, err := cmd.Output(); err != nil || bytes.Count(out, []byte("\n")) != 1 {
		t.Errorf("%v, %s", err, out)
	}
	if !strings.HasSuffix(stderr.String(), "ended with 0\n") || strings.Contains(stderr.String(), "broken pipe") {
		t.Error(stderr.String())
	}
}

// TestGuaranteesHoldAfterKill kills the program between its first and last commit and runs it
// again. With exactly-once, the counts equal those of an uninterrupted run. With at-least-once,
// no line is lost, unique visitors are exact, and views are never too low.
func TestGuaranteesHoldAfterKill(t *testing.T) {
	t.Parallel()
	text := seededLog(4000)
	input := write(t, "access.log", text)
	want := referenceCounts(text)
	for guarantee, check := range map[string]func(*testing.T, []string, []string){"exactly_once_v2": compare, "at_least_once": checkAtLeastOnce} {
		for seed := range testkit.Size[uint64](1, 2) {
			t.Run(guarantee, func(t *testing.T) {
				t.Parallel()
				check(t, want, killAndRerun(t, seed, "-once", "-json", "-input", input, "-data", t.TempDir(), "-guarantee", guarantee))
			})
		}
	}
}

func killAndRerun(t *testing.T, seed uint64, args ...string) []string {
	t.Helper()
	after := 400*time.Millisecond + time.Duration(rand.New(rand.NewPCG(seed, 3)).IntN(1200))*time.Millisecond
	killed := command(os.Args[0], append(args, "-rate", "2000")...)
	if err := killed.Start(); err != nil {
		t.Fatal(err)
	}
	timer := time.AfterFunc(after, func() { _ = killed.Process.Signal(syscall.SIGKILL) })
	err := killed.Wait()
	if timer.Stop(); err == nil {
		t.Fatalf("seed %d: the run was over before the kill after %s", seed, after)
	}
	out, err := command(os.Args[0], args...).Output()
	if err != nil {
		t.Fatalf("seed %d: the second run: %v", seed, err)
	}
	return canonicalLines(string(out))
}

func checkAtLeastOnce(t *testing.T, want, got []string) {
	t.Helper()
	type line struct {
		Window, Page string
		PV, UV       int
	}
	parse := func(text string) (l line) {
		if err := json.Unmarshal([]byte(text), &l); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		return l
	}
	if len(want) != len(got) {
		t.Fatalf("%d lines, want %d", len(got), len(want))
	}
	for i := range want {
		w, g := parse(want[i]), parse(got[i])
		if w.Window != g.Window || w.Page != g.Page || w.UV != g.UV || g.PV < w.PV {
			t.Errorf("got %+v, uninterrupted run has %+v", g, w)
		}
	}
}
