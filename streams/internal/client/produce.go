package client

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// sender produces records through one client and tracks their outcome.
type sender struct {
	cl           *kgo.Client
	limits       *kafka.Limits
	tracked      map[string]bool // topics whose acknowledged offsets are tracked
	failure      atomic.Pointer[error]
	wrote        atomic.Bool  // a record was acknowledged since the transaction began
	ended        atomic.Int64 // number of completed transactions
	acks         map[runtime.TopicPartition]*ack
	slab         slab
	last         runtime.TopicPartition   // of the last record; the next is likely to go there too
	promise      func(*kgo.Record, error) // for last
	untracked    func(*kgo.Record, error) // done; evaluating the method value for each record would allocate
	rotation     uint32
	began        bool        // Begin was called
	refused      *refusals   // outlives the sender
	ages         *resultAges // likewise; may be nil
	outbox       outbox
	anyTopic     int                                                    // the client sends a record of this size to any topic
	anySize      bool                                                   // the client has [kafka.AnySize]
	needsAnySize bool                                                   // the last record needed that option
	raiseLimit   func(ctx context.Context, topic string, size int) bool // see Options.RaiseLimit
	onProducer   func(id int64)                                         // see Options.OnProducer
	producer     int64                                                  // the id of the last acknowledged record
}

func (w *Worker) newSender(cl *kgo.Client) *sender {
	s := newSender(cl, w.tracked, &w.refused)
	s.raiseLimit, s.onProducer, s.ages = w.o.RaiseLimit, w.o.OnProducer, w.ages
	return s
}

func newSender(cl *kgo.Client, tracked map[string]bool, refused *refusals) *sender {
	s := &sender{cl: cl, limits: kafka.LimitsOf(cl), tracked: tracked, acks: map[runtime.TopicPartition]*ack{}, refused: refused, producer: -1}
	s.untracked, s.slab.ctx, s.slab.shared = s.done, cl.Context(), hasRecordHook(cl)
	if limit, ok := cl.OptValue(kgo.ProducerBatchMaxBytes).(int32); ok {
		s.anyTopic = int(limit)
	}
	return s
}

// ack tracks the last acknowledged offset of one changelog partition.
type ack struct {
	last atomic.Int64 // -1 if there was no acknowledgment since it was last read
	done func(*kgo.Record, error)
}

// stickyRecords is how many consecutive keyless records go to the same partition, enough to fill a batch.
const stickyRecords = 128

// Send implements runtime.Collector.
func (w *Worker) Send(o *runtime.Outgoing) error { return w.send(o, false) }

// SendSync implements task.SyncCollector.
func (w *Worker) SendSync(o *runtime.Outgoing) error { return w.send(o, true) }

// AwaitAcks implements task.SyncCollector.
func (w *Worker) AwaitAcks() error { return w.sender.flush(w.sender.cl.Context()) }

// batchOverhead is an upper bound on the size of a single-record batch, excluding key and value.
const batchOverhead = 256

// Limits implements task.SyncCollector.
func (w *Worker) Limits(topic string) (size int, refused bool) {
	limits := kafka.LimitsOf(w.producing())
	size = min(max(limits.Of(topic), kafka.DefaultMaxBatchBytes), limits.Max(topic)) // most records above a low limit fit once compressed
	return size - batchOverhead - len(topic), w.refused.has(topic)
}

// MayFit implements task.SyncCollector.
func (w *Worker) MayFit(topic string, value []byte) bool {
	cl, r := w.producing(), &kgo.Record{Topic: topic, Value: value}
	fits := func() bool { return kafka.LimitsOf(cl).MayFit(cl.Context(), r, batchOverhead) }
	return fits() || w.o.RaiseLimit != nil && w.o.RaiseLimit(cl.Context(), topic, len(value)) && fits()
}

// producing returns the client that produces, or the group member while there is none.
func (w *Worker) producing() *kgo.Client {
	if w.sender != nil {
		return w.sender.cl
	}
	return w.cl
}

// anySizePeriod is for how long after a large record the producer has [kafka.AnySize].
const anySizePeriod = 10 * time.Minute

func (w *Worker) send(o *runtime.Outgoing, wait bool) error {
	s, err := w.activeSender()
	if err == nil {
		err = s.failed()
	}
	if err == nil {
		w.refused.sent++
		if err = s.send(o, wait); s.needsAnySize {
			s.needsAnySize, w.anySizeUntil = false, time.Now().Add(anySizePeriod)
		}
	}
	if err != nil {
		return w.timedOut(err)
	}
	return nil
}

func (s *sender) send(o *runtime.Outgoing, wait bool) error {
	n := size(o)
	if err := s.checkLimits(o.Topic, n, o.Timestamp); err != nil {
		refused, _ := asRefusal(o.Topic, err)
		return refused
	}
	r := s.slab.record(o)
	r.Partition = o.Partition
	if o.Partition < 0 {
		r.Partition = -1
		r.Offset = int64(s.partitionHash(o))
		if o.Choose != nil {
			r.Context = context.WithValue(r.Context, choiceKey{}, &choice{f: o.Choose})
		}
	}
	if s.ages.needsCheck(o.Topic, o.Timestamp) {
		if err := s.checkAge(s.cl.Context(), r); err != nil {
			return err
		}
	}
	done := s.promiseFor(runtime.TopicPartition{Topic: o.Topic, Partition: o.Partition})
	large, err := s.limits.IsLarge(s.cl.Context(), r)
	if s.needsAnySize = err != nil || large && s.anySize; err != nil {
		s.failure.CompareAndSwap(nil, new(fmt.Errorf("%w: send to %s: %w", runtime.ErrRewind, o.Topic, err)))
		return s.failed()
	}
	if wait || large || s.refused.has(o.Topic) {
		return s.sendAlone(s.cl.Context(), r, done)
	}
	return s.produce(r, n, done)
}

