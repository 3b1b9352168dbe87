package trial

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams/internal/app"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/recomputation"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
)

// Results are a function of the input, so a difference is one of the versions unless the trial's input was not production's. This file finds
// where it was not. Package recompute says how far that reaches into each output, as it does for a reset.

const never = recompute.Never

// limit says that the results before a time need not be production's.
type limit struct {
	until  int64
	reason string
}

func (l *limit) raise(until int64, reason string) {
	if until > l.until {
		*l = limit{until, reason}
	}
}

// describeFlow finds the nodes on which each output depends.
func (t *trial) describeFlow() {
	t.flow = recomputation.Describe(t.graph)
	for i := range t.flow {
		t.flow[i].WallClock = false // that is a doubt, and no loss
	}
	plan, x := recompute.NewPlan(t.flow, &recompute.Record{}), t.graph.Index()
	for _, o := range t.outputs {
		for i, n := range t.flow {
			if node := x.Nodes[n.Name]; node != nil && (o.isLetters || plan.Reaches(i, o.is)) {
				o.upstream = append(o.upstream, node)
			}
		}
	}
}

// spread calls raise for each output that a loss in some input topics reaches, with the time from which its results do not depend on that.
func (t *trial) spread(loss recompute.Loss, topics []string, raise func(o *output, until int64)) {
	record := &recompute.Record{Inputs: map[string]recompute.Input{}, Unread: never}
	for _, o := range t.end.offsets {
		c, _ := saved.ParseCommit(o.Metadata)
		record.Recurred, record.Restamps = max(record.Recurred, c.Recurred), record.Restamps || c.Restamps
	}
	for topic := range t.end.Topics {
		in := recompute.Input{Times: t.end.times(topic)}
		if slices.Contains(topics, topic) {
			in.Loss = loss
		}
		record.Inputs[topic] = in
	}
	plan := recompute.NewPlan(t.flow, record)
	for _, s := range plan.Sessions {
		record.LeftUntil = max(record.LeftUntil, t.main.sessions.endOfThoseBefore(s.Store, s.Start))
	}
	if record.LeftUntil > 0 {
		plan = recompute.NewPlan(t.flow, record)
	}
	for _, o := range t.outputs {
		until := plan.RowsFrom(o.topic)
		if !o.byKey && o.reads(topics) { // the plan needs only the last rows of a table
			until = max(until, loss.Expired, loss.Compacted)
		}
		if slices.ContainsFunc(plan.Sessions, func(s recompute.Sessions) bool { return plan.Reaches(s.Node, o.is) }) { // one may be open
			until = max(until, record.LeftUntil)
		}
		if slices.ContainsFunc(plan.Refusals, func(r recompute.Refusal) bool { return o.isLetters || plan.Reaches(r.Node, o.is) }) {
			until = never
		}
		if until > 0 && t.isWritten(t.end, o.topic) {
			raise(o, until)
		}
	}
}

// findLosses sets [output.gone]. Only after the run is it known how far sessions carry a loss.
func (t *trial) findLosses(ctx context.Context) error {
	for _, o := range t.outputs {
		o.gone = limit{}
	}
	for _, topic := range t.sources {
		lost := t.from == nil && t.end.hasLost(topic)
		if !lost && !t.end.Topics[topic].IsCompacted() {
			continue
		}
		asked := recompute.Topic{Name: topic, Times: t.end.times(topic), Read: t.end.positions(topic)}
		if t.from != nil {
			asked.Skip = t.from.positions(topic)
		}
		in, err := recompute.Inspect(ctx, t.main.broker.Client, asked)
		if err != nil {
			return err
		}
		if !lost {
			in.Expired = 0
		}
		t.spread(in.Loss, []string{topic}, func(o *output, until int64) {
			o.gone.raise(until, recompute.Cause{Topic: topic, Loss: in.Loss}.String())
		})
	}
	for _, o := range t.outputs {
		if t.isWritten(t.end, o.topic) && t.end.hasLost(o.topic) && o.hasLostSinceStart(t.end) {
			in, err := recompute.Inspect(ctx, t.main.broker.Client, recompute.Topic{Name: o.baseline})
			if err != nil {
				return err
			}
			o.gone.raise(in.Expired, "retention has deleted results of production")
		}
	}
	return nil
}

