// Package logtest writes and rotates access logs, for the tests of package logfile and of the PV/UV example.
package logtest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Server writes the logs of several sites as a web server and logrotate do, in steps that a test can interleave with a reader's.
type Server struct {
	t       *testing.T
	Rand    *rand.Rand
	Dir     string
	sites   []*site
	banner  string          // the requests that every file begins with
	ending  string          // of a line
	lines   int             // the number of requests so far
	Written strings.Builder // all complete lines
	CatchUp func()          // returns when the reader has counted them; called before lines are destroyed
	history []string
}

// site is one log and its rotated files.
type site struct {
	path    string
	out     *os.File
	rest    string   // what the writer has yet to write of its line
	line    string   // that line
	fresh   bool     // out has no line yet
	rotated int      // the number of the oldest file
	steps   []func() // what remains of a rotation
}

// NewServer returns a server with one site. It logs its steps if the test fails.
func NewServer(t *testing.T, seed uint64) *Server {
	seeded := rand.New(rand.NewPCG(seed, 60)) //nolint:gosec // not security sensitive
	s := &Server{t: t, Rand: seeded, Dir: t.TempDir(), ending: []string{"\n", "\r\n"}[seed%2]}
	for i := range []int{0, 1, 20}[seed%3] {
		s.banner += Request(i, "/health")
	}
	s.addSite()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("seed %d:\n%s", seed, strings.Join(s.history, "\n"))
		}
	})
	return s
}

// Note adds a line to the history of steps.
func (s *Server) Note(format string, args ...any) {
	s.history = append(s.history, fmt.Sprintf(format, args...))
}

func (s *Server) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *Server) addSite() {
	x := &site{path: filepath.Join(s.Dir, fmt.Sprintf("%c.log", 'a'+len(s.sites)))}
	s.sites = append(s.sites, x)
	s.reopen(x)
}

// Step writes, or takes the next step of a rotation, or starts one.
func (s *Server) Step() {
	x := s.sites[s.Rand.IntN(len(s.sites))]
	switch n := s.Rand.IntN(20); {
	case n < 9:
		s.write(x, 1+s.Rand.IntN(900))
	case n == 9 && len(s.sites) < 3:
		s.addSite()
	case len(x.steps) > 0:
		next := x.steps[0]
		x.steps = x.steps[1:]
		next()
	default:
		plans := []func(*site) []func(){
			s.renameAndCreate, s.copyTruncate, s.compress, s.truncate, s.deleteOldest, s.reuseInode, s.trim, s.backUp,
		}
		x.steps = plans[s.Rand.IntN(len(plans))](x)
	}
}

// write appends n bytes, wherever that ends in a line.
func (s *Server) write(x *site, n int) {
	s.Note("write %d bytes for %s", n, filepath.Base(x.path))
	for n > 0 {
		if x.rest == "" {
			s.lines++
			x.line = Request(s.lines, fmt.Sprintf("/%d?n=%d", s.Rand.IntN(5), s.lines))
			if x.fresh {
				x.line, x.fresh = s.banner+x.line, false
			}
			x.rest = strings.ReplaceAll(x.line, "\n", s.ending)
		}
		part := x.rest[:min(n, len(x.rest))]
		_, err := x.out.WriteString(part)
		s.check(err)
		if x.rest, n = x.rest[len(part):], n-len(part); x.rest == "" {
			s.Written.WriteString(x.line)
		}
	}
}

// endLine completes the current line. A file that is rotated has a line of its own, or nothing would tell it from a copy.
func (s *Server) endLine(x *site) {
	if x.fresh {
		s.write(x, 1)
	}
	s.write(x, len(x.rest))
}

// Sync ends all lines, and waits for the reader.
func (s *Server) Sync() {
	for _, x := range s.sites {
		s.endLine(x)
	}
	s.Note("catch up")
	s.CatchUp()
}

