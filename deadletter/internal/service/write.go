package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// fateTopic is the compacted topic that says what became of letters, by their places.
const fateTopic = "__dlq.state"

// change is what is done about one letter.
type change struct {
	entry *index.Entry
	was   index.State // it is done only to a letter in this state
	fate  index.Fate
	send  *kgo.Record // what is sent for it, nil for nothing
	sent  *kgo.Record // the same with its offset, when it is done
	tomb  bool        // the fate is forgotten, for the letter is gone
}

// outcome is what became of some changes.
type outcome struct {
	done    []*change
	late    int               // letters that somebody else changed first
	refused map[*change]error // records that the broker would refuse again
}

// writer returns the fenced writer for the dead letters of a topic. A replayed record and the new status of its dead
// letter are one transaction, so no dead letter is sent twice, even if replays are killed or run concurrently.
func (d *Desk) writer(topic string) *kafka.FencedWriter {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writers[topic] == nil {
		d.writers[topic] = kafka.NewFencedWriter(d.o.Cluster, "weir-dlq-"+topic, txnTimeout, d.catchUp,
			kgo.RecordPartitioner(kafka.Partitioner()), kgo.ProducerBatchMaxBytesFn(d.limit))
	}
	return d.writers[topic]
}

const (
	// txnTimeout bounds a transaction, and so how long a killed process blocks readers.
	txnTimeout = 15 * time.Second
	// maxWriteBackoff bounds the wait for another process that changes dead letters of the same topic.
	maxWriteBackoff = 5 * time.Second
	// maxWriteAttempts bounds the attempts at a change while another process fences this one or a broker is down.
	maxWriteAttempts = 10
)

// write applies changes to the dead letters of one topic. An attempt in progress completes even if ctx is canceled.
func (d *Desk) write(ctx context.Context, topic string, changes []*change) (outcome, error) {
	w := d.writer(topic)
	if err := w.Lock(ctx); err != nil {
		return outcome{}, err
	}
	defer w.Unlock()
	for _, c := range changes {
		c.fate.By = d.name
	}
	timeouts := 0
	for attempt := 1; ; attempt++ {
		start := time.Now()
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), txnTimeout)
		var out outcome
		err := w.Attempt(limited, func(p *kafka.TxnProducer) (err error) {
			out, err = d.applyChanges(limited, p, changes)
			return err
		})
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			timeouts++
		}
		switch {
		case err == nil:
			return out, nil
		case timeouts == 2:
			return outcome{}, fmt.Errorf("update dead letters of %s: the brokers accepted no write for %v; "+
				"check for a full disk or a partition without a leader: %w", topic, 2*txnTimeout, err)
		case kafka.IsFatal(err) && !kerr.IsRetriable(err), attempt == maxWriteAttempts: // a new topic can still be unknown
			return outcome{}, fmt.Errorf("update dead letters of %s: %w", topic, err)
		}
		d.o.Log.Debug("retrying the update of dead letters", slog.String("topic", topic), slog.Any("error", err))
		// The backoff scales with the attempt's duration, so that a competing process can commit a few transactions.
		backoff := env.Backoff{Min: time.Since(start) + 20*time.Millisecond, Max: maxWriteBackoff}
		if !backoff.Wait(ctx, env.RealClock(), attempt) {
			return outcome{}, ctx.Err()
		}
	}
}

// catchUp creates the status topic if necessary and reads it to its end.
func (d *Desk) catchUp(ctx context.Context) error {
	topic := kafka.Topic{Name: fateTopic, Partitions: 1, Replicas: -1, Configs: map[string]*string{"cleanup.policy": new("compact")}}
	if _, err := kafka.EnsureTopic(ctx, d.cl, topic); err != nil {
		return fmt.Errorf("the status of dead letters needs a topic with one partition and cleanup.policy=compact: %w", err)
	}
	if err := d.learnFates(ctx); err != nil {
		return err
	}
	return d.fates.Refresh(ctx)
}

