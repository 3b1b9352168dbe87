package streams_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	weirbroker "github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// fullDiskBroker is a broker whose disk is filled and emptied by another program. The disk is in memory, or is the one
// mounted at $WEIR_TEST_DISK (at most 100 MB).
type fullDiskBroker struct {
	t       *testing.T
	ctx     context.Context
	fs      env.FS
	dir     string
	brokers []string

	mu    sync.Mutex
	acked map[string]int64 // records that were acknowledged, by key
}

func newFullDiskBroker(t *testing.T) *fullDiskBroker {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	c := &fullDiskBroker{t: t, ctx: ctx, fs: env.RealFS(), dir: os.Getenv("WEIR_TEST_DISK"), acked: map[string]int64{}}
	if c.dir == "" {
		disk := env.NewMemFS()
		disk.SetCapacity(64 << 20)
		c.fs, c.dir = disk, "/"
	}
	e := env.Real()
	e.FS = c.fs
	node, err := weirbroker.New(weirbroker.Config{
		Dir: filepath.Join(c.dir, "data"), Listen: "127.0.0.1:0", Env: e, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Properties: map[string]string{"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2"},
	})
	if err != nil {
		t.Fatal(err)
	}
	runCtx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- node.Run(runCtx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Errorf("the broker exited with %v", err)
		}
	})
	select {
	case <-node.Ready():
	case <-ctx.Done():
		t.Fatal("the broker is not ready")
	}
	c.brokers = []string{node.Addrs()["PLAINTEXT"].String()}
	return c
}

func (fb *fullDiskBroker) client(opts ...kgo.Opt) *kgo.Client {
	fb.t.Helper()
	backoff := kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(fb.brokers...), backoff}, opts...)...)
	if err != nil {
		fb.t.Fatal(err)
	}
	fb.t.Cleanup(cl.Close)
	return cl
}

// nearlyFull is the space that fill leaves free: more than the application writes meanwhile, and less than a probe needs.
const nearlyFull = 256 << 10

// fill leaves too little space for the next probe. It does not fill the disk to the last byte, because that could also
// consume the reserve that the broker releases when it runs out of space. No transaction could then end until the disk is
// emptied.
func (fb *fullDiskBroker) fill() {
	fb.t.Helper()
	volume, err := fb.fs.Volume(fb.dir)
	if err != nil {
		fb.t.Fatal(err)
	}
	defer func() { _ = volume.Close() }()
	f, err := fb.fs.OpenFile(filepath.Join(fb.dir, "filler"), os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		fb.t.Fatal(err)
	}
	_, free, err := volume.Space()
	if err == nil {
		_, err = f.WriteAt(make([]byte, free-nearlyFull), 0)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		fb.t.Fatal(err)
	}
}

func (fb *fullDiskBroker) empty() {
	fb.t.Helper()
	if err := fb.fs.Remove(filepath.Join(fb.dir, "filler")); err != nil {
		fb.t.Fatal(err)
	}
}

// awaitCondition produces with a client that does not retry, until the given number of probes were rejected for a full disk (if
// refused is true) or accepted (if it is false).
func (fb *fullDiskBroker) await(probe *kgo.Client, refused bool, times int) {
	fb.t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	value := make([]byte, 2*nearlyFull)
	for times > 0 {
		err := probe.ProduceSync(fb.ctx, &kgo.Record{Topic: "probes", Value: value}).FirstErr()
		if err != nil && !errors.Is(err, kerr.KafkaStorageError) {
			fb.t.Fatalf("a probe: %v", err)
		}
		if refused == (err != nil) {
			times--
		}
		select {
		case <-tick.C:
		case <-fb.ctx.Done():
			fb.t.Fatalf("timed out probing the disk; last result: %v", err)
		}
	}
}

// produceAsync sends records without waiting.
func (fb *fullDiskBroker) produceAsync(cl *kgo.Client, n int) {
	for i := range n {
		key := fmt.Sprint("k", i%7)
		cl.Produce(fb.ctx, &kgo.Record{Topic: "in", Key: []byte(key), Value: []byte("x")}, func(_ *kgo.Record, err error) {
			if err != nil {
				fb.t.Errorf("a record is lost: %v", err)
				return
			}
			fb.mu.Lock()
			defer fb.mu.Unlock()
			fb.acked[key]++
		})
	}
}

