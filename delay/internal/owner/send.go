package owner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
)

// sending is a record on its way to its target, or to the dead letters.
type sending struct {
	entry  *timeline.Entry
	out    *kgo.Record
	alone  bool // in a request of its own, which tells whether it is the one that is refused
	letter bool
}

// letterRefusedFor is how long a record waits that not even the dead letters take, in milliseconds. Others go on meanwhile.
const letterRefusedFor = 60_000

// commit sends what a step sends, with others that belong to it, and makes it count. After an error nobody knows whether
// it does, and the timeline has to be opened again.
func (o *Owner) commit(ctx context.Context, s *timeline.Step, others []*kgo.Record) error {
	if s.Silent() && len(others) == 0 {
		return o.tl.Apply(s, 0)
	}
	now := o.now()
	all, err := o.prepare(ctx, s, now)
	if err != nil {
		return err
	}
	claims, err := o.claims(s)
	if err != nil {
		return err
	}
	others = append(claims, others...) // before the response to a round, which promises them
	for {
		own, err := o.own(s)
		if err != nil {
			return err
		}
		again, err := o.send(ctx, all, append(others, own...))
		if err != nil {
			return err
		}
		if !again {
			if err := o.tl.Apply(s, own[len(own)-1].Offset+1); err != nil {
				return err
			}
			o.count(all)
			return nil
		}
		if all, err = o.park(s, all); err != nil {
			return err
		}
	}
}

// claimsPerRecord keeps a record with claims far below the size limit of a topic.
const claimsPerRecord = 5000

// claims returns the records that publish the claims of a step.
func (o *Owner) claims(s *timeline.Step) (records []*kgo.Record, err error) {
	for some := range slices.Chunk(s.Claims, claimsPerRecord) {
		r, err := Command{Op: timeline.Resolve, Claims: timeline.AppendClaims(nil, some), From: o.Partition}.Record()
		if err != nil {
			return nil, err
		}
		records = append(records, r)
	}
	return records, nil
}

// request returns what a record that is due asks for, or why it is a dead letter.
func (o *Owner) request(e *timeline.Entry, r *kgo.Record) (delayformat.Request, error) {
	headers := headersOf(r)
	want, err := headers.Read(o.tier(e.Log), e.Written)
	if err == nil && (want.Op != delayformat.Schedule || e.When() == want.Due) { // a move has replaced the time in the headers
		err = headers.CheckUnits(want)
	}
	return want, err
}

// own returns the timeline's own records.
func (o *Owner) own(s *timeline.Step) ([]*kgo.Record, error) {
	records, err := s.Records()
	own := make([]*kgo.Record, len(records))
	for i, r := range records {
		own[i] = &kgo.Record{Topic: delayformat.StateTopic, Partition: o.Partition, Key: r.Key, Value: r.Value}
	}
	return own, err
}

// prepare finds out where each record of a step goes. Those whose target is offline go back into the timeline,
// and so do those that the barrier defers.
func (o *Owner) prepare(ctx context.Context, s *timeline.Step, now int64) ([]*sending, error) {
	type wish struct {
		record kgo.Record
		want   delayformat.Request
		wrong  error
	}
	wishes, topics := make([]wish, len(s.Send)), map[string]int32{}
	for i := range s.Send {
		e, w := &s.Send[i], &wishes[i]
		if err := unpack(e.Data, &w.record); err != nil {
			return nil, err
		}
		if w.want, w.wrong = o.request(e, &w.record); w.wrong == nil {
			topics[w.want.Topic] = max(topics[w.want.Topic], w.want.Partition)
		}
	}
	if err := o.targets.look(ctx, topics); err != nil {
		return nil, err
	}
	all, entries := make([]*sending, 0, len(s.Send)), s.Send
	s.Send = nil
	for i := range entries {
		e, w, offline := &entries[i], &wishes[i], false
		if w.wrong == nil {
			offline, w.wrong = o.targets.check(w.want.Topic, w.want.Partition)
		}
		until, deferred := int64(0), false
		if e.Due != noTime && !e.Invalid {
			until, deferred = o.barrier.defers(now, e, w.record.Key, s.Arrived)
		}
		if offline {
			until = max(until, o.targets.rests(w.want.Topic))
		}
		if offline || deferred {
			if err := o.putOff(s, e, until); err != nil {
				return nil, err
			}
			continue
		}
		one := &sending{entry: e}
		if w.wrong != nil {
			o.bury(one, &w.record, w.wrong)
		} else {
			one.out = o.forward(e, &w.record, w.want, now)
		}
		all = append(all, one)
		s.Send = append(s.Send, *e)
	}
	return all, nil
}

// forward returns a record as it arrives in its target. Its time is that of its arrival: the retention of the target
// would delete a record that has waited for long.
func (o *Owner) forward(e *timeline.Entry, r *kgo.Record, want delayformat.Request, now int64) *kgo.Record {
	out := &kgo.Record{Topic: want.Topic, Partition: want.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers[:0]}
	for _, h := range r.Headers {
		if !(&delayformat.Headers{}).Add(h.Key, h.Value) {
			out.Headers = append(out.Headers, h)
		}
	}
	origin := make([]byte, 0, 64)
	origin = append(append(origin, o.tier(e.Log).Topic...), '-')
	origin = append(strconv.AppendInt(origin, int64(o.Partition), 10), '-')
	out.Headers = append(out.Headers,
		kgo.RecordHeader{Key: delayformat.HeaderOrigin, Value: strconv.AppendInt(origin, e.Offset, 10)},
		kgo.RecordHeader{Key: delayformat.HeaderDue, Value: strconv.AppendInt(nil, e.When(), 10)},
		kgo.RecordHeader{Key: delayformat.HeaderLate, Value: strconv.AppendInt(nil, now-e.When(), 10)})
	return out
}

