package commitlog

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// The crash tests run a script against a simulated disk, simulate a power failure before each disk operation, and check what
// a new process recovers. A violation is reported with the name of the invariant that it breaks:
//
//	acked-lost              an offset below a reported SyncedOffset is gone
//	foreign-data            an offset holds data that was never appended there, or was truncated
//	start-regressed         an acknowledged start offset is lost
//	start-ahead             records are gone although nothing deleted them
//	deleted-is-back         a deleted partition has data
//	watermark-above-synced  data served after recovery does not survive the next power failure
//	replayer-differs        the replayer is not at the log end
//	index-wrong             a lookup by offset or timestamp returns the wrong batch
//	false-gap               a gap is reported although no segment was lost
//	epoch-beyond-end        a leader epoch starts at or after the log end
//	unopenable              a directory or log cannot be opened, or rejects appends

// model is the expected state of one partition.
type model struct {
	exists   bool
	acked    int64              // the last reported SyncedOffset
	end      int64              // the end offset of all appends
	start    int64              // the acknowledged start offset
	maxStart int64              // the highest start offset that retention may have set
	batches  map[int64][]string // the acceptable batches at each base offset
}

// crashRun is one run of a script.
type crashRun struct {
	t          testing.TB
	fs         *env.MemFS
	faults     Faults
	config     Config
	dir        *Dir
	logs       map[string]*Log
	mu         sync.Mutex // guards the fields below, which the disk hook reads
	models     map[string]*model
	serial     int
	recoveries int
	lossy      map[uint64]bool // fingerprints of states that lost unsynced bytes
	violations []string
	during     func() // called once, during the next sync of a segment
	stride     int
	seed       uint64
}

func newCrashRun(t testing.TB, c Config, faults Faults, stride int) *crashRun {
	w := &crashRun{
		t: t, fs: env.NewMemFS(), faults: faults, config: c, logs: map[string]*Log{},
		models: map[string]*model{}, lossy: map[uint64]bool{}, stride: stride, during: func() {},
	}
	w.dir = openDir(t, w.fs, w.options())
	w.fs.OnOp(w.crashBefore)
	return w
}

func (cr *crashRun) options() DirOptions { return DirOptions{ClusterID: "c", Faults: cr.faults} }

// crashBefore simulates a power failure before the operation, once for each crash policy.
func (cr *crashRun) crashBefore(op env.Op) error {
	if op.Kind == env.OpSync && strings.HasSuffix(op.Name, segment.LogSuffix) {
		cr.mu.Lock()
		f := cr.during
		cr.during = func() {}
		cr.mu.Unlock()
		f()
	}
	if !op.Kind.Changes() {
		return nil
	}
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if op.Index%cr.stride != 0 {
		return nil
	}
	for _, policy := range append(env.Policies(), env.KeepAll) {
		cr.seed++
		disk, lost := cr.fs.Crash(policy, cr.seed)
		if lost.Bytes > 0 {
			cr.lossy[disk.Fingerprint()] = true
		}
		cr.recoveries++
		at := fmt.Sprintf("power failure before operation %d (%s %s), policy %d, seed %d", op.Index, op.Kind, op.Name, policy, cr.seed)
		cr.check(disk, at)
	}
	return nil
}

func (cr *crashRun) violate(at, name, format string, args ...any) {
	cr.violations = append(cr.violations, fmt.Sprintf("%s: %s; %s", name, fmt.Sprintf(format, args...), at))
}

