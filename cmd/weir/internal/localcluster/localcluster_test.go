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

// TestMain is a node as well: trials start the program that they are in.
func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "server" {
		os.Exit(node(os.Args[3]))
	}
	os.Exit(m.Run())
}

// node is a broker, or what the first line of its file says.
func node(file string) int {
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
	if at, deaf := properties["deaf"]; deaf {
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

// free is a port that nobody listens on now.
func free(t *testing.T) int {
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

// lines are what the user is told.
type lines chan string

func (l lines) say(format string, args ...any) { l <- fmt.Sprintf(format, args...) }

// until returns the first line that has a text.
func (l lines) until(t *testing.T, text string) string {
	t.Helper()
	for {
		select {
		case line := <-l:
			if strings.Contains(line, text) {
				return line
			}
		case <-time.After(time.Minute):
			t.Fatalf("nobody says %q", text)
		}
	}
}

func TestALocalClusterStartsReportsAndEnds(t *testing.T) {
	t.Parallel()
	said, dir := make(lines, 100), t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	port := free(t)
	go func() { ended <- Run(ctx, 1, dir, port, said.say) }()
	var pid int
	started := said.until(t, "process")
	if _, err := fmt.Sscanf(started[strings.Index(started, "process"):], "process %d", &pid); err != nil {
		t.Fatal(started, err)
	}
	said.until(t, "1 brokers are in service")
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if err := syscall.Kill(pid, 0); err == nil {
		t.Errorf("process %d is still there", pid)
	}
	if log, err := os.ReadFile(filepath.Join(dir, "node1.log")); err != nil || !strings.Contains(string(log), "serving") {
		t.Errorf("%s, %v", log, err)
	}
}

// given writes the file of a node before its first start.
func given(t *testing.T, dir, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "node1.properties"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestALocalClusterEndsWithItsLastNode(t *testing.T) {
	t.Parallel()
	said, dir := make(lines, 100), t.TempDir()
	given(t, dir, "broken=")
	if err := Run(t.Context(), 1, dir, free(t), said.say); err == nil || !strings.Contains(err.Error(), dir) {
		t.Error(err)
	}
	said.until(t, "has ended: exit status 3")
}

// TestANodeThatDoesNotStopIsKilled, as one is that somebody has paused.
func TestANodeThatDoesNotStopIsKilled(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dir := t.TempDir()
	given(t, dir, "deaf="+l.Addr().String())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, 1, dir, free(t), 100*time.Millisecond, make(lines, 100).say) }()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
