package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/repair"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/internal/sourcetxn"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// Source is a source task, ready to run. It executes the actions of a [sourcetxn.Machine].
type Source struct {
	Pipeline
	Policy
	Cluster  kafka.Cluster
	ID       string        // transactional id
	Timeout  time.Duration // initial transaction timeout; raised if a transaction times out
	Interval time.Duration // transaction interval; 0 for one transaction per batch
	JoinFor  time.Duration // without an Interval, how long a transaction collects the batches of a backlog
	Options  []kgo.Opt     // producer options

	// Open creates the plugin's task. It is called after all earlier producers are fenced.
	Open func(ctx context.Context) (plugin.Source, error)
	// CheckTime fails a record of a [sourcestate.Receiver] whose time its topic would not keep. batch is when its batch was read.
	CheckTime func(ctx context.Context, topic string, at, batch time.Time) error
	// Offset returns the record that stores a position.
	Offset func(plugin.Position) (*kgo.Record, error)
	// Topic is called before the first record is sent to a topic. It creates the topic if necessary.
	Topic func(ctx context.Context, topic string) error
	// DeltaTopic is called once for each topic that gets the deltas of a [sourcestate.DeltaSender].
	DeltaTopic func(topic, advice string)
	// TableTopic is called, before Topic, for the first record that a table of a [sourcestate.TableSource] sends to a topic, for its
	// first one without a key, and when the topic's Resends or ColumnTypes has changed.
	TableTopic func(ctx context.Context, topic repair.Topic, keyless bool) error
	Repairs    repair.Config // for such a source

	producer    *kafka.TxnProducer
	source      plugin.Source
	tables      *tables                 // nil unless the source captures tables
	deltas      sourcestate.DeltaSender // the source, or nil
	receiver    *receiver               // nil unless the source is a [sourcestate.Receiver]
	knownTopics map[string]bool         // topics for which Topic was called
	deltaTopics map[string]bool         // topics for which DeltaTopic was called
	// partitions caches the partition counts of topics whose records specify a partition.
	partitions map[string]partitionCount
	// sinceRejection counts the records that were encoded since the last call of reject.
	sinceRejection int

	// A source may keep using the context of one Read in the next, for a query that it reads batch by batch.
	// The context is therefore replaced only after an interruption.
	reading   context.Context //nolint:containedctx // see above
	interrupt context.CancelFunc

	lastMemory batchMemory // of the batch before the one that was encoded last

	ahead    *readAhead // nil unless the next batch is being read, or waits to be sent
	encoding sync.Mutex // guards the Policy, the topics and sinceRejection, which reading ahead shares with reject
}

type (
	action = sourcetxn.Action[*kgo.Record]
	result = sourcetxn.Result[*kgo.Record]
)

// stopTimeout limits the final commit or abort of a stopping task.
const stopTimeout = 5 * time.Second

// Run runs the task until ctx is canceled or the task fails.
func (s *Source) Run(ctx context.Context, started func()) (err error) {
	writing, cancel := WithGracePeriod(ctx)
	defer cancel()
	defer s.stopRechecks()
	defer func() { err = errors.Join(err, s.close()) }()
	m := sourcetxn.New(sourcetxn.Config[*kgo.Record]{Interval: s.Interval, JoinFor: s.JoinFor, Size: kafka.Size, SimilarTo: s.similarTo})
	var next action
	for next.Kind != sourcetxn.End {
		r := s.do(ctx, writing, &next)
		if next.Kind == sourcetxn.Open && r.Err == nil {
			started()
		}
		if r.Redo = errors.Is(r.Err, kafka.ErrNeedsAnySize); r.Redo {
			s.Options = append(slices.Clip(s.Options), kafka.AnySize())
		}
		r.Now, r.Stopping = time.Now(), ctx.Err() != nil
		next = m.Step(r)
	}
	return next.Err
}

// do executes an action. writing is canceled a little later than ctx, so that a stopping task can end its transaction.
func (s *Source) do(ctx, writing context.Context, a *action) (r result) {
	switch a.Kind {
	case sourcetxn.Open:
		r.Timeout, r.Err = s.open(ctx, a.MaxTimeout)
	case sourcetxn.Read:
		if r = s.read(ctx, a); s.tables != nil {
			s.tables.taken += int64(len(r.Records))
		}
	case sourcetxn.Reject:
		if r.Refused = s.receiver != nil; r.Refused {
			s.refuseRejected(a.Records, a.Reasons)
		} else {
			r.Records, r.Err = s.reject(ctx, a.Records, a.Reasons)
		}
	case sourcetxn.Send:
		r.Rejected, r.Err = s.send(writing, a)
	case sourcetxn.Abort:
		limited, cancel := context.WithTimeout(writing, s.Timeout)
		defer cancel()
		r.Err = s.producer.Abort(limited)
	case sourcetxn.Commit:
		if r.Err = s.commit(writing, a.Positions); r.Err == nil {
			s.noteCommitted(a.Count)
		}
	case sourcetxn.Confirm:
		if c, ok := s.source.(plugin.Confirmer); ok {
			s.ahead.wait()
			if err := c.Committed(writing, a.Positions); err != nil {
				r.Err = fmt.Errorf("confirm: %w", err)
			}
		}
	case sourcetxn.End:
	}
	return r
}

