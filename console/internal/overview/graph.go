package overview

import (
	"cmp"
	"slices"
	"strings"
)

const (
	// maxNodes and maxEdges bound a flow, which the browser has to lay out and a person has to read.
	maxNodes, maxEdges = 120, 400
	// maxNeighbors bounds the nodes that one node brings along, so that a reader of all topics does not fill the flow.
	maxNeighbors = 30
)

// graph is the whole flow of a cluster.
type graph struct {
	vertices []*vertex // the most interesting first
	byID     map[string]*vertex
}

type vertex struct {
	Node
	links []*link
	shown bool
}

type link struct {
	Edge
	from, to *vertex
}

// add adds a node unless one has its ID, and returns the one that has.
func (g *graph) add(n Node) *vertex {
	n.ID, n.Health = cmp.Or(n.ID, n.Kind+":"+n.Name), cmp.Or(n.Health, healthy)
	if v := g.byID[n.ID]; v != nil {
		return v
	}
	v := &vertex{Node: n}
	g.vertices, g.byID[n.ID] = append(g.vertices, v), v
	return v
}

// connect adds an edge, unless an end is nil or the edge exists.
func connect(from, to *vertex, rate *float64, lag *int64) {
	if from == nil || to == nil {
		return
	}
	fewer := from.links
	if len(to.links) < len(fewer) {
		fewer = to.links
	}
	if slices.ContainsFunc(fewer, func(l *link) bool { return l.from == from && l.to == to }) {
		return
	}
	l := &link{Edge{From: from.ID, To: to.ID, Rate: rate, Lag: lag, Side: from.isSide() || to.isSide()}, from, to}
	from.links, to.links = append(from.links, l), append(to.links, l)
}

func (v *vertex) isSide() bool { return v.Kind == kindDelay || v.Kind == kindDeadLetters }

// hiddenNeighbors returns the first of the node's neighbors that are not shown yet.
func (v *vertex) hiddenNeighbors() (neighbors []*vertex) {
	for _, l := range v.links {
		other := l.from
		if other == v {
			other = l.to
		}
		if !other.shown && len(neighbors) < maxNeighbors {
			neighbors = append(neighbors, other)
		}
	}
	return neighbors
}

// flow returns as much of the graph as fits: the nodes that match q and what is connected to them, nearest first. Without
// q, it takes the nodes in order, each with its neighbors.
func (g *graph) flow(q string) Flow {
	var shown []*vertex
	show := func(vertices ...*vertex) {
		for _, v := range vertices {
			if !v.shown && len(shown) < maxNodes {
				v.shown, shown = true, append(shown, v)
			}
		}
	}
	q = strings.ToLower(q)
	for _, v := range g.vertices {
		if q == "" && len(shown) < maxNodes && v.Kind != kindTopic {
			show(v)
			show(v.hiddenNeighbors()...)
		} else if q != "" && strings.Contains(strings.ToLower(v.Name), q) {
			show(v)
		}
	}
	if q == "" {
		show(g.vertices...)
		return newFlow(shown, len(g.vertices))
	}
	for i := 0; i < len(shown); i++ { //nolint:intrange // shown grows
		show(shown[i].hiddenNeighbors()...)
	}
	return newFlow(shown, g.reachable(q))
}

// reachable counts the nodes that match q or are connected to one.
func (g *graph) reachable(q string) int {
	seen := map[*vertex]bool{}
	next := slices.DeleteFunc(slices.Clone(g.vertices), func(v *vertex) bool { return !strings.Contains(strings.ToLower(v.Name), q) })
	for len(next) > 0 {
		v := next[len(next)-1]
		if next = next[:len(next)-1]; seen[v] {
			continue
		}
		seen[v] = true
		for _, l := range v.links {
			next = append(next, l.from, l.to)
		}
	}
	return len(seen)
}

// newFlow sorts the nodes and edges, so that the page sees the same graph as long as only figures change.
func newFlow(shown []*vertex, total int) Flow {
	f := Flow{Nodes: []Node{}, Edges: []Edge{}, Omitted: total - len(shown)}
	for _, v := range shown {
		f.Nodes = append(f.Nodes, v.Node)
		for _, l := range v.links {
			if l.from == v && l.to.shown && len(f.Edges) < maxEdges {
				f.Edges = append(f.Edges, l.Edge)
			}
		}
	}
	slices.SortFunc(f.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(f.Edges, func(a, b Edge) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	return f
}
