package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

func TestUnreadableLogIsUncleanable(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l, other := openCompacted(t, d, "a", compacted()), openCompacted(t, d, "b", compacted())
	churn(t, l, 50, 3)
	churn(t, other, 50, 3)
	before := len(*l.segs.Load())
	f, err := fsys.OpenFile(dataDir+"/a-0/00000000000000000000.log", os.O_RDWR, 0)
	if err == nil {
		_, err = f.WriteAt([]byte{0xff}, 100)
	}
	if err != nil {
		t.Fatal(err)
	}
	damaged := mustReadAll(t, l)
	for range 2 {
		d.Clean(t.Context())
	}
	if s := d.CleanerStats(); s.Uncleanable != 1 || s.UncleanableBytes != l.Size() {
		t.Errorf("stats %+v", s)
	}
	if n := len(*l.segs.Load()); n != before || !bytes.Equal(mustReadAll(t, l), damaged) {
		t.Errorf("%d segments of %d", n, before)
	}
	if n := len(*other.segs.Load()); n > 3 {
		t.Errorf("the other log has %d segments", n)
	}
	checkSegmentFiles(t, fsys, l)
}

func TestFullDiskPostponesCompaction(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openCompacted(t, d, "a", compacted())
	churn(t, l, 50, 3)
	before, want := len(*l.segs.Load()), mustValues(t, l)
	fsys.SetCapacity(1)
	d.Clean(t.Context())
	fsys.SetCapacity(0)
	if n := len(*l.segs.Load()); n != before || d.Err() != nil || d.CleanerStats().Uncleanable != 0 {
		t.Errorf("%d segments of %d, %v", n, before, d.Err())
	}
	checkSegmentFiles(t, fsys, l)
	d.Clean(t.Context())
	if diff := cmp.Diff(want, mustValues(t, l)); diff != "" || len(*l.segs.Load()) > 3 {
		t.Errorf("%d segments, %s", len(*l.segs.Load()), diff)
	}
}

// TestEveryFailureOfCompaction makes each disk operation of a compaction fail once. The directory goes offline or the log
// becomes uncleanable, and reopening it finds the same values. A lack of file descriptors only postpones the compaction.
func TestEveryFailureOfCompaction(t *testing.T) {
	opens := []env.OpKind{env.OpOpen, env.OpCreate, env.OpSyncDir, env.OpSyncFS, env.OpList}
	for errno, c := range map[syscall.Errno]struct {
		fails     func(env.OpKind) bool
		permanent bool
		enough    int
	}{
		syscall.EIO:    {func(env.OpKind) bool { return true }, true, 20},
		syscall.EMFILE: {func(k env.OpKind) bool { return slices.Contains(opens, k) }, false, 0},
	} {
		failures := 0
		for n := 1; ; n++ {
			fsys := env.NewMemFS()
			d := openDir(t, fsys, DirOptions{ClusterID: "c", MaxOpenFiles: 1})
			l := openCompacted(t, d, "a", compacted())
			churn(t, l, 50, 3)
			want, left := mustValues(t, l), n
			fsys.OnOp(func(op env.Op) error {
				if !c.fails(op.Kind) {
					return nil
				}
				if left--; left == 0 {
					return &os.PathError{Op: op.Kind.String(), Path: op.Name, Err: errno}
				}
				return nil
			})
			d.Clean(t.Context())
			fsys.OnOp(nil)
			if left > 0 {
				break
			}
			if failed := d.Err() != nil || d.CleanerStats().Uncleanable > 0; failed {
				failures++
			}
			if !c.permanent {
				d.trash.Empty(true)
				checkSegmentFiles(t, fsys, l)
				d.Clean(t.Context())
				if segs := len(*l.segs.Load()); segs > 3 {
					t.Errorf("%v in operation %d: %d segments after a retry", errno, n, segs)
				}
			}
			disk, _ := fsys.Crash(env.KeepAll, 0)
			l = openCompacted(t, openDir(t, disk, DirOptions{}), "a", compacted())
			if diff := cmp.Diff(want, mustValues(t, l)); diff != "" {
				t.Errorf("%v in operation %d: %s", errno, n, diff)
			}
		}
		if failures < c.enough || !c.permanent && failures > 0 {
			t.Errorf("%v: %d failures", errno, failures)
		}
	}
}

