package topicstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/registry/internal/subjects"
)

// transactionTimeout bounds one attempt. The next writer aborts the transaction of a killed one, and readers do not wait for it.
const transactionTimeout = 10 * time.Second

// update is a command that waits for the writer.
type update struct {
	done   chan error
	result error // of the latest run

	mu      sync.Mutex
	command func(*subjects.State) ([]subjects.Record, error) // nil once the caller has left
}

func (u *update) abandon() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.command = nil
}

func (u *update) abandoned() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.command == nil
}

func (u *update) run(state *subjects.State) (records []subjects.Record) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.command == nil {
		return nil
	}
	if records, u.result = u.command(state); u.result != nil {
		return nil
	}
	return records
}

// writer commits batches of updates. One goroutine uses it.
type writer struct {
	*Store

	target *replica // the replica that fenced catches up
	fenced *kafka.FencedWriter
	// rival is closed at the first record after this writer was last up to date, which is another instance's commit.
	rival <-chan struct{}
	// sent is the number of updates at the front of the batch that are in a transaction whose outcome is not known yet.
	sent int
}

// write commits all waiting updates in one transaction, again and again.
func (s *Store) write(ctx context.Context) {
	w := &writer{Store: s}
	defer w.close()
	for {
		select {
		case u := <-s.updates:
			w.commit(ctx, []*update{u}, false)
		case <-ctx.Done():
			return
		}
	}
}

func (w *writer) close() {
	if w.fenced != nil {
		w.fenced.Close()
	}
}

// commit answers each update of a batch. Unless alone is set, it adds those that arrive before an attempt.
func (w *writer) commit(ctx context.Context, batch []*update, alone bool) {
	w.sent = 0
	for failures := 1; ctx.Err() == nil; failures++ {
		err := w.attempt(ctx, &batch, alone)
		rejected := kafka.RejectedError{}
		switch {
		case err == nil:
			return
		case errors.As(err, &rejected) && !alone: // find the update that is to blame
			for _, u := range batch {
				w.commit(ctx, []*update{u}, true)
			}
			return
		case len(rejected) > 0 || isPermanent(err):
			for _, u := range batch {
				u.done <- explain(err, rejected)
			}
			return
		case !slices.ContainsFunc(batch, func(u *update) bool { return !u.abandoned() }):
			return
		}
		w.yield(ctx, err, failures)
	}
}

func explain(err error, rejected kafka.RejectedError) error {
	for _, cause := range rejected {
		if errors.Is(cause, kerr.MessageTooLarge) || errors.Is(cause, kerr.RecordListTooLarge) {
			return subjects.Errorf(subjects.CodeTooLarge, "The schema is too large for the registry's topic: %v", cause)
		}
		err = cause
	}
	return err
}

// yield waits before another attempt. An instance that was fenced lets its rival commit first, so every round of fencing
// ends with a commit. The jitter decides which of several waiting instances is next.
func (w *writer) yield(ctx context.Context, cause error, failures int) {
	w.Counts.Retries.Add(1)
	level := slog.LevelWarn
	if ctx.Err() != nil || isFenced(cause) {
		level = slog.LevelDebug
	}
	w.log.LogAttrs(ctx, level, "a write failed; retrying", slog.Any("error", cause))
	patience, cancel := context.WithTimeout(ctx, env.Backoff{Min: 250 * time.Millisecond, Max: 2 * time.Second}.Delay(failures))
	defer cancel()
	select {
	case <-w.rival:
	case <-patience.Done():
	}
	env.Backoff{Min: 5 * time.Millisecond, Max: 100 * time.Millisecond}.Wait(ctx, w.o.Clock, failures)
}

var errOvertaken = errors.New("the topic changed during the transaction")

func isFenced(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidTxnState, kerr.ConcurrentTransactions, errOvertaken,
	}, func(fenced error) bool { return errors.Is(err, fenced) })
}

