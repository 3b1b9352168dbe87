package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

func TestAFailedSyncTakesTheDirectoryOffline(t *testing.T) {
	for _, kind := range []env.OpKind{env.OpSync, env.OpSyncDir} {
		t.Run(kind.String(), func(t *testing.T) {
			fsys := env.NewMemFS()
			d := openDir(t, fsys, DirOptions{})
			l, other := openLog(t, d, "a", Config{}, nil), openLog(t, d, "b", Config{}, nil)
			var reported []error
			l.OnSync(func(_ int64, err error) { reported = append(reported, err) })
			other.OnSync(func(_ int64, err error) { reported = append(reported, err) })
			mustAppend(t, l, batchOf(0, 1, "x"))
			failure := errors.New("input/output error")
			fsys.OnOp(env.FailNth(kind, 1, failure))
			if err := l.Sync(); !errors.Is(err, ErrOffline) || !errors.Is(err, failure) {
				t.Errorf("sync: %v", err)
			}
			if len(reported) != 2 || !errors.Is(reported[0], ErrOffline) || !errors.Is(reported[1], ErrOffline) {
				t.Errorf("listeners received %v", reported)
			}
			if err := l.Sync(); !errors.Is(err, ErrOffline) {
				t.Errorf("second sync: %v", err)
			}
			if l.SyncedOffset() != 0 {
				t.Errorf("synced offset is %d", l.SyncedOffset())
			}
			if _, _, err := other.Append(batchOf(0, 1, "x"), 0); !errors.Is(err, ErrOffline) {
				t.Errorf("append: %v", err)
			}
			if _, err := l.Read(0, 1, 100, true); !errors.Is(err, ErrOffline) {
				t.Errorf("read: %v", err)
			}
			if _, err := d.Open("c", 0, topicID("c"), Config{}, nil); !errors.Is(err, ErrOffline) {
				t.Errorf("open: %v", err)
			}
			if err := d.close(); !errors.Is(err, ErrOffline) {
				t.Errorf("stop: %v", err)
			}
			if _, err := fsys.Stat(dataDir + "/" + layout.CleanFile); err == nil {
				t.Error("clean shutdown marker after a failure")
			}
		})
	}
}

func TestAFailedWriteTakesTheDirectoryOffline(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a", Config{}, nil)
	mustAppend(t, l, batchOf(0, 1, "x"))
	fsys.OnOp(env.FailNth(env.OpWrite, 1, errors.New("input/output error")))
	if _, _, err := l.Append(batchOf(0, 1, "y"), 0); !errors.Is(err, ErrOffline) {
		t.Fatalf("append: %v", err)
	}
	if _, _, err := l.Append(batchOf(0, 1, "y"), 0); !errors.Is(err, ErrOffline) {
		t.Fatalf("second append: %v", err)
	}
}

// The page cache still holds the data that could not be written.
func TestStartupAfterFailedSyncDropsPageCache(t *testing.T) {
	for _, kind := range []env.OpKind{env.OpSync, env.OpSyncFS} {
		t.Run(kind.String(), func(t *testing.T) {
			fsys := env.NewMemFS()
			d := openDir(t, fsys, DirOptions{})
			var logs []*Log
			for i := range manyFiles { // enough for the file system to be synced as a whole
				logs = append(logs, openLog(t, d, fmt.Sprint(i), Config{}, nil))
				mustAppend(t, logs[i], batchOf(0, 1, "durable"))
			}
			if err := d.sync(logs); err != nil {
				t.Fatal(err)
			}
			for _, l := range logs {
				mustAppend(t, l, batchOf(0, 1, "lost"))
			}
			fsys.OnOp(env.FailNth(kind, 1, syscall.EIO))
			if kind == env.OpSync {
				logs = logs[:1]
			}
			if err := d.sync(logs); !errors.Is(err, ErrOffline) {
				t.Fatalf("sync: %v", err)
			}
			for range 2 {
				fsys, _ = fsys.Crash(env.KeepAll, 0) // the process dies, but the machine keeps running
				l := openLog(t, openDir(t, fsys, DirOptions{}), "0", Config{}, nil)
				if l.EndOffset() != 1 || l.SyncedOffset() != 1 {
					t.Errorf("log ends at %d, synced up to %d; the disk has one record", l.EndOffset(), l.SyncedOffset())
				}
			}
			if _, err := fsys.Stat(dataDir + "/" + layout.FailedSyncFile); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the marker stays: %v", err)
			}
		})
	}
}

