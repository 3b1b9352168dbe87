package fill

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/streams/internal/graph"
)

// StorePrefix precedes the store of an aggregation in a list of tables or calls.
const StorePrefix = "store "

func isJoin(n *graph.Node) bool {
	return n.Role == graph.Resolution || n.Role == graph.Derivation && len(n.Parents) > 1
}

func isAggregation(n *graph.Node) bool { return n.Role == graph.NoRole && n.Rows != "" }

// Selection returns the calls that decide what the rows at a node are, sorted. If tables are joined, a last element lists them.
func (fs *Feeds) Selection(n *graph.Node) (calls []string) {
	if n.Kind == graph.Sink && fs.Nodes[n.Parents[0]].Role == graph.Subscription { // the results also depend on the right table
		n = fs.resolution(n)
	}
	joined := false
	fs.Walk(n.Name, fs.Upstream, func(up *graph.Node) bool {
		joined = joined || isJoin(up)
		switch {
		case isJoin(up), up.Role == graph.Derivation && up.KeepsKeys && !up.KeepsRows:
			calls = append(calls, up.Function)
		case isAggregation(up): // an aggregation that gets another store starts over
			if calls = append(calls, StorePrefix+up.Rows); fs.Stores[up.Rows].Held {
				calls = append(calls, "OnWindowClose")
			}
		}
		return true
	})
	if slices.Sort(calls); joined {
		calls = append(calls, "of "+strings.Join(fs.tables(n, false, map[string]bool{}), ", "))
	}
	return calls
}

// resolution returns the node that joins the responses to the subscriptions of a sink.
func (fs *Feeds) resolution(sink *graph.Node) (found *graph.Node) {
	fs.Walk(sink.Name, fs.Downstream, func(n *graph.Node) bool {
		if found == nil && n.Role == graph.Resolution {
			found = n
		}
		return found == nil
	})
	return found
}

// KeySources returns the source topics and aggregations that the keys at a node come from.
func (fs *Feeds) KeySources(n *graph.Node) []string { return fs.tables(n, true, map[string]bool{}) }

// tables returns the source topics and aggregations upstream of a node, in the order of the joins' arguments. With keysOnly, it
// leaves out those that a join only looks up.
func (fs *Feeds) tables(n *graph.Node, keysOnly bool, seen map[string]bool) (names []string) {
	if seen[n.Name] {
		return nil
	}
	seen[n.Name] = true
	inputs := fs.Upstream(n)
	switch {
	case isAggregation(n):
		return []string{StorePrefix + n.Rows}
	case n.Pattern != nil:
		return []string{n.Pattern.String()}
	case n.Kind == graph.Source && len(inputs) == 0:
		return n.Topics[:1]
	case keysOnly && n.Role == graph.Matching:
		return nil
	case keysOnly && n.Role == graph.Resolution:
		inputs = []string{fs.subscriptionSink(n)}
	}
	for _, name := range inputs {
		names = append(names, fs.tables(fs.Nodes[name], keysOnly, seen)...)
	}
	return names
}

// Retracts reports whether a fill of an output sends a tombstone for each row of a root that has no result. Behind an internal
// topic, the rows are ordinary changes, and an operator that knows a row to be new sends nothing for it.
func (fs *Feeds) Retracts(f *Feed, r *Root) bool {
	retracts := !r.Lost && f.owns != ""
	if r.Arrival != "" {
		fs.Walk(f.Node.Name, func(n *graph.Node) []string { return n.Parents }, func(n *graph.Node) bool {
			if n.Name == r.Arrival {
				return false
			}
			retracts = retracts && !isJoin(n) && n.Rows == ""
			return true
		})
	}
	return retracts
}

// sharesTopic computes [Feed.SharesTopic].
func (fs *Feeds) sharesTopic(f *Feed) (shared bool) {
	for _, n := range fs.Nodes {
		shared = shared || n != f.Node && n.Kind == graph.Sink && slices.Equal(n.Topics, f.Node.Topics)
	}
	fs.Walk(f.Node.Name, func(n *graph.Node) []string { return n.Parents }, func(n *graph.Node) bool {
		isStream := n.Kind == graph.Sink || n.Role == graph.Stateless
		shared = shared || isStream && len(n.Parents) > 1
		return isStream
	})
	return shared
}
