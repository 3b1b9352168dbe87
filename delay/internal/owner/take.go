package owner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/kafka"
)

// Command is a record of the topic for commands, in JSON.
type Command struct {
	Op  delayformat.Op `json:"op"`
	ID  string         `json:"id,omitempty"`
	Raw []byte         `json:"raw,omitempty"` // the id if it is no text, which JSON would change
	Due int64          `json:"due,omitempty"` // of a move
	Ask string         `json:"ask,omitempty"` // the key under which somebody waits for the answers

	Filter *Filter `json:"filter,omitempty"` // of a list
	Met    *Met    `json:"met,omitempty"`    // of an answer to another owner
	Stable bool    `json:"stable,omitempty"` // of a round: do not wait for open transactions in the tiers

	Claims []byte `json:"claims,omitempty"` // see timeline.AppendClaims
	From   int32  `json:"from,omitempty"`   // the partition of the claims

	// These keep a REST request from changing a record that was written after its response. Earlier versions set neither.
	Partitions int32 `json:"partitions,omitempty"` // how many there were; one that is added later ignores the command
	Before     int64 `json:"before,omitempty"`     // an owner that applies it after this time spares the records written since

	By *Source `json:"by,omitempty"` // nil for one that was not written to a tier
}

// Source is the record of a tier that a command comes from.
type Source struct {
	Log       uint32 `json:"log"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Written   int64  `json:"written"`
}

// Answer is what became of a command in one partition, in JSON.
type Answer struct {
	Partition int32           `json:"partition"`
	Result    timeline.Result `json:"result,omitempty"`
	Messages  []Message       `json:"messages,omitempty"`
	Last      *timeline.Key   `json:"last,omitempty"` // that a list has looked at, nil if it has seen all
	Status    *Status         `json:"status,omitempty"`
	Warnings  []string        `json:"warnings,omitempty"`
}

// order is some commands, and what has to be taken before them.
type order struct {
	commands []Command
	next     int64
	bound    bool             // by what was written to the tiers before
	stable   bool             // but not by open transactions
	ends     map[uint32]int64 // of the tiers, if it is bound; nil until they are known
}

// noTime is the due time of a record whose headers make no sense. It is never waited for, and the record is looked at
// again when it is sent.
const noTime = -1

// read returns what a record of a tier asks for. It depends on the record alone, and not on what the tier's target is by
// now: an index that is built anew has to be the same.
func read(l Log, r *kgo.Record) (timeline.Entry, delayformat.Op, delayformat.Request) {
	e := timeline.Entry{Key: timeline.Key{Due: noTime, Log: l.Number, Offset: r.Offset}, Written: r.Timestamp.UnixMilli()}
	tier := l.Tier
	tier.Target = "any"
	headers := headersOf(r)
	want, err := headers.Read(tier, e.Written)
	if err == nil {
		err = headers.CheckUnits(want)
		switch {
		case err == nil:
			e.Due, e.ID = want.Due, timeline.NewID(want.ID)
		case want.Op == delayformat.Schedule: // it keeps the key under which a version without this check may have taken it
			e.Due, e.Invalid = want.Due, true
		}
	}
	if err != nil || want.Op == delayformat.Schedule {
		e.Data = pack(make([]byte, 0, 16+len(r.Key)+len(r.Value)+64*len(r.Headers)), r)
		return e, delayformat.Schedule, want
	}
	return e, want.Op, want
}

func headersOf(r *kgo.Record) *delayformat.Headers {
	h := &delayformat.Headers{}
	for i := range r.Headers {
		h.Add(r.Headers[i].Key, r.Headers[i].Value)
	}
	return h
}

// take deals with what was read.
func (o *Owner) take(ctx context.Context, fetches kgo.Fetches) error {
	if err := kafka.CheckPoll(fetches, context.Canceled); err != nil {
		return err
	}
	var some []timeline.Entry
	var relays []*kgo.Record
	var failed error
	next := map[uint32]timeline.Log{}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 || failed != nil {
			return
		}
		number, after := o.numbers[p.Topic], p.Records[len(p.Records)-1].Offset+1
		if p.Topic == delayformat.CommandTopic {
			o.hear(ctx, p.Records, after)
			return
		}
		o.meeting.reads(number, o.tl.Next(number), o.Clock.Now())
		l := Log{o.tiers[number], number}
		next[number] = timeline.Log{Topic: p.Topic, Next: after}
		for _, r := range p.Records {
			if r.Attrs.IsControl() {
				continue
			}
			o.checkHeaders(r)
			e, op, want := read(l, r)
			if op == delayformat.Schedule {
				some = append(some, e)
				continue
			}
			relay, err := Command{Op: op, ID: want.ID, Due: want.Due, By: &Source{number, o.Partition, r.Offset, e.Written}}.Record()
			failed = errors.Join(failed, err)
			relays = append(relays, relay)
		}
	})
	if failed != nil {
		return failed
	}
	if len(next) > 0 {
		s, err := o.tl.Take(o.now(), some, next)
		if err != nil {
			return err
		}
		o.Counts.Taken.Add(int64(len(some)))
		if err := o.commit(ctx, s, relays); err != nil {
			return err
		}
	}
	return o.obey(ctx)
}

// Record returns the record of a command.
func (c Command) Record() (*kgo.Record, error) {
	r := &kgo.Record{Topic: delayformat.CommandTopic, Partition: -1, Key: []byte(c.ID)}
	if !utf8.ValidString(c.ID) {
		c.ID, c.Raw = "", r.Key
	}
	var err error
	r.Value, err = json.Marshal(c)
	return r, err
}

// hear notes commands. They mean what was written before them, so that has to be read first.
func (o *Owner) hear(ctx context.Context, records []*kgo.Record, next int64) {
	heard := order{next: next, stable: true}
	for _, r := range records {
		var c Command
		if r.Attrs.IsControl() || json.Unmarshal(r.Value, &c) != nil || !known(c.Op) { // nobody waits for the answer to what makes no sense
			continue
		}
		if c.Raw != nil {
			c.ID = string(c.Raw)
		}
		heard.commands = append(heard.commands, c)
		if c.Op != met && c.Op != timeline.Resolve {
			heard.bound, heard.stable = true, heard.stable && c.Stable
		}
	}
	o.findEnds(ctx, &heard)
	if o.orders = append(o.orders, heard); len(o.orders) == maxOrders {
		o.cl.PauseFetchTopics(delayformat.CommandTopic)
	}
}

const (
	// maxOrders bounds the fetches of commands that wait in memory. While this owner reads a backlog, the others may
	// publish millions of claims.
	maxOrders = 16
	// endsTimeout bounds the request for the ends of the tiers, and endsBackoff is the pause after it has failed.
	endsTimeout, endsBackoff = 3 * time.Second, 2 * time.Second
)

// findEnds reports whether it is known what has to be read before some commands. A failure does not stop the owner: while one
// tier is offline, the records of the others are still sent.
func (o *Owner) findEnds(ctx context.Context, commands *order) bool {
	if !commands.bound || commands.ends != nil {
		return true
	}
	if o.Clock.Now().Before(o.endsRetry) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, endsTimeout)
	defer cancel()
	var err error
	if commands.ends, err = o.ends(ctx, commands.stable); err != nil {
		o.endsRetry = o.Clock.Now().Add(endsBackoff)
		o.Log.Warn("commands wait for a tier; retrying", slog.Int("partition", int(o.Partition)), slog.Any("error", err))
	}
	return err == nil
}

// ends returns where this partition of each tier ends; with stable, where its first open transaction begins. It asks for no other
// partition, so that one without a leader does not stop this owner.
func (o *Owner) ends(ctx context.Context, stable bool) (map[uint32]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	if stable {
		req.IsolationLevel = 1
	}
	for _, l := range o.Logs {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = o.Partition, -1
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic, t.Partitions = l.Tier.Topic, append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, o.cl)
	if err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	all := map[uint32]int64{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("list offsets of %s-%d: %w", t.Topic, p.Partition, err)
			}
			all[o.numbers[t.Topic]] = p.Offset
		}
	}
	return all, nil
}

// obey carries out the commands whose turn it is.
func (o *Owner) obey(ctx context.Context) error {
	for len(o.orders) > 0 {
		if !o.findEnds(ctx, &o.orders[0]) {
			return nil
		}
		first := o.orders[0]
		for log, end := range first.ends {
			if o.tl.Next(log) < end {
				return nil
			}
		}
		o.orders[0] = order{}
		if o.orders = o.orders[1:]; len(o.orders) == maxOrders-1 {
			o.cl.ResumeFetchTopics(delayformat.CommandTopic)
		}
		if err := o.carryOut(ctx, first); err != nil {
			return err
		}
	}
	return nil
}

// carryOut does what commands say, and answers those who wait.
func (o *Owner) carryOut(ctx context.Context, all order) error {
	var questions []Command
	var orders []timeline.Command
	var asks []string
	var answers []*kgo.Record
	for _, c := range all.commands {
		switch c.Op {
		case List, Tell:
			questions = append(questions, c)
			continue
		case met:
			o.barrier.respond(c.Met, o.Layout)
			continue
		case timeline.Resolve:
			claims := timeline.ParseClaims(c.Claims, c.From, o.Partition)
			orders, asks = append(orders, claims...), append(asks, make([]string, len(claims))...)
			continue
		case meet:
			answer, err := Command{Op: met, Met: &Met{o.Partition, all.next, o.Layout}}.Record()
			if err != nil {
				return err
			}
			answers = []*kgo.Record{answer} // one for all that ask
			continue
		case delayformat.Schedule, delayformat.Cancel, delayformat.Move, delayformat.Fire:
		}
		if c.Partitions == 0 || o.Partition < c.Partitions {
			orders, asks = append(orders, c.in(o.Partition, o.now())), append(asks, c.Ask)
		}
	}
	s, err := o.tl.Obey(o.now(), orders, map[uint32]timeline.Log{o.Commands: {Topic: delayformat.CommandTopic, Next: all.next}})
	if err != nil {
		return err
	}
	for i, r := range s.Answers {
		o.obeyed(&orders[i], r)
		if answers, err = o.answer(answers, asks[i], Answer{Result: r}); err != nil {
			return err
		}
	}
	if err := o.commit(ctx, s, answers); err != nil || len(questions) == 0 {
		return err
	}
	return o.reply(ctx, questions)
}

// in returns the command for the timeline of a partition.
func (c Command) in(partition int32, now int64) timeline.Command {
	one := timeline.Command{Op: c.Op, ID: timeline.NewID(c.ID), Due: c.Due}
	if c.Before != 0 && now > c.Before {
		one.By = &timeline.Source{Written: c.Before}
	}
	if c.By != nil {
		one.By = &timeline.Source{Written: c.By.Written}
		if c.By.Partition == partition { // offsets of others tell nothing about those here
			one.By.Here, one.By.Log, one.By.Offset = true, c.By.Log, c.By.Offset
		}
	}
	return one
}

// obeyed notes the result of a command.
func (o *Owner) obeyed(c *timeline.Command, r timeline.Result) {
	switch now := o.now(); {
	case c.Op == delayformat.Cancel:
		o.Counts.cancelled(r)
	case r == timeline.Moved:
		o.barrier.move(c.ID, now, c.Due)
	case r == timeline.Fired:
		o.barrier.move(c.ID, now, now)
	}
}

// reply answers questions.
func (o *Owner) reply(ctx context.Context, questions []Command) error {
	var answers []*kgo.Record
	for i := range questions {
		var a Answer
		var err error
		if questions[i].Op == List {
			a.Messages, a.Last, err = o.list(&questions[i])
		} else {
			var due int64
			var waits bool
			due, waits, err = o.tl.Due()
			a.Status, a.Warnings = o.state(due, waits), o.warnings()
		}
		if err == nil {
			answers, err = o.answer(answers, questions[i].Ask, a)
		}
		if err != nil {
			return err
		}
	}
	return o.say(ctx, answers)
}

// say writes records that change nothing in the timeline.
func (o *Owner) say(ctx context.Context, records []*kgo.Record) error {
	s, err := o.tl.Obey(o.now(), nil, nil)
	if err != nil {
		return err
	}
	return o.commit(ctx, s, records)
}

func (o *Owner) answer(answers []*kgo.Record, ask string, a Answer) ([]*kgo.Record, error) {
	if ask == "" {
		return answers, nil
	}
	a.Partition = o.Partition
	text, err := json.Marshal(a)
	return append(answers, &kgo.Record{Topic: delayformat.ResponseTopic, Partition: -1, Key: []byte(ask), Value: text}), err
}
