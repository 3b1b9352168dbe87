package trial

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/trial/internal/compare"
)

// judge compares an output. Rows whose input or whose counterpart is gone are left out. The others differ only if one does that no doubt reaches.
// If all that differ are in doubt, they are unknown. Equal rows never outweigh those, since they may be the only ones that a change affects.
func (t *trial) judge(ctx context.Context, o *output) (Output, error) {
	c := comparison{t: t, o: o}
	rules := t.rulesFor(o)
	all := c.run(ctx, rules)
	if all.differs() {
		rules, all = c.relax(ctx, rules, all)
	}
	if !all.differs() {
		return c.withEvidence(ctx, rules, all), c.err
	}
	t.doubtDifference(ctx, o, all)
	isBehind := t.isBehind(o.topic)
	if o.doubt.until <= o.gone.until && !isBehind {
		return all.limitedBy(o.gone), c.err
	}
	if rules.Since, rules.Behind = o.since(max(o.doubt.until, o.gone.until)), isBehind; isBehind {
		o.doubt.raise(never, "production was still working on some rows, and this version cannot continue from its state")
	}
	if !isBehind && t.dropsByOtherGrace(o) || c.run(ctx, rules).differs() {
		all.note = "some rows may differ because " + o.doubt.reason
		return all, c.err
	}
	return all.inDoubt(o.doubt.reason), c.err
}

// limitedBy returns o with the time from which it was compared.
func (o Output) limitedBy(gone limit) Output {
	if o.hasLimit = gone.until > 0; o.hasLimit {
		o.Since, o.note = time.UnixMilli(gone.until).UTC(), "it is compared from "+recompute.FormatTime(gone.until)+" on, because "+gone.reason
	}
	return o
}

// inDoubt returns o with its differences as unknown rows.
func (o Output) inDoubt(reason string) Output {
	o.rarest = slices.Min(slices.DeleteFunc([]int64{o.Changed, o.Added, o.Missing}, func(n int64) bool { return n == 0 }))
	o.Unknown, o.Changed, o.Added, o.Missing, o.hasLimit = o.Changed+o.Added+o.Missing, 0, 0, 0, true
	o.CannotTell = fmt.Sprintf("%d rows are equal; %d differ, but can without a change: %s", o.checked, o.Unknown, reason)
	return o
}

// withEvidence completes the result for an output in which no row differs.
func (c *comparison) withEvidence(ctx context.Context, rules compare.Rules, all Output) Output {
	t, o := c.t, c.o
	if rules.Since == never {
		all.CannotTell, all.hasLimit = o.gone.reason, true
		return all
	}
	if t.from != nil && o.has(holdsResults) { // the earlier results may have had all their records in production's state
		rules.Since = max(rules.Since, t.from.reached()+1)
		all.checked = min(all.checked, c.run(ctx, rules).checked)
	}
	all.CannotTell = t.hiddenChange(o)
	return all.limitedBy(o.gone)
}

func holdsResults(n *graph.Node) bool { return n.Lag != nil || n.Suppresses() }

func (t *trial) rulesFor(o *output) compare.Rules {
	o.isTimeless = !o.isLetters && o.has(func(n *graph.Node) bool { return n.Kind == graph.Source && n.WallClock }) || o.after != nil && o.after.HasAppendTimes
	return compare.Rules{Since: o.since(o.gone.until), Times: !o.isTimeless && !o.isLetters, Partitions: !o.isLetters}
}

// since returns the timestamp from which rows are beyond a limit.
func (o *output) since(until int64) int64 {
	if o.isTimeless && until > 0 {
		return never
	}
	return until
}

