package commitlog

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// withoutSegment returns a disk with a closed log in which the nth segment's .log file was renamed to end in suffix.
func withoutSegment(t *testing.T, n int, suffix string) (disk *env.MemFS, file string, base int64) {
	t.Helper()
	disk, l, bases := segmented(t)
	if suffix == segment.DeletedSuffix { // as retention does
		if err := l.markFirst(bases[n+1]); err != nil {
			t.Fatal(err)
		}
	}
	file = l.fileOf(bases[n], segment.LogSuffix)
	if err := errors.Join(l.dir.close(), disk.Rename(file, file+suffix)); err != nil {
		t.Fatal(err)
	}
	return disk, file, bases[n]
}

// restarted opens the log of a disk after its process was killed.
func restarted(t *testing.T, disk *env.MemFS) (*env.MemFS, *Log) {
	t.Helper()
	disk, _ = disk.Crash(env.KeepAll, 1)
	return disk, openLog(t, openDir(t, disk, DirOptions{}), "a", Config{}, nil)
}

func TestGapIsReportedUntilResolved(t *testing.T) {
	for _, how := range []string{"truncated", "accepted", "put back"} {
		for n := range 3 {
			disk, file, base := withoutSegment(t, n, layout.StraySuffix)
			var l *Log
			for range 2 {
				disk, l = restarted(t, disk)
				if epoch, end, synced := l.Tail(); epoch != -1 || end != base || synced != base || !l.LostRecords() {
					t.Fatalf("without segment %d the tail is %d in epoch %d, synced up to %d", base, end, epoch, synced)
				}
			}
			var err error
			want := l.EndOffset()
			switch how {
			case "truncated":
				err, want = l.TruncateTo(base), base
			case "accepted":
				err = l.AcceptGaps()
			default:
				err = disk.Rename(file+layout.StraySuffix, file)
			}
			if err != nil || l.EndOffset() != want {
				t.Fatalf("segment %d, %s: the log ends at %d, not %d: %v", base, how, l.EndOffset(), want, err)
			}
			_, l = restarted(t, disk)
			again := how == "accepted" && n == 0 // the followers have kept the first segment
			if _, gap := l.Gap(); gap != again || l.EndOffset() != want {
				t.Errorf("segment %d, %s, next start: gap %v, end %d", base, how, gap, l.EndOffset())
			}
		}
	}
}

func TestInterruptedDeletionLeavesNoGap(t *testing.T) {
	disk, _, _ := withoutSegment(t, 0, segment.DeletedSuffix)
	if _, l := restarted(t, disk); l.LostRecords() {
		t.Error("the log reports lost records")
	}
}

func TestGapSurvivesMarkerErrors(t *testing.T) {
	refuse := func(op env.Op) error {
		if op.Kind == env.OpRename && strings.HasSuffix(op.Name, segment.IndexSuffix) || strings.HasSuffix(op.Name, segment.GapSuffix) {
			return syscall.EIO
		}
		return nil
	}
	refused := func(disk *env.MemFS) *env.MemFS {
		t.Helper()
		disk, _ = disk.Crash(env.KeepAll, 1)
		disk.OnOp(refuse)
		if _, err := openDir(t, disk, DirOptions{}).Open("a", 0, topicID("a"), Config{}, nil); !errors.Is(err, syscall.EIO) {
			t.Errorf("Open returned %v", err)
		}
		return disk
	}
	disk, file, _ := withoutSegment(t, 1, layout.StraySuffix)
	disk, l := restarted(t, refused(disk))
	disk.OnOp(refuse)
	if err := l.AcceptGaps(); !errors.Is(err, syscall.EIO) || l.LostRecords() {
		t.Errorf("accepted: %v, lost records %v", err, l.LostRecords())
	}
	if disk, l = restarted(t, disk); !l.LostRecords() {
		t.Error("the gap is forgotten")
	}
	if err := disk.Rename(file+layout.StraySuffix, file); err != nil {
		t.Fatal(err)
	}
	refused(disk)
}

func TestUnrelatedFileIsNotAGap(t *testing.T) {
	disk, file, _ := withoutSegment(t, 0, segment.DeletedSuffix)
	if err := errors.Join(disk.Remove(file+segment.DeletedSuffix), disk.Remove(firstSegment+segment.IndexSuffix)); err != nil { // as retention does
		t.Fatal(err)
	}
	if err := env.WriteFile(disk, dataDir+"/a-0/copy-of-the-segment0.index", nil); err != nil { // as long as a segment's name
		t.Fatal(err)
	}
	if _, l := restarted(t, disk); l.LostRecords() {
		t.Error("the log reports lost records")
	}
}
