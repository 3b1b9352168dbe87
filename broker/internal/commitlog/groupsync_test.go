package commitlog

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// manyLogs is enough logs for a sync of the whole file system.
const manyLogs = 2 * manyFiles

func openManyLogs(t *testing.T, fsys env.FS) (*Dir, []*Log) {
	t.Helper()
	d, logs := openDir(t, fsys, DirOptions{}), make([]*Log, manyLogs)
	var opened sync.WaitGroup
	for i := range logs {
		opened.Go(func() {
			var err error
			topic := fmt.Sprint("t", i)
			if logs[i], err = d.Open(topic, 0, topicID(topic), Config{}, nil); err != nil {
				t.Error(err)
			}
		})
	}
	opened.Wait()
	if t.Failed() {
		t.FailNow()
	}
	d.MarkRecovered()
	return d, logs
}

func appendTo(t *testing.T, logs []*Log, epoch int32) {
	t.Helper()
	for _, l := range logs {
		if _, _, err := l.Append(batchOf(0, 1, "x"), epoch); err != nil {
			t.Fatal(err)
		}
	}
}

// TestManyLogsKeepEpochsAcrossPowerFailure simulates a power failure at every step of a checkpoint of many logs, and of a
// clean shutdown. A log that has a batch of an epoch must also have that epoch.
func TestManyLogsKeepEpochsAcrossPowerFailure(t *testing.T) {
	for name, end := range map[string]func(*Dir) error{"checkpoint": (*Dir).Checkpoint, "stop": (*Dir).close} {
		t.Run(name, func(t *testing.T) {
			fsys := env.NewMemFS()
			d, logs := openManyLogs(t, fsys)
			appendTo(t, logs, 1)
			if err := errors.Join(d.sync(logs), d.Checkpoint()); err != nil {
				t.Fatal(err)
			}
			appendTo(t, logs, 2)
			if err := d.sync(logs); err != nil {
				t.Fatal(err)
			}
			var truncations []*env.MemFS
			syncs := 0
			fsys.OnOp(func(op env.Op) error {
				if op.Kind == env.OpSync || op.Kind == env.OpSyncDir || op.Kind == env.OpSyncFS {
					syncs++
				}
				if op.Kind.Changes() {
					for _, p := range env.Policies() {
						disk, _ := fsys.Crash(p, uint64(op.Index))
						truncations = append(truncations, disk)
					}
				}
				return nil
			})
			if err := end(d); err != nil {
				t.Fatal(err)
			}
			fsys.OnOp(nil)
			if syncs > manyLogs {
				t.Errorf("%d syncs for %d logs", syncs, manyLogs)
			}
			for i := 0; i < len(truncations); i += testkit.Size(7, 1) { // 7 is coprime with the number of policies
				disk := truncations[i]
				_, logs := openManyLogs(t, disk)
				for _, l := range logs {
					if epoch, _ := l.LatestEpoch(); l.EndOffset() != 2 || epoch != 2 {
						t.Fatalf("crash %d: %s ends at %d and has epoch %d", i, l.tp, l.EndOffset(), epoch)
					}
				}
			}
		})
	}
}

// Every log is durable by the time its Open returns.
func TestLogsThatAreRecoveredTogetherAreDurable(t *testing.T) {
	fsys := env.NewMemFS()
	_, logs := openManyLogs(t, fsys)
	appendTo(t, logs, 1)
	for _, l := range logs {
		if err := l.flushUpTo(1); err != nil {
			t.Fatal(err)
		}
	}
	killed, _ := fsys.Crash(env.KeepAll, 0)
	_, logs = openManyLogs(t, killed)
	crashed, _ := killed.Crash(env.KeepNothing, 0)
	_, after := openManyLogs(t, crashed)
	for i, l := range logs {
		if l.EndOffset() != after[i].EndOffset() || l.SyncedOffset() != l.EndOffset() {
			t.Errorf("%s ended at %d, synced to %d; after a power failure at %d", l.tp, l.EndOffset(), l.SyncedOffset(), after[i].EndOffset())
		}
	}
}

// It is handled like any other failed sync.
func TestAFailedSyncOfManyEpochsTakesTheDirectoryOffline(t *testing.T) {
	failure := errors.New("input/output error")
	for nth := 1; nth <= 2; nth++ {
		fsys := env.NewMemFS()
		d, logs := openManyLogs(t, fsys)
		appendTo(t, logs, 1)
		if err := d.sync(logs); err != nil {
			t.Fatal(err)
		}
		fsys.OnOp(env.FailNth(env.OpSyncFS, nth, failure))
		if err := d.Checkpoint(); !errors.Is(err, ErrOffline) || !errors.Is(err, failure) || !errors.Is(d.Err(), ErrOffline) {
			t.Errorf("sync %d: %v", nth, err)
		}
	}
}

// The checkpoint entries of all deleted partitions are removed in one write. Partitions without entries cause no write.
func TestRecreatedPartitionsKeepOtherCheckpointEntries(t *testing.T) {
	fsys := env.NewMemFS()
	d, logs := openManyLogs(t, fsys)
	appendTo(t, logs, 1)
	if err := errors.Join(d.sync(logs), d.Checkpoint()); err != nil {
		t.Fatal(err)
	}
	for i := range manyLogs - 1 {
		if err := d.Delete(fmt.Sprint("t", i), 0); err != nil {
			t.Fatal(err)
		}
	}
	renames := 0
	fsys.OnOp(func(op env.Op) error {
		if op.Kind == env.OpRename {
			renames++
		}
		return nil
	})
	for i := range manyLogs - 1 {
		openLog(t, d, fmt.Sprint("t", i), Config{}, nil)
	}
	if renames == 0 || renames > 4 {
		t.Errorf("%d checkpoints are written, want each once", renames)
	}
	disk, _ := fsys.Crash(env.KeepNothing, 0)
	after := openDir(t, disk, DirOptions{})
	if kept := after.recovery.Offsets; len(kept) != 1 || kept[logs[manyLogs-1].tp] != 1 {
		t.Errorf("recovery points after a crash: %v", kept)
	}
}

// Otherwise a client that deletes records from a thousand partitions would wait for a thousand sequential syncs.
func TestDeletionsShareACheckpoint(t *testing.T) {
	fsys := env.NewMemFS()
	d, logs := openManyLogs(t, fsys)
	for range 2 {
		appendTo(t, logs, 1)
	}
	var written atomic.Int32
	fsys.OnOp(func(op env.Op) error {
		if op.Kind == env.OpRename && strings.Contains(op.Name, layout.StartFile) {
			written.Add(1)
		}
		return nil
	})
	d.checkpointMu.Lock()
	var deleting sync.WaitGroup
	for _, l := range logs {
		deleting.Go(func() {
			if err := l.SetStartOffset(1); err != nil {
				t.Error(err)
			}
		})
	}
	for _, l := range logs {
		for attempts := 0; l.StartOffset() == 0 && attempts < 100_000; attempts++ {
			runtime.Gosched() // until it is about to wait for the checkpoint
		}
	}
	d.checkpointMu.Unlock()
	deleting.Wait()
	if n := written.Load(); n != 1 {
		t.Errorf("the checkpoint was written %d times for %d logs", n, len(logs))
	}
	after, _ := fsys.Crash(env.KeepNothing, 0)
	_, logs = openManyLogs(t, after)
	for _, l := range logs {
		if l.StartOffset() != 1 {
			t.Errorf("%s begins at %d after a power failure", l.tp, l.StartOffset())
		}
	}
}
