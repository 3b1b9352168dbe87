// Package wiring instantiates and connects the operators of a topology, once per task.
//
// The DSL creates a [Source] for each topic and a [Flow] for each node, with functions that instantiate the node's
// children. A task instantiates everything downstream of its sub-topology's sources. An operator that is reachable by
// several paths is instantiated once.
package wiring

import (
	"reflect"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/capability"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/async"
	"github.com/weirstream/weir/streams/internal/op/custom"
	"github.com/weirstream/weir/streams/internal/route"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Flow is the output of one node in the topology.
type Flow struct {
	Name string // node name
	next []child
	// Receive, unless nil, is called with the node's children in a task that may send stored rows through its operators.
	Receive func(a *Assembly, next op.Next)

	IsTable bool // its records are the changes of one
	// WindowStart returns the start of a key's window. It is nil unless the node is a table of windows.
	WindowStart func(*op.Arena, op.Value) int64

	feed *feed // nil unless the node is a source, or follows one

	valuesRead bool // a child reads or forwards values
	tracked    bool // see [Edge.Track]
}

// child is an operator that reads a flow.
type child struct {
	node  string // empty if no fill can pass through it
	build func(*Assembly) (op.Next, error)
}

// Then adds a child operator to the flow. It gets no rows of a fill.
func (f *Flow) Then(build func(*Assembly) (op.Next, error)) { f.ThenNode("", build) }

// ThenNode is Then for a child that gets the rows of a fill if they pass through the given node.
func (f *Flow) ThenNode(node string, build func(*Assembly) (op.Next, error)) {
	f.next, f.valuesRead = append(f.next, child{node, build}), true
}

// ThenIgnoringValues is Then for a child that at most checks whether a value is null.
func (f *Flow) ThenIgnoringValues(build func(*Assembly) (op.Next, error)) {
	f.next = append(f.next, child{build: build})
}

// IgnoresValues reports whether the flow has children, none of which reads or forwards values.
func (f *Flow) IgnoresValues() bool { return len(f.next) > 0 && !f.valuesRead }

// Build instantiates all operators downstream of the node.
func (f *Flow) Build(a *Assembly) (op.Next, error) {
	a.built = append(a.built, f)
	return op.Once(a.Env, f, func() (op.Next, error) {
		next := make([]op.Next, 0, len(f.next))
		for i, c := range f.next {
			n, err := f.followed(a, c)
			if err != nil {
				return nil, err
			}
			if n = explained(a, f.Name, c.node, n); a.ahead.nodes[f.Name] && !a.ahead.nodes[c.node] {
				n = async.Postponed(a.ahead.preparer, n)
			}
			next = append(next, op.Gate(a.Env, f.Name, c.node, f.track(a, i, n)))
		}
		all := op.FanOut(next)
		if f.IsTable {
			all = op.FanOutChanges(next)
		}
		all = op.KeepOutput(a.Env, f.Name, f.WindowStart, counted(a, f.Name, all))
		if a.ahead.children[f.Name] { // a split calls its branches itself
			all = async.Postponed(a.ahead.preparer, all)
		}
		if f.Receive != nil && a.Env.Router() != nil {
			f.Receive(a, all)
		}
		return all, nil
	})
}

// Into returns the function that instantiates an operator whose output is the flow. open gets the operators downstream.
func (f *Flow) Into(open func(a *Assembly, next op.Next) (op.Next, error)) func(*Assembly) (op.Next, error) {
	return func(a *Assembly) (op.Next, error) {
		next, err := f.Build(a)
		if err != nil {
			return nil, err
		}
		return open(a, next)
	}
}

// Connect links two flows through an operator that has the name of the second. See [Flow.Into].
func Connect(from, to *Flow, open func(a *Assembly, next op.Next) (op.Next, error)) {
	from.ThenNode(to.Name, to.Into(open))
}

// Source is a source node: its topics and its downstream flows.
type Source struct {
	Name       string
	Topics     []string       // without the application id
	Pattern    *graph.Pattern // instead of Topics; nil for none
	Internal   bool
	Table      bool // a table reads it, and maybe streams too
	Timestamps Timestamps
	Key        graph.Encoding // set by [Feed]

	placed    []*untyped.Serde // the key serdes of its feeds, unless [Source.PlaceBy] has replaced them
	feeds     []func(*Assembly) (op.SourceFunc, error)
	valueTime func(*Assembly) func(*processor.Message) (int64, error) // instantiates Timestamps.FromValue; nil without it
	snapshots func(*Assembly) func(*processor.Message) (bool, error)  // nil unless its values are change events
}

// Feed connects a source to a flow, with the serdes that deserialize its messages.
func Feed(src *Source, out *Flow, key, value *untyped.Serde) {
	src.Key, src.placed = graph.EncodingOf(key.Typed), append(src.placed, key)
	out.feed = &feed{source: src, Serdes: untyped.Serdes{Key: key, Value: value}, node: out.Name}
	values := func(a *Assembly) *op.Decoder {
		d, _ := op.Once(a.Env, &value, func() (*op.Decoder, error) { return op.NewDecoder(a.Env.Values, value), nil })
		return d
	}
	if timeOf, ok := untyped.Adapted[func(op.Value) time.Time](src.Timestamps.FromValue, value.Type); ok && len(src.feeds) == 0 {
		src.valueTime = func(a *Assembly) func(*processor.Message) (int64, error) {
			return valueTime(src.Name, values(a), timeOf)
		}
	}
	if reflect.PointerTo(value.Type.Reflect).Implements(reflect.TypeFor[capability.Snapshot]()) {
		src.snapshots = func(a *Assembly) func(*processor.Message) (bool, error) {
			return isSnapshot(src.Name, values(a), value.Type)
		}
	}
	src.feeds = append(src.feeds, func(a *Assembly) (op.SourceFunc, error) {
		next, err := out.Build(a)
		if err != nil {
			return nil, err
		}
		if src.Internal {
			next = op.UntagTombstones(a.Env, next)
		}
		keys := op.NewDecoder(a.Env.Values, key.ForKeys())
		// Values that nobody reads are decoded only to find bad records. The application's own topics have none, and any bytes are a string.
		// A value that was decoded for its timestamp must be taken from the decoder, or it could be used for the next message.
		return checkKeys(a, src, key, next, func(next op.Next) op.SourceFunc {
			if !out.valuesRead && src.valueTime == nil && src.snapshots == nil && (src.Internal || value.Typed == any(serde.String())) {
				return op.Source(src.Name, keys, nil, next)
			}
			return op.Source(src.Name, keys, values(a), next)
		}), nil
	})
}

// PreferLastFeed makes the flow that was last passed to [Feed] get each message first.
func (s *Source) PreferLastFeed() {
	last := len(s.feeds) - 1
	s.feeds = slices.Concat(s.feeds[last:], s.feeds[:last])
}

// Assembly is the state of a task that is being instantiated.
type Assembly struct {
	Env        *op.Env
	graph      *graph.Topology
	built      []*Flow                 // by the child that is being instantiated
	edges      map[*Flow][]*route.Edge // to its children
	lifecycles []lifecycle
	counted    map[string]bool // the nodes that have a counter
	ahead      ahead
	keyGroups  map[string]*keyGroup // by source node
}

// lifecycle holds the Init and Close functions of a node's user code.
type lifecycle struct {
	node string
	custom.Lifecycle
}

// AddLifecycle registers the functions that initialize and close a node's user code.
func (a *Assembly) AddLifecycle(node string, l custom.Lifecycle) {
	a.lifecycles = append(a.lifecycles, lifecycle{node, l})
}
