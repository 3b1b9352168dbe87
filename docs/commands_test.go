package docs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

var runCommands = flag.Bool("commands", false, "run the commands of the pages")

// Set in the process that runs one page in its own namespaces: the page, and a directory for its files.
const pageEnv, scratchEnv = "DOCS_PAGE", "DOCS_SCRATCH"

// isolate starts a command with its own network, since the pages use fixed ports, and the processes that they start should
// neither accept nor open outside connections. It sees the first argument in place of the second, the repository. Go's build
// cache depends on paths, so the page compiles nothing again.
var isolate = []string{
	"--net", "--mount", "--map-root-user", "--",
	"sh", "-c", `ip link set lo up && mount --bind "$1" "$2" && cd "$2/docs" && shift 2 && exec "$@"`, "sh",
}

// TestCommands runs the commands of every page in a clean copy of the repository, like a reader who pastes one block
// after another.
func TestCommands(t *testing.T) {
	if !*runCommands {
		t.Skip("takes minutes; run with -commands")
	}
	runPages(t, root, copyTree)
}

// runPages runs each page of a tree in a copy of its own, which fill makes. The pages run side by side where Linux allows
// namespaces, and otherwise in turn.
func runPages(t *testing.T, tree string, fill func(t *testing.T, to string)) {
	t.Helper()
	repository, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	if page := os.Getenv(pageEnv); page != "" {
		runPage(t, page, repository, os.Getenv(scratchEnv))
		return
	}
	run(t, exec.Command("go", "-C", root, "mod", "download")) // a namespace has no network access
	weir := os.Getenv("CONFORMANCE_BIN")
	if weir == "" {
		weir = filepath.Join(t.TempDir(), "weir")
		run(t, exec.Command("go", "-C", root, "build", "-buildvcs=false", "-o", weir, "./cmd/weir"))
	}
	isolated := exec.Command("unshare", append(slices.Clip(isolate), repository, repository, "true")...).Run() == nil
	for _, page := range pagesIn(t, tree) {
		all := readIn(t, tree, page)
		if !slices.ContainsFunc(all, isCommand) {
			continue
		}
		t.Run(page, func(t *testing.T) {
			blocks := runnable(all)
			if len(blocks) < len(all) {
				defer testkit.SkipMissing(t, "%s and the rest of the page need %s", all[len(blocks)], all[len(blocks)].needs)
			}
			if !slices.ContainsFunc(blocks, isCommand) {
				return
			}
			if isolated {
				t.Parallel()
			} else {
				lockPorts(t)
			}
			scratch := t.TempDir()
			clone := filepath.Join(scratch, "weir")
			fill(t, clone)
			copyFile(t, weir, filepath.Join(scratch, "bin", "weir"))
			if slices.ContainsFunc(all, buildsWeir) { // which then need not link it again
				copyFile(t, weir, filepath.Join(clone, "bin", "weir"))
			}
			if !isolated {
				runPage(t, page, clone, scratch)
				return
			}
			child := exec.Command("unshare", append(slices.Clip(isolate), clone, repository, os.Args[0], "-commands", "-test.v", "-test.run=^TestCommands$")...)
			child.Env = append(os.Environ(), pageEnv+"="+page, scratchEnv+"="+scratch)
			run(t, child)
		})
	}
}

func isCommand(b block) bool { return b.language == "sh" }

func buildsWeir(b block) bool { return strings.Contains(b.text, "go build -o bin/weir ./cmd/weir") }

// lockPorts waits until no other process runs a page, since the pages use fixed ports.
func lockPorts(t *testing.T) {
	t.Helper()
	lock, err := os.OpenFile(filepath.Join(os.TempDir(), fmt.Sprint("weir-docs-", os.Getuid(), ".lock")), os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lock.Close() })
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
}

