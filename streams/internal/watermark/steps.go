package watermark

import (
	"slices"

	"github.com/weirstream/weir/streams/internal/graph"
)

// A result that is due at a time comes before the records of that time, and after all earlier ones. The gate of its operator therefore
// follows the order of the task's records instead of lagging behind it, and the task advances such gates in steps, from one due time to the next.
//
// That needs a watermark which is the order's own time. Behind a repartition topic that gets results which were held back, it is lower by an
// amount that only the writers know. Such a gate does not step, and its results have the position that the task has reached.
// The same holds behind another application, which is known only at run time; see [Gate.isFed].

// Results describes the due results of an operator.
type Results struct {
	Operator string
	Next     func() int64 // returns a time before which none is due, or Max

	Timers bool // the operator follows the time of its sources, whatever timestamps its own records have
	Always bool // the operator itself sees whether they come before a record
	// Final is set for the results of closing windows. All records of the sources close them, also those that do not reach the operator.
	// Otherwise the last windows behind a filter would close in some tasks and stay open in others.
	Final bool
	// Batched is set if finding them takes a scan. They are then emitted some time after their turn, and only their positions are exact.
	Batched bool
}

// stepping is the state of a gate that steps.
type stepping struct {
	Results

	node    *node
	sorted  bool // the results go to a repartition topic that is sorted
	follows bool // time advances with the records of other tasks
	// declined is a due time at which the operator has emitted nothing, as with rows that are ahead of all its records. Nothing waits for that.
	declined int64
}

// Step makes the gate emit the results of its operator in order, if anything can see that.
func (g *Gate) Step(r Results) {
	t := g.timeline
	if t.plan == nil {
		return
	}
	n := t.plan.nodes[r.Operator]
	g.final = r.Final
	sources := sourcesOf(g.nodes)
	ordered := len(sources) > 0 && !slices.ContainsFunc(sources, func(s *source) bool {
		return !s.needed || s.delayed || !s.ordered() || s.node.Order.Group != sources[0].node.Order.Group
	})
	// A processor may give its records the timestamps of another clock, which the time of the sources would make late.
	if !ordered || !r.Always && !n.Order.Read || !r.Timers && slices.ContainsFunc(g.nodes, t.plan.hasProcessorBefore) {
		return
	}
	sorted := t.plan.feedsSorter(n)
	g.steps = &stepping{Results: r, node: n, declined: Max, sorted: sorted, follows: sorted || slices.ContainsFunc(sources, (*source).isRepartition)}
	t.stepping = append(t.stepping, g)
}

// isFed reports whether another application writes a source upstream. Its tasks interleave and may hold results back, so the position of a
// record says nothing about those that are yet to come. Only the frontiers do.
func (g *Gate) isFed() bool {
	return slices.ContainsFunc(g.inputs, func(in *Input) bool { return in.fed || in.fedUpstream })
}

// passed returns the time that the order has shown an input to be complete up to, or None.
func (g *Gate) passed(in *Input) int64 {
	if g.steps == nil || g.isFed() {
		return None
	}
	return in.passed
}

// Place is where the results of an operator that are due at one time belong.
type Place struct {
	Group   int
	Due     int64
	Rank    int // of the operator; those upstream come first
	Batched bool
}

// Place returns the place of a result that is due at a time. ok is false if no reader sorts it.
func (g *Gate) Place(due int64) (p Place, ok bool) {
	s := g.steps
	if s == nil || !s.sorted || len(g.inputs) == 0 || g.isFed() {
		return p, false
	}
	return Place{Group: g.inputs[0].source.node.Order.Group, Due: due, Rank: s.node.rank, Batched: s.Batched}, true
}

// HasSteps reports whether a gate steps. t may be nil.
func (t *Timeline) HasSteps() bool { return t != nil && len(t.stepping) > 0 }

// BeginStep finds the earliest results that are due, and reports whether there are any. Until EndStep, no gate advances beyond them.
func (t *Timeline) BeginStep() bool {
	var first *Gate
	at := Max
	t.inSteps = true
	for _, g := range t.stepping {
		s := g.steps
		if s.Batched || len(g.inputs) == 0 {
			continue
		}
		due := s.due()
		if due != Max && (due < at || due == at && s.node.rank < first.steps.node.rank) && due <= g.Floor() && due <= g.Allow(due) {
			first, at = g, due
		}
	}
	t.step, t.stepAt, t.inSteps = first, at, first != nil
	return t.inSteps
}

