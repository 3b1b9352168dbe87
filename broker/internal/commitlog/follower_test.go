package commitlog

import (
	"errors"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// stamped returns a batch of one record with the offset and epoch that a leader assigned.
func stamped(offset int64, epoch int32, value string) record.Batch {
	b := record.Batch(batchOf(0, 1, value))
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(epoch)
	return b
}

func TestAppendAsFollowerKeepsOffsetsAndEpochs(t *testing.T) {
	l := openLog(t, openDir(t, env.NewMemFS(), DirOptions{}), "a", Config{}, &fakeReplayer{})
	b := record.Batch(batchOf(0, 1, "x", "y"))
	for i, base := range []int64{0, 2, 100, math.MaxInt32 * 3} {
		b.SetBaseOffset(base)
		b.SetLeaderEpoch(int32(i))
		if err := l.AppendAsFollower(b); err != nil {
			t.Fatalf("at %d: %v", base, err)
		}
		if l.EndOffset() != base+2 {
			t.Errorf("end is %d", l.EndOffset())
		}
	}
	if err := errors.Join(l.AppendAsFollower(nil)); err != nil {
		t.Error(err)
	}
	if err := l.AppendAsFollower(b); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Errorf("repeated batch: %v", err)
	}
	if err := l.AppendAsFollower(b[:70]); !errors.Is(err, record.ErrShort) {
		t.Errorf("half a batch: %v", err)
	}
	r, err := l.Read(50, l.EndOffset(), 10, true)
	if err != nil || r.Len() != len(b) {
		t.Fatalf("read in a hole: %d, %v", r.Len(), err)
	}
	r.Release()
	if epoch, end := l.EpochEnd(1); epoch != 1 || end != 100 {
		t.Errorf("epoch 1 ends at %d (%d)", end, epoch)
	}
}

// The leader has accepted each batch, and a fetch response with several of them is larger still.
func TestFollowerAcceptsBatchesLargerThanSegment(t *testing.T) {
	l := openLog(t, openDir(t, env.NewMemFS(), DirOptions{}), "a", Config{SegmentBytes: 500}, &fakeReplayer{})
	run := slices.Concat(stamped(0, 1, "a"), stamped(1, 1, strings.Repeat("b", 900)), stamped(2, 1, "c"), stamped(3, 1, strings.Repeat("d", 300)))
	if err := l.AppendAsFollower(run); err != nil {
		t.Fatal(err)
	}
	if got, err := readAll(l, 0); err != nil || !slices.Equal(got, run) {
		t.Errorf("%d of %d bytes are there: %v", len(got), len(run), err)
	}
	if segs := len(*l.segs.Load()); segs != 3 {
		t.Errorf("%d segments", segs)
	}
}

// A follower may learn that records are committed before it has synced them. If a power failure loses those records, that
// must not count as damage.
func TestFollowerCheckpointsOnlySyncedHighWatermark(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a", Config{Durability: Fsync}, nil)
	if err := errors.Join(l.AppendAsFollower(stamped(0, 1, "a")), l.Sync(), l.AppendAsFollower(stamped(1, 1, strings.Repeat("b", 9000)))); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(2)
	if err := d.checkpointWatermarks(); err != nil {
		t.Fatal(err)
	}
	var logged strings.Builder
	disk, _ := fsys.Crash(env.KeepNothing, 0)
	l = openLog(t, openDir(t, disk, DirOptions{Logger: slog.New(slog.NewTextHandler(&logged, nil))}), "a", Config{Durability: Fsync}, nil)
	if l.EndOffset() != 1 || l.CheckpointedHighWatermark() != 1 || strings.Contains(logged.String(), "ERROR") {
		t.Errorf("the log ends at %d, its high watermark is %d; %s", l.EndOffset(), l.CheckpointedHighWatermark(), &logged)
	}
}

func TestTruncationRewindsDerivedState(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	f := &fakeReplayer{}
	c := Config{SegmentBytes: 700, IndexIntervalBytes: 100}
	l := openLog(t, d, "a", c, f)
	for i := range 20 {
		if _, _, err := l.Append(batchOf(0, int64(1000+i), strings.Repeat("x", 100)), int32(i/5)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(l.Sync(), d.Checkpoint(), l.AppendAborted(AbortedTxn{ProducerID: 1, First: 2, Last: 3, LastStable: 2}, AbortedTxn{ProducerID: 1, First: 8, Last: 17, LastStable: 8})); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(20)
	if err := errors.Join(l.TruncateTo(25), l.TruncateTo(13)); err != nil {
		t.Fatal(err)
	}
	if l.EndOffset() != 13 || l.SyncedOffset() != 13 || l.RecoveryPoint() != 13 || f.next != 13 || l.CheckpointedHighWatermark() != 13 {
		t.Errorf("end %d, synced %d, point %d, replayer %d, watermark %d", l.EndOffset(), l.SyncedOffset(), l.RecoveryPoint(), f.next, l.CheckpointedHighWatermark())
	}
	if epoch, _ := l.LatestEpoch(); epoch != 2 {
		t.Errorf("epoch %d", epoch)
	}
	if diff := cmp.Diff([]AbortedTxn{{ProducerID: 1, First: 2, Last: 3, LastStable: 2}}, l.AbortedIn(0, 100)); diff != "" {
		t.Error(diff)
	}
	checkLookups(t, l, 13)
	for i := range 20 {
		mustAppend(t, l, batchOf(0, int64(1013+i), strings.Repeat("y", 100)))
	}
	checkLookups(t, l, 33)
	if err := l.TruncateTo(0); err != nil || l.EndOffset() != 0 || f.next != 0 {
		t.Errorf("end %d, replayer %d, %v", l.EndOffset(), f.next, err)
	}
}

func TestTruncationBeforeStartResetsLog(t *testing.T) {
	fsys := env.NewMemFS()
	c := Config{SegmentBytes: 300, Delete: true, RetentionMs: -1, RetentionBytes: -1}
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a", c, nil)
	for range 9 {
		mustAppend(t, l, batchOf(0, 1, strings.Repeat("x", 150)))
	}
	l.SetHighWatermark(9)
	if err := errors.Join(l.Sync(), l.SetStartOffset(6), l.TruncateTo(4)); err != nil {
		t.Fatal(err)
	}
	disk, _ := fsys.Crash(env.KeepNothing, 0)
	for _, l := range []*Log{l, openLog(t, openDir(t, disk, DirOptions{}), "a", c, nil)} {
		if l.StartOffset() != 4 || l.EndOffset() != 4 {
			t.Errorf("log is %d to %d", l.StartOffset(), l.EndOffset())
		}
	}
}