// runnable returns the blocks before the first one that needs a variable that is not set.
func runnable(blocks []block) []block {
	if i := slices.IndexFunc(blocks, func(b block) bool { return b.needs != "" && os.Getenv(b.needs) == "" }); i >= 0 {
		return blocks[:i]
	}
	return blocks
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

// runPage runs the commands of a page in a copy of the repository.
func runPage(t *testing.T, page, clone, scratch string) {
	t.Helper()
	for _, port := range []string{"9092", "9644"} {
		l, err := net.Listen("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Fatalf("the pages need port %s: %v", port, err)
		}
		l.Close()
	}
	s := session{dir: clone, env: environment(t, scratch), log: t.Logf}
	// The blocks have process groups of their own, which Ctrl-C does not reach.
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := errors.Join(s.run(ctx, runnable(readIn(t, clone, page))), s.stopAll()); err != nil {
		t.Error(err)
	}
}

// environment returns an environment with weir on the PATH, in which no program finds the state of another run: the temporary directory
// and the home directory are empty. The latter also receives the output of go install. Go's caches are shared with the caller.
func environment(t *testing.T, scratch string) []string {
	t.Helper()
	home, tmp := filepath.Join(scratch, "home"), filepath.Join(scratch, "tmp")
	if err := os.Mkdir(tmp, 0o700); err != nil {
		t.Fatal(err)
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "XDG_") }) // their defaults are in the home directory
	env = append(env, "HOME="+home, "TMPDIR="+tmp, "GOPATH="+filepath.Join(home, "go"), "GOBIN=", "PATH="+filepath.Join(scratch, "bin")+":"+os.Getenv("PATH"),
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -buildvcs=false", pageEnv+"=") // the copy has no history
	for _, key := range []string{"GOMODCACHE", "GOCACHE", "GOENV"} {
		value, err := exec.Command("go", "env", key).Output()
		if err != nil {
			t.Fatal(err)
		}
		env = append(env, key+"="+strings.TrimSpace(string(value)))
	}
	return env
}

func TestEachPageHasDirectoriesOfItsOwn(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	leave := block{language: "sh", text: `for dir in "$HOME" "$TMPDIR" "${XDG_CACHE_HOME:-$HOME/.cache}"; do mkdir -p "$dir"; mkdir "$dir/state"; done`}
	for range 2 {
		s := session{dir: t.TempDir(), env: environment(t, t.TempDir()), log: t.Logf}
		if err := s.run(t.Context(), []block{leave}); err != nil {
			t.Fatal(err)
		}
	}
}

// copyTree copies the files that a clone would have, including uncommitted changes.
func copyTree(t *testing.T, to string) {
	t.Helper()
	list := exec.Command("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	list.Dir = root
	names, err := list.Output()
	if err != nil {
		t.Fatalf("list the files of the repository: %v", err)
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(names), "\x00"), "\x00") {
		if _, err := os.Stat(filepath.Join(root, name)); !errors.Is(err, os.ErrNotExist) { // else deleted, and not committed yet
			copyFile(t, filepath.Join(root, name), filepath.Join(to, name))
		}
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	info, err := os.Stat(from)
	text, readErr := os.ReadFile(from)
	if err := errors.Join(err, readErr, os.MkdirAll(filepath.Dir(to), 0o755)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(to, text, info.Mode().Perm()); err != nil {
		t.Fatal(err)
	}
}

// session runs the blocks of a page, each in its own shell.
type session struct {
	dir        string
	env        []string
	log        func(format string, args ...any)
	background []*shell // blocks that are still running
	timeout    time.Duration
}

// shell is a running block.
type shell struct {
	block  block
	cmd    *exec.Cmd
	exited chan struct{} // closed after the shell has exited and err is set
	err    error

	mu      sync.Mutex
	out     bytes.Buffer
	printed chan struct{} // signaled when out has grown
}

// Write appends to the block's output.
func (s *shell) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case s.printed <- struct{}{}:
	default:
	}
	return s.out.Write(p)
}

func (s *shell) output() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.String()
}