// Every open fails, while files that are already open keep working.
func TestDescriptorExhaustionIsTransient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := env.NewMemFS()
		d := openDir(t, fsys, DirOptions{MaxOpenFiles: 1})
		c := Config{SegmentBytes: 700, IndexIntervalBytes: 100}
		l := openLog(t, d, "a", c, &fakeReplayer{})
		mustAppend(t, l, batchOf(0, 1, "x"))
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
		for range 3 { // one of them rolls a segment
			mustAppend(t, l, batchOf(0, 1, strings.Repeat("x", 230)))
		}
		fsys.OnOp(func(op env.Op) error {
			if op.Kind == env.OpOpen || op.Kind == env.OpCreate || op.Kind == env.OpSyncDir {
				return &fs.PathError{Op: "open", Path: op.Name, Err: syscall.EMFILE}
			}
			return nil
		})
		for name, do := range map[string]func() error{"sync": l.Sync, "checkpoint": d.Checkpoint} {
			if err := do(); !errors.Is(err, syscall.EMFILE) || errors.Is(err, ErrOffline) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if d.Err() != nil || l.SyncedOffset() != 1 {
			t.Fatalf("synced up to %d, %v", l.SyncedOffset(), d.Err())
		}
		ctx, stop := context.WithCancel(t.Context())
		go d.runSyncer(ctx)
		defer stop()
		time.Sleep(time.Second)
		fsys.OnOp(nil)
		time.Sleep(time.Second)
		if l.SyncedOffset() != 4 {
			t.Errorf("synced up to %d when there are descriptors again", l.SyncedOffset())
		}
		disk, _ := fsys.Crash(env.KeepNothing, 0)
		if l = openLog(t, openDir(t, disk, DirOptions{}), "a", c, &fakeReplayer{}); l.EndOffset() != 4 {
			t.Errorf("after a power failure the log ends at %d", l.EndOffset())
		}
	})
}

// Whichever operation runs out of file descriptors during a checkpoint and a truncation, the log and its derived state are
// either unchanged or fully truncated. Otherwise the directory goes offline, and recovery completes the truncation.
func TestTruncationIsAtomic(t *testing.T) {
	for n, hit := 1, true; hit; n++ {
		fsys, state := env.NewMemFS(), &fakeReplayer{}
		d := openDir(t, fsys, DirOptions{})
		l := openLog(t, d, "a", Config{SegmentBytes: 1000, IndexIntervalBytes: 100}, state)
		for i := range int64(50) {
			mustAppend(t, l, batchOf(0, 1000+i, "some value that takes up space"))
		}
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
		left := n
		fsys.OnOp(func(op env.Op) error {
			if op.Kind != env.OpOpen && op.Kind != env.OpCreate && op.Kind != env.OpList && op.Kind != env.OpSyncDir {
				return nil
			}
			if left--; left == 0 {
				return syscall.EMFILE
			}
			return nil
		})
		_ = d.Checkpoint()
		err := l.TruncateTo(12)
		fsys.OnOp(nil)
		hit = left <= 0
		if err != nil && d.Err() == nil {
			err = l.TruncateTo(12)
		}
		if err == nil && (l.EndOffset() != 12 || state.next != 12) {
			t.Errorf("failure %d: the log ends at %d, the state at %d", n, l.EndOffset(), state.next)
		}
		if err != nil && d.Err() == nil {
			t.Errorf("failure %d: %v", n, err)
		}
		if err == nil {
			mustAppend(t, l, batchOf(0, 1000, "another value"))
		}
		disk, _ := fsys.Crash(env.KeepAll, 0)
		d = openDir(t, disk, DirOptions{})
		if point, end := d.recovery.Offsets[layout.TopicPartition{Topic: "a"}], l.EndOffset(); point > 12 {
			t.Errorf("failure %d: recovery would begin at %d of %d", n, point, end)
		}
		l = openLog(t, d, "a", Config{}, state)
		if _, err := readAll(l, 0); err != nil || state.problem != "" || state.next != l.EndOffset() || l.EndOffset() > 13 {
			t.Errorf("failure %d: after a restart the log ends at %d, the state at %d: %v %s", n, l.EndOffset(), state.next, err, state.problem)
		}
	}
}

func TestFullDiskRejectsOnlyAppends(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a", Config{SegmentBytes: 4000}, &fakeReplayer{})
	payload := strings.Repeat("x", 700)
	want := int64(0)
	fsys.SetCapacity(10000)
	var err error
	for err == nil {
		if _, _, err = l.Append(batchOf(0, 1, payload), 0); err == nil {
			want++
		}
	}
	if !errors.Is(err, ErrNoSpace) || errors.Is(err, ErrOffline) {
		t.Fatalf("append on a full disk: %v", err)
	}
	if data, err := readAll(l, 0); err != nil || l.EndOffset() != want {
		t.Fatalf("log of %d offsets reads %d bytes: %v", l.EndOffset(), len(data), err)
	}
	fsys.SetCapacity(0)
	for range 9 {
		mustAppend(t, l, batchOf(0, 1, payload))
		want++
	}
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	disk, _ := fsys.Crash(env.KeepNothing, 0)
	l = openLog(t, openDir(t, disk, DirOptions{}), "a", Config{SegmentBytes: 4000}, &fakeReplayer{})
	if l.EndOffset() != want {
		t.Errorf("after a power failure the log ends at %d, not %d", l.EndOffset(), want)
	}
	if data, err := readAll(l, 0); err != nil || bytes.Count(data, []byte(payload)) != int(want) {
		t.Errorf("read: %d records, %v", bytes.Count(data, []byte(payload)), err)
	}
}

