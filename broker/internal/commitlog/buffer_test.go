package commitlog

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// bufferFixture is a log that gets appends while it is being synced.
type bufferFixture struct {
	t      *testing.T
	fs     *env.MemFS
	dir    *Dir
	log    *Log
	writes []int // bytes of the writes to segments
}

func newBufferFixture(t *testing.T, c Config) *bufferFixture {
	r := &bufferFixture{t: t, fs: env.NewMemFS()}
	r.dir = openDir(t, r.fs, DirOptions{})
	r.log = openLog(t, r.dir, "a", c, &fakeReplayer{})
	return r
}

var bufferedConfig = Config{SegmentBytes: 4 << 20, Preallocate: true}

// syncWhile appends one batch and syncs it, and calls f during the sync.
func (fx *bufferFixture) syncWhile(f func()) {
	fx.t.Helper()
	mustAppend(fx.t, fx.log, batchOf(0, 1, "first"))
	fx.fs.OnOp(func(op env.Op) error {
		switch {
		case op.Kind == env.OpSync && strings.HasSuffix(op.Name, ".log") && f != nil:
			g := f
			f = nil
			g()
		case op.Kind == env.OpWrite && strings.HasSuffix(op.Name, ".log"):
			fx.writes = append(fx.writes, op.Bytes)
		}
		return nil
	})
	if err := fx.log.Sync(); err != nil {
		fx.t.Fatal(err)
	}
}

func (fx *bufferFixture) forSync(batches ...[]byte) {
	fx.t.Helper()
	for _, b := range batches {
		if _, _, err := fx.log.AppendForSync(b, 0); err != nil {
			fx.t.Fatal(err)
		}
	}
}

func TestAppendsAreBufferedDuringSync(t *testing.T) {
	r := newBufferFixture(t, bufferedConfig)
	one, two := batchOf(0, 2, "second"), batchOf(0, 3, "third", "fourth")
	r.syncWhile(func() { r.forSync(one, two) })
	size := r.log.Size()
	if len(r.writes) != 0 || r.log.EndOffset() != 4 || r.log.SyncedOffset() != 1 {
		t.Fatalf("wrote %d, end %d, synced %d", r.writes, r.log.EndOffset(), r.log.SyncedOffset())
	}
	if err := r.log.Sync(); err != nil {
		t.Fatal(err)
	}
	if len(r.writes) != 1 || r.writes[0] != len(one)+len(two) {
		t.Errorf("the next round wrote %d, not %d in one write", r.writes, len(one)+len(two))
	}
	if r.log.SyncedOffset() != 4 || r.log.Size() != size+int64(len(one)+len(two)) {
		t.Errorf("synced %d, size %d", r.log.SyncedOffset(), r.log.Size())
	}
	mustAppend(t, r.log, batchOf(0, 4, "fifth"))
	r.forSync(batchOf(0, 5, "sixth")) // no sync is in progress
	if len(r.writes) != 3 {
		t.Errorf("wrote %d", r.writes)
	}
}

