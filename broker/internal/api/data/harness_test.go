package data

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/producer"
	"github.com/weirstream/weir/broker/internal/quota"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/txn"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// harness runs this package's handlers over real partitions on a given file system.
type harness struct {
	testing.TB
	env   env.Env
	dir   *commitlog.Dir
	deps  Deps
	table []route.Route

	mu           sync.Mutex
	image        *metadata.Image
	parts        map[metadata.TopicPartition]*partition.Partition
	authorizer   route.Authorizer
	durability   commitlog.Durability
	ids          int32
	txns         transactions
	timeoutTopic string // a topic whose followers do not respond
	elect        func() // applies an election that this broker has not learned of yet

	lookups atomic.Int32 // number of partition lookups
}

// transactions is a fake transaction coordinator that replies when the test calls reply.
type transactions struct {
	mu        sync.Mutex
	events    []*txn.AddPartitions
	callbacks []func([]error, error)

	markers []*txn.WriteMarkers
	mark    func(tp txn.TopicPartition) error // returns the result of a marker write
}

// WriteMarkers records the request and replies immediately.
func (t *transactions) WriteMarkers(w *txn.WriteMarkers, done func([]error)) {
	t.markers = append(t.markers, w)
	errs := make([]error, len(w.Partitions))
	for i, tp := range w.Partitions {
		errs[i] = t.mark(tp)
	}
	done(errs)
}

// AddPartitions queues the request.
func (t *transactions) AddPartitions(e *txn.AddPartitions, done func([]error, error)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.events, t.callbacks = append(t.events, e), append(t.callbacks, done)
}

// reply completes the oldest queued request, with either err or one error per partition.
func (t *transactions) reply(tb testing.TB, err error, errs ...error) *txn.AddPartitions {
	tb.Helper()
	t.mu.Lock()
	if len(t.events) == 0 {
		t.mu.Unlock()
		tb.Fatal("the coordinator received no request")
	}
	e, done := t.events[0], t.callbacks[0]
	t.events, t.callbacks = t.events[1:], t.callbacks[1:]
	t.mu.Unlock()
	done(errs, err)
	return e
}

