package partition_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// TestAbortSurvivesFailedIndexWrite checks that aborted records stay hidden if the transaction index cannot be written,
// both immediately and after every kind of shutdown.
func TestAbortSurvivesFailedIndexWrite(t *testing.T) {
	failIndexWrites := func(op env.Op) error {
		if strings.Contains(op.Name, ".txnindex") && (op.Kind == env.OpCreate || op.Kind == env.OpWrite) {
			return syscall.ENOSPC
		}
		return nil
	}
	for name, stop := range map[string]func(r *fixture, fs *env.MemFS) *env.MemFS{
		"a shutdown with free space": func(r *fixture, fs *env.MemFS) *env.MemFS {
			fs.OnOp(nil)
			r.close()
			return fs
		},
		"a shutdown on a full disk": func(r *fixture, fs *env.MemFS) *env.MemFS {
			r.p.Close(errors.New("stopped"))
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if err := r.dir.Run(ctx); !env.IsNoSpace(err) {
				t.Errorf("stopped with %v", err)
			}
			fs.OnOp(nil)
			return fs
		},
		"a power loss": func(r *fixture, fs *env.MemFS) *env.MemFS {
			if err := r.dir.Checkpoint(); err != nil {
				t.Errorf("checkpoint: %v", err)
			}
			after, _ := fs.Crash(env.KeepNothing, 1)
			return after
		},
		"a later power loss": func(r *fixture, fs *env.MemFS) *env.MemFS {
			fs.OnOp(nil)
			if err := r.dir.Checkpoint(); err != nil || r.log.RecoveryPoint() != r.log.EndOffset() {
				t.Errorf("checkpoint at %d of %d: %v", r.log.RecoveryPoint(), r.log.EndOffset(), err)
			}
			after, _ := fs.Crash(env.KeepNothing, 1)
			return after
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs := env.NewMemFS()
			r := openFixture(t, fs, nil)
			for i := range int32(2) {
				r.append(inTxnOf(record.Producer{ID: 5, Sequence: i}, "x"))
				if i == 1 {
					fs.OnOp(failIndexWrites)
				}
				r.end(marker(0, record.Abort))
				r.sync()
			}
			want := r.log.AbortedIn(0, 100)
			res, err := r.p.Read(partition.ReadRequest{MaxBytes: 1 << 20, MinOne: true, ReadCommitted: true, CurrentEpoch: -1})
			if err != nil || len(res.Aborted) != 2 || len(want) != 2 {
				t.Fatalf("the read returned %+v, %v", res.Aborted, err)
			}
			res.Range.Release()
			r = openFixture(t, stop(r, fs), nil)
			if diff := cmp.Diff(want, r.log.AbortedIn(0, 100)); diff != "" {
				t.Errorf("aborted transactions after a restart (-want +got):\n%s", diff)
			}
		})
	}
}

// TestFollowerIndexesAbortBeforeFailedBatch matters because the batches before the failed one are in the log.
func TestFollowerIndexesAbortBeforeFailedBatch(t *testing.T) {
	fs := env.NewMemFS()
	r := openFixture(t, fs, nil)
	r.p.Follow(2, 5)
	large := strings.Repeat("x", 9000)
	all := slices.Concat(
		stamped(inTxnOf(record.Producer{ID: 5}, "x"), 1, 5), stamped(marker(0, record.Abort), 2, 5), stamped(inTxnOf(record.Producer{ID: 6}, large), 3, 5),
	)
	if err := errors.Join(r.p.AppendFromLeader(5, stamped(batch(1), 0, 5), 0, 0), r.log.Sync(), r.dir.Checkpoint()); err != nil {
		t.Fatal(err)
	}
	fs.OnOp(func(op env.Op) error {
		if op.Kind == env.OpWrite && op.Bytes > len(large) {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := r.p.AppendFromLeader(5, all, 0, 0); !errors.Is(err, commitlog.ErrNoSpace) || r.p.EndOffset() != 3 {
		t.Fatalf("the log ends at %d: %v", r.p.EndOffset(), err)
	}
	fs.OnOp(nil)
	r.close()
	r = openFixture(t, fs, nil)
	if got := r.log.AbortedIn(0, 100); len(got) != 1 {
		t.Errorf("aborted transactions: %+v", got)
	}
}

// TestTransactionLeavesNoGapOnFullDisk has two batches in flight. The first is rejected for lack of space. The second
// would fit, but must be rejected until the first is retried.
func TestTransactionLeavesNoGapOnFullDisk(t *testing.T) {
	fs := env.NewMemFS()
	r := openFixture(t, fs, nil)
	send := func(sequence int32) (*partition.Verification, error) {
		var got outcomes
		b := inTxnOf(record.Producer{ID: 5, Sequence: sequence}, "x")
		v := r.p.AppendVerified(b, partition.AppendRequest{Acks: 1, CurrentEpoch: -1, ProduceVersion: 12}, &got)
		if v != nil {
			v.Complete(nil)
		}
		return v, got.only(t).err
	}
	fs.SetCapacity(1)
	for a := r.append(batch(1)); a.err == nil; a = r.append(batch(1)) {
		continue // fills the segment's preallocated space
	}
	if v, err := send(0); v != nil || !errors.Is(err, commitlog.ErrNoSpace) {
		t.Fatalf("on a full disk: %v, verification started: %v", err, v != nil)
	}
	fs.SetCapacity(0)
	if err := r.dir.ReclaimSpace(); err != nil {
		t.Fatal(err)
	}
	if _, err := send(1); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		t.Errorf("the second batch before the first: %v", err)
	}
	for sequence := range int32(2) {
		if _, err := send(sequence); err != nil {
			t.Errorf("batch %d with free space: %v", sequence, err)
		}
	}
}

func TestFollowerConfirmsOnlyADurableDeletion(t *testing.T) {
	fs := env.NewMemFS()
	r := openFixture(t, fs, nil)
	r.p.Follow(2, 5)
	if err := errors.Join(r.p.AppendFromLeader(5, stamped(batch(3), 0, 5), 3, 0), r.log.Sync()); err != nil {
		t.Fatal(err)
	}
	fs.OnOp(func(op env.Op) error {
		if op.Kind == env.OpWrite {
			return syscall.ENOSPC
		}
		return nil
	})
	for attempt := range 2 {
		if err := r.p.DeleteAsFollower(5, 2); !errors.Is(err, commitlog.ErrNoSpace) {
			t.Errorf("attempt %d: %v", attempt, err)
		}
	}
	fs.OnOp(nil)
	if err := r.p.DeleteAsFollower(5, 2); err != nil {
		t.Fatal(err)
	}
	disk, _ := fs.Crash(env.KeepNothing, 0)
	if got := openFixture(t, disk, nil).p.StartOffset(); got != 2 {
		t.Errorf("after a power failure, the log starts at %d", got)
	}
}
