package graph

import (
	"slices"
	"strconv"
	"strings"
)

// Describe returns the topology in the text format of Kafka Streams, which visualization tools read. The same nodes
// produce the same bytes, including the order of names.
func (t *Topology) Describe() string {
	var b strings.Builder
	b.WriteString("Topologies:\n ")
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		b.WriteString("  Sub-topology: " + strconv.Itoa(s.ID))
		if s.Global != nil {
			b.WriteString(" for global store (will not generate tasks)")
		}
		b.WriteString("\n")
		for j := range s.Nodes {
			s.Nodes[j].describe(&b)
		}
		if s.Global == nil {
			b.WriteString("\n")
		}
	}
	return b.String()
}

func (n *Node) describe(b *strings.Builder) {
	switch n.Kind {
	case Source:
		topics := "[" + strings.Join(javaOrder(n.Topics), ", ") + "]"
		if n.Pattern != nil {
			topics = n.Pattern.String()
		}
		b.WriteString("    Source: " + n.Name + " (topics: " + topics + ")\n")
	case Processor:
		b.WriteString("    Processor: " + n.Name + " (stores: [" + strings.Join(javaOrder(n.Stores), ", ") + "])\n")
	case Sink:
		b.WriteString("    Sink: " + n.Name + " (topic: " + n.Topics[0] + ")\n")
	}
	if n.Kind != Sink {
		b.WriteString("      --> " + orNone(n.Children) + "\n")
	}
	if n.Kind != Source {
		b.WriteString("      <-- " + orNone(n.Parents) + "\n")
	}
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// order sorts the nodes of a sub-topology, and the parents and children of
// each, into the order in which Kafka Streams prints them.
//
// Kafka Streams compares nodes by subtree size, counting a node once per path, and then by name. It inserts neighbors
// into sorted sets while the sizes are still being summed, in the iteration order of a Java HashMap, and never re-sorts
// them. This function reproduces both effects step by step.
func order(nodes []Node) {
	byName := make(map[string]*Node, len(nodes))
	names := make([]string, len(nodes))
	sizes := make(map[string]int, len(nodes))
	links := make(map[string]*neighbors, len(nodes))
	for i := range nodes {
		n := &nodes[i]
		byName[n.Name], names[i], sizes[n.Name], links[n.Name] = n, n.Name, 1, &neighbors{}
	}
	before := func(a, b string) bool {
		if sizes[a] != sizes[b] {
			return sizes[a] > sizes[b]
		}
		return a < b
	}
	var grow func(name string, by int)
	grow = func(name string, by int) {
		sizes[name] += by
		for _, p := range links[name].parents.names() {
			grow(p, by)
		}
	}
	for _, name := range javaOrder(names) {
		for _, p := range byName[name].Parents {
			links[name].parents.insert(p, before)
			links[p].children.insert(name, before)
			grow(p, sizes[name])
		}
	}
	for i := range nodes {
		nodes[i].Parents, nodes[i].Children = links[nodes[i].Name].parents.names(), links[nodes[i].Name].children.names()
	}
	slices.SortFunc(nodes, func(a, b Node) int {
		if before(a.Name, b.Name) {
			return -1
		}
		return 1
	})
}

type neighbors struct{ parents, children treeSet }

// javaOrder returns names in the iteration order of a Java HashMap into which they were inserted one at a time.
func javaOrder(names []string) []string {
	buckets := 16
	for len(names)*4 > buckets*3 {
		buckets *= 2
	}
	sorted := slices.Clone(names)
	slices.SortStableFunc(sorted, func(a, b string) int { return bucket(a, buckets) - bucket(b, buckets) })
	return sorted
}

// bucket returns the bucket of a string in a Java HashMap: String.hashCode over UTF-16 units, with the high bits folded in.
func bucket(s string, buckets int) int {
	var h uint32
	for _, r := range s {
		if r > 0xffff {
			r -= 0x10000
			h = 31*h + uint32(0xd800+r>>10)
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + uint32(r)
	}
	return int((h ^ h>>16) & uint32(buckets-1))
}
