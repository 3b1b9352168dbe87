package localcluster

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/env"
)

// TestMain doubles as a node, because Run starts its own executable.
func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "server" {
		os.Exit(runNode(os.Args[3]))
	}
	os.Exit(m.Run())
}

// runNode runs a broker. The keys "hang" and "broken" in its file make it ignore SIGTERM or exit with an error.
func runNode(file string) int {
	text, err := os.ReadFile(file)
	if err != nil {
		return 1
	}
	properties := map[string]string{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[key] = value
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if at, hang := properties["hang"]; hang {
		c, err := net.Dial("tcp", at)
		if err != nil {
			return 1
		}
		_, _ = c.Read(make([]byte, 1)) // until the test is over
	}
	if _, broken := properties["broken"]; broken {
		return 3
	}
	n, err := broker.New(broker.Config{Properties: properties, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	if err == nil {
		err = n.Run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// freePort returns a port that is currently unused.
func freePort(t *testing.T) int {
	t.Helper()
	text, err := env.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// lines collects the messages for the user.
type lines chan string

func (l lines) printf(format string, args ...any) { l <- fmt.Sprintf(format, args...) }

// waitFor returns the next line that contains text.
func (l lines) waitFor(t *testing.T, text string) string {
	t.Helper()
	for {
		select {
		case line := <-l:
			t.Log(line)
			if strings.Contains(line, text) {
				return line
			}
		case <-time.After(time.Minute):
			t.Fatalf("no line contains %q", text)
		}
	}
}

func TestRunStartsAndStopsNodes(t *testing.T) {
	t.Parallel()
	output, dir := make(lines, 100), t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	port := freePort(t)
	go func() {
		err := Run(ctx, 1, dir, port, output.printf)
		output.printf("Run returned %v", err)
		done <- err
	}()
	var pid int
	started := output.waitFor(t, "process")
	if _, err := fmt.Sscanf(started[strings.Index(started, "process"):], "process %d", &pid); err != nil {
		t.Fatal(started, err)
	}
	output.waitFor(t, "1 brokers are ready")
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if err := syscall.Kill(pid, 0); err == nil {
		t.Errorf("process %d is still running", pid)
	}
	if log, err := os.ReadFile(filepath.Join(dir, "node1.log")); err != nil || !strings.Contains(string(log), "serving") {
		t.Errorf("%s, %v", log, err)
	}
}

// writeConfig writes a node's properties file before its first start.
func writeConfig(t *testing.T, dir, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "node1.properties"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestRunFailsWhenLastNodeExits(t *testing.T) {
	t.Parallel()
	output, dir := make(lines, 100), t.TempDir()
	writeConfig(t, dir, "broken=")
	if err := Run(t.Context(), 1, dir, freePort(t), output.printf); err == nil || !strings.Contains(err.Error(), dir) {
		t.Error(err)
	}
	output.waitFor(t, "exited: exit status 3")
}

// TestNodeThatIgnoresSIGTERMIsKilled simulates a suspended process.
func TestNodeThatIgnoresSIGTERMIsKilled(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dir := t.TempDir()
	writeConfig(t, dir, "hang="+l.Addr().String())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- run(ctx, 1, dir, freePort(t), 100*time.Millisecond, make(lines, 100).printf) }()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