// attach points the writer at the current replica.
func (w *writer) attach() {
	r := w.replica.Load()
	if r == w.target {
		return
	}
	w.close()
	quiet := w.o.Cluster
	quiet.Logger = nil // being fenced is routine here
	w.target, w.sent = r, 0
	w.fenced = kafka.NewFencedWriter(quiet, w.transactionalID(), transactionTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, readTimeout) // a rival may have fenced this writer and died in its transaction
		defer cancel()
		return r.table.Refresh(ctx)
	}, kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(maxRecordSize))
}

// attempt tries to commit a batch, and removes the updates that it has answered.
func (w *writer) attempt(ctx context.Context, batch *[]*update, alone bool) error {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	w.attach()
	w.rival, _ = w.target.progress()
	return w.fenced.Attempt(ctx, func(p *kafka.TxnProducer) error {
		if _, committed := w.target.progress(); committed && w.sent > 0 { // the last attempt succeeded after all
			w.answer((*batch)[:w.sent])
			*batch = (*batch)[w.sent:]
		}
		if w.sent = 0; !alone {
			*batch = drain(slices.DeleteFunc(*batch, (*update).abandoned), w.updates)
		}
		w.rival, _ = w.target.progress()
		epoch, err := w.leaderEpoch(ctx)
		if err != nil {
			return err
		}
		records, err := w.decide(*batch, epoch)
		if err == nil && len(records) > 0 {
			w.sent = len(*batch)
			err = w.transact(ctx, p, records, epoch, alone)
		}
		if err == nil {
			w.answer(*batch)
		}
		return err
	})
}

// decide runs the commands in order, each on the state that those before it leave, and after the mark that this state needs.
func (w *writer) decide(batch []*update, epoch int32) (records []*kgo.Record, err error) {
	draft, history := w.target.state().Clone(), w.target.history()
	history.Epoch = epoch
	add := func(decided []subjects.Record) {
		for _, r := range decided {
			if applyErr := draft.Apply(r); applyErr != nil {
				err = operatorError{applyErr}
			}
			records = append(records, &kgo.Record{Topic: w.o.Topic, Key: r.Key, Value: r.Value, Headers: []kgo.RecordHeader{{Key: header}}})
		}
	}
	for _, u := range batch {
		now, random := w.o.Clock.Now(), mathrand.Float64() //nolint:gosec // it is not a secret
		add(draft.Mark(history, now, random))
		decided := u.run(draft)
		if gap := draft.GapBefore(decided, history, now, random); gap != nil {
			add(gap)
			decided = u.run(draft)
		}
		add(decided)
	}
	return records, err
}

// transact commits records and reads them back, so that the next batch is decided with them in view. They must arrive in the leader
// epoch that they were decided for.
func (w *writer) transact(ctx context.Context, p *kafka.TxnProducer, records []*kgo.Record, epoch int32, oneByOne bool) error {
	name := rand.Text()
	records[len(records)-1].Headers[0].Value = []byte(name)
	w.target.expect(name)
	if err := p.Send(ctx, records, oneByOne); err != nil {
		return err
	}
	same, _, err := w.compare(ctx, w.target)
	if err != nil {
		return err
	}
	current, err := w.leaderEpoch(ctx)
	if err != nil {
		return err
	}
	if changed, _ := w.target.progress(); !same || current != epoch || changed != w.rival {
		return errOvertaken
	}
	if err := p.Commit(ctx); err != nil {
		return err
	}
	return w.target.awaitExpected(ctx)
}

// answer reports the results of updates. Another registry cannot be fenced: if it wrote meanwhile, it may have assigned
// the same ids, so nothing is confirmed.
func (w *writer) answer(batch []*update) {
	var foreign error
	if w.sent > 0 {
		w.Counts.Commits.Add(1)
		foreign = w.target.state().CheckOwned()
	}
	for _, u := range batch {
		u.done <- cmp.Or(u.result, foreign)
	}
}
