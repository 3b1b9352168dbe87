package trial

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/streams/trial/internal/compare"
	"github.com/weirstream/weir/streams/trial/internal/sandbox"
)

const compareMemory = 32 << 20

func (t *trial) report(ctx context.Context) (*Report, error) {
	r := &Report{App: t.cfg.ApplicationID, To: t.end.Time, Kept: t.Keep}
	if t.from != nil {
		r.From = t.from.Time
	}
	var err error
	if t.hashes, err = t.createFile("hashes"); err != nil {
		return nil, err
	}
	t.findDoubts()
	for _, topic := range slices.Sorted(maps.Keys(t.outputs)) {
		o, err := t.judge(ctx, t.outputs[topic])
		if err != nil {
			return nil, err
		}
		if !t.outputs[topic].isLetters || o.Equal+o.Missing+o.Unknown > 0 || len(o.Examples) > 0 {
			r.Outputs = append(r.Outputs, o)
		}
	}
	t.weigh(r.Outputs)
	for _, row := range t.Explain {
		h, err := t.explain(ctx, row)
		if err != nil {
			return nil, err
		}
		r.Histories = append(r.Histories, h)
	}
	for _, w := range t.main.warnings {
		r.Caveats = append(r.Caveats, "the app warns: "+w.Message)
	}
	return r, nil
}

// isCurrent is [compare.Options.IsCurrent]. A record from before the start may be of an earlier version.
func (t *trial) isCurrent(o *output) func(compare.Position) bool {
	return func(at compare.Position) bool {
		if at == 0 {
			return !t.end.hasLost(o.topic)
		}
		return o.before == nil || int(at.Partition()) >= len(o.before.Ends) || at.Offset() >= o.before.Ends[at.Partition()]
	}
}

// isFinished reports whether the second run tells which rows of an output production was still working on.
func (t *trial) isFinished(topic string) bool {
	return t.rest != nil && t.rest.err == nil && t.isWritten(t.end, topic) && !t.refilled(t.end)[topic]
}

// sides returns the records of an output.
func (t *trial) sides(ctx context.Context, o *output) (logs [compare.Sides]*sandbox.Log, err error) {
	if logs[compare.Production], err = t.main.broker.Open(ctx, o.baseline); err != nil {
		return logs, err
	}
	if logs[compare.Trial], err = t.main.broker.Open(ctx, o.topic); err != nil {
		return logs, err
	}
	if starts := logs[compare.Production].Starts; o.before != nil { // ignore the records that retention has deleted in production
		for i, end := range o.before.Ends[:min(len(starts), len(o.before.Ends))] {
			logs[compare.Trial].Starts[i] = max(logs[compare.Trial].Starts[i], min(starts[i], end))
		}
	}
	if logs[compare.Unfinished] = new(sandbox.Log); t.isFinished(o.topic) {
		logs[compare.Unfinished], err = t.rest.broker.Open(ctx, o.topic)
	}
	logs[compare.Echo] = logs[compare.Unfinished]
	return logs, err
}

// comparison compares an output, as often as needed. After an error it does nothing.
type comparison struct {
	t    *trial
	o    *output
	logs [compare.Sides]*sandbox.Log
	err  error

	since   int64 // of the rules in progress
	skipped int64 // production's dead letters whose records the trial has skipped
}

func (c *comparison) run(ctx context.Context, rules compare.Rules) Output {
	t, o := c.t, c.o
	var result compare.Result
	if c.since, c.skipped = rules.Since, 0; c.err == nil && rules.Since != never {
		result, c.err = c.count(ctx, compare.New(compare.Options{
			Rules: rules, ByKey: o.byKey, SharedKeys: o.sharedKeys, IsCurrent: t.isCurrent(o), OnlyAdded: o.isLetters,
			Examples: t.Examples, File: t.hashes, Memory: compareMemory,
		}))
	}
	n := result.Counts
	out := Output{
		Topic: o.topic, ByKey: o.byKey, Unchecked: n[compare.Pending] - result.Confirmed,
		Equal: n[compare.Equal], Changed: n[compare.Changed], Added: n[compare.Added], Missing: n[compare.Missing] + c.skipped, Pending: n[compare.Pending],
	}
	if o.before != nil && !o.byKey { // they were written before the start, behind an open transaction
		out.Equal = max(0, out.Equal-o.before.Records)
	}
	out.checked = out.Equal - result.Untouched + result.Confirmed
	for kind, name := range [...]string{compare.Changed: "changed", compare.Added: "added", compare.Missing: "missing", compare.Pending: "pending"} {
		first := len(out.Examples)
		for _, found := range result.Examples[kind] {
			out.Examples = append(out.Examples, c.describe(ctx, name, found, rules))
		}
		slices.SortStableFunc(out.Examples[first:], func(a, b Example) int { return cmp.Compare(a.Key, b.Key) })
	}
	return out
}