// applyChanges commits the changes whose dead letters are still in the expected state.
func (d *Desk) applyChanges(ctx context.Context, p *kafka.TxnProducer, changes []*change) (outcome, error) {
	out := outcome{refused: map[*change]error{}}
	var todo []*change
	d.with(func(x *index.Index) {
		for _, c := range changes {
			switch now := x.Of(c.entry); {
			case now == c.fate: // by a try before this one
				out.done = append(out.done, c)
			case now.State != c.was:
				out.late++
			default:
				todo = append(todo, c)
			}
		}
	})
	todo, err := d.send(ctx, p, todo, out.refused)
	if err != nil {
		return outcome{}, err
	}
	out.done = append(out.done, todo...)
	return out, nil
}

// send makes changes in one transaction, without those that are refused.
func (d *Desk) send(ctx context.Context, u *kafka.TxnProducer, todo []*change, refused map[*change]error) ([]*change, error) {
	if len(todo) == 0 {
		return nil, nil
	}
	records, fates := recordsOf(todo)
	err := u.Send(ctx, append(records, fates...), false)
	if bad := kafka.RejectedError(nil); errors.As(err, &bad) {
		if todo, err = d.sort(ctx, u, todo, refused); err != nil || len(todo) == 0 {
			return nil, err
		}
		records, fates = recordsOf(todo)
		err = u.Send(ctx, append(records, fates...), true) // together some of them may be too large
	}
	if err == nil {
		err = u.Commit(ctx)
	}
	if err != nil {
		return nil, err
	}
	d.with(func(x *index.Index) {
		for _, r := range fates {
			if err := x.Apply(r.Key, r.Value, r.Offset); err != nil {
				d.o.Log.Error("what was just written makes no sense", slog.Any("error", err))
			}
		}
	})
	return todo, nil
}

// sort finds the records that are refused, and returns the other changes. Each is sent by itself,
// and none of them counts.
func (d *Desk) sort(ctx context.Context, u *kafka.TxnProducer, todo []*change, refused map[*change]error) ([]*change, error) {
	if err := u.Abort(ctx); err != nil {
		return nil, err
	}
	records, _ := recordsOf(todo)
	err := u.Send(ctx, records, true)
	bad := kafka.RejectedError{}
	if err != nil && !errors.As(err, &bad) {
		return nil, err
	}
	if err := u.Abort(ctx); err != nil {
		return nil, err
	}
	var rest []*change
	i := 0
	for _, c := range todo {
		if c.send != nil {
			if why := bad[i]; why != nil {
				refused[c] = why
				i++
				continue
			}
			i++
		}
		rest = append(rest, c)
	}
	return rest, nil
}

// recordsOf returns what is sent for letters, and the records of their fates.
func recordsOf(changes []*change) (records, fates []*kgo.Record) {
	for _, c := range changes {
		if c.send != nil {
			r := *c.send // a client that was given up may still hold the one before
			c.sent = &r
			records = append(records, &r)
		}
		r := &kgo.Record{Topic: fateTopic, Partition: -1, Key: []byte(c.entry.String())}
		if !c.tomb {
			r.Value, _ = json.Marshal(c.fate) // it has texts and numbers
		}
		fates = append(fates, r)
	}
	return records, fates
}

// usualBatch is what topics take that nobody has changed.
const usualBatch = 1_000_012

// limit returns the largest batch that a topic takes, as far as that is known.
func (d *Desk) limit(topic string) int32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if most := d.limits[topic]; most > 0 {
		return most
	}
	return usualBatch
}

// learnFates reads the topic of fates, and keeps up with it.
func (d *Desk) learnFates(ctx context.Context) error {
	d.mu.Lock()
	table := d.fates
	d.mu.Unlock()
	if table != nil {
		return table.AwaitCommitted(ctx)
	}
	table, err := kafka.OpenTable(ctx, d.o.Cluster, fateTopic, func(r *kgo.Record) {
		d.with(func(x *index.Index) {
			if err := x.Apply(r.Key, r.Value, r.Offset); err != nil {
				d.o.Log.Error("what became of a letter cannot be read and is passed over", slog.Int64("offset", r.Offset), slog.Any("error", err))
			}
		})
	})
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fates != nil { // two were first
		go table.Close()
		return nil
	}
	d.fates = table
	return nil
}
