package partition_test

import (
	"encoding/binary"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// stamped is a batch as a leader has stored it.
func stamped(b []byte, offset int64, epoch int32) []byte {
	return edit(b, true, func(b record.Batch) {
		b.SetBaseOffset(offset)
		b.SetLeaderEpoch(epoch)
	})
}

// TestFollowerAcceptsAnyLeaderBatch matters because coordinators and compaction write batches that no producer may send.
func TestFollowerAcceptsAnyLeaderBatch(t *testing.T) {
	r := newFixture(t, nil)
	r.p.Follow(2, 5)
	unnumbered := record.Options{Producer: &record.Producer{ID: 7, Sequence: -1}, Transactional: true} // offsets of a transaction
	var all []byte
	all = append(all, stamped(produced(unnumbered, 1), 0, 3)...)
	// Four records of this batch were compacted away.
	all = append(all, stamped(edit(batch(2), true, func(b record.Batch) { binary.BigEndian.PutUint32(b[23:], 5) }), 1, 3)...)
	all = append(all, stamped(batch(1), 7, 5)...)
	if err := r.p.AppendFromLeader(5, all, 8, 0); err != nil {
		t.Fatal(err)
	}
	if s := r.p.Status(); s.End != 8 || s.HighWatermark != 8 {
		t.Errorf("%+v, want all 8", s)
	}
	broken := stamped(batch(1), 8, 5)
	broken[len(broken)-1]++
	if err := r.p.AppendFromLeader(5, broken, 9, 0); !errors.Is(err, record.ErrCorrupt) || r.p.EndOffset() != 8 {
		t.Errorf("a damaged batch: %v, and the log ends at %d", err, r.p.EndOffset())
	}
}

// follow replicates from the leader as the fetcher does, until it has caught up. It returns the number of truncations.
func follow(t *testing.T, leader, follower *fixture, id, epoch int32) (truncations int) {
	t.Helper()
	for range 20 {
		tail, synced := follower.p.Tail()
		at, diverged, err := leader.p.RecordFollowerFetch(id, 1, epoch, tail, synced)
		if err != nil {
			t.Fatal(err)
		}
		if diverged {
			truncations++
			if err := follower.p.Truncate(epoch, at); err != nil {
				t.Fatal(err)
			}
			continue
		}
		result, err := leader.p.ReadForFollower(epoch, tail.End, 1<<20, true)
		if err != nil {
			t.Fatal(err)
		}
		var batches []byte
		for _, b := range contents(t, result.Range) {
			batches = append(batches, b...)
		}
		if follower.p.NeedsCheckpoint(epoch, batches, result.LogStart) {
			c, err := leader.p.Checkpoint(epoch, tail.End)
			if err = errors.Join(err, follower.p.ResetToCheckpoint(epoch, c)); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if err := follower.p.AppendFromLeader(epoch, batches, result.HighWatermark, result.LogStart); err != nil {
			t.Fatal(err)
		}
		if len(batches) == 0 {
			return truncations
		}
		follower.sync()
	}
	t.Fatal("the logs do not become equal")
	return truncations
}

func TestFollowerConvergesWithLeader(t *testing.T) {
	a, b := newFixture(t, nil), newFixture(t, func(o *partition.Options) { o.NodeID = 1 })
	state := withISR(5, 0, 1)
	a.p.Lead(state)
	b.p.Follow(0, 5)
	a.append(batch(3))
	a.sync()
	if hw := a.p.HighWatermark(); hw != 0 {
		t.Fatal("committed before the follower has it:", hw)
	}
	if follow(t, a, b, 1, 5); a.p.HighWatermark() != 3 || b.p.HighWatermark() != 3 {
		t.Fatalf("%+v and %+v, want 3 committed", a.p.Status(), b.p.Status())
	}

	// The leader has unreplicated records when it loses leadership. They are truncated.
	a.append(batch(4))
	b.p.Lead(metadata.Partition{Leader: 1, LeaderEpoch: 6, PartitionEpoch: 6, Replicas: []int32{0, 1}, ISR: []int32{0, 1}})
	a.p.Follow(1, 6)
	b.append(batch(1))
	b.sync()
	if truncations := follow(t, b, a, 0, 6); truncations != 1 || a.p.EndOffset() != 4 || b.p.HighWatermark() != 4 {
		t.Errorf("%d truncations, %+v and %+v", truncations, a.p.Status(), b.p.Status())
	}

	// If the leader's log starts after the follower's end, the follower resumes at that start.
	b.append(batch(5))
	b.sync()
	if err := b.log.SetStartOffset(9); err != nil {
		t.Fatal(err)
	}
	if follow(t, b, a, 0, 6); a.p.Status().Start != 9 || a.p.EndOffset() != 9 {
		t.Errorf("%+v, want a log from 9 on", a.p.Status())
	}
}

// TestLaggingFollowerHandlesLogStartInsideBatch matters because clients can delete up to any record, while the leader
// sends the whole batch.
func TestLaggingFollowerHandlesLogStartInsideBatch(t *testing.T) {
	a, b := newFixture(t, nil), newFixture(t, func(o *partition.Options) { o.NodeID = 1 })
	a.p.Lead(withISR(5, 0))
	b.p.Follow(0, 5)
	a.append(batch(4))
	a.append(batch(10))
	a.sync()
	if _, err := a.p.DeleteRecords(7); err != nil {
		t.Fatal(err)
	}
	if err := b.p.AppendFromLeader(5, nil, 14, 7); err != nil { // it learns the log start before it fetches records
		t.Fatal(err)
	}
	a.p.Lead(metadata.Partition{LeaderEpoch: 5, PartitionEpoch: 6, Replicas: []int32{0, 1}, ISR: []int32{0}})
	if follow(t, a, b, 1, 5); b.p.Status().Start != 7 || b.p.EndOffset() != 14 {
		t.Errorf("%+v, want a log from 7 to 14", b.p.Status())
	}
}

// TestDivergenceInsideDeletedBatch covers a leader that no longer knows where its epoch started.
func TestDivergenceInsideDeletedBatch(t *testing.T) {
	a, b := newFixture(t, nil), newFixture(t, func(o *partition.Options) { o.NodeID = 1 })
	a.p.Follow(1, 5)
	b.p.Lead(metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 5, Replicas: []int32{0, 1}, ISR: []int32{0, 1}})
	b.append(batch(4))
	b.sync()
	follow(t, b, a, 0, 5)
	for range 4 {
		b.append(batch(1)) // not replicated
	}
	a.p.Lead(metadata.Partition{LeaderEpoch: 6, PartitionEpoch: 6, Replicas: []int32{0, 1}, ISR: []int32{0}})
	a.append(batch(10))
	a.sync()
	if _, err := a.p.DeleteRecords(6); err != nil {
		t.Fatal(err)
	}
	b.p.Follow(0, 6)
	if follow(t, a, b, 1, 6); b.p.Status().Start != 6 || b.p.EndOffset() != 14 {
		t.Errorf("%+v, want a log from 6 to 14", b.p.Status())
	}
}

func TestReplicationRejectsWrongEpochOrRole(t *testing.T) {
	r := newFixture(t, nil)
	r.p.Lead(withISR(5, 0, 1))
	tail := isr.Tail{Epoch: -1}
	for name, c := range map[string]struct {
		do   func() error
		want error
	}{
		"an earlier epoch":      {func() error { _, _, err := r.p.RecordFollowerFetch(1, 1, 4, tail, 0); return err }, kerr.FencedLeaderEpoch},
		"a later epoch":         {func() error { _, _, err := r.p.RecordFollowerFetch(1, 1, 6, tail, 0); return err }, kerr.UnknownLeaderEpoch},
		"not a replica":         {func() error { _, _, err := r.p.RecordFollowerFetch(9, 1, 5, tail, 0); return err }, kerr.UnknownLeaderEpoch},
		"read in another epoch": {func() error { _, err := r.p.ReadForFollower(4, 0, 100, true); return err }, kerr.FencedLeaderEpoch},
		"a leader replicates":   {func() error { return r.p.AppendFromLeader(5, nil, 0, 0) }, kerr.NotLeaderForPartition},
		"a leader truncates":    {func() error { return r.p.Truncate(5, tail) }, kerr.NotLeaderForPartition},
	} {
		if err := c.do(); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	closed := errors.New("closed")
	r.p.Close(closed)
	if _, _, err := r.p.RecordFollowerFetch(1, 1, 5, tail, 0); !errors.Is(err, closed) {
		t.Error(err)
	}
}

// TestTruncateDoesNotBlockOthersDuringSync checks that the partition stays usable while a truncation waits for the disk.
func TestTruncateDoesNotBlockOthersDuringSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := env.NewMemFS()
		r := openFixture(t, disk, nil)
		r.append(batch(3))
		r.sync()
		r.append(batch(2))
		r.p.Follow(2, 5)
		busy := make(chan struct{})
		disk.OnOp(func(op env.Op) error {
			if op.Kind == env.OpSync {
				<-busy
			}
			return nil
		})
		done := make(chan error, 2)
		go func() { done <- r.log.Sync() }()
		synctest.Wait()
		go func() { done <- r.p.Truncate(5, isr.Tail{Epoch: 1, End: 3}) }()
		synctest.Wait()
		if s := r.p.Status(); s.End != 5 {
			t.Errorf("the log ends at %d while a sync is running", s.End)
		}
		close(busy)
		if err := errors.Join(<-done, <-done); err != nil || r.p.EndOffset() != 3 {
			t.Errorf("the truncated log ends at %d: %v", r.p.EndOffset(), err)
		}
		r.close()
	})
}
