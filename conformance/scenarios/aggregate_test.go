package scenarios

import (
	"fmt"
	"strconv"

	"github.com/weirstream/weir/streams"
)

// group groups one input of a node. The inputs of a cogroup are named, because their
// repartition topics would otherwise have the same name.
func (b *builder) group(n *node, s stream, input int) *streams.Grouped[string, string] {
	if n.is("by", "value") {
		var name []streams.Option
		if n.op == "cogroup" {
			name = append(name, streams.Named(fmt.Sprint(n.name, input)))
		}
		return streams.GroupBy(s, func(_, v string) string { return n.keyOf(v) }, text(), name...)
	}
	return streams.GroupByKey(s)
}

func counted[K any](t *streams.Table[K, int64]) *streams.Table[K, string] {
	return streams.MapTableValues(t, func(_ K, n int64) string { return strconv.FormatInt(n, 10) })
}

// aggregated builds a count, reduce, aggregate or cogroup of streams, windowed or not.
func (b *builder) aggregated(n *node, s stream) any {
	if n.op == "cogroup" {
		return b.cogrouped(n, s)
	}
	g := b.group(n, s, 0)
	emit := streams.OnWindowUpdate
	if n.is("emit", "close") {
		emit = streams.OnWindowClose
	}
	switch kind, size, _ := n.window(); kind {
	case "":
		switch n.op {
		case "count":
			return counted(g.Count(b.storeOptions(n, rowsOf[int64])...))
		case "reduce":
			return g.Reduce(plus, b.storeOptions(n, rowsOf[string])...)
		}
		return streams.Aggregate(g, zero, add, text(), b.storeOptions(n, rowsOf[string])...)
	case "session":
		w := g.WindowedBySession(streams.Sessions(size).Grace(n.time("grace"))).EmitStrategy(emit)
		switch n.op {
		case "count":
			return counted(w.Count(b.storeOptions(n, sessionsOf[int64])...))
		case "reduce":
			return w.Reduce(plus, b.storeOptions(n, sessionsOf[string])...)
		}
		return streams.AggregateSession(w, zero, add, mergeSessions, text(), b.storeOptions(n, sessionsOf[string])...)
	default:
		w := g.WindowedBy(n.windows()).EmitStrategy(emit)
		switch n.op {
		case "count":
			return counted(w.Count(b.storeOptions(n, windowsOf[int64])...))
		case "reduce":
			return w.Reduce(plus, b.storeOptions(n, windowsOf[string])...)
		}
		return streams.AggregateWindow(w, zero, add, text(), b.storeOptions(n, windowsOf[string])...)
	}
}

// windows returns the windows of a node that are not sessions.
func (n *node) windows() streams.Windows {
	kind, size, advance := n.window()
	switch kind {
	case "tumbling":
		return streams.Tumbling(size).Grace(n.time("grace"))
	case "hopping":
		return streams.Hopping(size, advance).Grace(n.time("grace"))
	default:
		return streams.Sliding(size).Grace(n.time("grace"))
	}
}

func (b *builder) cogrouped(n *node, s stream) any {
	all := streams.Cogroup(b.group(n, s, 0), add)
	for i, in := range n.in[1:] {
		sign := "-*"[i : i+1]
		all = streams.CogroupWith(all, b.group(n, b.nodes[in].(stream), i+1), func(_, v, a string) string { return mix(a, sign, v) })
	}
	switch kind, size, _ := n.window(); kind {
	case "":
		return all.Aggregate(zero, text(), b.storeOptions(n, rowsOf[string])...)
	case "session":
		return all.WindowedBySession(streams.Sessions(size).Grace(n.time("grace"))).Aggregate(zero, mergeSessions, text(), b.storeOptions(n, sessionsOf[string])...)
	default:
		return all.WindowedBy(n.windows()).Aggregate(zero, text(), b.storeOptions(n, windowsOf[string])...)
	}
}

func (b *builder) regrouped(n *node, g *streams.GroupedTable[string, string]) any {
	switch n.arg("agg") {
	case "count":
		return counted(g.Count(b.storeOptions(n, rowsOf[int64])...))
	case "reduce":
		return g.Reduce(plus, minus, b.storeOptions(n, rowsOf[string])...)
	default:
		return streams.AggregateTable(g, zero, add, subtract, text(), b.storeOptions(n, rowsOf[string])...)
	}
}