// findDoubts sets [output.doubt], after the run.
func (t *trial) findDoubts() {
	doubt := func(reason string) func(*output, int64) {
		return func(o *output, until int64) { o.doubt.raise(until, reason) }
	}
	if until := t.end.inexactSince(t.from); until > 0 {
		t.spread(recompute.Loss{Expired: until + 1}, t.sources,
			doubt("production has run another version, or has had records that were overtaken, skipped or repeated, until "+recompute.FormatTime(until)))
	}
	for _, g := range t.main.globals {
		if until := g.staleUntil; until > 0 {
			t.spread(recompute.Loss{Replaced: until}, []string{g.topic}, doubt("rows of the global table "+g.topic+" have changed since production looked them up"))
		}
	}
	if reset := t.end.reset; reset != nil && t.from == nil {
		t.doubtReset(reset)
	}
	for _, o := range t.outputs {
		if reason := t.lastingDoubt(o); reason != "" {
			o.doubt = limit{never, reason}
		}
	}
}

// doubtReset finds the results that a recomputation has not replaced, or has computed from less input.
func (t *trial) doubtReset(reset *recompute.Record) {
	var reached int64
	for topic, in := range reset.Inputs {
		if reached = max(reached, in.Time()+1); reset.StartOver {
			t.spread(recompute.Loss{Expired: in.Expired}, []string{topic}, func(o *output, until int64) { o.doubt.raise(until, "production has started over") })
		}
	}
	plan := recompute.NewPlan(t.flow, reset)
	for _, o := range t.outputs {
		until := plan.RowsFrom(o.topic)
		if !o.byKey || slices.ContainsFunc(plan.Results, func(r recompute.Result) bool { return r.Topic == o.topic && !r.IsTable }) {
			o.rewritten, until = rewritten{until, reset.OutputEnds[o.topic]}, reached
		}
		o.doubt.raise(until, "production has older results from before it was reset")
	}
}

// lastingDoubt returns why any row of an output can differ without a change, or "".
func (t *trial) lastingDoubt(o *output) string {
	if !t.isWritten(t.end, o.topic) || len(o.upstream) == 0 { // only one version writes it
		return ""
	}
	x, reasons := t.graph.Index(), []string{t.doubtOfSpan(), t.doubtOfTopics(o)}
	for _, n := range o.upstream {
		if reason := t.doubtOf(x, n, o); reason != "" {
			reasons = append(reasons, label(n)+" "+reason)
		}
	}
	return cmp.Or(reasons...)
}

func (t *trial) isAtLeastOnce() bool {
	return !t.end.rules.Has(saved.Transactions) || t.cfg.DisableTransactions
}

func (t *trial) doubtOfSpan() string {
	from := cmp.Or(t.from, t.end)
	switch {
	case !t.end.Consistent && t.end.isRunning || !from.Consistent && from.isRunning:
		return "a transaction of production may be split; stop it while its offsets are read, or on Weir use the permission that backups have"
	case t.isAtLeastOnce() && (t.end.isRunning || from.isRunning):
		return "production runs at least once, so it has results of records that it has not committed; stop it while its offsets are read"
	case !reflect.DeepEqual(from.reset, t.end.reset):
		return "production was reset between the points"
	case t.end.reset != nil && !t.end.reset.Done:
		return "production was reset, and has not caught up since"
	case t.main.delayed.Load() > 0:
		return "OnError has delayed records that have not come back in production, and so do not in a trial"
	case t.lacksReturns:
		return "records that had failed before the start have come back in production"
	}
	return ""
}

func (t *trial) doubtOfTopics(o *output) string {
	isUnknown := func(topic string) bool { return t.end.Topics[topic].HasGaps && len(t.end.Topics[topic].Configs) == 0 }
	switch {
	case o.before != nil && len(o.before.Spans) != len(o.after.Spans):
		return "the topic has got more partitions between the points"
	case t.hasOtherWriter(o.topic):
		return "another app writes this topic too"
	case !o.byKey && isUnknown(o.topic), o.reads(slices.DeleteFunc(slices.Clone(t.sources), func(topic string) bool { return !isUnknown(topic) })):
		return "compaction has removed records; allow this user DescribeConfigs on the topics"
	}
	for _, topic := range t.sources {
		if isFed, isTimed := t.end.follows(topic); isTimed && isFed != t.hasOtherWriter(topic) && o.reads([]string{topic}) {
			return "either production or the trial does not see the app that writes " + topic + "; allow both to describe its group, or include that in the backup"
		}
	}
	return ""
}

