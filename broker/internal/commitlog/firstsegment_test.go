package commitlog

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// segmented returns a log of several segments, all committed, and their bases.
func segmented(t *testing.T) (disk *env.MemFS, l *Log, bases []int64) {
	t.Helper()
	disk = env.NewMemFS()
	l = openLog(t, openDir(t, disk, DirOptions{}), "a", Config{SegmentBytes: 1000}, nil)
	for i := range int64(50) {
		mustAppend(t, l, batchOf(0, 1000+i, "some value that takes up space"))
	}
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(l.EndOffset())
	for _, s := range *l.segs.Load() {
		bases = append(bases, s.Base)
	}
	return disk, l, bases
}

// removeByHand removes all files of segments.
func removeByHand(t *testing.T, disk *env.MemFS, l *Log, bases ...int64) {
	t.Helper()
	for _, base := range bases {
		for _, suffix := range []string{segment.LogSuffix, segment.IndexSuffix, segment.TimeSuffix} {
			if err := ignoreMissing(disk.Remove(l.fileOf(base, suffix))); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// wantLost fails unless the log has lost its first segments from the given offset on. -1 means that none are lost.
func wantLost(t *testing.T, l *Log, from int64) {
	t.Helper()
	deleted := from
	if from < 0 {
		deleted = l.StartOffset()
	}
	if gap, ok := l.Gap(); ok != (from >= 0) || ok && gap != from || l.DeletedOffset() != deleted {
		t.Errorf("a gap at %d (%v), deleted up to %d; want %d and %d", gap, ok, l.DeletedOffset(), from, deleted)
	}
}

func TestManuallyRemovedFirstSegmentsAreDetected(t *testing.T) {
	disk, l, bases := segmented(t)
	if err := l.SetStartOffset(bases[1]); err != nil {
		t.Fatal(err)
	}
	disk, l = restarted(t, disk)
	wantLost(t, l, -1)

	removeByHand(t, disk, l, bases[1], bases[2])
	disk, _ = disk.Crash(env.KeepAll, 1)
	var logged strings.Builder
	l = openLog(t, openDir(t, disk, DirOptions{Logger: slog.New(slog.NewTextHandler(&logged, nil))}), "a", Config{}, nil)
	wantLost(t, l, bases[1])
	if !strings.Contains(logged.String(), l.fileOf(bases[1], segment.LogSuffix)) || l.StartOffset() != bases[3] {
		t.Errorf("the log begins at %d, and the broker logged: %s", l.StartOffset(), logged.String())
	}
}

func TestLostFirstSegmentsAreReportedUntilDeletedOrRefetched(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(l *Log, bases []int64) error
		lost int // index of the first segment that is still lost afterwards
	}{
		"nothing":              {func(*Log, []int64) error { return nil }, 0},
		"a part is deleted":    {func(l *Log, bases []int64) error { return l.SetStartOffset(bases[1]) }, 1},
		"they are deleted":     {func(l *Log, bases []int64) error { return l.SetStartOffset(bases[2]) }, -1},
		"more is deleted":      {func(l *Log, bases []int64) error { return l.SetStartOffset(bases[3] + 1) }, -1},
		"the log is truncated": {func(l *Log, _ []int64) error { return l.TruncateTo(0) }, -1},
		"the log is reset":     {func(l *Log, _ []int64) error { return l.ResetTo(1000) }, -1},
		"a deletion is refused": {func(l *Log, _ []int64) error {
			if err := l.SetStartOffset(1000); !errors.Is(err, ErrOffsetOutOfRange) {
				return errors.Join(errors.New("not out of range"), err)
			}
			return nil
		}, 0},
		"retention passes them": {func(l *Log, _ []int64) error {
			l.SetConfig(Config{Delete: true, RetentionMs: -1, RetentionBytes: 1000})
			return l.dir.ApplyRetention()
		}, -1},
	} {
		t.Run(name, func(t *testing.T) {
			disk, l, bases := segmented(t)
			removeByHand(t, disk, l, bases[:2]...)
			disk, l = restarted(t, disk)
			l.SetHighWatermark(l.EndOffset())
			if err := errors.Join(l.AcceptGaps(), c.do(l, bases), l.dir.Checkpoint()); err != nil {
				t.Fatal(err)
			}
			from := int64(-1)
			if c.lost >= 0 {
				from = bases[c.lost]
			}
			deleted := l.DeletedOffset()
			_, l = restarted(t, disk)
			wantLost(t, l, from)
			if l.DeletedOffset() != deleted {
				t.Errorf("deleted up to %d, and to %d after a restart", deleted, l.DeletedOffset())
			}
		})
	}
}

func TestLogOfEarlierVersionGetsFirstMarker(t *testing.T) {
	disk, l, bases := segmented(t)
	removeByHand(t, disk, l, bases[0]) // as its retention did
	if err := disk.Remove(l.firstMarkerPath(0)); err != nil {
		t.Fatal(err)
	}
	disk, l = restarted(t, disk)
	wantLost(t, l, -1)
	removeByHand(t, disk, l, bases[1])
	_, l = restarted(t, disk)
	wantLost(t, l, bases[1])
}

func TestOlderMarkerFromBackupIsNotAGap(t *testing.T) {
	disk, l, bases := segmented(t)
	if err := errors.Join(l.SetStartOffset(bases[1]), env.WriteFile(disk, l.firstMarkerPath(0), nil)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		disk, l = restarted(t, disk)
		wantLost(t, l, -1)
	}
}

func TestEmptiedDirectoryDropsFirstMarker(t *testing.T) {
	disk, l, bases := segmented(t)
	if err := l.SetStartOffset(1); err != nil { // the log will restart here
		t.Fatal(err)
	}
	removeByHand(t, disk, l, bases...)
	for range 2 {
		disk, l = restarted(t, disk)
		wantLost(t, l, -1)
	}
}

// failMarkerOps makes the selected operations on the first-segment marker fail.
func failMarkerOps(disk *env.MemFS, with error, also func(op env.Op) bool) {
	disk.OnOp(func(op env.Op) error {
		if _, isMarker := layout.ParseFirst(filepath.Base(op.Name)); isMarker && also(op) {
			return with
		}
		return nil
	})
}

func TestSegmentsAreDeletedWithoutSpaceForMarker(t *testing.T) {
	disk, l, bases := segmented(t)
	failMarkerOps(disk, syscall.ENOSPC, func(op env.Op) bool { return op.Kind != env.OpRemove })
	for _, start := range bases[1:3] { // once with a marker, once without
		if err := l.SetStartOffset(start); err != nil || (*l.segs.Load())[0].Base != start {
			t.Fatalf("the segments before %d stay: %v", start, err)
		}
	}
	_, l = restarted(t, disk)
	wantLost(t, l, -1)
}

func TestSegmentsAreKeptIfMarkerCannotBeChanged(t *testing.T) {
	for name, do := range map[string]func(l *Log, bases []int64) error{
		"lost ones are deleted": func(l *Log, bases []int64) error { return l.SetStartOffset(bases[1]) },
		"the log is reset":      func(l *Log, _ []int64) error { return l.ResetTo(1000) },
		"retention": func(l *Log, _ []int64) error {
			l.SetConfig(Config{Delete: true, RetentionMs: -1, RetentionBytes: 1000})
			return l.dir.ApplyRetention()
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk, l, bases := segmented(t)
			removeByHand(t, disk, l, bases[0])
			disk, l = restarted(t, disk)
			l.SetHighWatermark(l.EndOffset())
			failMarkerOps(disk, syscall.EIO, func(env.Op) bool { return true })
			if err := do(l, bases); !errors.Is(err, ErrOffline) {
				t.Errorf("got %v, want the directory offline", err)
			}
			if _, err := disk.Stat(l.fileOf(bases[1], segment.LogSuffix)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestOpenFailsIfMarkerCannotBeRemoved(t *testing.T) {
	disk, l, bases := segmented(t)
	removeByHand(t, disk, l, bases...)
	disk, _ = disk.Crash(env.KeepAll, 1)
	failMarkerOps(disk, syscall.EIO, func(env.Op) bool { return true })
	if _, err := openDir(t, disk, DirOptions{}).Open("a", 0, topicID("a"), Config{}, nil); !errors.Is(err, syscall.EIO) {
		t.Errorf("Open returned %v", err)
	}
}
