package wiring

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/route"
)

// followed instantiates a child of a flow, so that the task's trail follows the records that it gets. See package route.
//
// The operators that run ahead of time for an asynchronous one are not followed. They have no state, and a return passes them all again.
func (f *Flow) followed(a *Assembly, c child) (op.Next, error) {
	trail := a.Env.Trail()
	if trail == nil {
		return c.kept(a)
	}
	outer := a.built
	a.built = nil
	next, err := c.kept(a)
	edge, nodes := new(route.Edge), []string{c.node}
	for _, below := range a.built {
		edge.Below, nodes = append(edge.Below, a.edges[below]...), append(nodes, below.Name)
	}
	a.built, a.edges[f] = outer, append(a.edges[f], edge)
	if err != nil || a.ahead.nodes[c.node] {
		return next, err
	}
	if edge.Kind = "branch"; len(f.next) == 1 {
		edge.Kind = a.graph.FunctionOf(f.Name)
	}
	edge.Kind += " to " + strings.Join(a.graph.OutputsBehind(slices.Compact(nodes)...), ",")
	trail.Add(edge)
	return op.Followed(a.Env, edge, next), nil
}

// kept instantiates a child without the records that a reset leaves alone.
func (c child) kept(a *Assembly) (op.Next, error) {
	next, err := c.build(a)
	return op.KeepInput(a.Env, c.node, next), err
}

// Marked returns next behind a branch that does nothing. A record that fails behind the flow has completed that branch, so every run takes it
// as far as the flow's operator, which can then reserve its place. See [route.Trail.OnCut].
func (f *Flow) Marked(a *Assembly, next op.Next) op.Next {
	trail := a.Env.Trail()
	if trail == nil {
		return next
	}
	edge := &route.Edge{Kind: a.graph.FunctionOf(f.Name)}
	a.edges[f] = append(a.edges[f], edge)
	trail.Add(edge)
	return op.FanOut([]op.Next{op.Followed(a.Env, edge, func(op.Record) error { return nil }), next})
}
