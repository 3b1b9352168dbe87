package controller

import (
	"fmt"
	"sync"
	"testing"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// crashImage is the file system after a power failure, and the changes acknowledged before it.
type crashImage struct {
	op      env.Op
	policy  env.Policy
	fs      *env.MemFS
	topics  []string // created and not deleted
	nextPID int64    // every lower producer id is allocated
}

// journal records what was acknowledged to clients.
type journal struct {
	mu        sync.Mutex
	topics    []string
	nextPID   int64
	crashes   []crashImage
	recording bool
}

func (j *journal) record(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
}

// crashBefore simulates a power failure before an operation, once for each crash policy.
func (j *journal) crashBefore(fs *env.MemFS, op env.Op) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.recording || !op.Kind.Changes() {
		return
	}
	for _, policy := range env.Policies() {
		after, _ := fs.Crash(policy, uint64(op.Index))
		j.crashes = append(j.crashes, crashImage{op: op, policy: policy, fs: after, topics: append([]string(nil), j.topics...), nextPID: j.nextPID})
	}
}

// runWorkload runs a node twice. It creates topics, allocates ids, takes snapshots, and records each acknowledgment in j.
func runWorkload(t *testing.T, fs *env.MemFS, j *journal) {
	t.Helper()
	for l := range 2 {
		n := start(t, nodeOptions{fs: fs, snapshot: 1 << 20})
		for i := range 6 {
			name := fmt.Sprintf("t-%d-%d", l, i)
			n.mustCreate(name)
			j.record(func() { j.topics = append(j.topics, name) })
			if i%3 == 2 {
				n.snapshotNow()
			}
			r, err := n.Propose(t.Context(), metadata.AllocateProducerIDs{Broker: 1})
			if err != nil {
				t.Fatal(err)
			}
			j.record(func() { j.nextPID = r.First + metadata.ProducerIDBlock })
		}
		n.close()
	}
}

// TestAcknowledgedChangesSurvivePowerFailure simulates a power failure before every operation that changes the disk,
// restarts, and checks everything that was acknowledged.
func TestAcknowledgedChangesSurvivePowerFailure(t *testing.T) {
	fs := env.NewMemFS()
	j := &journal{recording: true}
	fs.OnOp(func(op env.Op) error {
		j.crashBefore(fs, op)
		return nil
	})
	runWorkload(t, fs, j)
	step := testkit.Size(17, 1)
	recovered := 0
	for i := 0; i < len(j.crashes); i += step {
		c := &j.crashes[i]
		n := start(t, nodeOptions{fs: c.fs})
		for _, name := range c.topics {
			topic, ok := n.Image().Topic(name)
			if !ok {
				t.Fatalf("crash before %s %s (op %d, policy %d): acknowledged topic %s is gone", c.op.Kind, c.op.Name, c.op.Index, c.policy, name)
			}
			if topic.Partitions[0].LeaderEpoch < 1 {
				t.Fatalf("crash at op %d: %s has the leader epoch of the previous run", c.op.Index, name)
			}
		}
		r, err := n.Propose(t.Context(), metadata.AllocateProducerIDs{Broker: 1})
		if err != nil || r.First < c.nextPID {
			t.Fatalf("crash at op %d: producer ids from %d are handed out twice: %v", c.op.Index, r.First, err)
		}
		n.close()
		c.fs = nil
		recovered++
	}
	t.Logf("%d power failures", recovered)
}

// TestAnyFailedOperationLosesNothingAcknowledged fails each disk operation in turn. Whatever happens to the node, the next
// run must find everything that was acknowledged.
func TestAnyFailedOperationLosesNothingAcknowledged(t *testing.T) {
	kinds := []env.OpKind{env.OpCreate, env.OpWrite, env.OpSync, env.OpSyncDir, env.OpSyncFS, env.OpRename, env.OpTruncate}
	maxOps := testkit.Size(8, 40)
	for _, kind := range kinds {
		for nth := 1; nth <= maxOps; nth++ {
			fs := env.NewMemFS()
			n := start(t, nodeOptions{fs: fs})
			n.mustCreate("first")
			fs.OnOp(env.FailNth(kind, nth, diskError{}))
			acked := []string{"first"}
			for i := range 6 {
				if name := fmt.Sprint("t", i); n.create(name) == nil {
					acked = append(acked, name)
				}
				if i == 3 {
					_ = n.running.Load().node.Snapshot().Error() // may fail with the injected error
				}
			}
			_ = n.shutdown() // may fail with the injected error
			fs.OnOp(nil)
			after, _ := fs.Crash(env.KeepNothing, uint64(nth))
			n = start(t, nodeOptions{fs: after})
			for _, name := range acked {
				if _, ok := n.Image().Topic(name); !ok {
					t.Fatalf("%s number %d fails: acknowledged topic %s is gone", kind, nth, name)
				}
			}
			n.close()
		}
	}
}

type diskError struct{}

func (diskError) Error() string { return "the disk failed" }
