package task

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/global"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// Options holds a task's dependencies. Only ApplicationID, Collector and, if the sub-topology has stores, the databases
// are required.
type Options struct {
	ApplicationID string
	Sources       []string          // source topics that have this task's partition; nil means all of the sub-topology's
	Disk          statestore.DB     // for persistent stores; owned by the caller
	Memory        statestore.DB     // for in-memory stores; owned by the caller
	TopicIDs      map[string]string // changelog topic IDs, to detect recreated topics; nil disables the check
	Globals       *global.Tables    // nil if the topology has none
	Collector     Collector
	Now           func() time.Time // wall clock; nil is fixed at the Unix epoch
	Logger        *slog.Logger     // nil discards
	ErrorPolicy                    // nil OnError fails
	History       FailureHistory   // carried over from before a rewind; may be nil
	Counters      Counters         // nil counts for the task alone
	Flows         Flows            // nil does not count the records of each operator
	Trace         TraceFunc        // nil creates no spans
	OnDrop        func(id processor.TaskID, reason string)
	EmitInterval  time.Duration     // see [processor.Host]
	Batch         *statestore.Batch // scratch batch for applying changes; nil allocates one
	Wait          bool              // wait while another partition has data to fetch, and hold records for a barrier

	ChangelogConfig map[string]string // overrides each store's topic config
	OwnState        bool              // only this program has written to the stores, so their keys need no check
	Transactional   bool              // the records of a commit take effect together
	AllowFuture     bool              // timestamps that are ahead of the wall clock expire rows like any others

	Plan *fill.Plan // nil if no operator can lack rows

	Timeline *watermark.Timeline // the task's own; nil if no watermark depends on it
	Run      uint32              // see [watermark.Progress.Run]
	// Reach tells an input what follows after a position in its partition. It may be nil.
	Reach func(in *watermark.Input, tp TopicPartition, position int64)

	// Block waits during an outage, and reports whether the task may go on. If it is nil, the task rewinds instead.
	Block func(time.Duration) bool
	// Wake is called from any goroutine when a call to another system has ended. If it is nil, the task waits for such calls itself.
	Wake func()
}

// Task is one instance of a sub-topology: operators, queues and stores. It
// implements [processor.Host]. All methods are for the one goroutine that
// drives it.
//
// The driver calls [New], then [Task.Restore] for each of [Task.Changelogs], then [Task.Start], and then [Task.Enqueue]
// and [Task.ProcessNext] repeatedly. To commit, it calls [Task.Flush], commits [Task.Offsets] to the broker, and calls
// [Task.Applied]. After an error it closes the task and creates a new one.
type Task struct {
	id         processor.TaskID
	o          Options
	sub        *graph.Subtopology
	program    Program
	log        *slog.Logger
	retryTopic string // the application's retry topic

	operators       processor.Task // nil before Start
	async           asyncOperators // nil unless one of them is asynchronous
	queues          []*queue       // by topic
	current         *processor.Message
	sending         processor.Outgoing // the argument of Collector.Send
	time            int64              // stream time
	processed       int64
	dropped         int64
	dirty           bool             // something happened since the last commit
	commitRequested bool             // an operator requested a commit
	commitStart     bool             // the starting offsets must be committed before the first record
	marks           map[string]int64 // processor metadata, committed with the offsets
	effects         uint64           // number of sends, metadata updates and new schedules

	effectsBefore uint64   // side effects before the current message
	recordFailed  bool     // the current message has gone to the error handler
	lastDecision  Decision // for the last input record that failed
	attemptAt     int64    // the timestamp of the result whose failure Attempt is handling, or 0
	outage        error    // a serde's error that has not been handled yet; see [Task.Await]

	retryAt  time.Time  // the task is paused until then; zero if it is not paused
	failures int        // since the last commit
	last     failureKey // position of the last completed message
	flushing uint64     // origin of the row that is flushed; 0 for none
	emitting func() (m *processor.Message, name string, origin uint64)

	sync              SyncCollector // the collector; nil if it is not one
	largestDeadLetter int           // bytes of the largest dead letter that was accepted

	counters      map[Series]Counter
	done, commits Counter

	stores      []*storeState // upstream first
	fatalErr    error         // first database or collector error; never passed to the user's handler
	stream      scheduleHeap
	wall        scheduleHeap
	scheduleSeq int

	downstreamFirst []*storeState // the order in which stores log their tombstones

	relogging bool    // a store may have rows that its changelog lacks
	ttl       *expiry // nil if no store has a TTL
	ticker    ticker

	deployment *deployment  // nil unless the state has to change before a record is processed
	router     *fill.Router // nil if that sends no rows through the operators
	commitAll  bool         // the next commit includes the partitions that have not advanced
	numbering  numbering

	ends map[TopicPartition]int64 // from the last [Task.Release]
}

