package task

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/telemetry/tracehook"
)

// Sink is a sink task, ready to run.
type Sink struct {
	Pipeline
	Policy
	Cluster        kafka.Cluster
	Group          string
	Topics         []string
	Regex          bool               // Topics are regular expressions
	MaxPollRecords int                // maximum records per batch
	Subscription   stall.Subscription // as configured, without the retry topic
	Options        []kgo.Opt
	// ID is the task's transactional id. Dead letters are committed in one transaction with the consumer offsets. A sink
	// that stores offsets in its target instead sends dead letters without a transaction, before it stores the offsets:
	// a later abort would discard the dead letters while the offsets had already moved on.
	ID      string
	Timeout time.Duration // transaction timeout
	// DLQCluster is set if another user than the consumer's sends the dead letters. That user may not commit the group's
	// offsets, so there is no transaction either.
	DLQCluster *kafka.Cluster
	DLQOptions []kgo.Opt
	Tracer     tracehook.Tracer // may be nil

	// Open creates the plugin's task.
	Open func(ctx context.Context) (plugin.Sink, error)

	// NewPipeline creates converters and transforms like the task's, which belong to its poll loop. It is needed with State.
	NewPipeline func() (Pipeline, error)

	// Start chooses offsets for assigned partitions that have none. It may be nil. Partitions that it omits are read from
	// the beginning.
	Start func(context.Context, *kgo.Client, []plugin.Place) (map[plugin.Place]int64, error)
	// AwaitStart makes the task count as started only once Start has been applied to its first assignment. The task must have
	// a topic, or it would not join its group.
	AwaitStart bool
	// Logs is used for a [plugin.Keeper] that does not implement [LogStore] itself.
	Logs LogStore
	// WrittenEpochs and PlainEpochs store the fields of [epochs]. They may be nil.
	WrittenEpochs, PlainEpochs EpochStore
	// StateCluster is the id of the cluster that they are stored in.
	StateCluster string
	// State remembers the gaps that were reported. If it is nil, none are.
	State sinkstate.Store
	// OnlyCompacts reports whether a topic is known to be compacted without a retention. It is needed with State.
	OnlyCompacts func(ctx context.Context, topic string) bool
	// Number is that of the task, and Tasks the most that its connector may have.
	Number, Tasks int
	Sweeps

	cl       *kgo.Client
	joined   chan struct{}      // closed once cl is set; its callbacks may run earlier
	settled  chan struct{}      // gets a value when an assignment has its offsets, or joining has failed
	guard    *kafka.MemberGuard // guards the group membership of cl
	producer *kafka.TxnProducer // for dead letters; nil without a dead letter queue, and if keeper or dlq is set
	dlq      *kgo.Client        // the client of DLQCluster, or nil
	sink     plugin.Sink
	keeper   plugin.Keeper // nil unless the sink stores offsets in its target
	store    LogStore      // log ids of the keeper's offsets
	buffer   *sinkBuffer   // nil unless the sink is a plugin.Flusher

	deduplicator sinkstate.Deduplicator // nil unless the sink is one
	overwriter   sinkstate.Overwriter   // likewise
	rejected     streak                 // by the target
	order        *ordering              // nil unless the sink is an overwriter
	upkeepAt     time.Time              // see [Sink.upkeep]

	stopPolling context.CancelCauseFunc // stops the poll loop

	ownedMu    sync.Mutex // mu is held during requests, which a rebalance must not wait for
	owned      map[plugin.Place]bool
	ownerships []ownership // that the poll loop has yet to apply
	resuming   atomic.Bool // positions may still have what it knew of a new partition when it owned that before

	mu            sync.Mutex // the client calls adjustOffsets while the task is polling
	positions     *sinkposition.Machine
	logs          map[string]kafka.LogID  // by topic
	committedLogs map[plugin.Place]string // log ids of the group's committed offsets
	anchors       anchors
	epochs        epochs
	unchecked     map[plugin.Place]bool // see [Sink.checkDocuments]

	ahead      *sinkBatch      // decoded while the batch before it is written; nil if there is none
	spare      []plugin.Record // of a finished batch, for reuse
	blockLimit time.Duration   // replaces maxBlock in tests

	overtaken     map[plugin.Place]sinkposition.Gap // at the last check; see [Sink.reportEmptied]
	targetChecked time.Time                         // when the keeper's offsets were last compared with positions
	checkInterval time.Duration                     // replaces targetCheckInterval in tests
}