// check recovers a disk after a power failure and checks the invariants.
func (cr *crashRun) check(disk *env.MemFS, at string) {
	d, err := OpenDir(testEnv(disk), dataDir, DirOptions{ClusterID: "c", Faults: cr.faults})
	if err != nil {
		cr.violate(at, "unopenable", "%v", err)
		return
	}
	ends := map[string]int64{}
	for topic, m := range cr.models {
		f := &fakeReplayer{}
		l, err := d.Open(topic, 0, topicID(topic), cr.config, f)
		if err != nil {
			cr.violate(at, "unopenable", "%v", err)
			continue
		}
		cr.checkLog(l, m, f, at)
		ends[topic] = l.EndOffset()
	}
	// Everything that is served now must survive a second power failure.
	again, _ := disk.Crash(env.KeepNothing, 0)
	d, err = OpenDir(testEnv(again), dataDir, DirOptions{ClusterID: "c", Faults: cr.faults})
	if err != nil {
		cr.violate(at, "unopenable", "after the second crash: %v", err)
		return
	}
	for topic := range cr.models {
		l, err := d.Open(topic, 0, topicID(topic), cr.config, nil)
		if err != nil {
			cr.violate(at, "unopenable", "after the second crash: %v", err)
			continue
		}
		if l.EndOffset() < ends[topic] {
			cr.violate(at, "watermark-above-synced", "%s served up to %d, a second crash leaves %d", topic, ends[topic], l.EndOffset())
		}
		if _, _, err := l.Append(batchOf(0, 1, "after"), 9); err != nil {
			cr.violate(at, "unopenable", "append: %v", err)
		} else if err := l.Sync(); err != nil {
			cr.violate(at, "unopenable", "sync: %v", err)
		}
	}
}

func (cr *crashRun) checkLog(l *Log, m *model, f *fakeReplayer, at string) {
	if gap, ok := l.Gap(); ok {
		cr.violate(at, "false-gap", "a segment at %d is reported as lost", gap)
	}
	topic, start, end := l.tp.Topic, l.StartOffset(), l.EndOffset()
	if !m.exists && end > 0 {
		cr.violate(at, "deleted-is-back", "%s has offsets up to %d", topic, end)
	}
	if end < m.acked {
		cr.violate(at, "acked-lost", "%s lost offset %d, acknowledged up to %d", topic, end, m.acked)
	}
	if l.SyncedOffset() != end {
		cr.violate(at, "watermark-above-synced", "%s ends at %d, synced %d", topic, end, l.SyncedOffset())
	}
	if start < m.start {
		cr.violate(at, "start-regressed", "%s starts at %d, acknowledged %d", topic, start, m.start)
	}
	if start > m.maxStart {
		cr.violate(at, "start-ahead", "%s starts at %d, deleted up to %d", topic, start, m.maxStart)
	}
	if epoch, ok := l.LatestEpoch(); ok {
		if _, from := l.EpochEnd(epoch - 1); from >= end && from > start {
			cr.violate(at, "epoch-beyond-end", "%s epoch %d begins at %d of %d", topic, epoch, from, end)
		}
	}
	data, err := readAll(l, start)
	if err != nil {
		cr.violate(at, "acked-lost", "%s: %v", topic, err)
		return
	}
	cr.checkData(l, m, f, data, at)
}

func (cr *crashRun) checkData(l *Log, m *model, f *fakeReplayer, data []byte, at string) {
	topic, next, crc := l.tp.Topic, l.StartOffset(), uint32(0)
	first := true
	for len(data) > 0 {
		b, rest, err := record.Split(data)
		if err != nil {
			cr.violate(at, "acked-lost", "%s at %d: %v", topic, next, err)
			return
		}
		if b.BaseOffset() > next || b.BaseOffset() < next && !first {
			cr.violate(at, "acked-lost", "%s lost offset %d, next is %d", topic, next, b.BaseOffset())
		}
		if !slices.Contains(m.batches[b.BaseOffset()], string(b)) {
			cr.violate(at, "foreign-data", "%s at %d", topic, b.BaseOffset())
		}
		if b.LastOffset() >= l.StartOffset() {
			cr.checkIndex(l, b, at)
		}
		next, crc, data, first = b.NextOffset(), b.CRC(), rest, false
	}
	if next != l.EndOffset() {
		cr.violate(at, "acked-lost", "%s lost offset %d of %d", topic, next, l.EndOffset())
	}
	if crc != 0 && (f.next != next || f.crc != crc) || f.problem != "" {
		cr.violate(at, "replayer-differs", "%s replayer at %d, log at %d %s", topic, f.next, next, f.problem)
	}
}

