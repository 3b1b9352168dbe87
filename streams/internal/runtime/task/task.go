package task

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/global"
	"github.com/weirstream/weir/streams/internal/runtime/job"
	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/internal/runtime/sorter"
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
	Now           func() time.Time         // wall clock; nil is fixed at the Unix epoch
	Logger        *slog.Logger             // nil discards
	ErrorPolicy                            // nil OnError fails
	History       FailureHistory           // carried over from before a rewind; may be nil
	Counters      Counters                 // nil counts for the task alone
	OldestTime    Gauge                    // gets the timestamp of the oldest unprocessed record, or 0 if there is none; may be nil
	Flows         Flows                    // nil does not count the records of each operator
	Merges        *Merges                  // may be nil
	Trace         TraceFunc                // nil creates no spans
	OnMerged      func(topic string) error // see [Task.checkMerged]; may be nil
	OnDrop        func(id processor.TaskID, reason string)
	EmitInterval  time.Duration     // see [host.Task]
	Batch         *statestore.Batch // scratch batch for applying changes; nil allocates one
	Wait          bool              // wait while another partition has data to fetch, and for the order of records

	ChangelogConfig map[string]string // overrides each store's topic config
	OwnState        bool              // only this program has written to the stores, so their keys need no check
	Transactional   bool              // the records of a commit take effect together
	AllowFuture     bool              // timestamps that are ahead of the wall clock expire rows like any others

	Keys       host.Keys        // nil checks no keys
	Partitions map[string]int32 // the counts of the source topics, for Keys

	Plan  *fill.Plan           // nil if no operator can lack rows
	Keeps map[string]host.Keep // by node; may be nil

	// Book is the state of the retry log, with all that earlier runs of the task have committed. If it is nil, no record returns.
	Book          *retry.Book
	RepartitionID func(topic string) string // the topic ID of a repartition topic, and "" for others; may be nil

	Timeline *watermark.Timeline // the task's own; nil if no watermark depends on it
	Run      uint32              // see [watermark.Progress.Run]
	KeepOpen bool                // a bounded run leaves the last windows open
	App      *commit.App         // describes the application to those that read its output; may be nil
	// SortBytes is how much memory the records of one partition may take while they wait for their turn. More go to a TempFile, unless that is nil.
	SortBytes int
	TempFile  func() (sorter.File, error)
	// AheadBytes is how much the task may send to sorted topics beyond the order time of their slowest writer. 0 means no limit.
	AheadBytes int
	// Reach tells an input what follows after a position in its partition. It may be nil.
	Reach func(in *watermark.Input, tp TopicPartition, position int64)

	// Expired, if set, gets for each changelog the timestamp before which a restore needs no records, at each commit.
	Expired map[TopicPartition]int64

	// Unused, if set, reports whether the task skips the user's punctuations.
	Unused func() bool

	// Block waits during an outage, and reports whether the task may go on. If it is nil, the task rewinds instead.
	Block func(time.Duration) bool
	// Wake is called from any goroutine when a call to another system has ended. If it is nil, the task waits for such calls itself.
	Wake func()
}

// Task is one instance of a sub-topology: operators, queues and stores. All methods are for the one goroutine that drives it.
//
// The driver calls [New], [Task.OpenInput] for each partition, [Task.Restore] for each of [Task.Changelogs], and [Task.Start]. It then
// calls [Task.Enqueue] and [Task.ProcessNext] repeatedly. To commit, it sends the offsets from [Task.PrepareCommit] to the broker, and calls
// [Task.Applied]. After an error it closes the task and creates a new one.
type Task struct {
	id         processor.TaskID
	o          Options
	sub        *graph.Subtopology
	program    Program
	log        *slog.Logger
	sync       SyncCollector // the collector; nil if it is not one
	retryTopic string        // of the application's group, which a source may read

	sendsAtOnce bool

	queues          []*queue      // by topic
	stores          []*storeState // upstream first
	downstreamFirst []*storeState // the order in which stores log their tombstones
	operators       operators

	time      int64 // stream time
	commit    commit.State
	work      work
	failures  failures
	counts    counts
	schedules schedules
	ticker    ticker
	orders    orders
	misses    misses
	returns   returns
	place     commit.PlaceCheck

	jobs      job.List
	expiry    *job.Expiry // one of the jobs; nil if no store has a TTL
	numbering job.Numbering
}

// New opens the stores of a task. Nothing runs yet.
func New(p Program, id processor.TaskID, o Options) (*Task, error) {
	g := p.Graph()
	if id.Subtopology < 0 || id.Subtopology >= len(g.Subtopologies) {
		return nil, fmt.Errorf("no sub-topology %d", id.Subtopology)
	}
	t := &Task{id: id, o: o, sub: &g.Subtopologies[id.Subtopology], program: p, time: -1, retryTopic: dlqheaders.RetryTopic(o.ApplicationID)}
	t.commit.Marks, t.operators.Operators = map[string]int64{}, host.NoOperators()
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
	t.failures.retryAt = t.o.History.due()
	t.initCounters()
	t.sync, _ = o.Collector.(SyncCollector)
	topics := o.Sources
	if topics == nil {
		topics = t.sub.SourceTopics(o.ApplicationID)
	}
	for _, topic := range slices.Sorted(slices.Values(topics)) {
		t.addQueue(topic)
	}
	t.findStampedSinks()
	t.openLedger()
	t.sendsAtOnce = sendsAtOnce(t.sub)
	if err := t.openStores(); err != nil {
		return nil, errors.Join(fmt.Errorf("task %s: %w", id, err), t.closeStores())
	}
	return t, nil
}

// Start writes the restored rows to the databases, and instantiates the operators. They read the stores, so it must follow the last Restore.
func (t *Task) Start() error {
	if err := t.Load(); err != nil {
		return err
	}
	return t.startJobs()
}

// Close closes the operators and stores and discards unapplied changes. The databases stay open.
func (t *Task) Close() error {
	var err error
	if t.operators.started {
		err = t.locate(t.operators.Close())
	}
	t.operators, t.schedules = operators{Operators: host.NoOperators()}, schedules{}
	return errors.Join(err, t.closeSorters(), t.closeStores())
}