// item is a fetched record and its decoded form. record is nil for a control record, and for one that was dropped or has
// failed; such an item only advances the offset.
type item struct {
	from      *kgo.Record
	record    *plugin.Record
	endSpan   func(error) // nil unless the record has an open span
	held      *kgo.Record // its dead letter, if that waits for the commit
	rejected  bool        // by the target
	written   bool
	converted bool // by the merger, so that only the transforms are left
}

// fetchWait is how long a fetch waits for records.
const fetchWait = 500 * time.Millisecond

// abortBackoff is the delay before a batch is retried after a rebalance has interrupted its commit.
const abortBackoff = 500 * time.Millisecond

// Run runs the task until ctx is canceled or the task fails.
func (s *Sink) Run(ctx context.Context, started func()) (err error) {
	if err = s.open(ctx); err != nil {
		return err
	}
	defer s.stopRechecks()
	defer s.rejected.stopRecheck()
	defer func() { err = errors.Join(err, s.close()) }()
	if s.DLQCluster != nil {
		if s.dlq, err = s.DLQCluster.Client(ctx, s.DLQOptions...); err != nil {
			return err
		}
		defer s.dlq.Close()
	}
	for {
		if err := s.awaitTurn(ctx, started); err != nil || ctx.Err() != nil {
			return err
		}
		if err := s.consume(ctx, started); !errors.Is(err, errRejoin) {
			return err
		}
		if !env.Sleep(ctx, env.RealClock(), fetchWait) { // give a broker with stale metadata time to catch up
			return nil
		}
		if s.buffer != nil { // its records are about to be redelivered
			if err := errors.Join(s.close(), s.open(ctx)); err != nil {
				return err
			}
		}
	}
}

// open creates the plugin's task, and finds out which optional interfaces it implements.
func (s *Sink) open(ctx context.Context) error {
	defer stall.Watch(ctx, taskStart)()
	sink, err := s.Open(ctx)
	if err != nil {
		return err
	}
	s.sink, s.buffer = sink, nil
	s.keeper, _ = sink.(plugin.Keeper)
	s.deduplicator, _ = sink.(sinkstate.Deduplicator)
	s.overwriter, _ = sink.(sinkstate.Overwriter)
	if user, ok := sink.(sinkstate.LogUser); ok {
		user.UseLogs(func() sinkstate.Logs { return s.reader() }, s.Tasks <= 1)
	}
	if user, ok := sink.(sinkstate.ResendUser); ok {
		user.UseResends(sinkstate.Resends{Promised: s.resends, Done: s.hasResent})
	}
	if user, ok := sink.(sinkstate.LineageUser); ok {
		user.UseLineage(s.describeLineage)
	}
	if s.store, _ = sink.(LogStore); s.store == nil {
		s.store = s.Logs
	}
	if flusher, ok := sink.(plugin.Flusher); ok {
		if s.keeper != nil {
			return errors.Join(errors.New("a sink cannot be both a plugin.Keeper and a plugin.Flusher"), s.close())
		}
		s.buffer = &sinkBuffer{Flusher: flusher, partitions: map[plugin.Place]*uncommitted{}}
	}
	return nil
}

func (s *Sink) close() error {
	sink := s.sink
	if s.sink = nil; sink == nil {
		return nil
	}
	return sink.Close()
}

// consume joins the group, and writes records until ctx is canceled or an error occurs.
func (s *Sink) consume(ctx context.Context, started func()) error {
	reading, stopPolling := context.WithCancelCause(ctx)
	defer stopPolling(nil)
	s.mu.Lock()
	s.stopPolling, s.guard, s.logs = stopPolling, &kafka.MemberGuard{}, map[string]kafka.LogID{}
	s.positions, s.committedLogs = sinkposition.New(s.mode()), map[plugin.Place]string{}
	s.epochs, s.unchecked = newEpochs(), map[plugin.Place]bool{}
	s.order, s.ownerships = s.newOrdering(reading), nil
	defer s.anchors.open(ctx, s.Cluster)()
	s.mu.Unlock()
	if err := s.join(ctx); err != nil {
		return err
	}
	var watcher sync.WaitGroup
	watcher.Go(func() { s.watchTopics(reading) })
	watcher.Go(func() { s.watchSubscription(reading) })
	defer func() {
		stopPolling(nil)
		s.takeAhead()
		s.order.withdrawCause(ctx)
		s.buffer.abandon()
		s.leave(context.WithoutCancel(ctx))
		watcher.Wait()
	}()
	if s.AwaitStart {
		select {
		case <-s.settled:
		case <-reading.Done():
		}
	}
	started()
	s.targetChecked = time.Now()
	for p := (pace{limit: cmp.Or(s.blockLimit, maxBlock)}); ; {
		b := s.nextBatch(reading, &p)
		if ctx.Err() != nil {
			s.flushAtExit(ctx)
			return nil
		}
		err := cmp.Or(context.Cause(reading), fetchError(b.fetches))
		if err == nil {
			err = s.admit(ctx, b)
		}
		if err != nil {
			s.flushAtExit(ctx) // the buffer may hold the only copy of records that a deleted or truncated log has lost
			return err
		}
		if err := s.process(ctx, reading, b, &p); err != nil {
			return err
		}
		if err := s.checkTarget(ctx); err != nil {
			return err
		}
		if s.ahead == nil { // otherwise the task must keep the partitions of that batch
			s.cl.AllowRebalance()
		}
	}
}

