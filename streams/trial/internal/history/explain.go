package history

import (
	"maps"
	"slices"

	"github.com/tidwall/btree"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
)

// Step is an event that people care about. Through includes the nodes of the events that were left out before it.
type Step struct {
	*Event
	Cause    host.Cause
	From     []int // indexes of earlier steps
	IsOpaque bool  // its key and value are in an operator's own format
}

// Explain returns the steps that have led to some events, causes first. If that takes more than limit events, it has only the latest.
func (j *Journal) Explain(results []host.Cause, limit int) (steps []Step, isWhole bool, _ error) {
	var wanted btree.Set[host.Cause]
	for _, c := range results {
		wanted.Insert(c)
	}
	events := map[host.Cause]*Event{}
	for len(events) < limit && wanted.Len() > 0 {
		c, _ := wanted.PopMax()
		e, err := j.read(c)
		if err != nil {
			return nil, false, err
		}
		for _, cause := range e.Causes {
			wanted.Insert(cause)
		}
		events[c] = e
	}
	x := explanation{Journal: j, links: map[host.Cause]link{}, inputs: map[position]int{}}
	for _, c := range slices.Sorted(maps.Keys(events)) {
		x.add(c, events[c])
	}
	return x.steps, wanted.Len() == 0, nil
}

type explanation struct {
	*Journal
	steps  []Step
	links  map[host.Cause]link
	inputs map[position]int // a retry reads a record again
}

type position struct {
	topic     string
	partition int32
	offset    int64
}

// link leads from an event to the step that stands for it.
type link struct {
	step    int
	through []string
}

func (x *explanation) add(c host.Cause, e *Event) {
	s, through := Step{Event: e, Cause: c, IsOpaque: x.isOpaque(e)}, e.Through
	e.Through = nil
	for i, cause := range e.Causes {
		if l, ok := x.links[cause]; ok && !slices.Contains(s.From, l.step) {
			if s.From = append(s.From, l.step); i == 0 {
				e.Through = slices.Clone(l.through)
			}
		}
	}
	e.Through = append(e.Through, through...)
	at := position{e.Topic, e.Partition, e.Offset}
	switch known, isRepeated := x.inputs[at]; {
	case e.Kind == Input && isRepeated:
		x.links[c] = link{step: known}
		return
	case e.Kind == Input:
		x.inputs[at] = len(x.steps)
	case len(s.From) == 1 && (s.IsOpaque || x.isTableInput(e)): // it only passes its cause on
		x.links[c] = link{s.From[0], append(e.Through, e.Node)}
		return
	}
	slices.Sort(s.From)
	x.links[c], x.steps = link{step: len(x.steps)}, append(x.steps, s)
}

func (x *explanation) isTableInput(e *Event) bool {
	n := x.index.Nodes[e.Node]
	return e.Kind == Write && n != nil && n.Role == graph.TableInput
}

func (x *explanation) isOpaque(e *Event) bool {
	switch e.Kind {
	case Write, Restored:
		s, n := x.index.Stores[e.Topic], x.index.Nodes[e.Node]
		if n != nil && n.Custom {
			return s.Content != ""
		}
		return s.Content != "" || s.RetainDuplicates && e.Kind == Write || n == nil || n.Suppresses() || !s.RetainDuplicates && !x.hasRows(s.Name)
	case Send:
		return x.isRepartition(e.Topic)
	default:
		return e.Kind == Join || e.Kind == InFlight
	}
}

// hasRows reports whether a store has the rows of a table.
func (x *explanation) hasRows(store string) bool {
	for _, n := range x.index.Nodes {
		if n.Rows == store {
			return true
		}
	}
	return false
}