// fail returns an error with the commands and the output of the block.
func (s *shell) fail(what string) error {
	return fmt.Errorf("%s: %s\n--- commands\n%s\n--- output\n%s", s.block, what, s.block.text, s.output())
}

// run writes the file blocks, then runs the command blocks until one fails. A text block holds the expected output of
// the commands before it.
func (s *session) run(ctx context.Context, blocks []block) error {
	for _, b := range blocks {
		if b.file != "" {
			if err := os.WriteFile(filepath.Join(s.dir, b.file), []byte(b.text+"\n"), 0o600); err != nil {
				return err
			}
		}
	}
	var last *shell
	for _, b := range blocks {
		if err := s.stopBefore(b); err != nil {
			return err
		}
		switch {
		case b.skip != "":
			s.log("%s: not run: %s", b, b.skip)
			last = nil
		case b.language == "text" && last != nil:
			if line, ok := printed(b.text, last.output()); !ok {
				return last.fail(fmt.Sprintf("the page shows a line that is not printed, or not in this order: %q", line))
			}
		case b.language == "sh":
			started := time.Now()
			sh, err := s.start(ctx, b)
			if err == nil && b.ends {
				err = s.awaitLastServer()
			}
			for _, server := range s.background {
				if err != nil && server != sh {
					err = fmt.Errorf("%w\n--- output of %s\n%s", err, server.block, server.output())
				}
			}
			if err != nil {
				return err
			}
			s.log("%s: %s", b, time.Since(started).Round(time.Millisecond))
			last = sh
		}
	}
	return nil
}

// printed reports whether out contains the lines of want in order, and otherwise returns the first missing line. A line
// of "..." matches any lines.
func printed(want, out string) (string, bool) {
	rest := trimmed(out)
	for _, line := range trimmed(want) {
		if line == "..." {
			continue
		}
		at := 0
		for at < len(rest) && rest[at] != line {
			at++
		}
		if at == len(rest) {
			return line, false
		}
		rest = rest[at+1:]
	}
	return "", true
}

// start runs a block until it exits or, for a background block, until it is ready.
func (s *session) start(ctx context.Context, b block) (*shell, error) {
	sh := &shell{block: b, exited: make(chan struct{}), printed: make(chan struct{}, 1)}
	sh.cmd = exec.Command("bash", "-e", "-o", "pipefail", "-c", b.text)
	sh.cmd.Dir, sh.cmd.Env, sh.cmd.Stdout, sh.cmd.Stderr = s.dir, s.env, sh, sh
	sh.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := sh.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		sh.err = sh.cmd.Wait()
		close(sh.exited)
	}()
	limit := cmp.Or(s.timeout, 5*time.Minute)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		select {
		case <-sh.exited:
			switch {
			case sh.err != nil:
				return nil, sh.fail(sh.err.Error())
			case b.until != "":
				return nil, sh.fail("it exited, but should keep running")
			}
			return sh, nil
		case <-sh.printed:
			if b.until != "" && strings.Contains(sh.output(), b.until) {
				s.background = append(s.background, sh)
				return sh, nil
			}
		case <-ctx.Done():
			_ = syscall.Kill(-sh.cmd.Process.Pid, syscall.SIGKILL)
			<-sh.exited
			return nil, sh.fail(fmt.Sprintf("timed out after %s", limit))
		}
	}
}

// awaitLastServer waits until the last background block has exited with 0.
func (s *session) awaitLastServer() error {
	last := len(s.background) - 1
	if last < 0 {
		return errors.New("a server should exit, but none is running")
	}
	sh := s.background[last]
	select {
	case <-sh.exited:
	case <-time.After(cmp.Or(s.timeout, time.Minute)):
		return sh.fail("it should exit, but keeps running")
	}
	if s.background = s.background[:last]; sh.err != nil {
		return sh.fail(sh.err.Error())
	}
	return nil
}

// stopBefore interrupts the background blocks that the markers of b name.
func (s *session) stopBefore(b block) error {
	switch {
	case b.stop:
		return s.stopAll()
	case b.stopLast:
		return s.stopFrom(max(0, len(s.background)-1))
	}
	return nil
}