// admit does what must precede the write of a batch.
func (s *Sink) admit(ctx context.Context, b *sinkBatch) error {
	for _, step := range []func(context.Context, *sinkBatch) error{s.applyOwnerships, s.verify, s.verifyAnchors, s.merge} {
		if err := step(ctx, b); err != nil {
			return err
		}
	}
	return s.upkeep(ctx)
}

// fetchError returns a fetch error from which the client does not recover by itself, if there is one.
func fetchError(fetches kgo.Fetches) error {
	if slices.ContainsFunc(fetches.Errors(), func(e kgo.FetchError) bool { return errors.Is(e.Err, kerr.UnknownTopicID) }) {
		return errRejoin
	}
	return kafka.CheckPoll(fetches, nil)
}

// WithGracePeriod returns a context that is canceled stopTimeout after ctx.
func WithGracePeriod(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		timer := time.AfterFunc(stopTimeout, cancel)
		context.AfterFunc(longer, func() { timer.Stop() })
	})
	return longer, func() {
		stop()
		cancel()
	}
}

// process writes a batch to the target, and commits its offsets. Meanwhile the next batch may be decoded, under reading.
func (s *Sink) process(ctx, reading context.Context, b *sinkBatch, p *pace) error {
	if len(b.items) == 0 { // a tick, or the fetches hold only errors
		return s.flush(ctx, false)
	}
	defer s.release(b)
	s.startSpans(ctx, b.items)
	err := errPanicked
	defer func() { s.endSpans(b.items, err) }()
	err = s.writeAndCommit(ctx, reading, b, p)
	return err
}

func (s *Sink) writeAndCommit(ctx, reading context.Context, b *sinkBatch, p *pace) error {
	deadLetters, err := s.decodeAll(ctx, b)
	s.Counts.Read.Add(b.read)
	if err != nil {
		return err
	}
	if s.hasUnchecked(b.items) {
		return errRejoin
	}
	if err := s.checkKeyTypes(ctx, b.items); err != nil {
		return err
	}
	s.setOrigins(b.items)
	if err := s.dropOutdatedReplays(ctx, b.items); err != nil {
		return err
	}
	if b.bytes <= maxAheadBytes && p.allowsAhead(time.Now(), len(b.items)) {
		s.startAhead(reading)
	}
	if err := s.sendDeadLetters(ctx, deadLetters); err != nil {
		return err
	}
	if err := s.deliver(ctx, b.items); err != nil {
		return errors.Join(err, s.commitWritten(ctx, b.items))
	}
	if s.buffer != nil {
		s.buffer.add(b.items)
		err = s.flush(ctx, false)
	} else {
		err = s.commit(ctx, b.items)
	}
	p.finish(time.Now(), len(b.items))
	return err
}

// commitWritten commits the part of a bisected batch that was written before the task failed, so that the next task starts at the
// record that stopped this one. An open transaction may hold dead letters of later records, and is left to be aborted.
func (s *Sink) commitWritten(ctx context.Context, items []item) error {
	n := slices.IndexFunc(items, func(it item) bool { return !it.written })
	if n <= 0 || s.buffer != nil || s.producer != nil {
		return nil
	}
	return s.commit(ctx, items[:n])
}

// original returns a record from this sink's retry topic as it was first consumed, and any other record unchanged.
func (s *Sink) original(r *kgo.Record) *kgo.Record {
	if !s.isRetryTopic(r.Topic) {
		return r
	}
	return kafka.OriginalRecord(r)
}

func (s *Sink) isRetryTopic(topic string) bool {
	return s.RetryGroup != "" && topic == dlqheaders.RetryTopic(s.RetryGroup)
}

// setOrigins tells the sink where each record was read.
func (s *Sink) setOrigins(items []item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var o plugin.Origin
	retryTopic := dlqheaders.RetryTopic(s.RetryGroup)
	for _, it := range items {
		if it.record == nil {
			continue
		}
		if it.from.Topic != o.Topic || o.Topic == retryTopic {
			first := s.original(it.from)
			o.Log, o.Replay, o.SourceTopic = s.logs[it.from.Topic].String(), first != it.from, first.Topic
		}
		o.Place, o.Offset, o.Checksum = partitionOf(it.from), it.from.Offset, s.checksum(it.from)
		it.record.Origin = o
	}
}

