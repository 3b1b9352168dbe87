package trial

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/streams/trial/internal/compare"
	"github.com/weirstream/weir/streams/trial/internal/sandbox"
)

const compareMemory = 32 << 20

func (t *trial) report(ctx context.Context) (*Report, error) {
	r, reader := &Report{App: t.cfg.ApplicationID, To: t.end.Time, Kept: t.Keep}, newReader(t.topology.Graph())
	if t.from != nil {
		r.From = t.from.Time
	}
	file, err := t.createFile("hashes")
	if err != nil {
		return nil, err
	}
	for _, o := range t.sortedOutputs() {
		c := compare.New(compare.Options{
			ByKey: o.byKey, SharedKeys: o.sharedKeys, IsCurrent: t.isCurrent(o), UnmarkedEchoes: o.topic == deadLetters(&t.cfg),
			Examples: t.Examples, File: file, Memory: compareMemory,
		})
		result, err := t.compare(ctx, o, c, reader)
		if err != nil {
			return nil, err
		}
		if o.topic != deadLetters(&t.cfg) || result.Equal > 0 || len(result.Examples) > 0 {
			r.Outputs = append(r.Outputs, result)
		}
	}
	for _, row := range t.Explain {
		h, err := t.explain(ctx, row, reader)
		if err != nil {
			return nil, err
		}
		r.Histories = append(r.Histories, h)
	}
	r.Caveats = t.caveats(r)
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

func (t *trial) compare(ctx context.Context, o *output, c *compare.Comparison, reader *readable.Reader) (Output, error) {
	logs, err := t.sides(ctx, o)
	if err != nil {
		return Output{}, err
	}
	done, total := int64(0), logs[compare.Production].Offsets()+logs[compare.Trial].Offsets()
	for side, l := range logs[:compare.Echo] {
		err := l.Each(ctx, func(r *kgo.Record) error {
			if done++; done%4096 == 0 {
				t.say("comparing "+o.topic, min(done, total), total)
			}
			if compare.Side(side) == compare.Unfinished && isEcho(r) {
				return c.Add(compare.Echo, r)
			}
			return c.Add(compare.Side(side), r)
		})
		if err != nil {
			return Output{}, err
		}
	}
	result, err := c.Finish(ctx)
	if err != nil {
		return Output{}, err
	}
	n := result.Counts
	out := Output{
		Topic: o.topic, ByKey: o.byKey, Unchecked: n[compare.Pending] - result.Confirmed, untouched: result.Untouched,
		Equal: n[compare.Equal], Changed: n[compare.Changed], Added: n[compare.Added], Missing: n[compare.Missing], Pending: n[compare.Pending],
	}
	if o.before != nil && !o.byKey { // they were written before the start, behind an open transaction
		out.Equal = max(0, out.Equal-o.before.Records)
	}
	out.Examples, err = describeAll(ctx, &result, o.byKey, logs, reader)
	return out, err
}

func describeAll(ctx context.Context, result *compare.Result, byKey bool, logs [compare.Sides]*sandbox.Log, reader *readable.Reader) (all []Example, _ error) {
	for kind, name := range [...]string{compare.Changed: "changed", compare.Added: "added", compare.Missing: "missing", compare.Pending: "pending"} {
		first := len(all)
		for _, found := range result.Examples[kind] {
			e := Example{Kind: name, Projected: found.Production.Side() == compare.Unfinished || found.Trial.Side() == compare.Echo}
			for text, at := range map[*string]compare.Position{&e.Production: found.Production, &e.Trial: found.Trial} {
				if at == 0 {
					continue
				}
				err := logs[at.Side()].At(ctx, at.Partition(), at.Offset(), func(r *kgo.Record) error {
					if e.Key = show(ctx, reader, schemajson.Key(r)); r.Value != nil || !byKey {
						*text = show(ctx, reader, schemajson.Value(r))
					}
					return nil
				})
				if err != nil {
					return nil, err
				}
			}
			e.Fields = changedFields(nil, "", []byte(e.Production), []byte(e.Trial))
			all = append(all, e)
		}
		slices.SortStableFunc(all[first:], func(a, b Example) int { return cmp.Compare(a.Key, b.Key) })
	}
	return all, nil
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