func (s *Server) reopen(x *site) {
	s.Note("open %s", filepath.Base(x.path))
	if x.out != nil {
		s.endLine(x)
		s.check(x.out.Close())
	}
	out, err := os.OpenFile(x.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	s.check(err)
	s.t.Cleanup(func() { _ = out.Close() })
	x.out, x.fresh = out, true
}

// numbered returns the path of a rotated file, which may have been compressed.
func (x *site) numbered(n int) string {
	path := fmt.Sprint(x.path, ".", n)
	if _, err := os.Stat(path); err != nil {
		return path + ".gz"
	}
	return path
}

func (s *Server) rename(from, to string) {
	s.Note("rename %s to %s", filepath.Base(from), filepath.Base(to))
	s.check(os.Rename(from, to))
}

// shift returns the steps that free the number 1.
func (s *Server) shift(x *site) (steps []func()) {
	for n := x.rotated; n > 0; n-- {
		steps = append(steps, func() {
			from := x.numbered(n)
			s.rename(from, strings.Replace(from, fmt.Sprint(".log.", n), fmt.Sprint(".log.", n+1), 1))
		})
	}
	x.rotated++
	return steps
}

// renameAndCreate leaves the writer in the old file until its last step.
func (s *Server) renameAndCreate(x *site) []func() {
	return append(s.shift(x),
		func() { s.rename(x.path, x.path+".1") },
		func() { AppendTo(s.t, x.path, "") },
		func() { s.reopen(x) })
}

func (s *Server) copyTruncate(x *site) []func() {
	copied := 0
	copyPart := func(share int) {
		text := ReadFile(s.t, x.path)[copied:]
		s.Note("copy %d bytes of %s", len(text)/share, filepath.Base(x.path))
		AppendTo(s.t, x.path+".1", text[:len(text)/share])
		copied += len(text) / share
	}
	return append(s.shift(x),
		func() { copyPart(2) },
		func() { s.endLine(x); copyPart(1) },
		func() {
			if len(ReadFile(s.t, x.path)) > copied { // these lines are in no copy
				s.Sync()
			}
			s.empty(x)
		})
}

func (s *Server) empty(x *site) {
	s.Note("truncate %s", filepath.Base(x.path))
	s.check(x.out.Truncate(0))
	x.fresh = true
}

// truncate lets the file grow past its old size before the reader sees it again.
func (s *Server) truncate(x *site) []func() {
	return []func(){func() {
		s.Sync()
		size := len(ReadFile(s.t, x.path))
		s.empty(x)
		s.write(x, size+s.Rand.IntN(2)*100)
	}}
}

// trim removes counted lines from the start or the middle, as tail and sed do, in place or by a new file. The newest lines are unread.
func (s *Server) trim(x *site) []func() {
	return []func(){func() {
		s.write(x, len(s.banner)+400)
		s.Sync()
		counted := strings.Count(ReadFile(s.t, x.path), "\n")
		s.write(x, s.Rand.IntN(300))
		s.endLine(x)
		to := 1 + s.Rand.IntN(counted-2)
		from := s.Rand.IntN(2) * s.Rand.IntN(to)
		s.Note("remove lines %d to %d of %d from %s", from+1, to, counted, filepath.Base(x.path))
		kept := strings.Join(slices.Delete(slices.Collect(strings.Lines(ReadFile(s.t, x.path))), from, to), "")
		if s.Rand.IntN(2) == 0 {
			s.check(os.WriteFile(x.path, []byte(kept), 0o600))
			return
		}
		s.rename(Write(s.t, "new", kept), x.path)
		s.reopen(x)
		x.fresh = false
	}}
}

// backUp copies a log to a name that no rotation gives.
func (s *Server) backUp(x *site) []func() {
	return []func(){func() {
		s.endLine(x)
		s.Note("back up %s", filepath.Base(x.path))
		s.check(os.WriteFile(fmt.Sprint(x.path, ".save", s.lines), []byte(ReadFile(s.t, x.path)), 0o600))
	}}
}

func (s *Server) compress(x *site) []func() {
	path := x.numbered(1 + s.Rand.IntN(max(1, x.rotated)))
	if strings.HasSuffix(path, ".gz") {
		return nil
	}
	packed := Gzipped(s.t, ReadFile(s.t, path))
	cut := s.Rand.IntN(len(packed))
	return []func(){
		func() { s.Note("compress %s", filepath.Base(path)); AppendTo(s.t, path+".gz", packed[:cut]) },
		func() { s.Note("finish %s.gz", filepath.Base(path)); AppendTo(s.t, path+".gz", packed[cut:]) },
		func() { s.Note("delete %s", filepath.Base(path)); s.check(os.Remove(path)) },
	}
}

func (s *Server) deleteOldest(x *site) []func() {
	if x.rotated == 0 {
		return nil
	}
	return []func(){func() {
		s.Sync()
		s.Note("delete %s", filepath.Base(x.numbered(x.rotated)))
		s.check(os.Remove(x.numbered(x.rotated)))
		x.rotated--
	}}
}

// reuseInode rotates, and gives the new log the inode of the oldest file, as a file system may.
func (s *Server) reuseInode(x *site) []func() {
	if x.rotated == 0 {
		return nil
	}
	return append(s.shift(x), func() {
		s.Sync()
		oldest := x.numbered(x.rotated)
		x.rotated--
		s.rename(x.path, x.path+".1")
		s.check(os.Truncate(oldest, 0))
		s.rename(oldest, x.path)
		s.reopen(x)
	})
}