func (c *comparison) count(ctx context.Context, rows *compare.Comparison) (_ compare.Result, err error) {
	if c.logs, err = c.t.sides(ctx, c.o); err != nil {
		return compare.Result{}, err
	}
	done, total := int64(0), c.logs[compare.Production].Offsets()+c.logs[compare.Trial].Offsets()
	for side, l := range c.logs[:compare.Echo] {
		err := l.Each(ctx, func(r *kgo.Record) error {
			if done++; done%4096 == 0 {
				c.t.say("comparing "+c.o.topic, min(done, total), total)
			}
			return c.add(rows, compare.Side(side), r)
		})
		if err != nil {
			return compare.Result{}, err
		}
	}
	return rows.Finish(ctx)
}

func (c *comparison) add(rows *compare.Comparison, side compare.Side, r *kgo.Record) error {
	if c.o.isLetters { // a letter has the time of its failure
		letter, _, _ := dlqheaders.Read(headersOf(r))
		r.Timestamp = time.UnixMilli(letter.Origin.Timestamp)
		if side == compare.Production && letter.Origin.Timestamp >= c.since && c.t.main.hasSkipped(&letter) {
			c.skipped++
		}
	}
	switch {
	case side == compare.Production && c.o.rewritten.has(r):
		return nil
	case side == compare.Unfinished && header(r, echoHeader) != nil:
		side = compare.Echo
	}
	return rows.Add(side, r)
}

// header returns the value of a record's last header with a name, or nil.
func header(r *kgo.Record, name string) []byte {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}

// growth returns the time from which production has written to the last partition, if the trial has done so earlier, and otherwise 0.
func (c *comparison) growth(ctx context.Context) int64 {
	if c.err != nil {
		return 0
	}
	was, errWas := c.logs[compare.Production].FirstTime(ctx)
	is, err := c.logs[compare.Trial].FirstTime(ctx)
	if c.err = cmp.Or(errWas, err); is < was {
		return was
	}
	return 0
}

func (c *comparison) describe(ctx context.Context, kind string, found compare.Example, rules compare.Rules) Example {
	e := Example{Kind: kind, Projected: found.Production.Side() == compare.Unfinished || found.Trial.Side() == compare.Echo}
	var times [2]string
	for i, at := range [...]compare.Position{found.Production, found.Trial} {
		if at == 0 || c.err != nil {
			continue
		}
		c.err = c.logs[at.Side()].At(ctx, at.Partition(), at.Offset(), func(r *kgo.Record) error {
			if e.Key, times[i] = show(ctx, c.t.reader, schemajson.Key(r)), recompute.FormatTime(r.Timestamp.UnixMilli()); r.Value != nil || !c.o.byKey {
				*[...]*string{&e.Production, &e.Trial}[i] = show(ctx, c.t.reader, schemajson.Value(r))
			}
			return nil
		})
	}
	e.Fields = changedFields(nil, "", []byte(e.Production), []byte(e.Trial))
	if kind == "changed" && e.Production == e.Trial {
		if rules.Times && times[0] != times[1] {
			e.Fields = append(e.Fields, Field{"(timestamp)", times[0], times[1]})
		}
		if was, is := found.Production.Partition(), found.Trial.Partition(); was != is {
			e.Fields = append(e.Fields, Field{"(partition)", fmt.Sprint(was), fmt.Sprint(is)})
		}
	}
	return e
}

// show returns a key or a value as text. With an error, the reader still has that of data without a schema.
func show(ctx context.Context, reader *readable.Reader, p schemajson.Part) string {
	v, _ := reader.Read(ctx, p)
	return v.String()
}

// changedFields appends the fields in which two JSON objects differ. It appends none for other text.
func changedFields(fields []Field, prefix string, was, is []byte) []Field {
	isObject := func(text []byte) bool { return bytes.HasPrefix(text, []byte("{")) }
	if !isObject(was) || !isObject(is) {
		return fields
	}
	for name, before := range readable.Members(was) {
		switch after := readable.Member(is, string(name)); {
		case isObject(before) && isObject(after):
			fields = changedFields(fields, prefix+string(name)+".", before, after)
		case !bytes.Equal(before, after):
			fields = append(fields, Field{prefix + string(name), string(before), string(after)})
		}
	}
	for name, after := range readable.Members(is) {
		if readable.Member(was, string(name)) == nil {
			fields = append(fields, Field{Name: prefix + string(name), Trial: string(after)})
		}
	}
	return fields
}