// promiseFor returns what the client calls with the outcome of a record.
func (s *sender) promiseFor(to runtime.TopicPartition) func(*kgo.Record, error) {
	if to != s.last || s.promise == nil {
		if s.last, s.promise = to, s.untracked; s.tracked[to.Topic] {
			s.promise = s.ack(to).done
		}
	}
	return s.promise
}

// checkLimits returns an error if the client cannot send a record with this size and timestamp.
func (s *sender) checkLimits(topic string, bytes int, timestamp int64) error {
	if s.anyTopic > 0 && bytes > s.anyTopic && bytes > s.limits.Max(topic) {
		return s.limits.Explain(topic, bytes, kerr.MessageTooLarge)
	}
	return kafka.CheckTimestamp(timestamp)
}

// size returns the size of a record's key, value and headers.
func size(o *runtime.Outgoing) int {
	n := len(o.Key) + len(o.Value)
	for i := range o.Headers {
		n += len(o.Headers[i].Key) + len(o.Headers[i].Value)
	}
	return n
}

// partitionHash returns the number that, modulo the partition count, gives a record's partition.
func (s *sender) partitionHash(o *runtime.Outgoing) uint32 {
	switch {
	case o.PartitionKey != nil:
		return runtime.Hash(o.PartitionKey)
	case o.Key != nil:
		return runtime.Hash(o.Key)
	default:
		s.rotation++
		return s.rotation / stickyRecords
	}
}

// partitioner applies what send chose: an explicit partition, the user's partitioner, or else the hash. send stores the
// hash in the record's Offset field, which is unused until the broker assigns it.
func partitioner(string) func(*kgo.Record, int) int {
	return func(r *kgo.Record, n int) int {
		if r.Partition >= 0 {
			return int(r.Partition)
		}
		if c := chosen(r); c != nil {
			if p := c.choose(r.Topic, n); p >= 0 || c.err != nil {
				return p
			}
		}
		return int(r.Offset % int64(n))
	}
}

// choice carries the user's partitioner along with a record.
type choice struct {
	f   func(partitions int32) int32
	err error // why the partitioner failed; reported when the record fails
}

type choiceKey struct{}

func chosen(r *kgo.Record) *choice {
	if _, plain := r.Context.(*block); plain || r.Context == nil {
		return nil
	}
	c, _ := r.Context.Value(choiceKey{}).(*choice)
	return c
}

// choose calls the user's partitioner. It returns a negative number if that chose no partition or failed.
func (c *choice) choose(topic string, n int) (partition int) {
	defer func() {
		if p := recover(); p != nil {
			partition, c.err = -1, fmt.Errorf("choose a partition of %s: panic: %v\n%s", topic, p, debug.Stack())
		}
	}()
	partition = int(c.f(int32(n)))
	if partition >= n {
		c.err = fmt.Errorf("choose a partition of %s: the partitioner returned %d, but there are only %d partitions", topic, partition, n)
		return -1
	}
	return partition
}

func (s *sender) ack(tp runtime.TopicPartition) *ack {
	a := s.acks[tp]
	if a == nil {
		a = &ack{}
		a.last.Store(-1)
		a.done = func(r *kgo.Record, err error) {
			if err == nil {
				a.last.Store(r.Offset)
			}
			s.done(r, err)
		}
		s.acks[tp] = a
	}
	return a
}

// done releases an acknowledged record, or records the first failure. The client calls it from one goroutine.
func (s *sender) done(r *kgo.Record, err error) {
	if err != nil {
		s.fail(r, err)
		return
	}
	if !s.wrote.Load() {
		s.wrote.Store(true)
	}
	if r.ProducerID != s.producer && s.onProducer != nil {
		s.producer = r.ProducerID
		s.onProducer(r.ProducerID)
	}
	s.slab.release(r)
}

// fail is separate from done because it moves err to the heap.
func (s *sender) fail(r *kgo.Record, err error) {
	if c := chosen(r); c != nil && c.err != nil {
		err = c.err // the record would fail again
	} else if _, ok := asRefusal(r.Topic, err); ok {
		s.refused.add(r.Topic)
		err = fmt.Errorf("%w: a record to %s was rejected; resending records individually to find it: %w", runtime.ErrRewind, r.Topic, err)
	} else {
		err = classify(fmt.Errorf("send to %s: %w", r.Topic, err))
	}
	s.failure.CompareAndSwap(nil, &err)
}

func (s *sender) failed() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// flush waits until everything that was sent is acknowledged.
func (s *sender) flush(ctx context.Context) error {
	s.release() //nolint:contextcheck // records outlive the call; Kill ends them
	if err := s.cl.Flush(ctx); err != nil {
		return classify(fmt.Errorf("flush: %w", err))
	}
	return s.failed()
}

// drop discards unsent records, waits for those in flight, and clears any failure.
func (s *sender) drop(ctx context.Context) error {
	s.outbox.empty()
	err := s.cl.AbortBufferedRecords(ctx)
	s.failure.Store(nil)
	for _, a := range s.acks {
		a.last.Store(-1)
	}
	if err != nil {
		return fmt.Errorf("abort: %w", err)
	}
	return nil
}

// Acked implements runtime.Log.
func (w *Worker) Acked(tp runtime.TopicPartition) (int64, bool) {
	if w.sender == nil {
		return 0, false
	}
	a := w.sender.acks[tp]
	if a == nil {
		return 0, false
	}
	last := a.last.Swap(-1)
	return last, last >= 0
}