// transaction produces a record in a transaction, calls during, and then ends the transaction.
func (fb *fullDiskBroker) transaction(cl *kgo.Client, key string, end kgo.TransactionEndTry, during func()) {
	fb.t.Helper()
	if err := cl.BeginTransaction(); err != nil {
		fb.t.Fatal(err)
	}
	if err := cl.ProduceSync(fb.ctx, &kgo.Record{Topic: "in", Key: []byte(key), Value: []byte("x")}).FirstErr(); err != nil {
		fb.t.Fatal(err)
	}
	during()
	if err := cl.EndTransaction(fb.ctx, end); err != nil {
		fb.t.Fatalf("end a transaction: %v", err)
	}
	if end == kgo.TryCommit {
		fb.mu.Lock()
		defer fb.mu.Unlock()
		fb.acked[key]++
	}
}

// TestADiskThatFillsAndEmpties runs an exactly-once count while the disk repeatedly fills and empties during
// transactions: no acknowledged record is lost, no aborted one is seen, and the count is right.
func TestADiskThatFillsAndEmpties(t *testing.T) {
	t.Parallel()
	c := newFullDiskBroker(t)
	plain := c.client()
	for _, topic := range []string{"in", "counts", "probes"} {
		if _, err := kadm.NewClient(plain).CreateTopic(c.ctx, 2, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	app, end := c.count()
	probe := c.client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	txn := c.client(kgo.TransactionalID("txn"))
	for range testkit.Size(2, 5) {
		c.produceAsync(plain, 200)
		c.transaction(txn, "aborted", kgo.TryAbort, func() {
			c.fill()
			c.await(probe, true, 1)
		})
		c.produceAsync(plain, 200)
		c.await(probe, true, 10) // long enough for the application to hit the full disk too
		c.empty()
		c.await(probe, false, 1)
		c.transaction(txn, "committed", kgo.TryCommit, func() {})
	}
	if err := plain.Flush(c.ctx); err != nil {
		t.Fatal(err)
	}
	for tick := time.NewTicker(50 * time.Millisecond); ; <-tick.C {
		drained, err := app.Drained(c.ctx)
		if err != nil {
			t.Fatal(err)
		}
		if drained {
			break
		}
	}
	if err := end(); err != nil {
		t.Fatalf("the application exited with %v", err)
	}
	if diff := cmp.Diff(c.acked, c.counts(plain)); diff != "" {
		t.Errorf("counted (-acknowledged +got):\n%s", diff)
	}
}

// count runs an application that counts the records of each key exactly once.
func (fb *fullDiskBroker) count() (app *streams.App, end func() error) {
	fb.t.Helper()
	b, str := streams.NewBuilder(), serde.String()
	counts := streams.GroupByKey(streams.From(b, "in", str, str)).Count(streams.Store("counts"))
	counts.ToStream().To("counts", str, serde.Int64())
	top, err := b.Build()
	if err != nil {
		fb.t.Fatal(err)
	}
	app, err = streams.NewApp(top, streams.Config{
		ApplicationID: "count", Brokers: fb.brokers, StateDir: fb.t.TempDir(), Guarantee: streams.ExactlyOnceV2,
		CommitInterval: 50 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(fb.t.Output(), nil)),
	})
	if err != nil {
		fb.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(fb.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		err = app.Run(ctx)
	}()
	end = func() error {
		stop()
		<-done
		return err
	}
	fb.t.Cleanup(func() { _ = end() }) // before its directory is removed
	select {
	case <-app.Ready():
	case <-done:
		fb.t.Fatalf("the application exited with %v", err)
	}
	return app, end
}

// counts returns the last committed count of each key.
func (fb *fullDiskBroker) counts(cl *kgo.Client) map[string]int64 {
	fb.t.Helper()
	ends, err := kadm.NewClient(cl).ListCommittedOffsets(fb.ctx, "counts")
	if err != nil {
		fb.t.Fatal(err)
	}
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	reader := fb.client(kgo.ConsumeTopics("counts"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	got := map[string]int64{}
	for len(left) > 0 {
		fetches := reader.PollFetches(fb.ctx)
		if err := fetches.Err(); err != nil {
			fb.t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			maps.DeleteFunc(left, func(p int32, end int64) bool { return p == r.Partition && r.Offset >= end-1 })
			if r.Attrs.IsControl() {
				return
			}
			n, err := serde.Int64().Decode("", r.Value)
			if err != nil || n <= got[string(r.Key)] {
				fb.t.Errorf("%s is counted to %d after %d, %v", r.Key, n, got[string(r.Key)], err)
			}
			got[string(r.Key)] = n
		})
	}
	return got
}