// checkIndex looks a batch up by its last offset and by its largest timestamp. Timestamps of the
// script ascend.
func (cr *crashRun) checkIndex(l *Log, b record.Batch, at string) {
	r, err := l.Read(b.LastOffset(), b.NextOffset(), 1, true)
	if err != nil || r.Len() != len(b) {
		cr.violate(at, "index-wrong", "offset %d: %d bytes of %d, %v", b.LastOffset(), r.Len(), len(b), err)
		return
	}
	r.Release()
	found, ok, err := l.OffsetForTime(b.MaxTimestamp(), l.EndOffset())
	if err != nil || !ok || found.Offset != b.LastOffset() {
		cr.violate(at, "index-wrong", "timestamp %d: offset %d, not %d (%v)", b.MaxTimestamp(), found.Offset, b.LastOffset(), err)
	}
}

// Steps of scripts.

func (cr *crashRun) open(topic string) {
	cr.mu.Lock()
	if cr.models[topic] == nil {
		cr.models[topic] = &model{batches: map[int64][]string{}}
	}
	m := cr.models[topic]
	m.exists = true
	cr.mu.Unlock()
	l := openLog(cr.t, cr.dir, topic, cr.config, &fakeReplayer{})
	l.OnSync(func(synced int64, err error) {
		cr.mu.Lock()
		defer cr.mu.Unlock()
		if err == nil && m.exists {
			m.acked = max(m.acked, synced)
		}
	})
	cr.logs[topic] = l
}

// append adds batches of n records each, with unique contents and ascending timestamps.
func (cr *crashRun) append(topic string, epoch int32, sizes ...int) {
	l := cr.logs[topic]
	for _, n := range sizes {
		cr.mu.Lock()
		m := cr.models[topic]
		var values []string
		for range n {
			cr.serial++
			values = append(values, fmt.Sprintf("%s %d %s", topic, cr.serial, strings.Repeat("x", cr.serial%300)))
		}
		b := record.Batch(batchOf(0, int64(1000*cr.serial), values...))
		b.SetBaseOffset(m.end)
		b.SetLeaderEpoch(epoch)
		m.batches[m.end] = append(m.batches[m.end], string(b))
		m.end += int64(n)
		cr.mu.Unlock()
		if _, _, err := l.AppendForSync(b, epoch); err != nil {
			cr.t.Fatalf("append: %v", err)
		}
	}
}

// syncAppending appends while a sync is in progress.
func (cr *crashRun) syncAppending(topic string, epoch int32, sizes ...int) {
	cr.mu.Lock()
	cr.during = func() { cr.append(topic, epoch, sizes...) }
	cr.mu.Unlock()
	cr.sync(topic)
}

func (cr *crashRun) sync(topic string) {
	if err := cr.logs[topic].Sync(); err != nil {
		cr.t.Fatalf("sync: %v", err)
	}
	cr.logs[topic].SetHighWatermark(cr.logs[topic].SyncedOffset())
}

func (cr *crashRun) update(topic string, f func(m *model)) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	f(cr.models[topic])
}

func (cr *crashRun) deleteRecords(topic string, before int64) {
	cr.update(topic, func(m *model) { m.maxStart = max(m.maxStart, before) })
	if err := cr.logs[topic].SetStartOffset(before); err != nil {
		cr.t.Fatalf("set start: %v", err)
	}
	cr.update(topic, func(m *model) { m.start = max(m.start, before) })
}

