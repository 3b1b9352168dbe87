package partition_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/producer"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// fixture is a partition with its own log. Nothing is synced until the test calls sync.
type fixture struct {
	t      testing.TB
	fs     env.FS
	change func(*partition.Options)
	dir    *commitlog.Dir
	log    *commitlog.Log
	p      *partition.Partition
	meter  meter
	epoch  int32
	lead   metadata.Partition // the state that open passes to Lead; a single replica if unset
}

type meter struct {
	mu                        sync.Mutex
	batches, records, refused int
}

func (m *meter) Appended(_, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.batches++
	m.records += n
}

func (m *meter) Fetched(int) {}

func (m *meter) Refused() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refused++
}

func newFixture(t testing.TB, change func(*partition.Options)) *fixture {
	t.Helper()
	return openFixture(t, env.NewMemFS(), change)
}

// diskFixture returns a fixture on a real disk.
func diskFixture(t testing.TB) *fixture {
	t.Helper()
	r := &fixture{t: t, fs: env.Real().FS}
	r.open(t.TempDir())
	t.Cleanup(r.close)
	return r
}

func openFixture(t testing.TB, fs env.FS, change func(*partition.Options)) *fixture {
	t.Helper()
	r := &fixture{t: t, fs: fs, change: change}
	r.open("/data")
	return r
}

func (f *fixture) open(path string) {
	f.t.Helper()
	e := env.Real()
	e.FS = f.fs
	var err error
	if f.dir, err = commitlog.OpenDir(e, path, commitlog.DirOptions{NodeID: 1}); err != nil {
		f.t.Fatal(err)
	}
	o := partition.Options{
		Topic: "t", Index: 4, TopicID: [16]byte{1}, Producers: producer.New(), Env: e,
		Logger: slog.New(slog.DiscardHandler), Meter: &f.meter, Config: partition.Config{Delete: true, MaxMessageBytes: 1 << 20},
	}
	if f.change != nil {
		f.change(&o)
	}
	c := commitlog.Config{SegmentBytes: 8 << 10, IndexIntervalBytes: 256, Durability: o.Config.Durability, Delete: true, RetentionMs: -1, RetentionBytes: -1, Preallocate: true}
	if path != "/data" {
		c.SegmentBytes, c.IndexIntervalBytes = 1<<30, 4096
	}
	if f.log, err = f.dir.Open(o.Topic, o.Index, o.TopicID, c, o.Producers); err != nil {
		f.t.Fatal(err)
	}
	f.dir.MarkRecovered()
	o.Log = f.log
	f.p = partition.New(o)
	f.epoch++
	if f.lead.Replicas == nil {
		f.p.Lead(singleReplica(f.epoch))
		return
	}
	f.p.Lead(f.lead)
}

// close stops cleanly.
func (f *fixture) close() {
	f.t.Helper()
	f.p.Close(errors.New("stopped"))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := f.dir.Run(ctx); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) reopen() {
	f.t.Helper()
	f.close()
	f.open("/data")
}

func (f *fixture) sync() {
	f.t.Helper()
	if err := f.log.Sync(); err != nil {
		f.t.Fatal(err)
	}
}

// append appends without waiting.
func (f *fixture) append(b []byte) outcome {
	f.t.Helper()
	var a outcomes
	f.p.Append(b, partition.AppendRequest{Acks: 1, CurrentEpoch: -1, ProduceVersion: 9}, &a)
	return a.only(f.t)
}

// read returns the batches that a consumer gets, starting at an offset.
func (f *fixture) read(from int64) []record.Batch {
	f.t.Helper()
	res, err := f.p.Read(partition.ReadRequest{Offset: from, MaxBytes: 1 << 20, MinOne: true, CurrentEpoch: -1})
	if err != nil {
		f.t.Fatal(err)
	}
	return contents(f.t, res.Range)
}
