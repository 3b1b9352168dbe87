package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sourcetxn"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// Source is a source task, ready to run. It carries out what a [sourcetxn.Machine] decides.
type Source struct {
	Path
	Policy
	Cluster  kafka.Cluster
	ID       string        // transactional
	Timeout  time.Duration // of a transaction, until one needs more
	Interval time.Duration // one transaction for all that is read in it; 0 for one a batch
	Options  []kgo.Opt     // of the producer

	// Open makes the plugin's task. It is called when no earlier task can commit any more.
	Open func(ctx context.Context) (plugin.Source, error)
	// Offset returns the record that keeps a position.
	Offset func(plugin.Position) (*kgo.Record, error)
	// Topic is called before the first record of a topic; it creates the topic if it has to.
	Topic func(ctx context.Context, topic string) error

	unit   *kafka.TxnProducer
	source plugin.Source
	known  map[string]bool // topics
	// partitions has the number of partitions of each topic, as far as records have named any.
	partitions map[string]partitionCount

	// A source may keep the context of one Read for the next, in a query that it reads batch by batch.
	// So the context is replaced only after an interruption.
	reading   context.Context //nolint:containedctx // see above
	interrupt context.CancelFunc
}

type (
	action = sourcetxn.Action[*kgo.Record]
	result = sourcetxn.Result[*kgo.Record]
)

// stopWait bounds the last commit or abort of a task that is stopped.
const stopWait = 5 * time.Second

// Run runs the task until ctx ends or it fails.
func (s *Source) Run(ctx context.Context, started func()) (err error) {
	writing, cancel := lasting(ctx)
	defer cancel()
	defer func() { err = errors.Join(err, s.close()) }()
	m := sourcetxn.New(sourcetxn.Config[*kgo.Record]{Interval: s.Interval, Size: kafka.Size, Like: s.like})
	var next action
	for next.Kind != sourcetxn.End {
		r := s.do(ctx, writing, &next)
		if next.Kind == sourcetxn.Open && r.Err == nil {
			started()
		}
		r.Now, r.Stopping = time.Now(), ctx.Err() != nil
		next = m.Step(r)
	}
	return next.Err
}

// do carries out an action. writing ends a little later than ctx, so that a task that is stopped can end its transaction.
func (s *Source) do(ctx, writing context.Context, a *action) (r result) {
	switch a.Kind {
	case sourcetxn.Open:
		r.Timeout, r.Err = s.open(ctx, a.Longest)
	case sourcetxn.Read:
		return s.read(ctx, a.Until)
	case sourcetxn.Reject:
		r.Records, r.Err = s.reject(ctx, a.Records, a.Reasons)
	case sourcetxn.Send:
		r.Refused, r.Err = s.send(writing, a.Records, a.Chunk)
	case sourcetxn.Abort:
		limited, cancel := context.WithTimeout(writing, s.Timeout)
		defer cancel()
		r.Err = s.unit.Abort(limited)
	case sourcetxn.Commit:
		if r.Err = s.commit(writing, a.Positions); r.Err == nil {
			s.Counts.Written.Add(int64(a.Count))
		}
	case sourcetxn.Confirm:
		if c, ok := s.source.(plugin.Confirmer); ok {
			if err := c.Committed(writing, a.Positions); err != nil {
				r.Err = fmt.Errorf("confirm: %w", err)
			}
		}
	case sourcetxn.End:
	}
	return r
}

// open opens the producer and then the source, and returns the timeout of the producer's transactions.
func (s *Source) open(ctx context.Context, longest bool) (timeout time.Duration, err error) {
	again := s.source != nil
	if err := s.close(); err != nil {
		return 0, err
	}
	timeout = s.Timeout
	if longest {
		if timeout, err = kafka.MaxTxnTimeout(ctx, s.Cluster, s.ID); err != nil {
			return 0, err
		}
	}
	timeout, err = kafka.WithTxnTimeout(ctx, s.Cluster, s.ID, timeout, func(timeout time.Duration) (err error) {
		s.unit, err = kafka.OpenTxnProducer(ctx, s.Cluster, s.ID, timeout, s.Options...)
		return err
	})
	if err != nil {
		return 0, err
	}
	if again {
		s.Logger.Warn("a transaction timed out or held a record that the broker refuses; the source reads its records again",
			slog.Duration("transaction_timeout", timeout))
	}
	source, err := s.Open(ctx)
	if err != nil {
		return 0, err
	}
	s.source, s.known, s.partitions = source, map[string]bool{}, map[string]partitionCount{}
	return timeout, nil
}

func (s *Source) close() (err error) {
	if s.source != nil {
		err = s.source.Close()
	}
	if s.unit != nil {
		s.unit.Close()
	}
	if s.reading != nil {
		s.interrupt()
	}
	s.source, s.unit, s.reading = nil, nil, nil
	return err
}

// read reads a batch and encodes its records.
func (s *Source) read(ctx context.Context, until time.Time) result {
	if s.reading == nil {
		s.reading, s.interrupt = context.WithCancel(ctx)
	}
	var timer *time.Timer
	if !until.IsZero() {
		timer = time.AfterFunc(time.Until(until), s.interrupt)
	}
	batch, err := s.source.Read(s.reading) //nolint:contextcheck // it is derived from ctx
	r := result{Positions: batch.Positions, More: batch.More}
	if timer != nil && !timer.Stop() {
		s.reading, err = nil, nil // the error is that of the interruption
	}
	if r.Err = err; err == nil && ctx.Err() == nil {
		r.Records, r.Err = s.encodeAll(ctx, batch.Records)
	}
	return r
}

// send sends records, and returns those that the broker refused.
func (s *Source) send(ctx context.Context, records []*kgo.Record, chunk int) (map[int]error, error) {
	for from, to := 0, len(records); from < len(records); from = to {
		if chunk > 0 {
			to = chunkEnd(records, from, chunk)
		}
		err := s.unit.Send(ctx, records[from:to], false)
		if refused := (kafka.RejectedError{}); errors.As(err, &refused) {
			return refusals(refused, from)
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

// chunkEnd returns the end of the records from an index on that fit into so many bytes. It takes one at least.
func chunkEnd(records []*kgo.Record, from, bytes int) int {
	for i := from; i < len(records); i++ {
		if bytes -= kafka.Size(records[i]); bytes < 0 {
			return max(i, from+1)
		}
	}
	return len(records)
}

// commit commits the transaction, with the last position of each partition in it.
func (s *Source) commit(ctx context.Context, positions []plugin.Position) error {
	last := map[string]*kgo.Record{}
	for _, p := range positions {
		r, err := s.Offset(p)
		if err != nil {
			return err
		}
		last[string(r.Key)] = r
	}
	if err := s.unit.Send(ctx, slices.Collect(maps.Values(last)), false); err != nil {
		return err
	}
	return s.unit.Commit(ctx)
}