// doubtDifference raises the doubts that depend on how an output differs.
func (t *trial) doubtDifference(ctx context.Context, o *output, found Output) {
	switch {
	case o.doubt.until == never || len(o.upstream) == 0 || !t.isWritten(t.end, o.topic):
	case t.isAtLeastOnce() && found.Changed+found.Added == 0:
		o.doubt.raise(never, "without transactions, the records that only production has may be repeated, or another producer's")
	case o.byKey && found.Changed == 0 && o.has(func(n *graph.Node) bool { return n.KeepsEmpty }):
		o.doubt.raise(never, "an empty group has a row unless a cache has merged the changes that filled and emptied it; remove such rows with DeleteWhen")
	case o.byKey && o.sharedKeys && t.hasMovingKeys(ctx, o.topic):
		o.doubt.raise(never, "its keys are computed from the values of a table, whose cache merges some; use ToStream(streams.EveryVersion())")
	}
}

// hiddenChange returns why an output whose rows are equal may not be so after the deploy, or "". In the output of another app, only the
// watermark makes a record late, and that of a replay stays behind all records.
func (t *trial) hiddenChange(o *output) string {
	isFed := func(topic string) bool { isFed, _ := t.end.follows(topic); return isFed && o.reads([]string{topic}) }
	if slices.ContainsFunc(t.sources, isFed) && o.has(func(n *graph.Node) bool { return n.Recall.Windows || n.Lag != nil }) && !t.hasSameWaits() {
		return "the grace periods may not be production's, and behind another app a replay does not show which records are late"
	}
	return ""
}

func (t *trial) doubtOf(x *graph.Index, n *graph.Node, o *output) string {
	hasStore := func(match func(*graph.Store) bool) bool {
		return slices.ContainsFunc(n.Stores, func(name string) bool { return x.Stores[name] != nil && match(x.Stores[name]) })
	}
	_, punctuates := t.main.punctuating.Load(x.Subtopology[n.Name])
	switch {
	case n.Async:
		return "calls another system, which may give other answers now"
	case n.Custom && punctuates, n.WallClock && o.has(func(n *graph.Node) bool { return len(n.Stores) > 0 }):
		return "follows the wall clock"
	case t.cfg.IdleTime > 0 && hasStore(func(s *graph.Store) bool { return s.TTLMs > 0 }):
		return "has rows that IdleTime expires by the wall clock"
	case t.from != nil && hasStore(func(s *graph.Store) bool { return !s.Logged }):
		return "has a store without a changelog, which starts empty"
	}
	return ""
}

func (t *trial) hasOtherWriter(topic string) bool {
	for group, offsets := range t.end.Groups {
		if w := writerOf(offsets); group != t.cfg.ApplicationID && w != nil && w.Bit(topic) != 0 {
			return true
		}
	}
	return false
}

// hasSameWaits reports whether production is known to have the grace periods of the topology.
func (t *trial) hasSameWaits() bool {
	return t.end.hasCommit(func(m commit.Metadata) bool { return app.HasSameWaits(t.graph, m.Marks[app.BuildMark]) })
}

// dropsByOtherGrace reports whether an output lacks late records, under grace periods that are not production's. That version is changed
// for certain, so no doubt excuses its rows. An app with late records often has overtaken ones too, which put all earlier rows in doubt.
func (t *trial) dropsByOtherGrace(o *output) bool {
	drops := func(n *graph.Node) bool { _, hasDropped := t.main.droppedLate.Load(n.Name); return hasDropped }
	return o.has(drops) && !t.hasSameWaits() && t.end.hasCommit(func(m commit.Metadata) bool { return m.Marks[app.BuildMark] != 0 })
}
