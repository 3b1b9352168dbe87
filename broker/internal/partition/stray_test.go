package partition_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/logdir"
	"github.com/weirstream/weir/internal/env"
)

// savedIn returns the offsets of the records that weir log dump shows in the -stray files of a directory.
func savedIn(t *testing.T, disk env.FS, dir string) (offsets []int64) {
	t.Helper()
	err := logdir.Dump(disk, dir, logdir.DumpOptions{}, func(e logdir.Entry) error {
		for o := range int64(10) {
			if e.Batch != nil && strings.HasSuffix(e.File, "-stray") && e.Batch.BaseOffset+o <= e.Batch.LastOffset {
				offsets = append(offsets, e.Batch.BaseOffset+o)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

func (f *fixture) saved() []int64 { return savedIn(f.t.(*testing.T), f.fs, "/data/t-4") }

func span(from, to int64) (offsets []int64) {
	for o := from; o < to; o++ {
		offsets = append(offsets, o)
	}
	return offsets
}

// loadedFollower returns a follower in epoch 5 with 1,000 records of epoch 3 in several segments, committed up to high.
func loadedFollower(t *testing.T, high int64) *fixture {
	t.Helper()
	_, r := pair(t)
	for offset := int64(0); offset < 1000; offset += 10 {
		if err := r.p.AppendFromLeader(5, stamped(batch(10), offset, 3), high, 0); err != nil {
			t.Fatal(err)
		}
	}
	r.sync()
	return r
}

func (f *fixture) truncateTo(end int64) error { return f.p.Truncate(5, isr.Tail{Epoch: 3, End: end}) }

func TestCommittedRecordsAreSavedBeforeATruncation(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		high        int64
		unclean     int32
		truncations []int64
		want        []int64
	}{
		"an ordinary failover":                {high: 500, truncations: []int64{700, 500}},
		"the same, after an unclean election": {high: 500, unclean: 3, truncations: []int64{500}},
		"below the high watermark":            {high: 500, truncations: []int64{490}, want: span(490, 1000)},
		"everything":                          {high: 500, truncations: []int64{0}, want: span(0, 1000)},
		"repeated truncations":                {high: 1000, truncations: []int64{990, 980, 970, 30}, want: span(30, 1000)},
		"an unclean election":                 {unclean: 4, truncations: []int64{900, 100}, want: span(100, 1000)},
	} {
		t.Run(name, func(t *testing.T) {
			r := loadedFollower(t, c.high)
			r.p.SetFollowerState(partition.FollowerState{UncleanEpoch: c.unclean})
			for _, end := range c.truncations {
				if err := r.truncateTo(end); err != nil || r.p.EndOffset() != end {
					t.Fatalf("truncate to %d: the log ends at %d: %v", end, r.p.EndOffset(), err)
				}
			}
			r.reopen()
			if got := r.saved(); !slices.Equal(got, c.want) {
				t.Errorf("saved %v, want %v", got, c.want)
			}
			if report, err := logdir.Verify(r.fs, "/data/t-4"); err != nil || len(report.Problems) > 0 {
				t.Error(report.Problems, err)
			}
		})
	}
}

// TestCrashDuringTruncationLosesNothing checks that each record is in the log or a -stray file, and still counts as committed.
func TestCrashDuringTruncationLosesNothing(t *testing.T) {
	t.Parallel()
	for _, end := range []int64{0, 110} {
		r := loadedFollower(t, 1000)
		disk := r.fs.(*env.MemFS)
		var left []*env.MemFS
		disk.OnOp(func(env.Op) error {
			for _, policy := range []env.Policy{env.KeepNothing, env.KeepSome} {
				after, _ := disk.Crash(policy, uint64(len(left)))
				left = append(left, after)
			}
			return nil
		})
		if err := r.truncateTo(end); err != nil {
			t.Fatal(err)
		}
		for i, disk := range left {
			next := &fixture{t: t, fs: disk, lead: withISR(1, 0, 1)}
			next.open("/data")
			kept := next.p.EndOffset()
			if all := slices.Compact(slices.Sorted(slices.Values(append(span(0, kept), next.saved()...)))); len(all) != 1000 {
				t.Fatalf("truncate to %d, crash %d: %d records are left", end, i, len(all))
			}
			if kept < 1000 && next.p.HighWatermark() != kept {
				t.Fatalf("truncate to %d, crash %d: %+v, want all committed", end, i, next.p.Status())
			}
		}
	}
}

func TestTruncationFailsIfRecordsCannotBeSaved(t *testing.T) {
	t.Parallel()
	r := loadedFollower(t, 1000)
	r.fs.(*env.MemFS).OnOp(func(op env.Op) error {
		if op.Kind == env.OpWrite && strings.HasSuffix(op.Name, "-stray") {
			return syscall.ENOSPC
		}
		return nil
	})
	for range 2 {
		if err := r.truncateTo(110); !errors.Is(err, commitlog.ErrNoSpace) || r.p.Status().HighWatermark != 1000 {
			t.Fatalf("%v with %+v", err, r.p.Status())
		}
	}
	if got := r.saved(); len(got) > 0 {
		t.Error("saved:", got)
	}
}

// TestBatchSpanningLogEndMeansDivergence covers the case in which the leader's log does not start inside that batch.
func TestBatchSpanningLogEndMeansDivergence(t *testing.T) {
	t.Parallel()
	r := loadedFollower(t, 1000)
	if err := r.p.AppendFromLeader(5, stamped(batch(20), 990, 3), 1010, 0); err != nil || r.p.EndOffset() != 990 || len(r.saved()) != 10 {
		t.Errorf("%v; the log ends at %d, saved: %v", err, r.p.EndOffset(), r.saved())
	}
}

func TestRefetchedBatchIsNotSaved(t *testing.T) {
	t.Parallel()
	r := loadedFollower(t, 1000)
	if err := r.p.AppendFromLeader(5, stamped(batch(10), 990, 3), 1000, 1000); err != nil || r.p.EndOffset() != 990 || len(r.saved()) > 0 {
		t.Errorf("%v; the log ends at %d, saved: %v", err, r.p.EndOffset(), r.saved())
	}
}

// TestRecordsThatTheLeaderHasLostAreSaved covers a follower that has to resume after them.
func TestRecordsThatTheLeaderHasLostAreSaved(t *testing.T) {
	t.Parallel()
	for deleted, want := range map[int64][]int64{2000: nil, 900: span(900, 1000)} {
		r := loadedFollower(t, 1000)
		if err := r.p.ResetToCheckpoint(5, partition.Checkpoint{Offset: 2000, Deleted: deleted}); err != nil || !slices.Equal(r.saved(), want) {
			t.Errorf("deleted up to %d: %v, saved: %v", deleted, err, r.saved())
		}
	}
}

func TestSavedRecordsStayWhenTheirPartitionMoves(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cut    int64
		remove func(d *commitlog.Dir, topic string, partition int32) error
		want   string
	}{
		"moved":                    {990, (*commitlog.Dir).DeleteMoved, fmt.Sprint(span(990, 1000), " in 2 files")},
		"moved without such files": {1000, (*commitlog.Dir).DeleteMoved, ""},
		"deleted":                  {990, (*commitlog.Dir).Delete, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := loadedFollower(t, 1000)
			if err := errors.Join(r.truncateTo(c.cut), c.remove(r.dir, "t", 4)); err != nil {
				t.Fatal(err)
			}
			r.close()
			got := ""
			entries, _ := r.fs.ReadDir("/data")
			for _, e := range entries {
				if dir := filepath.Join("/data", e.Name()); e.IsDir() {
					files, _ := r.fs.ReadDir(dir)
					got += fmt.Sprint(savedIn(t, r.fs, dir), " in ", len(files), " files")
				}
			}
			if got != c.want {
				t.Errorf("left: %q, want %q", got, c.want)
			}
		})
	}
}

// TestDamagedFollowerTruncatesOnlyOutsideISR also checks that it waits until the leader has seen the short log.
func TestDamagedFollowerTruncatesOnlyOutsideISR(t *testing.T) {
	t.Parallel()
	r := loadedFollower(t, 500)
	const file = "/data/t-4/00000000000000000000.log"
	data, err := env.ReadFile(r.fs, file)
	if err != nil {
		t.Fatal(err)
	}
	data[16]++ // the magic byte
	if err := env.WriteFile(r.fs, file, data); err != nil {
		t.Fatal(err)
	}
	r.p.SetFollowerState(partition.FollowerState{InISR: true})
	first := stamped(batch(10), 0, 3)
	if err := r.truncateTo(20); !errors.Is(err, partition.ErrDamaged) || !r.p.Damaged() {
		t.Error("a truncation in the damaged segment:", err)
	}
	if err := r.p.AppendFromLeader(5, first, 500, 0); !errors.Is(err, partition.ErrDamaged) {
		t.Error("in the ISR:", err)
	}
	r.p.SetFollowerState(partition.FollowerState{})
	if err := r.p.AppendFromLeader(5, nil, 500, 0); !errors.Is(err, partition.ErrDamaged) || r.p.EndOffset() != 1000 {
		t.Errorf("without a response to the short log: %v, and the log ends at %d", err, r.p.EndOffset())
	}
	if err := errors.Join(r.p.AppendFromLeader(5, first, 500, 0), r.p.AppendFromLeader(5, first, 500, 0)); err != nil || r.p.EndOffset() != 10 || r.p.Damaged() {
		t.Errorf("%v, and the log ends at %d", err, r.p.EndOffset())
	}
	if err := r.p.AppendFromLeader(5, stamped(batch(1), 10, 6), 500, 0); !errors.Is(err, record.ErrCorrupt) {
		t.Error("a batch of a later epoch than the leader's:", err)
	}
}

// TestDeletionWaitsUntilLogsAreCompared matters because an earlier leader's records above the high watermark may not
// exist on the current leader.
func TestDeletionWaitsUntilLogsAreCompared(t *testing.T) {
	t.Parallel()
	r := loadedFollower(t, 900)
	if !r.p.MayDiverge(5, 950) || r.p.MayDiverge(5, 900) {
		t.Errorf("with %+v", r.p.Status())
	}
	if err := r.p.AppendFromLeader(5, stamped(batch(10), 1000, 5), 900, 0); err != nil || r.p.MayDiverge(5, 950) {
		t.Errorf("with a record of this leader: %v", err)
	}
}