func TestTruncatedOrDeletedLogIsNotCompacted(t *testing.T) {
	for name, disturb := range map[string]func(d *Dir, l *Log) error{
		"truncated": func(_ *Dir, l *Log) error { return l.TruncateTo(30) },
		"emptied":   func(_ *Dir, l *Log) error { return l.TruncateTo(0) },
		"retained": func(d *Dir, l *Log) error {
			l.SetHighWatermark(l.EndOffset())
			return l.SetStartOffset(25)
		},
		"deleted": func(d *Dir, _ *Log) error { return d.Delete("a", 0) },
		"stopped": func(d *Dir, _ *Log) error { return d.close() },
	} {
		t.Run(name, func(t *testing.T) {
			fsys := env.NewMemFS()
			d := openDir(t, fsys, DirOptions{})
			l := openCompacted(t, d, "a", compacted())
			churn(t, l, 50, 3)
			once := false
			fsys.OnOp(func(op env.Op) error {
				if op.Kind != env.OpTruncate || !strings.HasSuffix(op.Name, ".log.cleaned") || once {
					return nil
				}
				once = true
				if err := disturb(d, l); err != nil {
					t.Error(err)
				}
				return nil
			})
			d.Clean(t.Context())
			fsys.OnOp(nil)
			if !once || d.CleanerStats().Uncleanable != 0 || d.Err() != nil {
				t.Errorf("disturbed %v, stats %+v, %v", once, d.CleanerStats(), d.Err())
			}
			if name == "deleted" || name == "stopped" {
				return
			}
			if _, err := values(l); err != nil {
				t.Error(err)
			}
			churn(t, l, 50, 3)
			want := mustValues(t, l)
			d.Clean(t.Context())
			if diff := cmp.Diff(want, mustValues(t, l)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// The refilled segments may end at the same offsets as those that the compaction read.
func TestCompactionKeepsRecordsAppendedAfterTruncation(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openCompacted(t, d, "a", compacted())
	fill := func(word string) {
		for o := l.EndOffset(); o < 50; o++ {
			key := o
			if o >= 8 {
				key = 90 + o%3
			}
			mustAppend(t, l, pair(fmt.Sprintf("key %02d", key), fmt.Appendf(nil, "%s %02d", word, o), 1000+o))
		}
		if err := l.Sync(); err != nil {
			t.Error(err)
		}
	}
	fill("old")
	once := false
	fsys.OnOp(func(op env.Op) error {
		if op.Kind == env.OpTruncate && strings.HasSuffix(op.Name, ".log.cleaned") && !once {
			once = true
			if err := l.TruncateTo(5); err != nil {
				t.Error(err)
			}
			fill("new")
		}
		return nil
	})
	d.Clean(t.Context())
	fsys.OnOp(nil)
	if v := mustValues(t, l); !once || v["key 04"] != "old 04" || v["key 05"] != "new 05" || v["key 91"] != "new 49" {
		t.Errorf("disturbed %v: %v", once, v)
	}
}

// Files that are missing because of the truncation do not count as damage.
func TestTruncationDuringCompactionIsNotDamage(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	c := compacted()
	c.SegmentBytes = 1 << 20
	l := openCompacted(t, d, "a", c)
	for o := range int64(50) {
		mustAppend(t, l, pair("key", make([]byte, 50_000), 1000+o))
	}
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	once := false
	fsys.OnOp(func(op env.Op) error {
		if op.Kind == env.OpRead && op.Name == firstSegment+".log" && !once {
			once = true
			return l.TruncateTo(5)
		}
		return nil
	})
	d.Clean(t.Context())
	fsys.OnOp(nil)
	if n := d.CleanerStats().Uncleanable; n > 0 || !once {
		t.Errorf("disturbed %v, and %d logs are uncleanable", once, n)
	}
}

func TestTruncationLowersCleanerOffset(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openCompacted(t, d, "a", compacted())
	churn(t, l, 50, 50)
	d.Clean(t.Context())
	if err := l.TruncateTo(20); err != nil {
		t.Fatal(err)
	}
	if at := d.cleaned.Offsets[layout.TopicPartition{Topic: "a"}]; at != 20 {
		t.Errorf("cleaner offset %d", at)
	}
	fsys.OnOp(env.FailNth(env.OpRename, 1, syscall.EIO))
	if err := l.TruncateTo(10); !errors.Is(err, ErrOffline) {
		t.Errorf("a failing disk: %v", err)
	}
}

func TestAnUnreadableCleanerCheckpointOnlyCostsWork(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{ClusterID: "c"})
	l := openCompacted(t, d, "a", compacted())
	churn(t, l, 50, 3)
	d.Clean(t.Context())
	want := mustValues(t, l)
	disk, _ := fsys.Crash(env.KeepAll, 0)
	rewrite(t, disk, dataDir+"/"+layout.CleanerFile, func([]byte) []byte { return []byte("7\n") })
	d = openDir(t, disk, DirOptions{})
	l = openCompacted(t, d, "a", compacted())
	d.Clean(t.Context())
	if diff := cmp.Diff(want, mustValues(t, l)); diff != "" {
		t.Error(diff)
	}
	disk.OnOp(env.FailNth(env.OpOpen, 3, syscall.EIO))
	if _, err := OpenDir(testEnv(disk), dataDir, DirOptions{}); !errors.Is(err, syscall.EIO) {
		t.Errorf("a failing disk: %v", err)
	}
}

// The first segment is deleted while other logs are being compacted. The plan would then extend to a segment with records
// that are not stable yet.
func TestAPlanIsNotAppliedToOtherSegments(t *testing.T) {
	d := openDir(t, env.NewMemFS(), DirOptions{})
	l := openCompacted(t, d, "a", compacted())
	churn(t, l, 50, 3)
	segs, guard := *l.segs.Load(), new(fakeGuard)
	guard.at.Store(segs[2].Base)
	l.SetCompactionGuard(guard)
	p, err := l.plan()
	if err != nil || p.Segments != 2 {
		t.Fatalf("%+v, %v", p.Plan, err)
	}
	l.SetHighWatermark(l.EndOffset())
	if err := l.SetStartOffset(segs[1].Base); err != nil {
		t.Fatal(err)
	}
	before := mustReadAll(t, l)
	if err := d.compact(t.Context(), l, p); !errors.Is(err, errStale) || !bytes.Equal(mustReadAll(t, l), before) {
		t.Errorf("%v; %d bytes are left of %d", err, len(mustReadAll(t, l)), len(before))
	}
}