func (s *Source) noteCommitted(records int) {
	if r := s.receiver; r != nil {
		s.Counts.Read.Add(r.uncounted)
		r.uncounted = 0
	}
	s.Counts.Written.Add(int64(records))
	if s.tables != nil {
		s.tables.Committed(s.tables.taken)
	}
}

// open opens the producer and then the source, and returns the producer's transaction timeout.
func (s *Source) open(ctx context.Context, useMaxTimeout bool) (timeout time.Duration, err error) {
	reopened := s.source != nil
	if err := s.close(); err != nil {
		return 0, err
	}
	timeout = s.Timeout
	if useMaxTimeout {
		if timeout, err = kafka.MaxTxnTimeout(ctx, s.Cluster, s.ID); err != nil {
			return 0, err
		}
	}
	s.producer, timeout, err = kafka.OpenTxnProducerCapped(ctx, s.Cluster, s.ID, timeout, s.Options...)
	if err != nil {
		return 0, err
	}
	if reopened {
		s.Logger.Warn("a transaction timed out or contained a large or a rejected record; the source reads its records again",
			slog.Duration("transaction_timeout", timeout))
	}
	defer stall.Watch(ctx, taskStart)()
	source, err := s.Open(ctx)
	if err != nil {
		return 0, err
	}
	s.source, s.knownTopics, s.partitions = source, map[string]bool{}, map[string]partitionCount{}
	s.deltas, _ = source.(sourcestate.DeltaSender)
	s.deltaTopics, s.receiver = map[string]bool{}, newReceiver(source)
	s.openTables(ctx)
	return timeout, nil
}

func (s *Source) close() (err error) {
	if s.ahead != nil {
		s.interrupt()
		s.ahead.wait()
	}
	if s.tables != nil {
		s.tables.Close()
	}
	if s.source != nil {
		err = s.source.Close()
	}
	if s.producer != nil {
		s.producer.Close()
	}
	if s.reading != nil {
		s.interrupt()
	}
	s.source, s.producer, s.reading, s.ahead, s.tables = nil, nil, nil, nil, nil
	s.nextMemory(false) // the producer may have had records that were not acknowledged
	return err
}

// send sends the records and positions of an action, and returns the errors of the records that the broker rejected, by index.
func (s *Source) send(ctx context.Context, a *action) (map[int]error, error) {
	offsets, err := s.offsetRecords(a.Positions)
	if err != nil {
		return nil, err
	}
	records := append(slices.Clip(a.Records), offsets...)
	for from, to := 0, len(records); from < len(records); from = to {
		if a.Chunk > 0 {
			to = chunkEnd(records, from, a.Chunk)
		}
		err := s.producer.Send(ctx, records[from:to], false)
		if rejected := (kafka.RejectedError{}); errors.As(err, &rejected) {
			return rejections(rejected, from, len(a.Records))
		}
		if failed, ok := errors.AsType[*kafka.SendError](err); ok && len(offsets) > 0 && failed.Topic == offsets[0].Topic {
			return nil, offsetsError(err)
		}
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("%w; create the topic, or set topic.creation.default.partitions and "+
				"topic.creation.default.replication.factor", err)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// chunkEnd returns the end index of the chunk that starts at from and fits into bytes. A chunk has at least one record.
func chunkEnd(records []*kgo.Record, from, bytes int) int {
	for i := from; i < len(records); i++ {
		if bytes -= kafka.Size(records[i]); bytes < 0 {
			return max(i, from+1)
		}
	}
	return len(records)
}

// commit adds positions to the transaction, and commits it.
func (s *Source) commit(ctx context.Context, positions []plugin.Position) error {
	offsets, err := s.offsetRecords(positions)
	if err != nil {
		return err
	}
	if err := s.producer.Send(ctx, offsets, false); err != nil {
		return offsetsError(err)
	}
	return s.producer.Commit(ctx)
}

// offsetRecords returns the records that store the last position of each source partition.
func (s *Source) offsetRecords(positions []plugin.Position) ([]*kgo.Record, error) {
	last := map[string]*kgo.Record{}
	for _, p := range positions {
		r, err := s.Offset(p)
		if err != nil {
			return nil, err
		}
		last[string(r.Key)] = r
	}
	return slices.Collect(maps.Values(last)), nil
}

func offsetsError(err error) error {
	return fmt.Errorf("store the offsets, which the source's producer writes together with its records: %w", err)
}
