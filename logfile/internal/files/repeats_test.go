package files

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// expectWarnings checks that the log and, also after a restart, the status have one lasting warning with each of the texts.
func (r *reader) expectWarnings(texts ...string) {
	r.t.Helper()
	r.stop()
	r.catchUp()
	status := r.running.Status()
	for _, got := range [][]string{slices.Clone(r.said), slices.Concat(status.Gaps, status.Problems)} {
		got = slices.DeleteFunc(got, func(message string) bool { return !strings.HasPrefix(message, "possible") })
		if !slices.EqualFunc(got, texts, strings.Contains) {
			r.t.Errorf("got %q, want %q", got, texts)
		}
	}
}

func TestEditedLogs(t *testing.T) {
	t.Parallel()
	old, fresh, last := requests(0, 200), requests(200, 205), request(199, "/199")
	hidden := strings.ReplaceAll(old, "curl", "-")
	ways := map[string]func(t *testing.T, path, text string){
		"in place": func(t *testing.T, path, text string) { must(t, os.WriteFile(path, []byte(text), 0o600)) },
		"replaced": func(t *testing.T, path, text string) { must(t, os.Rename(write(t, "x", text), path)) },
	}
	for name, c := range map[string]struct{ text, again string }{
		"tail":                 {text: requests(150, 200)},
		"short tail":           {text: requests(198, 200)},
		"one line deleted":     {text: requests(0, 99) + requests(100, 200)},
		"late lines deleted":   {text: requests(0, 190) + requests(192, 198) + last},
		"the middle deleted":   {text: requests(0, 5) + requests(197, 200)},
		"last line deleted":    {text: requests(0, 199)},
		"one line changed":     {text: strings.Replace(old, "curl", "-", 1)},
		"line endings changed": {text: strings.ReplaceAll(old, "\n", "\r\n")},
		"all lines changed":    {hidden, hidden},
		"last lines changed":   {requests(0, 198) + strings.ReplaceAll(requests(198, 200), "curl", "-"), requests(198, 200)},
		"one line left":        {last, last},
	} {
		for way, edit := range ways {
			for _, when := range []string{"running", "stopped"} {
				t.Run(name+"/"+way+"/"+when, func(t *testing.T) {
					path := write(t, "access.log", old)
					r := newReader(t, path)
					if r.expect(old); when == "stopped" {
						r.stop()
					}
					edit(t, path, c.text+fresh)
					r.expect(old + c.again + fresh)
					if warned := r.running.Status().Problems; len(warned) != 1 || strings.Contains(warned[0], "double count") != (c.again != "") {
						t.Errorf("warnings: %q", warned)
					}
					if strings.HasSuffix(strings.ReplaceAll(c.text, "\r", ""), last) && c.again == "" {
						r.expectWarnings()
					}
					r.stop()
					r.expect(old + c.again + fresh)
				})
			}
		}
	}
}

func TestCopiesAndExcerpts(t *testing.T) {
	t.Parallel()
	old, missed, fresh := requests(0, 200), requests(200, 300), requests(300, 305)
	for name, c := range map[string]struct {
		change   func(t *testing.T, r *reader, path string)
		want     string
		warnings []string
	}{
		"a backup": {func(t *testing.T, _ *reader, path string) { appendTo(t, path+".save", old) }, old, nil},
		"a copy with another name": {func(t *testing.T, _ *reader, path string) {
			appendTo(t, filepath.Join(filepath.Dir(path), "monday"), old)
		}, old + old, []string{"monday repeats lines of"}},
		"sed keeps a backup during a stop": {func(t *testing.T, r *reader, path string) {
			r.stop()
			appendTo(t, path, missed)
			must(t, os.Rename(path, path+".bak"))
			appendTo(t, path, requests(1, 300))
		}, old + missed, nil},
		"the server writes while tail runs": {func(t *testing.T, r *reader, path string) {
			appendTo(t, path, missed)
			r.catchUp()
			must(t, os.Rename(write(t, "x", requests(150, 200)), path))
		}, old + missed, nil},
		"a stop before the replaced file is read to its end": {func(t *testing.T, r *reader, path string) {
			appendTo(t, path, missed)
			must(t, os.Rename(write(t, "x", requests(150, 300)), path))
			r.poll(10, true)
			r.stop()
		}, old + missed, nil},
		"tail writes slowly to a name that matches": {func(t *testing.T, r *reader, path string) {
			for n := 150; n < 200; n += 10 {
				appendTo(t, path+".tmp", requests(n, n+10))
				r.now = time.Now()
				r.poll(maxViews, true)
			}
			must(t, os.Rename(path+".tmp", path))
		}, old, nil},
		"the last line was read in two parts": {func(t *testing.T, r *reader, path string) {
			line := requests(200, 201)
			appendTo(t, path, line[:len(line)-4])
			r.catchUp()
			appendTo(t, path, line[len(line)-4:])
			r.catchUp()
			must(t, os.WriteFile(path, []byte(requests(150, 201)), 0o600))
		}, requests(0, 201), nil},
		"equal requests around a rotation": {func(t *testing.T, r *reader, path string) {
			appendTo(t, path, strings.Repeat(requests(200, 202), 20))
			must(t, os.Rename(path, path+".1"))
			appendTo(t, path, strings.Repeat(requests(200, 202), 10))
		}, old + strings.Repeat(requests(200, 202), 30), nil},
	} {
		t.Run(name, func(t *testing.T) {
			path := write(t, "access.log", old)
			r := newReader(t, filepath.Join(filepath.Dir(path), "*"))
			r.expect(old)
			c.change(t, r, path)
			r.expect(c.want)
			appendTo(t, path, fresh)
			r.expect(c.want + fresh)
			r.expectWarnings(c.warnings...)
			r.expect(c.want + fresh)
		})
	}
}

