// Package streamstest tests a topology synchronously, without a broker, like Kafka Streams' TopologyTestDriver.
//
// A [Driver] runs a task for each sub-topology and partition, on one thread. Topics have four partitions, and the bytes of a key
// choose among them as in a cluster. So records meet in a test only if they meet in production. See [Partitions].
//
// Each piped record is fully processed before Pipe returns: repartition topics are fed back internally, and caches are
// flushed and committed after every record, so a test sees every update.
//
// The tasks share one clock: a record closes the windows, and fires the timers, of all partitions. Their results come before its own, by
// due time and key. Event time advances with the records and with [Driver.AdvanceWatermark], and the wall clock only with
// [Driver.AdvanceWallClock].
//
// For serdes that need a schema registry, [github.com/weirstream/weir/registry/registrytest] has one in memory.
package streamstest

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/placement"
	"github.com/weirstream/weir/streams/internal/runtime/global"
	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Driver runs a topology. It is not safe for concurrent use. Once processing a record or advancing the clock has failed,
// all later calls return that error.
type Driver struct {
	app           string
	now           time.Time
	hasStart      bool // StartAt was given
	time          eventTime
	partitions    partitions
	keys          *placement.Checker
	topology      *wiring.Topology
	onError       task.ErrorHandler
	subtopologies []*subtopology
	readers       map[string]*subtopology        // by full topic name
	internal      map[string][]processor.Message // all records written to each internal topic
	global        *global.Tables                 // nil if there are none
	globals       map[string]bool                // topics of global tables
	globalDB      statestore.DB                  // holds the global tables
	updates       []processor.Message            // records of global tables that wait for the end of an outage
	offsets       map[string]int64               // next offset of each source topic; its partitions share the sequence
	pending       []processor.Message            // records waiting to be delivered to a source
	sent          []processor.Message            // records in user topics that were not drained
	book          *retry.Book                    // of the retry log
	dropped       map[string]int
	err           error
}

// Option configures a driver.
type Option func(*Driver)

// ApplicationID sets the prefix of internal topics. The default is "test".
func ApplicationID(id string) Option { return func(d *Driver) { d.app = id } }

// StartAt sets the initial wall-clock time. The default is the Unix epoch. With StartAt, as in an application, a
// [streams.TTL] does not follow timestamps that are ahead of the wall clock.
func StartAt(t time.Time) Option { return func(d *Driver) { d.now, d.hasStart = t, true } }

// OutputPartitions sets the partition count that custom partitioners see for output topics. The default is 1. Drain
// reports the chosen partition, or 0 if there is no custom partitioner.
func OutputPartitions(n int32) Option { return func(d *Driver) { d.partitions.output = n } }

// SkipErrors passes operator and serde errors to seen, drops the failed records and continues.
func SkipErrors(seen func(*processor.Error)) Option {
	return OnError(func(e streams.ErrorEvent) streams.Decision {
		seen(e.Err)
		return streams.Continue
	})
}

// OnError sets the error handler, as in streams.Config. Retries wait for the driver's wall clock: the backoff starts at
// 100 ms and doubles after each failure, for at most ten retries. A delayed record returns after a minute of it.
// Read dead letters with [Driver.DeadLetters].
func OnError(h streams.ErrorHandler) Option {
	return func(d *Driver) {
		if d.onError = nil; h != nil {
			d.onError = func(e task.ErrorEvent) task.Decision { return task.Decision(h(streams.ErrorEvent(e))) }
		}
	}
}

// New starts the tasks of a topology. It logs [streams.Topology.Warnings] with the default logger.
func New(t *streams.Topology, opts ...Option) (*Driver, error) {
	d := &Driver{
		app: "test", now: time.UnixMilli(0).UTC(), partitions: partitions{input: defaultPartitions, output: 1}, topology: (*wiring.Topology)(t),
		readers: map[string]*subtopology{}, internal: map[string][]processor.Message{},
		offsets: map[string]int64{}, dropped: map[string]int{}, book: retry.NewBook(new(sync.RWMutex), new(atomic.Uint64), 0, 0),
	}
	for _, f := range opts {
		f(d)
	}
	g := d.topology.Graph()
	g.LogWarnings(slog.Default())
	d.time.plan, d.time.lastInput, d.time.watermark = watermark.NewPlan(d.app, g), d.now, watermark.None
	d.time.inputs, d.time.limits = map[task.TopicPartition]*watermark.Input{}, map[string]int64{}
	d.keys = placement.New(placement.Options{})
	tasks, err := d.partitions.plan(d.app, g)
	if err != nil {
		return nil, err
	}
	if d.globalDB, err = statestore.Memory().Open(""); err != nil {
		return nil, err
	}
	d.global, d.globals = global.New(g, d.globalDB), map[string]bool{}
	for _, table := range g.Globals() {
		d.globals[table.Topic] = true
	}
	for i := range g.Subtopologies {
		sub := &g.Subtopologies[i]
		if sub.Global != nil {
			continue
		}
		p := &subtopology{sub: sub}
		d.subtopologies = append(d.subtopologies, p)
		for _, topic := range sub.SourceTopics(d.app) {
			d.readers[topic] = p
		}
		for j := range sub.Repartitions {
			d.internal[graph.RepartitionTopic(d.app, sub.Repartitions[j].Name)] = nil
		}
		for j := range sub.Stores {
			d.internal[graph.ChangelogTopic(d.app, sub.Stores[j].Name)] = nil
		}
	}
	for _, p := range d.subtopologies {
		if err := d.startTasks(p, tasks[p.sub.ID]); err != nil {
			return nil, errors.Join(err, d.Close())
		}
	}
	return d, nil
}

