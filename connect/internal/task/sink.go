package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// Sink is a sink task, ready to run.
type Sink struct {
	Path
	Policy
	Cluster kafka.Cluster
	Group   string
	Topics  []string
	Regex   bool // Topics are regular expressions
	Most    int  // records in one batch
	Options []kgo.Opt
	// ID is the transactional id of the task: dead letters and the offsets behind their
	// records are one transaction. Where the target keeps the offsets, the letters are sent before
	// them, since a transaction that is aborted later would take them back.
	ID      string
	Timeout time.Duration // of a transaction

	// Open makes the plugin's task.
	Open func(ctx context.Context) (plugin.Sink, error)

	// Start chooses offsets for assigned partitions that have none. It may be nil; what it leaves out is read from its start.
	Start func(context.Context, *kgo.Client, []plugin.Place) (map[plugin.Place]int64, error)
	// Logs is for a keeper that is no [LogStore] itself.
	Logs LogStore

	cl       *kgo.Client
	joined   chan struct{}      // closed when cl is set; its callbacks may come earlier
	guard    *kafka.MemberGuard // of cl
	producer *kafka.TxnProducer // for dead letters; nil for a sink without them, and for a keeper
	sink     plugin.Sink
	keeper   plugin.Keeper // nil for a sink that keeps no offsets
	store    LogStore      // of the keeper

	halt context.CancelCauseFunc // ends the reading

	mu            sync.Mutex // the client calls begin while the task waits for records
	next          map[plugin.Place]int64
	logs          map[string]kafka.LogID  // by topic
	committedLogs map[plugin.Place]string // what the group's offsets belong to
	outdated      map[plugin.Place]int64  // offsets in the target that belong to a deleted topic

	records []plugin.Record // used again for each batch
}

// item is a record on its way, and the offset behind it. What has no record any more only
// moves the offsets.
type item struct {
	from   *kgo.Record
	record *plugin.Record
}

// fetchWait is how long a fetch waits for records.
const fetchWait = 500 * time.Millisecond

// Run runs the task until ctx ends or it fails.
func (s *Sink) Run(ctx context.Context, started func()) (err error) {
	if s.sink, err = s.Open(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.sink.Close()) }()
	s.keeper, _ = s.sink.(plugin.Keeper)
	if s.store, _ = s.sink.(LogStore); s.store == nil {
		s.store = s.Logs
	}
	for {
		if err := s.consume(ctx, started); !errors.Is(err, errRejoin) {
			return err
		}
		if !env.Sleep(ctx, env.RealClock(), fetchWait) { // a broker whose metadata is stale needs a moment
			return nil
		}
	}
}

// consume joins the group, and writes records until ctx ends or something fails.
func (s *Sink) consume(ctx context.Context, started func()) error {
	reading, halt := context.WithCancelCause(ctx)
	defer halt(nil)
	s.mu.Lock()
	s.halt, s.guard, s.logs = halt, &kafka.MemberGuard{}, map[string]kafka.LogID{}
	s.next, s.outdated, s.committedLogs = map[plugin.Place]int64{}, map[plugin.Place]int64{}, map[plugin.Place]string{}
	s.mu.Unlock()
	if err := s.join(ctx); err != nil {
		return err
	}
	var watcher sync.WaitGroup
	watcher.Go(func() { s.watch(reading) })
	defer func() {
		halt(nil)
		s.leave(context.WithoutCancel(ctx))
		watcher.Wait()
	}()
	started()
	for {
		fetches := s.cl.PollRecords(reading, s.Most)
		if ctx.Err() != nil {
			return nil
		}
		if err := cmp.Or(context.Cause(reading), fetchError(fetches)); err != nil {
			return err
		}
		if err := s.verify(ctx, fetches); err != nil {
			return err
		}
		if err := s.take(ctx, fetches); err != nil {
			return err
		}
		s.cl.AllowRebalance()
	}
}

// fetchError returns an error of a fetch that the client does not get past by itself.
func fetchError(fetches kgo.Fetches) error {
	if slices.ContainsFunc(fetches.Errors(), func(e kgo.FetchError) bool { return errors.Is(e.Err, kerr.UnknownTopicID) }) {
		return errRejoin
	}
	return kafka.CheckPoll(fetches, nil)
}

// lasting returns a context that ends some time after ctx.
func lasting(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		late := time.AfterFunc(stopWait, cancel)
		context.AfterFunc(longer, func() { late.Stop() })
	})
	return longer, func() {
		stop()
		cancel()
	}
}

// take brings what was fetched into the target, and commits.
func (s *Sink) take(ctx context.Context, fetches kgo.Fetches) error {
	if fetches.NumRecords() == 0 {
		return nil // errors alone
	}
	items, letters, err := s.read(ctx, fetches)
	defer clear(s.records) // what they point to can be large
	s.Counts.Read.Add(int64(len(items)))
	if err != nil {
		return err
	}
	if err := s.send(ctx, letters); err != nil {
		return err
	}
	if len(items) > 0 {
		if err := s.deliver(ctx, items); err != nil {
			return err
		}
	}
	return s.commit(ctx, items)
}