// deliver writes items. If the target rejects records, deliver applies the error policy to them and writes the rest. If
// the target does not identify the bad record, deliver bisects the batch to find it.
func (s *Sink) deliver(ctx context.Context, items []item) error {
	err := s.write(ctx, items)
	if err == nil {
		s.advance(items)
		if slices.ContainsFunc(items, func(it item) bool { return it.record != nil }) {
			s.rejected.end(ctx)
		}
		for i := 0; i < len(items) && !s.delivered; i++ {
			s.noteDelivered(ctx, items[i].record)
		}
		return nil
	}
	bad := plugin.BadRecords(err)
	if bad == nil {
		return err
	}
	if reason, unknown := bad[-1]; unknown {
		if n := countRecords(items); n > 1 {
			half := len(items) / 2
			if err := s.deliver(ctx, items[:half]); err != nil {
				return err
			}
			return s.deliver(ctx, items[half:])
		}
		bad = map[int]error{0: reason}
	}
	if err := s.dropRejected(ctx, items, bad); err != nil {
		return err
	}
	return s.deliver(ctx, items)
}

func countRecords(items []item) int {
	n := 0
	for i := range items {
		if items[i].record != nil {
			n++
		}
	}
	return n
}

// countSinceRejection counts the records after the last rejected item.
func countSinceRejection(items []item) int {
	from := len(items)
	for from > 0 && !items[from-1].rejected {
		from--
	}
	return countRecords(items[from:])
}

// dropRejected applies the error policy to rejected records and sends their dead letters. bad is indexed by written record.
func (s *Sink) dropRejected(ctx context.Context, items []item, bad map[int]error) error {
	var deadLetters []*kgo.Record
	at := -1
	for i := range items {
		if items[i].record == nil {
			continue
		}
		at++
		reason := bad[at]
		if reason == nil {
			continue
		}
		s.endSpans(items[i:i+1], reason)
		s.sent.RecordSuccesses(countSinceRejection(items[:i]))
		items[i].rejected = true
		f := &failure{origin: origin(items[i].from), stage: stagePut, class: s.Connector, err: reason, record: items[i].from, sent: true}
		deadLetter, err := s.handleFailure(f)
		if err != nil {
			return err
		}
		s.rejected.add(ctx, s.History, longFailure, func(records string) stall.Cause {
			return f.cause(stall.Rejected, "the target", records, "Check that the target and the sink's configuration fit the records.")
		})
		deadLetters = s.queueDeadLetter(deadLetters, &items[i], deadLetter)
		items[i].record = nil
	}
	return s.sendDeadLetters(ctx, deadLetters)
}

func (s *Sink) write(ctx context.Context, items []item) error {
	records := make([]*plugin.Record, 0, len(items))
	for i := range items {
		if items[i].record != nil {
			records = append(records, items[i].record)
		}
	}
	s.announceAnchors(items)
	defer stall.Watch(ctx, "a write to the target")()
	if s.keeper != nil {
		return s.keeper.WriteKept(ctx, records, s.spans(items))
	}
	if len(records) == 0 {
		return nil
	}
	return s.sink.Write(ctx, records)
}

// spans returns the offset range that items cover in each partition.
func (s *Sink) spans(items []item) []plugin.Span {
	s.mu.Lock()
	defer s.mu.Unlock()
	var spans []plugin.Span
	at := -1 // index of the previous item's span
	for i := range items {
		tp := partitionOf(items[i].from)
		if at < 0 || spans[at].Place != tp {
			at = slices.IndexFunc(spans, func(s plugin.Span) bool { return s.Place == tp })
		}
		if at < 0 {
			at = len(spans)
			spans = append(spans, plugin.Span{Place: tp, From: s.positions.From(tp, items[i].from.Offset)})
		}
		spans[at].Next = items[i].from.Offset + 1
	}
	return spans
}

func partitionOf(r *kgo.Record) plugin.Place {
	return plugin.Place{Topic: r.Topic, Partition: r.Partition}
}

func (s *Sink) advance(items []item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range items {
		items[i].written = true
	}
	for tp, r := range lastRecords(items) {
		s.positions.Wrote(tp, r.Offset+1)
		s.anchors.last[tp] = s.anchorAfter(r)
	}
	s.sent.RecordSuccesses(countSinceRejection(items))
	s.Counts.Written.Add(int64(countRecords(items)))
}