// New opens the stores of a task. Nothing runs yet.
func New(p Program, id processor.TaskID, o Options) (*Task, error) {
	g := p.Graph()
	if id.Subtopology < 0 || id.Subtopology >= len(g.Subtopologies) {
		return nil, fmt.Errorf("no sub-topology %d", id.Subtopology)
	}
	t := &Task{id: id, o: o, sub: &g.Subtopologies[id.Subtopology], program: p, time: -1, marks: map[string]int64{}, retryTopic: dlqheaders.RetryTopic(o.ApplicationID)}
	if t.o.Now == nil {
		t.o.Now = func() time.Time { return time.UnixMilli(0) }
	}
	if t.o.History == nil {
		t.o.History = FailureHistory{}
	}
	if t.o.Batch == nil {
		t.o.Batch = new(statestore.Batch)
	}
	if t.o.Logger == nil {
		t.o.Logger = slog.New(slog.DiscardHandler)
	}
	t.log = t.o.Logger.With(slog.String("task", id.String()))
	t.retryAt = t.o.History.due()
	t.initCounters()
	t.sync, _ = o.Collector.(SyncCollector)
	topics := o.Sources
	if topics == nil {
		topics = t.sub.SourceTopics(o.ApplicationID)
	}
	for _, topic := range slices.Sorted(slices.Values(topics)) {
		t.addQueue(topic)
	}
	if err := t.openStores(); err != nil {
		return nil, errors.Join(fmt.Errorf("task %s: %w", id, err), t.closeStores())
	}
	return t, nil
}

// Start instantiates the operators. They read the restored stores, so it must follow the last Restore.
func (t *Task) Start() error {
	later, err := t.planDeployment()
	if err != nil {
		return fmt.Errorf("task %s: %w", t.id, err)
	}
	if later {
		return nil
	}
	return t.startOperators()
}

func (t *Task) startOperators() error {
	t.startExpiry()
	operators, err := t.program.NewTask(t.id.Subtopology, t)
	if err == nil {
		t.operators = operators
		if slices.ContainsFunc(t.sub.Nodes, func(n graph.Node) bool { return n.Async }) {
			t.async, _ = operators.(asyncOperators)
		}
		if t.o.Timeline != nil {
			t.ticker.operators, _ = operators.(timedOperators)
			t.Wake()
		}
	}
	if t.isOutage(err) { // not an ErrRewind: pausing does not delay a start, so the worker has to back off
		cause := cmp.Or(t.outage, err)
		t.noteOutage(cause)
		return fmt.Errorf("%w: task %s: %w", ErrRetry, t.id, cause)
	}
	if err != nil {
		return fmt.Errorf("task %s: %w", t.id, t.locate(err))
	}
	return nil
}

// Enqueue appends a message to its partition's queue. The task retains m's slices until the message is processed. A
// message below the partition's position is a duplicate and is dropped.
func (t *Task) Enqueue(m *processor.Message) error {
	q := t.source(TopicPartition{Topic: m.Topic, Partition: m.Partition})
	if q == nil {
		return fmt.Errorf("task %s does not read %s-%d", t.id, m.Topic, m.Partition)
	}
	if m.Topic == t.retryTopic && m.Offset >= q.next {
		t.unwrapRetry(m)
	}
	q.push(m)
	return nil
}