func (s *session) stopAll() error { return s.stopFrom(0) }

// stopFrom interrupts the background blocks from an index on as Ctrl-C does, in reverse order.
func (s *session) stopFrom(first int) error {
	var errs []error
	for _, sh := range slices.Backward(s.background[first:]) {
		select {
		case <-sh.exited:
			errs = append(errs, sh.fail("it exited before the end of the page"))
			continue
		default:
		}
		_ = syscall.Kill(-sh.cmd.Process.Pid, syscall.SIGINT)
		late := time.NewTimer(30 * time.Second)
		select {
		case <-sh.exited:
		case <-late.C:
			_ = syscall.Kill(-sh.cmd.Process.Pid, syscall.SIGKILL)
			<-sh.exited
			errs = append(errs, sh.fail("Ctrl-C did not stop it within 30 seconds"))
		}
		late.Stop()
	}
	s.background = s.background[:first]
	return errors.Join(errs...)
}

// TestBrokenPages checks that each kind of broken command block is detected.
func TestBrokenPages(t *testing.T) {
	sh := func(text string) block { return block{page: "p.md", line: 7, language: "sh", text: text} }
	server := block{language: "sh", text: "echo is ready; exec tail -f /dev/null", until: "is ready"}
	exits := func(status string) []block {
		return []block{
			{language: "sh", text: "mkfifo status; echo is ready; exit $(cat status)", until: "is ready"},
			{language: "sh", text: "echo " + status + " >status", ends: true},
		}
	}
	for _, c := range []struct {
		name   string
		blocks []block
		want   string
	}{
		{"valid", []block{server, sh("echo a; echo b; echo c"), {language: "text", text: "a\n...\nc\n"}, {language: "sh", text: "false", skip: "no reason"}}, ""},
		{"files and Ctrl-C", []block{server, sh("grep -q x a.json"), {language: "json", text: "x", file: "a.json"}, {language: "sh", text: "true", stop: true}}, ""},
		{"Ctrl-C in the last server", []block{exits("0")[0], server, {language: "sh", text: "echo 0 >status", stopLast: true, ends: true}}, ""},
		{"blocks that need jars", runnable([]block{{language: "sh", text: "true", needs: "NO_SUCH_LIBS"}, sh("false")}), ""},
		{"a server exits as announced", exits("0"), ""},
		{"a server exits with an error", exits("3"), "exit status 3"},
		{"no server that could exit", exits("0")[1:], "none is running"},
		{"a command fails", []block{sh("false\ntrue")}, "p.md:7: exit status 1"},
		{"a command before a pipe fails", []block{sh("false | true")}, "exit status 1"},
		{"no such command", []block{sh("weird topic list")}, "weird: command not found"},
		{"another output", []block{sh("echo a; echo b"), {language: "text", text: "b\na"}}, `not in this order: "a"`},
		{"timeout", []block{sh("exec tail -f /dev/null")}, "timed out after"},
		{"a server that exits immediately", []block{{language: "sh", text: "true", until: "is ready"}}, "it exited, but should keep running"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := session{dir: t.TempDir(), env: os.Environ(), log: t.Logf}
			if c.name == "timeout" {
				s.timeout = 10 * time.Millisecond
			}
			err := errors.Join(s.run(t.Context(), c.blocks), s.stopAll())
			if (c.want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
	t.Run("a server that exits too early", func(t *testing.T) {
		s := session{dir: t.TempDir(), env: os.Environ(), log: t.Logf}
		err := s.run(t.Context(), []block{{language: "sh", text: "mkfifo stop; echo is ready; cat stop", until: "is ready"}, sh("echo >stop")})
		if err != nil {
			t.Fatal(err)
		}
		<-s.background[0].exited
		if err := s.stopAll(); err == nil || !strings.Contains(err.Error(), "it exited before the end of the page") {
			t.Error(err)
		}
	})
}