// bury turns a record into a dead letter.
func (o *Owner) bury(one *sending, r *kgo.Record, why error) {
	l := dlqheaders.DeadLetter{
		Origin: dlqheaders.Origin{
			Topic: o.tier(one.entry.Log).Topic, Partition: o.Partition, Offset: one.entry.Offset,
			Timestamp: one.entry.Written, TimestampType: "LogAppendTime",
		},
		Component: delayformat.Name, Task: strconv.Itoa(int(o.Partition)), Stage: "send",
		Error: dlqheaders.Error{Class: dlqheaders.Class(why), Message: why.Error()}, Attempts: 1,
	}
	if code := (*kerr.Error)(nil); errors.As(why, &code) {
		l.Error.Code = int32(code.Code)
	}
	one.letter, one.out = true, kafka.DeadLetter(&l, dlqheaders.Topic(delayformat.Name), r, dlqheaders.Weir)
	o.Log.Warn("a record cannot be sent on, and is a dead letter", slog.String("topic", l.Origin.Topic), slog.Int("partition", int(o.Partition)),
		slog.Int64("offset", l.Origin.Offset), slog.Any("error", why))
}

// send sends all in one transaction. If some are refused the transaction is aborted, and has to be sent again in another
// way.
func (o *Owner) send(ctx context.Context, all []*sending, others []*kgo.Record) (again bool, err error) {
	together, alone := make([]*kgo.Record, 0, len(all)+len(others)), []*kgo.Record{}
	var whoseTogether, whoseAlone []*sending
	for _, one := range all {
		if one.alone {
			alone, whoseAlone = append(alone, one.out), append(whoseAlone, one)
		} else {
			together, whoseTogether = append(together, one.out), append(whoseTogether, one)
		}
	}
	whose := whoseAlone
	if err = o.turns.now.Send(ctx, alone, true); err == nil {
		whose = whoseTogether
		err = o.turns.now.Send(ctx, append(together, others...), false)
	}
	if err == nil {
		return false, o.turns.commit(ctx)
	}
	var refused kafka.RejectedError
	if !errors.As(err, &refused) {
		o.targets.failed(err)
		return false, err
	}
	o.Counts.Aborts.Add(1)
	if err := o.turns.now.Abort(ctx); err != nil {
		return false, err
	}
	batches := map[string]bool{}
	for i, why := range refused {
		switch {
		case i >= len(whose):
			return false, fmt.Errorf("the delay service cannot write its own records: %w", why)
		case !whose[i].alone:
			batches[whose[i].out.Topic] = true
		default:
			if err := o.refuse(whose[i], why); err != nil {
				return false, err
			}
		}
	}
	for _, one := range all { // all of a topic are sent alone, to keep their order
		one.alone = one.alone || one.out != nil && batches[one.out.Topic]
	}
	return true, nil
}

// refuse decides what becomes of a record that its target refuses: it is a dead letter, or waits if it was one already.
func (o *Owner) refuse(one *sending, why error) error {
	switch topic := one.out.Topic; {
	case len(one.out.Key)+len(one.out.Value) > usualBatch/2 && errors.Is(why, kerr.MessageTooLarge) && !o.large[topic]:
		o.large[topic] = true // the producer has refused it, and not the broker
		return fmt.Errorf("%s gets larger records from now on: %w", topic, why)
	case !one.letter:
		r := &kgo.Record{}
		if err := unpack(one.entry.Data, r); err != nil {
			return err
		}
		o.bury(one, r, why)
	default:
		o.Log.Error("not even the dead letters take a record; it waits, and is tried again", slog.String("topic", o.tier(one.entry.Log).Topic),
			slog.Int("partition", int(o.Partition)), slog.Int64("offset", one.entry.Offset), slog.Any("error", why))
		one.out = nil
	}
	return nil
}

// park takes back what nobody takes, and leaves the rest.
func (o *Owner) park(s *timeline.Step, all []*sending) ([]*sending, error) {
	left := all[:0]
	s.Send = s.Send[:0]
	for _, one := range all {
		if one.out == nil {
			if err := o.putOff(s, one.entry, o.now()+letterRefusedFor); err != nil {
				return nil, err
			}
			continue
		}
		left = append(left, one)
		s.Send = append(s.Send, *one.entry)
	}
	return left, nil
}

// putOff makes a record wait that cannot be sent now, and remembers it: it is overdue.
func (o *Owner) putOff(s *timeline.Step, e *timeline.Entry, until int64) error {
	if now := o.now(); o.overdue.until <= now {
		o.overdue.since = now
	}
	o.overdue.since, o.overdue.until = min(o.overdue.since, max(e.When(), 1)), max(o.overdue.until, until)
	return s.Park(*e, until)
}

// count notes how late records were.
func (o *Owner) count(all []*sending) {
	now := o.now()
	for _, one := range all {
		if one.letter {
			o.Counts.Letters.Add(1)
			continue
		}
		o.Counts.Sent.Add(1)
		o.Counts.Late.Observe(now - max(one.entry.When(), one.entry.Written)) // a time that was past when it was written means "now"
	}
}
