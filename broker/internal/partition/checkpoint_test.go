package partition_test

import (
	"errors"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// pair returns broker 0, which leads in epoch 5 and is alone in the ISR, and broker 1, which follows it.
func pair(t *testing.T) (leader, follower *fixture) {
	t.Helper()
	leader, follower = newFixture(t, nil), newFixture(t, func(o *partition.Options) { o.NodeID = 1 })
	leader.p.Lead(leaderOnlyISR(0, 5))
	follower.p.Follow(0, 5)
	return leader, follower
}

// leaderOnlyISR returns a partition on brokers 0 and 1 whose ISR has only the leader.
func leaderOnlyISR(leader, epoch int32) metadata.Partition {
	return metadata.Partition{Leader: leader, LeaderEpoch: epoch, PartitionEpoch: epoch, Replicas: []int32{0, 1}, ISR: []int32{leader}}
}

// crash simulates a power loss and restarts the partition on broker 1 as its only replica.
func (f *fixture) crash() *fixture {
	f.t.Helper()
	disk, _ := f.fs.(*env.MemFS).Crash(env.KeepNothing, 1)
	next := &fixture{t: f.t, fs: disk, change: f.change}
	next.lead = metadata.Partition{Leader: 1, LeaderEpoch: 9, Replicas: []int32{1}, ISR: []int32{1}}
	next.open("/data")
	next.sync()
	return next
}

func (f *fixture) purge(offset int64) {
	f.t.Helper()
	f.sync()
	f.p.ProposeISR(func(int32) int64 { return 0 }) // the follower is fenced
	if _, err := f.p.DeleteRecords(offset); err != nil {
		f.t.Fatal(err)
	}
}

func wantSameState(t *testing.T, leader, follower *fixture) {
	t.Helper()
	state := func(r *fixture) []any {
		s := r.p.Status()
		return []any{s.End, s.LastStable, r.p.Producers(), r.log.AbortedIn(leader.log.StartOffset(), s.End)}
	}
	if diff := cmp.Diff(state(leader), state(follower)); diff != "" {
		t.Errorf("end, last stable offset, producers, aborted (-leader +follower):\n%s", diff)
	}
}

func TestFollowerStateMatchesLeaderAfterMissedRecords(t *testing.T) {
	t.Parallel()
	idempotent := func(n int) []byte { return produced(record.Options{Producer: &record.Producer{ID: 9}}, n) }
	for name, missed := range map[string]func(a *fixture){
		"the commit":                  func(a *fixture) { a.end(marker(0, record.Commit)); a.purge(2); a.append(batch(1)) },
		"everything":                  func(a *fixture) { a.end(marker(0, record.Abort)); a.purge(2) },
		"part of an open transaction": func(a *fixture) { a.append(inTxn(5, 0, 1)); a.purge(2); a.append(batch(1)) },
		"the start of an open transaction": func(a *fixture) {
			a.append(inTxn(6, 0, 0))
			a.end(marker(0, record.Commit))
			a.purge(3)
			a.append(batch(1))
		},
		"part of an aborted transaction": func(a *fixture) {
			a.append(batch(1))
			a.purge(2)
			a.append(inTxn(5, 0, 1))
			a.end(marker(0, record.Abort))
		},
		"all batches of a producer": func(a *fixture) { a.append(idempotent(2)); a.purge(3) },
		"the first half of a batch": func(a *fixture) { a.end(marker(0, record.Commit)); a.append(idempotent(4)); a.purge(4) },
		"the commit in old segments": func(a *fixture) {
			a.end(marker(0, record.Commit))
			for range 100 {
				a.append(batch(10))
			}
			a.purge(990)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := pair(t)
			a.append(inTxn(5, 0, 0))
			a.sync()
			follow(t, a, b, 1, 5)
			b.reopen() // leaves a snapshot with the open transaction
			b.p.Follow(0, 5)
			missed(a)
			a.sync()
			follow(t, a, b, 1, 5)
			wantSameState(t, a, b)
			wantSameState(t, a, b.crash())
		})
	}
}

// TestStateOfDeletedDivergentRecordsIsDropped covers logs that diverge before the leader's log start, where the leader
// cannot detect it.
func TestStateOfDeletedDivergentRecordsIsDropped(t *testing.T) {
	t.Parallel()
	a, b := pair(t)
	b.p.Lead(metadata.Partition{Leader: 1, LeaderEpoch: 6, Replicas: []int32{0, 1}, ISR: []int32{0, 1}})
	b.append(inTxn(5, 0, 0))
	a.p.Lead(leaderOnlyISR(0, 7))
	b.p.Follow(0, 7)
	a.append(batch(1))
	a.append(batch(1))
	a.purge(1)
	follow(t, a, b, 1, 7)
	wantSameState(t, a, b)
}

// TestEmptiedLogLoadsLeaderState covers an empty log that ends exactly at the leader's log start.
func TestEmptiedLogLoadsLeaderState(t *testing.T) {
	t.Parallel()
	a, b := pair(t)
	a.append(inTxn(5, 0, 0))
	a.append(batch(1))
	a.append(batch(1))
	a.purge(1)
	if err := errors.Join(b.p.ResetToCheckpoint(5, partition.Checkpoint{Offset: 2}), b.p.Truncate(5, isr.Tail{Epoch: -1, End: 1})); err != nil {
		t.Fatal(err)
	}
	follow(t, a, b, 1, 5)
	wantSameState(t, a, b)
}

// TestGapResetsStateUnderOldLeaderVersion covers a leader that sends no checkpoint.
func TestGapResetsStateUnderOldLeaderVersion(t *testing.T) {
	t.Parallel()
	a, b := pair(t)
	a.append(inTxn(5, 0, 0))
	a.sync()
	follow(t, a, b, 1, 5)
	b.reopen()
	b.p.Follow(0, 5)
	for range 2 {
		if err := b.p.AppendFromLeader(5, stamped(batch(1), 2, 5), 3, 2); err != nil {
			t.Fatal(err)
		}
	}
	if s := b.p.Status(); s.LastStable != 3 || len(b.p.Producers()) > 0 {
		t.Errorf("%+v with %+v, want 3 stable and no producer", s, b.p.Producers())
	}
}

func TestCheckpointErrors(t *testing.T) {
	t.Parallel()
	a, b := pair(t)
	if _, err := a.p.Checkpoint(4, 0); !errors.Is(err, kerr.FencedLeaderEpoch) {
		t.Error("an earlier epoch:", err)
	}
	if _, err := a.p.Checkpoint(5, 1); !errors.Is(err, commitlog.ErrOffsetOutOfRange) {
		t.Error("beyond the end:", err)
	}
	if err := a.p.ResetToCheckpoint(5, partition.Checkpoint{Offset: 9}); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Error("reset on a leader:", err)
	}
	b.fs.(*env.MemFS).OnOp(func(op env.Op) error {
		if op.Kind == env.OpWrite {
			return syscall.ENOSPC
		}
		return nil
	})
	err := b.p.ResetToCheckpoint(5, partition.Checkpoint{Offset: 9, Producers: []byte{1}})
	if !errors.Is(err, commitlog.ErrNoSpace) || b.p.EndOffset() != 0 {
		t.Errorf("on a full disk: %v, and the log ends at %d", err, b.p.EndOffset())
	}
}