func TestAppendsAreNotBuffered(t *testing.T) {
	big := strings.Repeat("x", 600_000)
	for name, c := range map[string]struct {
		config Config
		append func(r *bufferFixture)
	}{
		"whose producer does not wait": {bufferedConfig, func(r *bufferFixture) { mustAppend(r.t, r.log, batchOf(0, 2, "second")) }},
		"in mode PageCache":            {Config{SegmentBytes: 4 << 20, Preallocate: true, Durability: PageCache}, func(r *bufferFixture) { r.forSync(batchOf(0, 2, "second")) }},
		"without reserved space":       {Config{SegmentBytes: 4 << 20}, func(r *bufferFixture) { r.forSync(batchOf(0, 2, "second")) }},
		"beyond a segment":             {Config{SegmentBytes: 100, Preallocate: true}, func(r *bufferFixture) { r.forSync(batchOf(0, 2, "second")) }},
		"beyond a MiB":                 {bufferedConfig, func(r *bufferFixture) { r.forSync(batchOf(0, 2, big), batchOf(0, 2, big)) }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBufferFixture(t, c.config)
			r.syncWhile(func() { c.append(r) })
			if r.log.Size() == 0 || len(r.writes) == 0 {
				t.Errorf("wrote %d", r.writes)
			}
			if _, err := readAll(r.log, 0); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestNumberOfBufferingLogsIsLimited(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	var logs []*Log
	for i := range 70 {
		logs = append(logs, openLog(t, d, fmt.Sprint("t", i), bufferedConfig, nil))
		mustAppend(t, logs[i], batchOf(0, 1, "x"))
	}
	wrote, once := 0, true
	fsys.OnOp(func(op env.Op) error {
		switch {
		case op.Kind == env.OpSyncFS && once:
			once = false
			for _, l := range logs {
				if _, _, err := l.AppendForSync(batchOf(0, 2, "y"), 0); err != nil {
					t.Error(err)
				}
			}
		case op.Kind == env.OpWrite && once == false && strings.HasSuffix(op.Name, ".log"):
			wrote++
		}
		return nil
	})
	if err := d.sync(logs); err != nil {
		t.Fatal(err)
	}
	if wrote != 6 {
		t.Errorf("%d of 70 logs wrote immediately", wrote)
	}
	if err := d.sync(logs); err != nil {
		t.Fatal(err)
	}
	for _, l := range logs {
		if l.SyncedOffset() != 2 {
			t.Errorf("%s is synced to %d", l.tp, l.SyncedOffset())
		}
	}
}

func TestBufferIsFlushedOnDemand(t *testing.T) {
	for name, need := range map[string]func(l *Log) error{
		"a reader": func(l *Log) error {
			r, err := l.Read(1, 3, 1000, true)
			if err == nil && r.Len() == 0 {
				err = io.ErrUnexpectedEOF
			}
			r.Release()
			return err
		},
		"a search by time": func(l *Log) error {
			found, _, err := l.OffsetForTime(3, 3)
			return errors.Join(err, wantOffset(found.Offset, 2))
		},
		"the largest timestamp": func(l *Log) error {
			found, _, err := l.MaxTimestamp()
			return errors.Join(err, wantOffset(found.Offset, 2))
		},
		"an append":             func(l *Log) error { _, _, err := l.Append(batchOf(0, 4, "next"), 0); return err },
		"another durability":    func(l *Log) error { l.SetConfig(Config{SegmentBytes: 4 << 20, Durability: PageCache}); return nil },
		"a truncation":          func(l *Log) error { return l.TruncateTo(2) },
		"a new segment":         func(l *Log) error { l.mu.Lock(); defer l.mu.Unlock(); return l.roll(3) },
		"the next sync":         func(l *Log) error { return l.Sync() },
		"closing the log":       func(l *Log) error { return l.Close() },
		"closing the directory": func(l *Log) error { return l.dir.close() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newBufferFixture(t, bufferedConfig)
			r.syncWhile(func() { r.forSync(batchOf(0, 2, "second"), batchOf(0, 3, "third")) })
			if err := need(r.log); err != nil {
				t.Fatal(err)
			}
			if len(r.writes) == 0 {
				t.Error("nothing was written")
			}
			b := record.Batch(nil)
			data, err := env.ReadFile(r.fs, dataDir+"/a-0/00000000000000000000.log")
			for want := int64(0); want < 2 && err == nil; want++ {
				if b, data, err = record.Split(data); err == nil {
					err = wantOffset(b.BaseOffset(), want)
				}
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

func wantOffset(got, want int64) error {
	if got != want {
		return fmt.Errorf("offset %d, not %d", got, want)
	}
	return nil
}

func TestFailedBufferFlushTakesDirectoryOffline(t *testing.T) {
	for name, refuse := range map[string]func(r *bufferFixture){
		"a broken disk": func(r *bufferFixture) { r.fs.OnOp(env.FailNth(env.OpWrite, 1, errors.New("input/output error"))) },
		"ENOSPC despite preallocation": func(r *bufferFixture) {
			r.fs.OnOp(func(op env.Op) error {
				if op.Kind == env.OpWrite {
					return syscall.ENOSPC
				}
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBufferFixture(t, bufferedConfig)
			var reported error
			r.log.OnSync(func(_ int64, err error) { reported = err })
			r.syncWhile(func() { r.forSync(batchOf(0, 2, "second")) })
			refuse(r)
			if err := r.log.Sync(); !errors.Is(err, ErrOffline) || !errors.Is(reported, ErrOffline) {
				t.Errorf("sync: %v, the listener received %v", err, reported)
			}
			if _, err := r.log.Read(0, 2, 100, true); !errors.Is(err, ErrOffline) {
				t.Errorf("read: %v", err)
			}
			if err := r.dir.close(); !errors.Is(err, ErrOffline) {
				t.Errorf("stop: %v", err)
			}
		})
	}
}

func TestFullDiskRejectsAppendInsteadOfBuffering(t *testing.T) {
	r := newBufferFixture(t, Config{SegmentBytes: 4 << 20, Preallocate: true})
	var err error
	r.fs.SetCapacity(1000)
	r.syncWhile(func() { _, _, err = r.log.AppendForSync(batchOf(0, 2, strings.Repeat("x", 2000)), 0) })
	if !errors.Is(err, ErrNoSpace) || errors.Is(err, ErrOffline) || r.log.EndOffset() != 1 {
		t.Errorf("%v, end %d", err, r.log.EndOffset())
	}
}
