package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
)

const root = "/data"

// node is one run of a controller on a file system.
type node struct {
	t testing.TB
	*Controller
	stop   context.CancelFunc
	dirRun chan error
	run    chan error

	mu        sync.Mutex
	reconcile func(from, to *metadata.Image) error
	seen      []*metadata.Image // read through reconciled
	first     *metadata.Image   // the from of the first reconciliation
}

// nodeOptions are the options that tests vary.
type nodeOptions struct {
	fs        env.FS
	nodeID    int32
	clusterID string
	snapshot  int
	reconcile func(from, to *metadata.Image) error
	register  func(context.Context) (metadata.Broker, error)
	logger    *slog.Logger
	noSyncer  bool // run the directory only to close it
}

func openDir(e env.Env) (*commitlog.Dir, error) {
	return commitlog.OpenDir(e, root, commitlog.DirOptions{ClusterID: "disk", NodeID: 1, Logger: slog.New(slog.DiscardHandler)})
}

// launch opens the directory and runs a controller, without waiting for it.
func launch(t testing.TB, l nodeOptions) *node {
	t.Helper()
	n := &node{t: t, dirRun: make(chan error, 1), run: make(chan error, 1), reconcile: l.reconcile}
	e := env.Real()
	e.FS = l.fs
	if l.clusterID == "" {
		l.clusterID = "cluster"
	}
	if l.nodeID == 0 {
		l.nodeID = 1
	}
	if l.logger == nil {
		l.logger = slog.New(slog.DiscardHandler)
	}
	if l.register == nil {
		l.register = func(context.Context) (metadata.Broker, error) {
			return metadata.Broker{Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "h", Port: 9092}}}, nil
		}
	}
	dir, err := openDir(e)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	n.stop = cancel
	n.Controller = New(Options{
		Env: e, Dir: dir, NodeID: l.nodeID, ClusterID: l.clusterID, Logger: l.logger, SnapshotEntries: l.snapshot,
		Register: l.register, Reconcile: n.onReconcile,
	})
	dirCtx, stopDir := context.WithCancel(context.WithoutCancel(t.Context()))
	if !l.noSyncer {
		go func() { n.dirRun <- dir.Run(dirCtx) }()
	}
	go func() {
		err := n.Run(ctx)
		stopDir()
		if l.noSyncer {
			n.dirRun <- dir.Run(dirCtx)
		}
		err = errors.Join(err, <-n.dirRun)
		n.run <- err
	}()
	return n
}

func (n *node) onReconcile(_ context.Context, from, to *metadata.Image) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.seen) == 0 {
		n.first = from
	}
	n.seen = append(n.seen, to)
	if n.reconcile != nil {
		return n.reconcile(from, to)
	}
	return nil
}

// reconciled returns the images passed to Reconcile so far, in order.
func (n *node) reconciled() []*metadata.Image {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.seen
}

// start launches a node and waits until it is ready.
func start(t testing.TB, l nodeOptions) *node {
	t.Helper()
	n := launch(t, l)
	select {
	case <-n.Ready():
	case err := <-n.run:
		t.Fatal("the controller stopped: ", err)
	}
	return n
}

// shutdown stops the node and returns the result of Run.
func (n *node) shutdown() error {
	n.stop()
	err := <-n.run
	n.run <- err
	return err
}

// close stops the node and fails the test on an error.
func (n *node) close() {
	n.t.Helper()
	if err := n.shutdown(); err != nil {
		n.t.Fatal(err)
	}
}

func topicNamed(name string, partitions int) metadata.CreateTopics {
	id := metadata.ID{1}
	copy(id[1:], name)
	assignments := make([][]int32, partitions)
	for i := range assignments {
		assignments[i] = []int32{1}
	}
	return metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: name, ID: id, Assignments: assignments}}}
}

// create creates a topic and returns any error.
func (n *node) create(name string) error {
	r, err := n.Change(n.t.Context(), topicNamed(name, 2))
	if err != nil {
		return err
	}
	return errors.Join(append(r.Items, r.Err)...)
}

func (n *node) mustCreate(names ...string) {
	n.t.Helper()
	for _, name := range names {
		if err := n.create(name); err != nil {
			n.t.Fatalf("create %s: %v", name, err)
		}
	}
}

// topics returns every published topic, with the leader epoch of its first partition.
func (n *node) topics() []string {
	out := []string{}
	for _, t := range n.Image().Topics() {
		out = append(out, fmt.Sprintf("%s@%d", t.Name, t.Partitions[0].LeaderEpoch))
	}
	return out
}

// retryUntil polls until ok returns true. It must run in a synctest bubble.
func retryUntil(t testing.TB, ok func() bool) {
	t.Helper()
	for range 1000 {
		if ok() {
			return
		}
		<-time.After(100 * time.Millisecond)
	}
	t.Fatal("timed out waiting for the condition")
}

// snapshotOf is the whole image as text.
func snapshotOf(t testing.TB, img *metadata.Image) string {
	t.Helper()
	b, err := metadata.Snapshot(img)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