// SetEnd records a partition's end offset and fetch position. next is the offset after everything fetched, including
// markers and gaps, or -1 if unknown. An end offset below the received messages means that the log was truncated, and
// those offsets will be delivered again with different messages.
func (t *Task) SetEnd(tp TopicPartition, next, end int64) {
	q := t.queue(tp)
	if q == nil {
		return
	}
	if q.stop >= 0 {
		next, end = min(next, max(q.stop, q.next)), min(end, max(q.stop, q.next))
	}
	if q.end != end || next > q.next { // the partition may have reached a mark, or its end
		t.Wake()
	}
	q.end = end
	if next > q.next || next >= 0 && end < q.next {
		q.next = next
	}
}

// Resume sets a partition's starting offset and the partition time committed with it. A starting offset that is not
// committed counts as progress to commit.
func (t *Task) Resume(from Offset, committed bool) {
	q := t.source(from.TopicPartition)
	if q == nil || from.Offset < 0 {
		return
	}
	q.next = from.Offset
	if committed {
		q.committed = from.Offset
	}
	m := commit.Decode(from.Metadata)
	q.time, t.time = m.Time, max(t.time, m.Time)
	if q.input != nil {
		q.input.Resume(m.Time, m.Progress)
		q.reports = reports{start: from.Offset, metadata: m}
		if m.Progress != nil && committed {
			q.reports.published = m.Progress
		}
		if m.Progress == nil {
			q.reports.metadata.Progress = new(q.input.Progress(nil))
		}
	}
	for name, n := range m.Marks {
		if old, ok := t.marks[name]; !ok || n > old {
			t.marks[name] = n
		}
	}
}

// ProcessNext processes the queued message with the smallest timestamp, then any stream-time punctuations that became
// due. It returns false if there is nothing to process now. A failed message stays queued, to be retried by this task or
// its replacement.
func (t *Task) ProcessNext() (bool, error) {
	if t.deployment != nil {
		return t.deployNext()
	}
	if t.relogging {
		if more, err := t.relogNext(); more || err != nil {
			return more, err
		}
	}
	if t.ttl != nil {
		if more, err := t.expireNext(); more || err != nil {
			return more, err
		}
	}
	if t.ticker.mustTick() {
		if more, err := t.tick(); more || err != nil {
			return more, err
		}
	}
	if more, err := t.processNext(); more || err != nil || t.ticker.records == 0 {
		return more, err
	}
	return t.tick()
}

func (t *Task) processNext() (bool, error) {
	q, err := t.next()
	if q == nil || err != nil {
		return false, err
	}
	m := q.first()
	if t.needsCommitBefore(m) {
		t.commitRequested = true
		return false, nil
	}
	if len(m.Headers) > 0 && t.isRepeated(q) {
		t.dirty = true
		q.pop()
		return true, nil
	}
	if more, err := t.beforeRecord(q); more || err != nil {
		return more, err
	}
	t.time = max(t.time, m.Timestamp)
	q.time = max(q.time, m.Timestamp)
	if again, err := t.run(q, m); again || err != nil {
		return false, err
	}
	if t.numbering.currentQueue == q {
		t.noteReceived()
	}
	t.dirty = true
	t.markDone(m)
	q.pop()
	t.processed++
	if len(t.stream) > 0 {
		_, err = t.stream.run(t.time, t.nextSeq)
	}
	return true, err
}

// next returns the queue whose head can be processed now, or nil.
func (t *Task) next() (*queue, error) {
	if _, waits := t.RetryAt(); waits {
		return nil, nil
	}
	if t.async != nil {
		t.prepareAhead()
	}
	q, err := t.choose()
	if errors.Is(err, errRetryPending) || q != nil && t.async != nil && t.awaitsCalls(q) {
		return nil, nil
	}
	return q, err
}

// run passes the head of a queue to the operators, and reports whether it must stay queued for a retry.
func (t *Task) run(q *queue, m *processor.Message) (again bool, err error) {
	t.current, t.recordFailed, t.effectsBefore = m, false, t.sideEffects()
	t.ttl.enter(m.Timestamp)
	if err = t.runOperators(q, m); err != nil || t.fatalErr != nil || t.outage != nil {
		if again, err = t.handleError(m, err, t.sideEffects() != t.effectsBefore); !again && err == nil {
			again, err = t.runRemainder(q, m)
		}
	}
	t.ttl.leave()
	t.current, t.ticker.halted = nil, err != nil
	t.endRecord(q, m, again || err != nil || t.recordFailed)
	return again, err
}