func (cr *crashRun) retain() {
	for topic, l := range cr.logs {
		cr.update(topic, func(m *model) { m.maxStart = max(m.maxStart, l.CheckpointedHighWatermark()) })
	}
	if err := cr.dir.ApplyRetention(); err != nil {
		cr.t.Fatalf("retain: %v", err)
	}
	for topic, l := range cr.logs {
		cr.update(topic, func(m *model) { m.maxStart = max(m.start, l.StartOffset()) })
	}
	cr.dir.trash.Empty(true)
}

func (cr *crashRun) truncate(topic string, to int64) {
	cr.update(topic, func(m *model) { // the batch that contains the offset is removed too
		whole := int64(0)
		for o := range m.batches {
			if o <= to {
				whole = max(whole, o)
			}
		}
		m.acked = min(m.acked, whole)
	})
	if err := cr.logs[topic].TruncateTo(to); err != nil {
		cr.t.Fatalf("truncate: %v", err)
	}
	cr.update(topic, func(m *model) {
		m.end = cr.logs[topic].EndOffset()
		m.acked = min(m.acked, m.end)
		for o := range m.batches {
			if o >= m.end {
				delete(m.batches, o)
			}
		}
	})
}

func (cr *crashRun) checkpoint() {
	if err := cr.dir.Checkpoint(); err != nil {
		cr.t.Fatalf("checkpoint: %v", err)
	}
}

func (cr *crashRun) delete(topic string) {
	cr.update(topic, func(m *model) { m.acked, m.start = 0, 0 })
	if err := cr.dir.Delete(topic, 0); err != nil {
		cr.t.Fatalf("delete: %v", err)
	}
	cr.update(topic, func(m *model) { *m = model{batches: map[int64][]string{}} })
	delete(cr.logs, topic)
	cr.dir.trash.Empty(true)
}

func (cr *crashRun) stop() {
	if err := cr.dir.close(); err != nil {
		cr.t.Fatalf("stop: %v", err)
	}
}

func (cr *crashRun) restart() {
	cr.stop()
	cr.dir = openDir(cr.t, cr.fs, cr.options())
	topics := slices.Collect(func(yield func(string) bool) {
		for topic := range cr.logs {
			if !yield(topic) {
				return
			}
		}
	})
	slices.Sort(topics)
	for _, topic := range topics {
		cr.open(topic)
		if end := cr.logs[topic].EndOffset(); end != cr.models[topic].end {
			cr.t.Errorf("clean restart: %s ends at %d, not %d", topic, end, cr.models[topic].end)
		}
	}
}

type script struct {
	name   string
	config Config
	run    func(w *crashRun)
}