// Until the retry succeeds, a restart must not treat the segment as part of the log.
func TestFailedSegmentDeletionIsRetried(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	c := Config{SegmentBytes: 700, Delete: true, RetentionMs: 1, RetentionBytes: -1}
	l := openLog(t, d, "a", c, &fakeReplayer{})
	for range 10 {
		mustAppend(t, l, batchOf(0, 1, strings.Repeat("x", 230)))
	}
	l.SetHighWatermark(10)
	fsys.OnOp(func(op env.Op) error {
		if op.Kind == env.OpRename && strings.Contains(op.Name, "/a-0/") && strings.HasSuffix(op.Name, ".log") {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := d.ApplyRetention(); !errors.Is(err, ErrNoSpace) || l.StartOffset() != 10 {
		t.Fatalf("the log starts at %d, %v", l.StartOffset(), err)
	}
	if err := errors.Join(l.Sync(), d.Checkpoint()); err != nil {
		t.Fatal(err)
	}
	disk, _ := fsys.Crash(env.KeepAll, 0)
	if l := openLog(t, openDir(t, disk, DirOptions{}), "a", c, &fakeReplayer{}); l.StartOffset() != 10 {
		t.Errorf("after a crash the log starts at %d", l.StartOffset())
	}
	fsys.OnOp(nil)
	if err := d.ApplyRetention(); err != nil || l.Size() != 0 {
		t.Errorf("%d bytes stay, %v", l.Size(), err)
	}
}

// Deleted files must not stay until the next restart.
func TestFailedRemovalIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := env.NewMemFS()
		d := openDir(t, fsys, DirOptions{})
		mustAppend(t, openLog(t, d, "a", Config{}, nil), batchOf(0, 1, "x"))
		fsys.OnOp(env.FailNth(env.OpRemove, 1, syscall.EBUSY))
		if err := d.Delete("a", 0); err != nil {
			t.Fatal(err)
		}
		for _, want := range []int{1, 1, 0} {
			d.trash.Empty(false)
			found := 0
			entries, err := fsys.ReadDir(dataDir)
			for _, e := range entries {
				if strings.HasSuffix(e.Name(), layout.DeleteSuffix) {
					found++
				}
			}
			if err != nil || found != want {
				t.Errorf("%d deleted logs on disk, not %d: %v", found, want, err)
			}
			time.Sleep(31 * time.Second)
		}
	})
}

// The next startup must not trust the page cache.
func TestFailedSyncMarkerIsRetriedAtShutdown(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a", Config{}, nil)
	mustAppend(t, l, batchOf(0, 1, "x"))
	broken := true
	fsys.OnOp(func(op env.Op) error {
		if broken && (op.Kind == env.OpSync || op.Kind == env.OpCreate) {
			return syscall.EIO
		}
		return nil
	})
	if err := l.Sync(); !errors.Is(err, ErrOffline) {
		t.Fatal(err)
	}
	broken = false
	if err := d.close(); !errors.Is(err, ErrOffline) {
		t.Fatal(err)
	}
	if _, err := fsys.Stat(dataDir + "/" + layout.FailedSyncFile); err != nil {
		t.Errorf("no marker: %v", err)
	}
}

// The name must be free for a later topic.
func TestLogIsDeletedInPlaceIfRenameFails(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	for _, topic := range []string{"a", "b"} {
		mustAppend(t, openLog(t, d, topic, Config{}, nil), batchOf(0, 1, "x"))
	}
	fsys.OnOp(func(op env.Op) error {
		if op.Kind == env.OpRename {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := errors.Join(d.Delete("a", 0), d.Delete("b", 0)); err != nil {
		t.Fatal(err)
	}
	fsys.OnOp(nil)
	if l, err := d.Open("a", 0, topicID("another"), Config{}, nil); err != nil || l.EndOffset() != 0 {
		t.Fatalf("a later topic with the same name: %v", err)
	}
	d.trash.Empty(false)
	for topic, exists := range map[string]bool{"a": true, "b": false} {
		if _, err := fsys.Stat(dataDir + "/" + topic + "-0"); (err == nil) != exists {
			t.Errorf("%s: %v", topic, err)
		}
	}
}

// After a failed write the checkpoints are rewritten. A truncation above their offsets must leave those unchanged.
func TestTruncationNeverRaisesCheckpoints(t *testing.T) {
	d := openDir(t, env.NewMemFS(), DirOptions{})
	l := openLog(t, d, "a", Config{}, &fakeReplayer{})
	d.recovery.Offsets[l.tp], d.recovery.WriteFailed = 5, true
	d.cleaned.Offsets[l.tp], d.cleaned.WriteFailed = 4, true
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	if err := errors.Join(d.lowerRecoveryPoint(l, 12), d.lowerCleaned(l, 12)); err != nil {
		t.Fatal(err)
	}
	if point, cleaned := d.recovery.Offsets[l.tp], d.cleaned.Offsets[l.tp]; point != 5 || cleaned != 4 {
		t.Errorf("the recovery point is %d, and the log compacted up to %d; want 5 and 4", point, cleaned)
	}
}
