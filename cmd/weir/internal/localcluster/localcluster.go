// Package localcluster runs a cluster on this machine, to try things.
package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Say tells the user something.
type Say func(format string, args ...any)

// patience is how long a node may take to stop. One that somebody has paused would never do so.
const patience = 15 * time.Second

// child is one node of a cluster that runs here.
type child struct {
	file string
	addr string
	cmd  *exec.Cmd
}

// Run runs n nodes, with their files below dir and on ports from port on, until ctx ends or all of them have.
func Run(ctx context.Context, n int, dir string, port int, say Say) error {
	return run(ctx, n, dir, port, patience, say)
}

func run(ctx context.Context, n int, dir string, port int, patience time.Duration, say Say) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	nodes := make([]child, n)
	for i := range nodes {
		nodes[i].addr = fmt.Sprintf("127.0.0.1:%d", port+i)
		if err := vacant(ctx, nodes[i].addr); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	for i := range nodes {
		if err := nodes[i].configure(dir, i+1, nodes); err != nil {
			return err
		}
	}
	live, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for i := range nodes {
		if err := nodes[i].spawn(live, patience, &running, say); err != nil {
			return err
		}
	}
	over := make(chan struct{})
	go func() { running.Wait(); close(over) }()
	if err := allServe(ctx, nodes, over); err == nil {
		last := nodes[n-1]
		say("%d brokers are in service\n", n)
		say("  look at them:       %s cluster status -b %s\n", os.Args[0], nodes[0].addr)
		say("  kill the last one:  kill -9 %d\n", last.cmd.Process.Pid)
		say("  start it again:     %s server --config '%s'\n", os.Args[0], last.file)
	}
	select {
	case <-ctx.Done():
		return nil
	case <-over:
		return errors.New("all nodes have ended; their logs are in " + dir)
	}
}

// vacant refuses an address where another program listens: a node would end at once, and the others wait for it.
func vacant(ctx context.Context, addr string) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("%w; stop the broker that is there, or take other ports with --port", err)
	}
	return l.Close()
}

// allServe waits until all nodes are in service, or over, or ctx ends.
func allServe(ctx context.Context, nodes []child, over <-chan struct{}) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(nodes[0].addr))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		soon, cancel := context.WithTimeout(ctx, time.Second)
		brokers, err := kadm.NewClient(client).ListBrokers(soon)
		cancel()
		if err == nil && len(brokers) == len(nodes) {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-over:
			return errors.New("all nodes have ended")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// configure writes the properties file of a node, unless there is one.
func (n *child) configure(dir string, id int, all []child) error {
	n.file = filepath.Join(dir, fmt.Sprintf("node%d.properties", id))
	switch old, err := os.ReadFile(n.file); {
	case strings.Contains(string(old), "listeners=") && !strings.Contains(string(old), "PLAINTEXT://"+n.addr):
		return fmt.Errorf("%s does not listen on %s; give --port as the first time, or name another folder", n.file, n.addr)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	var addrs []string
	for _, other := range all {
		addrs = append(addrs, other.addr)
	}
	text := fmt.Sprintf("node.id=%d\nlog.dirs=%s\nlisteners=PLAINTEXT://%s\ncontroller.quorum.bootstrap.servers=%s\nweir.admin.listener=\ndefault.replication.factor=%d\nmin.insync.replicas=%d\n",
		id, strings.ReplaceAll(filepath.Join(dir, fmt.Sprintf("node%d", id)), "\\", "\\\\"), n.addr, strings.Join(addrs, ","), min(3, len(all)), min(2, (len(all)+1)/2))
	return os.WriteFile(n.file, []byte(text), 0o600)
}

// spawn starts the process of a node, which is asked to stop when ctx ends. What it has to say goes to a file.
func (n *child) spawn(ctx context.Context, patience time.Duration, running *sync.WaitGroup, say Say) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(strings.TrimSuffix(n.file, ".properties")+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	n.cmd = exec.CommandContext(ctx, self, "server", "--config", n.file) //nolint:gosec // this program itself
	n.cmd.Args[0] = "weir"
	n.cmd.Stderr = log
	n.cmd.Cancel = func() error { return n.cmd.Process.Signal(syscall.SIGTERM) }
	n.cmd.WaitDelay = patience
	err = n.cmd.Start()
	if err := errors.Join(err, log.Close()); err != nil {
		return err
	}
	say("node on %s: process %d, log in %s\n", n.addr, n.cmd.Process.Pid, log.Name())
	running.Go(func() {
		if err := n.cmd.Wait(); err != nil && ctx.Err() == nil {
			say("node on %s has ended: %v\n", n.addr, err)
		}
	})
	return nil
}