func scripts() []script {
	small := Config{SegmentBytes: 6000, IndexIntervalBytes: 300, RetentionBytes: 9000, Delete: true, RetentionMs: -1}
	return []script{
		{"append and roll", small, func(w *crashRun) {
			w.open("a")
			for range 6 {
				w.append("a", 1, 3, 1, 5)
				w.sync("a")
				w.append("a", 1, 2, 4)
			}
			w.sync("a")
		}},
		{"append during a sync", Config{SegmentBytes: 6000, IndexIntervalBytes: 300, Preallocate: true}, func(w *crashRun) {
			w.open("a")
			w.open("b")
			for i := range int32(4) {
				w.append("a", i, 3, 1)
				w.syncAppending("a", i, 5, 2, 4)
				w.append("b", i, 2)
				w.syncAppending("b", i, 3)
				w.syncAppending("a", i+1, 9, 9, 9, 9)
				w.append("a", i+1, 1)
				w.checkpoint()
			}
			w.syncAppending("a", 9, 2)
			w.truncate("a", w.logs["a"].EndOffset()-1)
			w.append("a", 10, 3)
			w.syncAppending("a", 10, 2)
			w.restart()
		}},
		{"many logs in one round", small, func(w *crashRun) {
			for _, topic := range []string{"a", "b", "c", "d", "e", "f"} {
				w.open(topic)
				w.append(topic, 1, 3, 9, 12)
			}
			for range 3 {
				for topic := range w.logs {
					w.append(topic, 2, 4, 9)
				}
				if err := w.dir.sync(w.dir.openLogs()); err != nil {
					w.t.Fatal(err)
				}
				w.checkpoint()
			}
		}},
		{"retention and start offset", small, func(w *crashRun) {
			w.open("a")
			for i := range 5 {
				w.append("a", int32(i), 9, 9, 9)
				w.sync("a")
				w.retain()
				w.deleteRecords("a", w.logs["a"].StartOffset()+7)
				w.checkpoint()
				w.append("a", int32(i), 2)
			}
			w.sync("a")
			if segs := *w.logs["a"].segs.Load(); len(segs) > 1 {
				w.deleteRecords("a", segs[1].Base)
				w.checkpoint()
			}
			w.deleteRecords("a", w.logs["a"].EndOffset())
			w.append("a", 9, 4)
			w.sync("a")
		}},
		{"truncate", small, func(w *crashRun) {
			w.open("a")
			for i := range 5 {
				w.append("a", int32(2*i), 9, 9, 9)
				w.sync("a")
				w.checkpoint()
				w.append("a", int32(2*i), 9)
				w.truncate("a", w.logs["a"].EndOffset()-int64(9*i)-3)
				w.append("a", int32(2*i+1), 5, 5)
				w.sync("a")
			}
			w.truncate("a", 0)
			w.append("a", 20, 3)
			w.sync("a")
		}},
		{"delete and create again", small, func(w *crashRun) {
			w.open("a")
			w.open("b")
			for i := range 4 {
				w.append("a", int32(i), 9, 9, 9)
				w.append("b", int32(i), 3)
				w.sync("a")
				w.sync("b")
				w.checkpoint()
				w.delete("a")
				w.open("a")
				w.append("a", 0, 2)
				w.sync("a")
			}
		}},
		{"clean stop and restart", small, func(w *crashRun) {
			w.open("a")
			w.open("b")
			for i := range 4 {
				w.append("a", int32(i), 9, 9, 9, 7)
				w.append("b", int32(i), 3)
				w.restart()
				w.append("a", int32(i), 4, 4)
				w.sync("a")
			}
			w.stop()
		}},
	}
}

// planted returns the fault that WEIR_PLANT selects. The crash tests must fail with it.
func planted() Faults { return Faults{SkipSync: os.Getenv("WEIR_PLANT") == "nosync"} }

func TestAcknowledgedDataSurvivesPowerFailure(t *testing.T) {
	stride := testkit.Size(7, 1)
	recoveries, lossy := 0, map[uint64]bool{}
	for _, s := range scripts() {
		t.Run(s.name, func(t *testing.T) {
			w := newCrashRun(t, s.config, planted(), stride)
			s.run(w)
			w.fs.OnOp(nil)
			for i, v := range w.violations {
				if i == 10 {
					t.Errorf("and %d more", len(w.violations)-i)
					break
				}
				t.Error(v)
			}
			recoveries += w.recoveries
			for state := range w.lossy {
				lossy[state] = true
			}
		})
	}
	t.Logf("%d recoveries; %d distinct crash states lost unsynced bytes", recoveries, len(lossy))
	if want := 2000 / stride; recoveries < want {
		t.Errorf("%d recoveries, want %d", recoveries, want)
	}
}

func TestACrashTestWithoutSyncFails(t *testing.T) {
	s := scripts()[0]
	w := newCrashRun(t, s.config, Faults{SkipSync: true}, 3)
	s.run(w)
	w.fs.OnOp(nil)
	if !slices.ContainsFunc(w.violations, func(v string) bool {
		return strings.HasPrefix(v, "acked-lost: a lost offset ")
	}) {
		t.Errorf("no acked-lost among %d violations", len(w.violations))
	}
}
