package rig

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

var built struct {
	sync.Once
	dir, path string
}

// Binary returns the path of the weir binary: $CONFORMANCE_BIN if set, and otherwise a binary that
// is built on the first call.
func Binary() string {
	built.Do(func() {
		if built.path = os.Getenv("CONFORMANCE_BIN"); built.path != "" {
			return
		}
		var err error
		if built.dir, err = os.MkdirTemp("", "weir-bin"); err != nil {
			panic(err)
		}
		built.path = filepath.Join(built.dir, "weir")
		if err := build(built.path, "./cmd/weir"); err != nil {
			panic(err)
		}
	})
	return built.path
}

// Program builds a program of the module weir, given by its relative path, and returns the binary.
func Program(t testing.TB, path string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), filepath.Base(path))
	if err := build(binary, path); err != nil {
		t.Fatal(err)
	}
	return binary
}

// moduleRoot returns the directory of the module weir.
func moduleRoot() (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/weirstream/weir").Output()
	if err != nil {
		return "", fmt.Errorf("find the source of weir: %w", err)
	}
	return strings.TrimSpace(string(root)), nil
}

// build compiles a program of the module weir, given by its relative path, to a file.
func build(file, program string) error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-o", file, program)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", program, err, out)
	}
	return nil
}

// Main runs the tests of a package and then stops the servers.
func Main(m *testing.M, servers ...*Server) int {
	code := m.Run()
	err := errors.Join(os.RemoveAll(built.dir), os.RemoveAll(emptyServer.dir)) // either may be ""
	for _, s := range servers {
		err = errors.Join(err, s.Stop())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	return code
}

// LogDir returns a directory for logs. It is kept if the test fails, and with -artifacts also if it passes.
func LogDir(t testing.TB) string {
	t.Helper()
	if f := flag.Lookup("test.artifacts"); f != nil && f.Value.String() == "true" {
		return t.ArtifactDir()
	}
	return testkit.Dir(t)
}

// Process is a process of the weir binary.
type Process struct {
	Args []string
	Log  string // file that receives its output
	Up   func() bool
	// Program is the binary that Start runs; "" for [Binary].
	Program string

	t   testing.TB
	cmd *exec.Cmd
}

// Start starts the process and waits until it is up.
func (p *Process) Start() {
	p.t.Helper()
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		p.t.Fatal(err)
	}
	defer log.Close()
	p.cmd = exec.Command(cmp.Or(p.Program, Binary()), p.Args...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	if err := p.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	Wait(p.t, "weir "+p.Args[0], p.Up)
}

// Spawn starts a process of weir, which is killed at the end of the test.
func Spawn(t testing.TB, up func() bool, args ...string) *Process {
	t.Helper()
	p := &Process{t: t, Args: args, Log: filepath.Join(testkit.Dir(t), "weir.log"), Up: up}
	p.Start()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			output, _ := os.ReadFile(p.Log)
			t.Logf("weir %s log:\n%s", args[0], output[max(0, len(output)-8000):])
		}
	})
	return p
}

// Printed counts how often a text is in the output, including that of earlier starts.
func (p *Process) Printed(text string) int {
	output, _ := os.ReadFile(p.Log) // it does not exist before the first start
	return bytes.Count(output, []byte(text))
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// HasExited reports whether the process has ended by itself. Until it is waited for, Linux lists it as a zombie.
func (p *Process) HasExited() bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	return err != nil || bytes.Contains(status, []byte("State:\tZ"))
}

// Kill sends SIGKILL to the process and waits for it.
func (p *Process) Kill() {
	_ = p.cmd.Process.Signal(syscall.SIGKILL) // it may have exited already
	_ = p.cmd.Wait()                          // the error only reports the signal
}

// Stop sends SIGTERM to the process and waits for it.
func (p *Process) Stop() {
	p.t.Helper()
	if err := errors.Join(p.cmd.Process.Signal(syscall.SIGTERM), p.cmd.Wait()); err != nil {
		p.t.Fatalf("stop weir %s: %v", p.Args[0], err)
	}
}

// Worker is a connect worker.
type Worker struct {
	Process
	Cluster     *Cluster
	Broker, URL string
}

// StartWorker starts a broker and a connect worker, and stops them when the test ends.
func StartWorker(t testing.TB, group string) *Worker {
	t.Helper()
	return StartWorkerOn(t, StartWeir(t, "message.max.bytes=67108864"), group)
}

// StartWorkerOn starts a connect worker on an existing cluster, with additional key=value settings.
func StartWorkerOn(t testing.TB, c *Cluster, group string, settings ...string) *Worker {
	t.Helper()
	return StartWorkerWithBinary(t, "", c, group, settings...)
}

// StartWorkerWithBinary is like [StartWorkerOn], but runs another binary, such as a [ReleasedBinary].
func StartWorkerWithBinary(t testing.TB, program string, c *Cluster, group string, settings ...string) *Worker {
	t.Helper()
	dir := testkit.Dir(t)
	w := &Worker{Cluster: c, Broker: c.Addr(), URL: "http://" + FreeAddr(t)}
	properties := filepath.Join(dir, "worker.properties")
	text := strings.Join(slices.Concat(c.Lines(), []string{
		"listeners=" + w.URL, "group.id=" + group, "config.storage.topic=" + group + "-configs", "offset.storage.topic=" + group + "-offsets",
		"status.storage.topic=" + group + "-status", "offset.storage.partitions=1", "status.storage.partitions=1",
		"session.timeout.ms=6000", "key.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter=org.apache.kafka.connect.json.JsonConverter",
	}, settings), "\n")
	if err := os.WriteFile(properties, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w.Process = Process{t: t, Args: []string{"connect", "worker", properties}, Log: filepath.Join(dir, "worker.log"), Up: func() bool {
		status, _ := w.Request("GET", "/health", nil)
		return status == http.StatusOK
	}}
	w.Program = program
	w.Start()
	t.Cleanup(func() {
		w.Kill()
		if t.Failed() {
			output, _ := os.ReadFile(w.Log)
			t.Logf("worker log:\n%s", output[max(0, len(output)-8000):])
		}
	})
	return w
}

// Request sends a request to the REST API and returns the response status and body.
func (w *Worker) Request(method, path string, body any) (int, string) {
	text, err := json.Marshal(body)
	if err != nil {
		w.t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(context.Background(), method, w.URL+path, bytes.NewReader(text))
	if err != nil {
		w.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(got)
}

// Wait polls cond for up to two minutes. It uses real time, because other processes cannot share a fake clock.
func Wait(t testing.TB, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !cond(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out after two minutes waiting for %s", what)
		}
	}
}

// CPUTime returns the CPU time that a process has used.
func CPUTime(t testing.TB, pid int) time.Duration {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	var ticks int64
	for _, field := range fields[11:13] { // user and system, in hundredths of a second
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}
