package client

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// With transactions, a worker sends over a client of its own beside that of the
// group member: a producer that was fenced, or that cannot know how its last
// transaction ended, can only be replaced. The broker ends whatever is open
// under a transactional id before it lets the next producer have it, so the
// replacement is the abort, and what is committed after it is the truth.

// transactional says that the worker sends in transactions.
func (w *Worker) transactional() bool { return w.o.TransactionalID != "" }

// newProducer makes the client of a transactional producer, and waits until it
// has its id: from then on nothing of an earlier one can be committed.
func (w *Worker) newProducer(ctx context.Context) (*sender, error) {
	opts := []kgo.Opt{
		kafka.OffsetsByName(),
		kgo.TransactionalID(w.o.TransactionalID),
		kgo.TransactionTimeout(w.o.TransactionTimeout),
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(partitioner)),
	}
	cl, err := w.o.Client(w.cl.Context(), opts...) //nolint:contextcheck // the client outlives the call; Kill ends it
	if err != nil {
		return nil, err
	}
	_, _, err = cl.ProducerID(ctx)
	if err == nil {
		w.implicit, err = kafka.AddsGroupsImplicitly(ctx, cl)
	}
	if err != nil {
		cl.Close()
		return nil, classify(fmt.Errorf("producer %s: %w", w.o.TransactionalID, err))
	}
	return newSender(cl, w.tracked, &w.refused), nil
}

// Begin implements runtime.Log. With transactions it makes the producer, if
// there is none; the transaction itself begins with the first record.
func (w *Worker) Begin(ctx context.Context) error {
	if w.sender != nil {
		return nil
	}
	s, err := w.newProducer(ctx)
	w.sender = s
	w.left = w.left && err != nil
	return err
}

// sending returns the sender, in a transaction if there are any.
func (w *Worker) sending() (*sender, error) {
	if !w.transactional() || w.open {
		return w.sender, nil
	}
	if w.sender == nil {
		return nil, fmt.Errorf("%w: nothing has begun", runtime.ErrRetry)
	}
	if err := w.sender.cl.BeginTransaction(); err != nil {
		return nil, classify(fmt.Errorf("begin: %w", err))
	}
	w.open = true
	w.sender.wrote.Store(false)
	w.sender.outbox.begin(w.strict > 0, time.Now())
	return w.sender, nil
}

// commitTxn commits the open transaction. After an error only the end of the
// producer tells how it ended.
func (w *Worker) commitTxn(offsets []runtime.Offset) error {
	ctx := w.cl.Context()
	if err := w.sender.flush(ctx); err != nil {
		return err
	}
	if !w.sender.wrote.Load() {
		return w.commitEmpty(ctx, offsets)
	}
	if len(offsets) > 0 {
		err := w.persist(ctx, offsets, func() error { return w.addOffsets(ctx, offsets) })
		if err != nil {
			return fmt.Errorf("offsets: %w", err)
		}
	}
	if err := w.sender.cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return classify(fmt.Errorf("end: %w", err))
	}
	w.countCommit()
	w.sender.ended.Add(1)
	w.open = false
	return nil
}

// commitEmpty commits offsets where every record of the transaction was refused. The
// client knows of no partition in it, so its EndTransaction would abort offsets that we
// had added, or leave them open. They go to the group by themselves, once nothing is open
// any more that the broker may have begun for the refused records.
func (w *Worker) commitEmpty(ctx context.Context, offsets []runtime.Offset) error {
	if err := w.sender.cl.EndTransaction(ctx, kgo.TryAbort); err != nil {
		return classify(fmt.Errorf("end without records: %w", err))
	}
	w.sender.ended.Add(1)
	w.open = false
	return w.commitOffsets(ctx, offsets)
}

// addOffsets puts offsets into the transaction.
func (w *Worker) addOffsets(ctx context.Context, offsets []runtime.Offset) error {
	m := kafka.Member{Group: w.o.Group, Client: w.cl, Instance: w.o.Instance, Implicit: w.implicit, CheckMember: w.member.guard.Check}
	return kafka.AddOffsets(ctx, w.sender.cl, w.o.TransactionalID, &m, toKafka(offsets))
}

// commitTries bounds how often a commit that a rebalance came between is tried
// again with the member's new generation. The member still has its partitions
// then: none moves between two polls.
const commitTries = 5

// persist commits offsets with f, and tries again what may succeed in a moment.
func (w *Worker) persist(ctx context.Context, offsets []runtime.Offset, f func() error) error {
	for try := 1; ; try++ {
		err := w.ids.check(w.cl.Context(), w.cl, offsets) //nolint:contextcheck // the request may outlive the call
		if err == nil {
			err = f()
		} else {
			w.o.Noticed()
		}
		if err == nil || try == commitTries || !kafka.IsRetriable(err) {
			return classifyLookup(err) // the coordinator may not know a new partition yet, and a topic of a pattern may go
		}
		w.ids.checked = time.Time{} // a topic that was unknown may be a new one by the next attempt
		if !env.Sleep(ctx, env.RealClock(), time.Duration(try)*50*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// Abort implements runtime.Log. With transactions it gives the producer up,
// and Begin makes another.
func (w *Worker) Abort(ctx context.Context) error {
	w.refused.aborted()
	if !w.transactional() {
		return w.sender.drop(ctx)
	}
	w.left = w.left || w.open
	w.discard()
	return nil
}

func (w *Worker) discard() {
	if w.sender != nil {
		w.sender.cl.Close()
	}
	w.sender, w.open = nil, false
}

// retire ends the producer for good. What it has open would keep readers of
// its topics waiting until it times out.
func (w *Worker) retire(ctx context.Context) {
	var err error
	switch {
	case w.left:
		err = kafka.Fence(ctx, w.o.Cluster, w.o.TransactionTimeout, w.o.TransactionalID)
	case w.open:
		if err = w.sender.drop(ctx); err == nil {
			err = w.sender.cl.EndTransaction(ctx, kgo.TryAbort)
		}
	}
	if err != nil {
		w.log.Debug("the last transaction is left to its timeout", slog.Any("error", err))
	}
	w.discard()
}
