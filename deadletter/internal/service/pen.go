package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter/internal/index"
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

// pen changes the letters of one topic. Whoever takes it fences the one who had it, also in other
// processes, and then reads all that was written. A record and the new state of its letter are one
// transaction. So no letter is sent twice, however often a replay is killed, and whoever else runs
// one.
type pen struct {
	busy chan struct{} // has one while somebody writes
	id   string
	unit *kafka.TxnProducer // nil until it is taken
}

func (p *pen) drop() {
	if p.unit != nil {
		p.unit.Close()
		p.unit = nil
	}
}

func (d *Desk) pen(topic string) *pen {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pens[topic] == nil {
		d.pens[topic] = &pen{busy: make(chan struct{}, 1), id: "weir-dlq-" + topic}
	}
	return d.pens[topic]
}

const (
	// holdTimeout bounds a transaction: that of a killed process holds readers up so long.
	holdTimeout = 15 * time.Second
	// longestPause is how long one waits for another process that changes letters of the same topic.
	longestPause = 5 * time.Second
	// tries is how often changes are made again because another process took the pen, or a broker was away.
	tries = 10
)

// write makes changes to letters of one topic. What has begun is finished when ctx ends.
func (d *Desk) write(ctx context.Context, topic string, changes []*change) (outcome, error) {
	p := d.pen(topic)
	select {
	case p.busy <- struct{}{}:
		defer func() { <-p.busy }()
	case <-ctx.Done():
		return outcome{}, ctx.Err()
	}
	for _, c := range changes {
		c.fate.By = d.name
	}
	late := 0
	for try := 1; ; try++ {
		began := time.Now()
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdTimeout)
		out, err := d.attempt(limited, p, changes)
		cancel()
		if err == nil {
			return out, nil
		}
		p.drop() // nobody knows how the transaction ended; the next one learns it
		if errors.Is(err, context.DeadlineExceeded) {
			late++
		}
		if late == 2 {
			return outcome{}, fmt.Errorf("change letters of %s: the brokers took nothing for %v, as with a full disk, or a partition without a leader: %w", topic, 2*holdTimeout, err)
		}
		if final(err) || try == tries {
			return outcome{}, fmt.Errorf("change letters of %s: %w", topic, err)
		}
		d.o.Log.Debug("letters are changed again", slog.String("topic", topic), slog.Any("error", err))
		// Of two that compete, each gets the time for a few transactions before the other takes the pen back.
		longest := min(2*time.Duration(try)*(time.Since(began)+20*time.Millisecond), longestPause)
		pause := rand.N(longest) //nolint:gosec // nobody gains from knowing it
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return outcome{}, ctx.Err()
		}
	}
}

// final says that another try ends the same way.
func final(err error) bool {
	for _, code := range []error{
		kerr.TransactionalIDAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TopicAuthorizationFailed, kerr.PolicyViolation,
		kerr.InvalidReplicationFactor,
	} {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}

func (d *Desk) attempt(ctx context.Context, p *pen, changes []*change) (outcome, error) {
	if p.unit == nil {
		var err error
		if p.unit, err = kafka.OpenTxnProducer(ctx, d.o.Cluster, p.id, holdTimeout, kgo.RecordPartitioner(kafka.Partitioner()), kgo.ProducerBatchMaxBytesFn(d.limit)); err != nil {
			return outcome{}, err
		}
		if err := d.createFates(ctx); err != nil {
			return outcome{}, err
		}
		if err := d.learnFates(ctx); err != nil {
			return outcome{}, err
		}
		if err := d.fates.Refresh(ctx); err != nil {
			return outcome{}, err
		}
	}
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
	todo, err := d.send(ctx, p.unit, todo, out.refused)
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

// createFates makes the topic of fates, when the first letter has one.
func (d *Desk) createFates(ctx context.Context) error {
	there, err := d.topics(ctx)
	if err != nil {
		return err
	}
	if _, ok := there[fateTopic]; ok {
		return nil
	}
	resp, err := d.adm.CreateTopic(ctx, 1, -1, map[string]*string{"cleanup.policy": new("compact")}, fateTopic)
	if err == nil {
		err = resp.Err
	}
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("topic %s, which keeps what became of letters, cannot be created; somebody with the right to may do it, with one partition and cleanup.policy=compact: %w", fateTopic, err)
	}
	return nil
}