// relax handles the two cases in which the same code gives a record another timestamp or partition.
func (c *comparison) relax(ctx context.Context, rules compare.Rules, all Output) (compare.Rules, Output) {
	// A row that is computed from other rows has the time of the last change that has reached it, and caches merge some.
	if c.o.has(func(n *graph.Node) bool {
		return !n.Order.Read && (n.Role == graph.Regrouping || n.Role == graph.Resolution || n.Role == graph.Derivation && len(n.Parents) > 1)
	}) {
		rules.Times = false
		loose := c.run(ctx, rules)
		if all.checked == 0 && !loose.differs() {
			c.o.doubt.raise(never, "all rows have other timestamps, which here can depend on when commits fall")
			return rules, all
		}
		all = loose
	}
	if grown := c.growth(ctx); grown > 0 && !c.run(ctx, compare.Rules{Since: rules.Since, Times: rules.Times}).differs() {
		c.o.doubt.raise(grown, "records are in other partitions, and the topic may have got more since they were written")
	}
	return rules, all
}

// isBehind reports whether production may have yet to write rows of an output, and nothing tells which.
func (t *trial) isBehind(topic string) bool {
	return t.isWorking && t.isWritten(t.end, topic) && !t.isFinished(topic)
}

// weigh sets [Output.CannotTell] where the evidence is too thin. An output without rows needs none, if its sources and all operators before it
// that hold results back have shown some in another output.
func (t *trial) weigh(outputs []Output) {
	isUnseen := func(n *graph.Node) bool { return t.isUnseen(n, outputs) }
	for i := range outputs {
		switch o := &outputs[i]; {
		case o.differs() || o.CannotTell != "":
		case o.Unchecked > o.checked:
			o.CannotTell = fmt.Sprintf("%d rows are equal, but production has yet to write %d", o.checked, o.Unchecked)
		case o.checked == 0 && !t.outputs[o.Topic].isLetters && (o.hasLimit || t.outputs[o.Topic].has(isUnseen)):
			o.CannotTell = "neither version has written a row for the input of this span"
		}
	}
}

func (t *trial) isUnseen(n *graph.Node, outputs []Output) bool {
	return (n.Kind == graph.Source || holdsResults(n)) && !slices.ContainsFunc(outputs, func(o Output) bool {
		return o.checked > 0 && !t.outputs[o.Topic].isLetters && slices.Contains(t.outputs[o.Topic].upstream, n)
	})
}

// expectedDifferences is how many rows of a later start must be expected to differ, if the unknown rows are due to a change.
const expectedDifferences = 10

// isDecidedBy reports whether a later start that has found no difference has compared enough rows: as many as o, or so many that
// the rarest kind of the unknown rows would have shown. Those of an earlier version end with its deploy, and those of a change go on.
func (o Output) isDecidedBy(later Output) bool {
	rows := o.checked + o.Unknown
	return later.CannotTell == "" && (o.Unknown == 0 || later.checked >= min(rows, expectedDifferences*rows/o.rarest))
}

// merge takes the answers of a trial from a later state, where r has none.
func (r *Report) merge(later *Report) {
	for _, o := range later.Outputs {
		i := slices.IndexFunc(r.Outputs, func(own Output) bool { return own.Topic == o.Topic })
		if i < 0 {
			i, r.Outputs = len(r.Outputs), append(r.Outputs, Output{Topic: o.Topic})
		}
		switch own := &r.Outputs[i]; {
		case o.differs(), own.CannotTell != "" && own.isDecidedBy(o):
			o.note = "it is compared from production's state, since the start from nothing could not tell: " + own.CannotTell
			*own, r.From, r.To = o, later.From, later.To
		case own.CannotTell != "":
			own.note = fmt.Sprintf("a start from production's state has not decided it either: %d rows are equal, and %d unknown", o.checked, o.Unknown)
		}
	}
}

// finish adds the notes of the outputs to the caveats, and returns [ErrCannotTell] or nil.
func (r *Report) finish() (err error) {
	if len(r.Outputs) == 0 {
		return fmt.Errorf("%w: only outputs are compared, and the app has none", ErrCannotTell)
	}
	for _, o := range r.Outputs {
		for _, text := range []string{o.note, o.CannotTell} {
			if text != "" {
				r.Caveats = append(r.Caveats, o.Topic+": "+text)
			}
		}
		if err == nil && o.CannotTell != "" && !r.Differs() {
			err = fmt.Errorf("%w: %s: %s; to compare only new input, use -trial.follow with a time in which some arrives, or -trial.from", ErrCannotTell, o.Topic, o.CannotTell)
		}
	}
	return err
}