// expectNotice checks that both the log and, after a restart, the status have a message with the text.
func (r *reader) expectNotice(text string) {
	r.t.Helper()
	r.stop()
	r.catchUp()
	for _, got := range [][]string{r.said, r.running.Status().Problems} {
		if !strings.Contains(strings.Join(got, "\n"), text) {
			r.t.Errorf("got %q, want %q", got, text)
		}
	}
}

// probes returns the lines of n health checks in one second, which are the same in every log.
func probes(at, n int) (text string) {
	for i := range n {
		text += request(at, "/health"+strings.Repeat("z", i))
	}
	return text
}

func TestServersThatShareHealthChecksBothCount(t *testing.T) {
	t.Parallel()
	shared := probes(200, 5) + probes(201, 5)
	first, own := requests(0, 200)+shared, strings.ReplaceAll(requests(150, 200), "GET /", "GET /other")
	for _, names := range [][2]string{{"log", "log-ssl"}, {"log-ssl", "log"}, {"a.log.web1", "a.log.web2"}, {"a.log", "a.log.web2"}} {
		for kind, second := range map[string]string{"busy": own + shared, "idle": shared} {
			t.Run(names[1]+"/"+kind, func(t *testing.T) {
				dir := filepath.Dir(write(t, names[0], first))
				r := newReader(t, filepath.Join(dir, "*"))
				r.expect(first)
				appendTo(t, filepath.Join(dir, names[1]), second)
				r.expect(first + second)
			})
		}
	}
}

func TestEqualHealthChecksAcrossARotationCount(t *testing.T) {
	t.Parallel()
	for _, to := range []string{".1", ".1.gz", ".bak", "_1"} {
		for _, way := range []string{"rename", "copytruncate"} {
			for _, when := range []string{"running", "stopped"} {
				t.Run(to+"/"+way+"/"+when, func(t *testing.T) {
					old, fresh := requests(0, 50)+probes(50, 10), probes(50, 10)+requests(51, 60)
					path := write(t, "access.log", old)
					r := newReader(t, path)
					if r.expect(old); when == "stopped" {
						r.stop()
					}
					text := old
					if to == ".1.gz" {
						text = gzipped(t, old)
					}
					if way == "rename" {
						must(t, os.Rename(path, path+strings.TrimSuffix(to, ".gz")))
					}
					must(t, os.WriteFile(path+to, []byte(text), 0o600))
					if way == "rename" && to == ".1.gz" {
						must(t, os.Remove(path+".1"))
					}
					must(t, os.WriteFile(path, []byte(fresh), 0o600))
					r.expect(old + fresh)
					r.expectWarnings()
				})
			}
		}
	}
}

func TestLogThatLivesOnIsRarelyASource(t *testing.T) {
	t.Parallel()
	old := requests(0, 200)
	for to, text := range map[string]string{".1": requests(150, 200), ".bak": request(149, "/other") + requests(150, 200)} {
		path := write(t, "access.log", old)
		r := newReader(t, path)
		r.expect(old)
		must(t, os.Rename(path, path+to))
		appendTo(t, path, text)
		r.expect(old + text)
		r.expectWarnings("possible double count")
	}
}

func TestEqualInputsAreReported(t *testing.T) {
	t.Parallel()
	text := requests(0, 30)
	for _, c := range []struct{ first, second, want, notice string }{
		{"access.log.web1", "access.log.web2", text + text, "possible double count"},
		{"access.log", "access.log.web2", text, "access.log.web2: not read: it seems to be a copy"},
		{"access.log", "access.log.1", text, "access.log.1: not read: it seems to be a copy"},
	} {
		first := write(t, c.first, text)
		second := filepath.Join(filepath.Dir(first), c.second)
		appendTo(t, second, text)
		r := newReader(t, first, second)
		r.expect(c.want)
		r.expectNotice(c.notice)
		if once, err := Snapshot(r.patterns, accessLog); err != nil || slices.Contains(once.Warnings, notRead(second, errCopy)) != (c.want == text) {
			t.Errorf("a snapshot has the warnings %q: %v", once.Warnings, err)
		}
	}
}

func TestRecreatedLogWithTheSameStart(t *testing.T) {
	t.Parallel()
	for same, notice := range map[int]string{2*recentSaved - 1: "possible double count", 2 * recentSaved: "the first 64 lines of"} {
		old, fresh := requests(0, same+10), requests(100, 120)
		path := write(t, "access.log", old)
		r := newReader(t, path)
		r.expect(old)
		must(t, os.WriteFile(path, []byte(requests(0, same)+fresh), 0o600))
		if same < 2*recentSaved {
			fresh = requests(0, same) + fresh
		}
		r.expect(old + fresh)
		r.expectNotice(notice)
	}
}