func newHarness(t testing.TB, fs env.FS, path string) *harness {
	t.Helper()
	h := &harness{TB: t, env: env.Real(), parts: map[metadata.TopicPartition]*partition.Partition{}, authorizer: auth.AllowAll{}, durability: commitlog.PageCache}
	h.env.FS = fs
	var err error
	if h.dir, err = commitlog.OpenDir(h.env, path, commitlog.DirOptions{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- h.dir.Run(ctx) }()
	t.Cleanup(func() {
		for _, p := range h.parts {
			p.Close(kerr.NotLeaderForPartition)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	h.image, _ = metadata.ApplyCommand(metadata.Empty(), 1, metadata.RegisterBroker{ClusterID: "c", Broker: metadata.Broker{
		Level: metadata.Level,
		ID:    1, Rack: "r", Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "broker", Port: 9092}},
	}})
	h.image, _ = metadata.ApplyCommand(h.image, 5, metadata.NewFeatures())
	h.deps = Deps{
		Image: h.currentImage, Partitions: h, Transactions: &h.txns, SyncMetadata: h.current, DeleteOnFollowers: h.delete, Remote: noRemote{}, Authorizer: h, Quota: quota.Unlimited{}, Clock: h.env.Clock,
		Logger: slog.New(slog.DiscardHandler), Random: func() int32 { h.ids++; return h.ids },
	}
	h.table = []route.Route{
		Produce(h.deps), Fetch(h.deps), ListOffsets(h.deps), DeleteRecords(h.deps), OffsetForLeaderEpoch(h.deps),
		WriteTxnMarkers(h.deps), DescribeProducers(h.deps),
		APIVersions(1, func() []route.Route { return h.table }, h.currentImage),
	}
	return h
}

// current applies the pending election, if any.
func (h *harness) current(context.Context) error {
	if h.elect != nil {
		h.elect()
	}
	return nil
}

// delete succeeds for all topics except timeoutTopic.
func (h *harness) delete(_ context.Context, led []*partition.Partition) []error {
	errs := make([]error, len(led))
	for i, p := range led {
		if p.Topic() == h.timeoutTopic {
			errs[i] = kerr.RequestTimedOut
		}
	}
	return errs
}

func (h *harness) currentImage() *metadata.Image {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.image
}

func (h *harness) Authorize(s *route.Session, op route.Operation, t route.ResourceType, name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.authorizer.Authorize(s, op, t, name)
}

func (h *harness) Allows(s *route.Session, op route.Operation, t route.ResourceType, name string) bool {
	return h.Authorize(s, op, t, name)
}

func (h *harness) AllowsAny(s *route.Session, op route.Operation, t route.ResourceType) bool {
	return h.Authorize(s, op, t, "")
}

// Partition looks up a partition as the replica manager would.
func (h *harness) Partition(topic string, index int32) (*partition.Partition, error) {
	h.lookups.Add(1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.parts[metadata.TopicPartition{Topic: topic, Partition: index}]; p != nil {
		return p, nil
	}
	return nil, kerr.NotLeaderForPartition
}

// topic creates a topic with n partitions, which this broker leads in epoch 3.
func (h *harness) topic(name string, n int, change ...func(*partition.Options)) [16]byte {
	h.Helper()
	id := metadata.ID{byte(len(h.parts) + 1), byte(len(name))}
	t := metadata.NewTopic{Name: name, ID: id, Internal: name[0] == '_', Assignments: make([][]int32, n)}
	for i := range n {
		t.Assignments[i] = []int32{1}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	img, res := metadata.ApplyCommand(h.image, h.image.Version()+1, metadata.CreateTopics{Topics: []metadata.NewTopic{t}})
	if res.Err != nil {
		h.Fatal(res.Err)
	}
	h.image = img
	for i := range int32(n) {
		o := partition.Options{
			Topic: name, Index: i, TopicID: id, Producers: producer.New(), Env: h.env, Logger: slog.New(slog.DiscardHandler),
			Config: partition.Config{Delete: true, MaxMessageBytes: 8 << 20, Durability: h.durability},
		}
		for _, f := range change {
			f(&o)
		}
		var err error
		c := commitlog.Config{SegmentBytes: 1 << 30, IndexIntervalBytes: 4096, Durability: o.Config.Durability, Delete: true, RetentionMs: -1, RetentionBytes: -1}
		if o.Log, err = h.dir.Open(name, i, id, c, o.Producers); err != nil {
			h.Fatal(err)
		}
		p := partition.New(o)
		p.Lead(metadata.Partition{LeaderEpoch: 3, Replicas: []int32{0}, ISR: []int32{0}})
		h.parts[metadata.TopicPartition{Topic: name, Partition: i}] = p
	}
	return id
}

// remove deletes a topic.
func (h *harness) remove(name string, id [16]byte) {
	h.mu.Lock()
	h.image, _ = metadata.ApplyCommand(h.image, h.image.Version()+1, metadata.DeleteTopics{IDs: []metadata.ID{id}})
	var gone []*partition.Partition
	for k, p := range h.parts {
		if k.Topic == name {
			gone = append(gone, p)
			delete(h.parts, k)
		}
	}
	h.mu.Unlock()
	for _, p := range gone {
		p.Close(kerr.UnknownTopicOrPartition)
	}
}

// call is an in-flight request.
type call struct {
	harness *harness
	version int16
	resp    route.Response
	pending *route.Pending
	ready   chan struct{}
	err     error
}

// Ready is called when the response can be written.
func (c *call) Ready() { close(c.ready) }

// start starts a request.
func (h *harness) start(req kmsg.Request) *call {
	h.Helper()
	for i := range h.table {
		if rt := &h.table[i]; rt.Key == req.Key() {
			body := req.AppendTo(nil)
			defer clear(body) // the server reuses the buffer as soon as the handler returns (CVE-2026-35554)
			return h.startBytes(rt, req.GetVersion(), body)
		}
	}
	h.Fatalf("no route for %T", req)
	return nil
}

func (h *harness) startBytes(rt *route.Route, version int16, body []byte) *call {
	c := &call{harness: h, version: version, ready: make(chan struct{})}
	s := &route.Session{Listener: "PLAINTEXT", Principal: auth.Anonymous, Client: new(auth.Client)}
	c.resp, c.pending, c.err = rt.Start(context.Background(), s, version, body)
	if c.pending == nil {
		close(c.ready)
	} else {
		c.pending.Wait(c)
	}
	return c
}

// done reports whether the response is ready.
func (c *call) done() bool {
	select {
	case <-c.ready:
		return true
	default:
		return false
	}
}

// body waits for the response and returns its bytes.
func (c *call) body() []byte {
	c.harness.Helper()
	if c.err != nil {
		c.harness.Fatal(c.err)
	}
	<-c.ready
	client, server := net.Pipe()
	got := make(chan []byte, 1)
	go func() { b, _ := io.ReadAll(client); got <- b }()
	written := c.writeTo(server)
	_ = server.Close()
	if all := <-got; written {
		return all[8:]
	}
	return nil
}

// roundTrip runs a request and returns its decoded response.
func roundTrip[Resp kmsg.Response](h *harness, req kmsg.Request) Resp {
	h.Helper()
	return awaitResponse[Resp](h, h.start(req))
}

func awaitResponse[Resp kmsg.Response](h *harness, c *call) Resp {
	h.Helper()
	var none Resp
	req := kmsg.RequestForKey(none.Key())
	req.SetVersion(c.version)
	resp, ok := req.ResponseKind().(Resp)
	if !ok {
		h.Fatalf("no %T", none)
	}
	body := c.body()
	if err := resp.ReadFrom(body); err != nil {
		h.Fatalf("version %d: %v in %x", c.version, err, body)
	}
	if reencoded := resp.AppendTo(nil); string(reencoded) != string(body) {
		h.Fatalf("version %d: the response is\n%x, kmsg writes it as\n%x", c.version, body, reencoded)
	}
	return resp
}

// batch returns a batch of n records of size bytes each.
func batch(n, size int, o ...record.Options) []byte {
	var options record.Options
	if len(o) > 0 {
		options = o[0]
	}
	b := record.NewBuilder(options)
	for i := range n {
		value := make([]byte, size)
		if size >= 4 {
			binary.BigEndian.PutUint32(value, uint32(i))
		}
		b.Append(time.Now().UnixMilli(), nil, value, nil)
	}
	return b.Build()
}

// produceTo returns a Produce request with one batch.
func produceTo(version, acks int16, topic string, id [16]byte, index int32, records []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = version, acks, 1000
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = index, records
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID, t.Partitions = topic, id, []kmsg.ProduceRequestTopicPartition{p}
	req.Topics = []kmsg.ProduceRequestTopic{t}
	return req
}

// fetchFrom returns a Fetch request for some partitions of a topic, starting at offset.
func fetchFrom(version int16, topic string, id [16]byte, offset int64, indexes ...int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = version, 0, 1, 64<<20, -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = topic, id
	for _, index := range indexes {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = index, offset, 16<<20
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = []kmsg.FetchRequestTopic{t}
	return req
}

// writeTo writes the response to conn and reports whether there was one.
func (c *call) writeTo(conn net.Conn) bool {
	c.harness.Helper()
	if c.resp == nil {
		return false
	}
	var out wire.Out
	mark := out.Begin(0, false)
	if err := c.resp.Respond(&out); err != nil {
		c.harness.Fatal(err)
	}
	out.End(mark)
	if err := wire.NewWriter(conn, c.harness.env.Clock, new(wire.Buffers), time.Minute).Write(&out); err != nil {
		c.harness.Error(err)
	}
	out.Reset()
	return true
}

// noRemote is a broker without tiered storage.
type noRemote struct{ Remote }

func (noRemote) Timeouts() (fetch, listOffsets time.Duration) { return 0, 0 }
