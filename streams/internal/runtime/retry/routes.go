package retry

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/graph"
)

// findRoutes names the repartition topics. A name is part of stored IDs, so a topic keeps the one that it has in the log: that of the topic
// with the same outputs, since an added filter renames topics, or else its own if only some of its outputs have changed.
func findRoutes(app string, g *graph.Topology, logged []retrylog.Route) (routes []retrylog.Route) {
	var writers []*graph.Node
	names := map[*graph.Node]string{}
	for s := range g.Subtopologies {
		sub := &g.Subtopologies[s]
		for i := range sub.Nodes {
			if n := &sub.Nodes[i]; n.Kind == graph.Sink && slices.Contains(sub.RepartitionSinks, n.Topics[0]) {
				r := retrylog.Route{Topic: graph.RepartitionTopic(app, n.Topics[0]), Outputs: g.OutputsBehind(n.Name)}
				r.Name = routeName(&r, logged)
				routes, writers, names[n] = append(routes, r), append(writers, n), r.Name
			}
		}
	}
	index := g.Index()
	for i, n := range writers {
		routes[i].Paths = findPaths(index, n, names, nil)
	}
	return routes
}

func routeName(r *retrylog.Route, logged []retrylog.Route) string {
	name, found := strings.Join(r.Outputs, ","), false
	for _, old := range logged {
		isSame := slices.Equal(old.Outputs, r.Outputs)
		isOwn := old.Topic == r.Topic && sharesAny(old.Outputs, r.Outputs)
		if isSame && isOwn {
			return old.Name
		} else if isSame || isOwn && !found {
			name, found = old.Name, true
		}
	}
	return name
}

func sharesAny(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// findPaths returns [retrylog.Route.Paths] for the topic of a writer. later has the writers that follow it.
func findPaths(x *graph.Index, writer *graph.Node, names map[*graph.Node]string, later []*graph.Node) (paths []string) {
	x.Walk(writer.Name, x.Upstream, func(n *graph.Node) bool {
		switch {
		case n != writer && x.IsRepartitionSink(n):
			if !slices.Contains(later, n) {
				for _, before := range findPaths(x, n, names, append(later, writer)) {
					paths = append(paths, before+" "+names[writer])
				}
			}
			return false
		case len(x.Upstream(n)) == 0:
			paths = append(paths, names[writer])
		}
		return true
	})
	slices.Sort(paths)
	return slices.Compact(paths)
}

// Unfindable returns the records that a recomputation must leave to their returns, or out, and that a topology would not find. Their
// tickets are in the order of the log.
func (b *Book) Unfindable(app string, g *graph.Topology) (tickets []retrylog.Ticket) {
	routes, outputs := findRoutes(app, g, b.lastRoutes()), g.Sinks()
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, f := range slices.SortedFunc(maps.Values(b.records), compareReturns) {
		if r := f.route(); r != nil && f.isHeld() && f.ticket.Timestamp >= b.from && sharesAny(r.Outputs, outputs) && !f.isFoundIn(r, routes) {
			tickets = append(tickets, f.ticket)
		}
	}
	return tickets
}

// route returns that of the record's repartition topic, or nil.
func (f *failed) route() *retrylog.Route {
	if at := slices.IndexFunc(f.routes, func(r retrylog.Route) bool { return r.Topic == f.ticket.Topic }); at >= 0 {
		return &f.routes[at]
	}
	return nil
}

// isFoundIn reports whether the record of an old route has its ID in one of some new ones. An edit also needs the same operators before it,
// and a repartition that was added on its way could be taken for its own.
func (f *failed) isFoundIn(old *retrylog.Route, routes []retrylog.Route) bool {
	namesakes := func(all []retrylog.Route) int {
		return len(slices.DeleteFunc(slices.Clone(all), func(r retrylog.Route) bool { return r.Name != old.Name }))
	}
	return slices.ContainsFunc(routes, func(r retrylog.Route) bool {
		isGone := func(path string) bool { return !slices.Contains(r.Paths, path) }
		return !slices.ContainsFunc(old.Paths, isGone) && (!f.edited || namesakes(routes) == namesakes(f.routes))
	})
}