// deadLetterTopic returns the name of the dead-letter topic.
func (d *Driver) deadLetterTopic() string { return "dlq." + d.app }

// Close closes the tasks and their stores.
func (d *Driver) Close() error {
	var errs []error
	for _, p := range d.subtopologies {
		for _, r := range p.tasks {
			errs = append(errs, r.close())
		}
	}
	d.subtopologies = nil
	if d.globalDB != nil {
		errs = append(errs, d.globalDB.Close())
		d.globalDB = nil
	}
	return errors.Join(errs...)
}

// PipeMessage writes a serialized record to its topic and processes it completely. The driver assigns the offset, and
// the partition as Kafka's default partitioner does. Records without a key go to each partition in turn.
func (d *Driver) PipeMessage(m processor.Message) error {
	if d.globals[m.Topic] {
		d.err = errors.Join(d.err, d.update(m))
		return d.err
	}
	p, err := d.reader(m.Topic)
	if err != nil {
		return err
	}
	if p == nil {
		return fmt.Errorf("no source reads topic %s", m.Topic)
	}
	m.Partition = d.partitions.ofInput(d.app, p, &m)
	d.pending, d.time.lastInput = append(d.pending, m), d.now
	return d.settle()
}

// reader returns the sub-topology that reads a topic by name or by pattern, or nil if there is none.
func (d *Driver) reader(topic string) (*subtopology, error) {
	if d.readers[topic] != nil || topic == d.deadLetterTopic() || topic == retrylog.Topic(d.app) {
		return d.readers[topic], nil
	}
	g, err := d.topology.Graph().Bind(d.app, []string{topic})
	if err != nil {
		return nil, err
	}
	for _, p := range d.subtopologies {
		if slices.Contains(g.Subtopologies[p.sub.ID].Sources, topic) {
			d.readers[topic] = p
		}
	}
	return d.readers[topic], nil
}

// update puts a record into its global table.
func (d *Driver) update(m processor.Message) error {
	d.updates = append(d.updates, m)
	return d.applyUpdates()
}

// applyUpdates writes the waiting records to their global tables, until a key serde reports an outage.
func (d *Driver) applyUpdates() error {
	for ; len(d.updates) > 0; d.updates = d.updates[1:] {
		topic := d.updates[0].Topic
		err := d.global.Apply(task.TopicPartition{Topic: topic}, d.updates[:1], d.offsets[topic]+1)
		if errors.Is(err, serde.ErrUnavailable) {
			return nil
		} else if err != nil {
			return err
		}
		d.offsets[topic]++
	}
	return nil
}

// AdvanceWallClock advances the wall clock and fires each wall-clock punctuation that is due once, however many of its
// intervals have passed. A punctuation of any type runs in each task that has had a record, or else in the first.
func (d *Driver) AdvanceWallClock(by time.Duration) error {
	d.now = d.now.Add(by)
	if d.err == nil {
		d.err = d.applyUpdates()
	}
	for _, p := range d.subtopologies {
		d.step(p, (*task.Task).Punctuate)
	}
	return d.settle()
}

// Drain returns the records written to user topics since the last call, in order. The caller owns the returned bytes.
func (d *Driver) Drain() []processor.Message {
	out := d.sent
	d.sent = nil
	return out
}

// Internal returns all records written to a changelog or repartition topic, given its full name. The caller must not
// modify them. They form one log, so their partition is 0.
func (d *Driver) Internal(topic string) []processor.Message { return d.internal[topic] }

// Dropped returns the number of dropped records, in total and by reason.
func (d *Driver) Dropped() (total int, reasons map[string]int) {
	for _, n := range d.dropped {
		total += n
	}
	return total, maps.Clone(d.dropped)
}
