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

func (r *fixture) open(path string) {
	r.t.Helper()
	e := env.Real()
	e.FS = r.fs
	var err error
	if r.dir, err = commitlog.OpenDir(e, path, commitlog.DirOptions{NodeID: 1}); err != nil {
		r.t.Fatal(err)
	}
	o := partition.Options{
		Topic: "t", Index: 4, TopicID: [16]byte{1}, Producers: producer.New(), Env: e,
		Logger: slog.New(slog.DiscardHandler), Meter: &r.meter, Config: partition.Config{Delete: true, MaxMessageBytes: 1 << 20},
	}
	if r.change != nil {
		r.change(&o)
	}
	c := commitlog.Config{SegmentBytes: 8 << 10, IndexIntervalBytes: 256, Durability: o.Config.Durability, Delete: true, RetentionMs: -1, RetentionBytes: -1, Preallocate: true}
	if path != "/data" {
		c.SegmentBytes, c.IndexIntervalBytes = 1<<30, 4096
	}
	if r.log, err = r.dir.Open(o.Topic, o.Index, o.TopicID, c, o.Producers); err != nil {
		r.t.Fatal(err)
	}
	r.dir.MarkRecovered()
	o.Log = r.log
	r.p = partition.New(o)
	r.epoch++
	if r.lead.Replicas == nil {
		r.p.Lead(singleReplica(r.epoch))
		return
	}
	r.p.Lead(r.lead)
}

// close stops cleanly.
func (r *fixture) close() {
	r.t.Helper()
	r.p.Close(errors.New("stopped"))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := r.dir.Run(ctx); err != nil {
		r.t.Fatal(err)
	}
}

func (r *fixture) reopen() {
	r.t.Helper()
	r.close()
	r.open("/data")
}

func (r *fixture) sync() {
	r.t.Helper()
	if err := r.log.Sync(); err != nil {
		r.t.Fatal(err)
	}
}

// append appends without waiting.
func (r *fixture) append(b []byte) outcome {
	r.t.Helper()
	var a outcomes
	r.p.Append(b, partition.AppendRequest{Acks: 1, CurrentEpoch: -1, ProduceVersion: 9}, &a)
	return a.only(r.t)
}

// read returns the batches that a consumer gets, starting at an offset.
func (r *fixture) read(from int64) []record.Batch {
	r.t.Helper()
	res, err := r.p.Read(partition.ReadRequest{Offset: from, MaxBytes: 1 << 20, MinOne: true, CurrentEpoch: -1})
	if err != nil {
		r.t.Fatal(err)
	}
	return contents(r.t, res.Range)
}