// choose returns the queue to process next, or nil if there is none.
func (t *Task) choose() (*queue, error) {
	var best *queue
	for _, q := range t.queues {
		if err := t.extractTimestamp(q); err != nil {
			return nil, err
		}
		if q.len == 0 {
			continue
		}
		if best == nil || q.first().Timestamp < best.first().Timestamp {
			best = q
		}
	}
	best = t.unlessHeld(best)
	if best != nil && t.o.Wait && len(t.queues) > 1 && t.Waiting() {
		return nil, nil
	}
	return best, nil
}

// errRetryPending means that timestamp extraction failed and the message is waiting for a retry.
var errRetryPending = errors.New("retry pending")

// extractTimestamp applies the source's timestamp extractor to the head of a queue. If extraction fails, it drops the
// head when the source or the error handler decides so.
func (t *Task) extractTimestamp(q *queue) error {
	for q.len > 0 && !q.stamped {
		m := q.first()
		t.current = m
		at, err := t.timestamp(q)
		t.current = nil
		if err == nil {
			q.originalTime, m.Timestamp, q.stamped = m.Timestamp, at, true
			if q.input != nil && len(t.queues) > 1 {
				q.input.Queued(at)
			}
			return nil
		}
		again := false
		if !errors.Is(err, processor.ErrSkip) {
			if again, err = t.handleError(m, err, false); err != nil {
				return err
			}
		}
		if again {
			return errRetryPending
		}
		t.dirty = true
		t.markDone(m)
		q.pop()
	}
	return nil
}

func (t *Task) queue(tp TopicPartition) *queue {
	for _, q := range t.queues {
		if q.tp == tp {
			return q
		}
	}
	return nil
}

// source is like queue, but if Options.Sources is nil it also creates a queue for a topic that matches a source pattern.
func (t *Task) source(tp TopicPartition) *queue {
	q := t.queue(tp)
	if q != nil || t.o.Sources != nil || tp.Partition != t.id.Partition {
		return q
	}
	if _, reads := t.sub.Source(tp.Topic); reads {
		q = t.addQueue(tp.Topic)
		slices.SortFunc(t.queues, func(a, b *queue) int { return strings.Compare(a.tp.Topic, b.tp.Topic) })
	}
	return q
}

// Waiting reports whether some partition's queue is empty although the broker has, or may have, more records.
func (t *Task) Waiting() bool {
	return slices.ContainsFunc(t.queues, func(q *queue) bool { return q.len == 0 && !q.drained() })
}

// AwaitsFetch reports whether [Task.Waiting] holds for a partition. It also returns the next offset and the partition's
// end offset, or -1 if that is unknown.
func (t *Task) AwaitsFetch(tp TopicPartition) (next, end int64, waiting bool) {
	q := t.queue(tp)
	if q == nil {
		return -1, -1, false
	}
	return q.next, q.end, q.len == 0 && !q.drained()
}

// Buffered returns the number of queued messages for a partition.
func (t *Task) Buffered(tp TopicPartition) int {
	if q := t.queue(tp); q != nil {
		return q.len
	}
	return 0
}

// Partitions returns the task's source partitions, sorted by topic.
func (t *Task) Partitions() []TopicPartition {
	tps := make([]TopicPartition, len(t.queues))
	for i, q := range t.queues {
		tps[i] = q.tp
	}
	return tps
}

// Processed returns how many messages went through the operators.
func (t *Task) Processed() int64 { return t.processed }

// Dropped returns how many records were dropped, by operators or by decision of
// the error handler.
func (t *Task) Dropped() int64 { return t.dropped }

// Close closes the operators and stores and discards unapplied changes. The databases stay open.
func (t *Task) Close() error {
	var err error
	if t.operators != nil {
		err = t.locate(t.operators.Close())
		t.operators, t.ticker.operators = nil, nil
	}
	t.stream, t.wall = nil, nil
	return errors.Join(err, t.closeStores())
}

var (
	_ processor.Host = (*Task)(nil)
	_ io.Closer      = (*Task)(nil)
)