// EndStep ends what BeginStep has begun. left is what the operators have yet to emit.
func (t *Timeline) EndStep(left Due) {
	if s := t.step.steps; left == NotDue && s.Next() == t.stepAt {
		s.declined = t.stepAt
	}
	t.step, t.inSteps = nil, false
}

// due returns the time of the next step, or Max.
func (s *stepping) due() int64 {
	if at := s.Next(); at != s.declined {
		return at
	}
	return Max
}

// InStep reports whether the gate's results are the ones that are due now.
func (g *Gate) InStep() bool { return g.timeline.step == g }

// stepLimit returns how far the order lets a gate advance.
func (g *Gate) stepLimit() int64 {
	switch t := g.timeline; {
	case g.steps == nil || t.step == nil:
		return Max
	case t.step == g:
		return t.stepAt
	default:
		return t.stepAt - 1
	}
}

// orderTime returns the time that the sources of a stepping gate have reached, or None.
func (g *Gate) orderTime() int64 {
	at := None
	for i := 0; g.steps != nil && i < len(g.inputs); i++ {
		in := g.inputs[i]
		if at = max(at, in.next); !in.interleaved() {
			at = max(at, in.Time())
		}
		if g.steps.follows && in.frontier.bounds != nil {
			at = max(at, in.frontier.bounds[g.scope].top)
		}
	}
	// The other sources of its group make results due, but move its time no further. If its own are silent and further behind than a live
	// producer is waited for, they may go on from there: a table of today must not close last year's windows.
	for _, in := range g.inputs {
		if passed := g.passed(in); g.timeline.inSteps && (in.waits || in.ends || passed-maxHold.Milliseconds() <= at) {
			at = max(at, passed)
		}
	}
	return at
}

// Next states the order time of the record that the task processes next.
func (in *Input) Next(at int64) { in.next = max(in.next, at) }

// Order states that the task merges the input in order, and processes a record of a time next. Unless passed is None, no partition upstream
// is behind that time. waits is set if the input has a record that is not processed yet.
func (in *Input) Order(at, passed int64, waits bool) {
	in.reached, in.passed, in.waits = at, passed, waits
}

// Reached states that no input of the task's group has a record before a time.
func (in *Input) Reached(at int64) { in.reached = at }

// OrderLimit returns the order time before which the task has fetched all records.
func (in *Input) OrderLimit() int64 { return max(in.arrived.Time, in.floor(in.scope)) }

// NextDue returns [Order.Due].
func (in *Input) NextDue() int64 {
	at := Max
	for _, g := range in.timeline.stepping {
		if !g.steps.follows || !slices.Contains(g.inputs, in) || g.isFed() {
			continue
		}
		if due := g.steps.due(); due <= lowest(g.holds) { // otherwise they follow the results of an operator before it
			at = min(at, due)
		}
	}
	return at
}

// hasProcessorBefore reports whether the records of a node have passed a processor of the user's, in any task.
func (p *Plan) hasProcessorBefore(n *node) bool {
	return p.isAfter(n, func(before *node) bool { return before.Custom })
}

// isAfter reports whether a node upstream of n, in any task, passes a test.
func (p *Plan) isAfter(n *node, test func(*node) bool) bool {
	for name := range n.ancestors {
		if test(p.nodes[name]) {
			return true
		}
	}
	return slices.ContainsFunc(n.sources, func(s *source) bool {
		return slices.ContainsFunc(s.writers, func(w *node) bool { return p.isAfter(w, test) })
	})
}

// feedsSorter reports whether the output of a node goes to a repartition topic that is sorted.
func (p *Plan) feedsSorter(n *node) bool {
	return slices.ContainsFunc(p.sources, func(s *source) bool { return s.ordered() && isUpstream(&Hold{node: n.Name}, s.writers) })
}

// delays reports whether the node emits records some time after their timestamps.
func (n *node) delays() bool {
	return n.Suppresses() || slices.ContainsFunc(n.Stores, func(name string) bool {
		s, _ := n.sub.Store(name)
		return s.Held || s.HasGrace || s.Keys.Layout == graph.UnmatchedKeys || s.Keys.Layout == graph.DelayedKeys
	})
}