// read decodes what was fetched, and judges what cannot be.
func (s *Sink) read(ctx context.Context, fetches kgo.Fetches) (items []item, letters []*kgo.Record, err error) {
	n := fetches.NumRecords()
	if cap(s.records) < n {
		s.records = make([]plugin.Record, n)
	}
	s.records, items = s.records[:n], make([]item, 0, n)
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		for _, r := range p.Records {
			if err != nil {
				return
			}
			if r.Attrs.IsControl() {
				items = append(items, item{from: r})
				continue
			}
			to, bad := s.decode(ctx, s.first(r), &s.records[len(items)])
			if bad != nil {
				bad.origin, bad.record = origin(r), r
				var letter *kgo.Record
				if letter, err = s.judge(bad); letter != nil {
					letters = append(letters, letter)
				}
			}
			items = append(items, item{from: r, record: to})
		}
	})
	return items, letters, err
}

// first returns a record as it first came: one that was replayed, for this sink alone, names its origin.
func (s *Sink) first(r *kgo.Record) *kgo.Record {
	if s.TakenBack == "" || r.Topic != dlqheaders.RetryTopic(s.TakenBack) {
		return r
	}
	return kafka.OriginalRecord(r)
}

// deliver writes items. Records that the target refuses are taken out, and the rest is
// written without them; where nobody knows which one it is, halving finds it.
func (s *Sink) deliver(ctx context.Context, items []item) error {
	err := s.write(ctx, items)
	if err == nil {
		s.advance(items)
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
	if err := s.bury(ctx, items, bad); err != nil {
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

// bury takes out the records that a target refused, by their place among the records.
func (s *Sink) bury(ctx context.Context, items []item, bad map[int]error) error {
	var letters []*kgo.Record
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
		letter, err := s.judge(&failure{origin: origin(items[i].from), stage: stagePut, class: s.Connector, err: reason, record: items[i].from})
		if err != nil {
			return err
		}
		if letter != nil {
			letters = append(letters, letter)
		}
		items[i].record = nil
	}
	return s.send(ctx, letters)
}

func (s *Sink) write(ctx context.Context, items []item) error {
	records := make([]*plugin.Record, 0, len(items))
	for i := range items {
		if items[i].record != nil {
			records = append(records, items[i].record)
		}
	}
	if s.keeper != nil {
		return s.keeper.WriteKept(ctx, records, s.spans(items))
	}
	if len(records) == 0 {
		return nil
	}
	return s.sink.Write(ctx, records)
}

// spans are the offsets that items cover, by partition.
func (s *Sink) spans(items []item) []plugin.Span {
	s.mu.Lock()
	defer s.mu.Unlock()
	var spans []plugin.Span
	at := -1 // the span of the item before
	for i := range items {
		place := placeOf(items[i].from)
		if at < 0 || spans[at].Place != place {
			at = slices.IndexFunc(spans, func(s plugin.Span) bool { return s.Place == place })
		}
		if at < 0 {
			from, read := s.next[place]
			if !read {
				from = items[i].from.Offset
			}
			at = len(spans)
			spans = append(spans, plugin.Span{Place: place, From: from})
		}
		spans[at].Next = items[i].from.Offset + 1
	}
	return spans
}

func placeOf(r *kgo.Record) plugin.Place { return plugin.Place{Topic: r.Topic, Partition: r.Partition} }

func (s *Sink) advance(items []item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range items {
		if place := placeOf(items[i].from); i == len(items)-1 || placeOf(items[i+1].from) != place {
			s.next[place] = items[i].from.Offset + 1
		}
	}
	n := countRecords(items)
	s.window.Pass(n)
	s.Counts.Written.Add(int64(n))
}

// send writes letters, which are safe before the offsets pass their records.
func (s *Sink) send(ctx context.Context, letters []*kgo.Record) error {
	if len(letters) == 0 {
		return nil
	}
	var err error
	if s.producer != nil {
		err = s.producer.Send(ctx, letters, false)
	} else {
		err = s.cl.ProduceSync(ctx, letters...).FirstErr()
	}
	if err != nil {
		return fmt.Errorf("dead letter to %s: %w", s.Letters, err)
	}
	return nil
}

// commit commits the offsets behind items, in one transaction with dead letters. They are written, so a
// task that is stopped still has a while for it.
func (s *Sink) commit(ctx context.Context, items []item) error {
	ctx, cancel := lasting(ctx)
	defer cancel()
	if len(items) == 0 {
		return nil
	}
	spans := s.spans(items)
	offsets := make([]kafka.Offset, len(spans))
	for i, span := range spans {
		offsets[i] = kafka.Offset{Topic: span.Topic, Partition: span.Partition, Next: span.Next, Metadata: s.metadata(span.Topic)}
	}
	var err error
	if s.producer == nil || !s.producer.InTransaction() { // the client does not commit a transaction without records
		err = kafka.CommitOffsets(ctx, s.cl, offsets, s.guard.Check)
	} else if err = s.producer.AddOffsets(ctx, s.Group, s.cl, offsets, s.guard.Check); err == nil {
		return s.producer.Commit(ctx)
	}
	if s.producer == nil || !isAbortable(err) {
		return err
	}
	s.Logger.Debug("a rebalance interrupted the commit; the uncommitted records are redelivered")
	s.rewind(items)
	return s.producer.Abort(ctx)
}
