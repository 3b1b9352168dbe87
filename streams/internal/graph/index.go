package graph

import "slices"

// Index looks up the nodes and stores of all sub-topologies.
type Index struct {
	Nodes            map[string]*Node
	Subtopology      map[string]int    // by node
	Stores           map[string]*Store // by name
	Writers, Readers map[string]string // the sink and the source of each repartition topic
}

// Index returns the index of t.
func (t *Topology) Index() *Index {
	x := &Index{map[string]*Node{}, map[string]int{}, map[string]*Store{}, map[string]string{}, map[string]string{}}
	for i := range t.Subtopologies {
		sub := &t.Subtopologies[i]
		for j := range sub.Stores {
			x.Stores[sub.Stores[j].Name] = &sub.Stores[j]
		}
		for j := range sub.Nodes {
			n := &sub.Nodes[j]
			x.Nodes[n.Name], x.Subtopology[n.Name] = n, i
			switch {
			case len(n.Topics) != 1:
			case n.Kind == Sink && slices.Contains(sub.RepartitionSinks, n.Topics[0]):
				x.Writers[n.Topics[0]] = n.Name
			case n.Kind == Source && !slices.Contains(sub.Sources, n.Topics[0]):
				x.Readers[n.Topics[0]] = n.Name
			}
		}
	}
	return x
}

// Upstream returns the nodes that send records to n: its parents, or the writer of its repartition topic.
func (x *Index) Upstream(n *Node) []string {
	if n.Kind == Source && len(n.Topics) == 1 && x.Writers[n.Topics[0]] != "" {
		return []string{x.Writers[n.Topics[0]]}
	}
	return n.Parents
}

// Downstream returns the nodes that get records from n: its children, or the reader of its repartition topic.
func (x *Index) Downstream(n *Node) []string {
	if x.IsRepartitionSink(n) {
		return []string{x.Readers[n.Topics[0]]}
	}
	return n.Children
}

// IsRepartitionSink reports whether n writes a repartition topic.
func (x *Index) IsRepartitionSink(n *Node) bool {
	return n.Kind == Sink && x.Writers[n.Topics[0]] == n.Name
}

// Walk calls visit once for the node from, and for each node that next returns for a node at which visit has returned true.
func (x *Index) Walk(from string, next func(*Node) []string, visit func(*Node) bool) {
	seen := map[string]bool{}
	var walk func(name string)
	walk = func(name string) {
		if n := x.Nodes[name]; n != nil && !seen[name] {
			if seen[name] = true; visit(n) {
				for _, other := range next(n) {
					walk(other)
				}
			}
		}
	}
	walk(from)
}
