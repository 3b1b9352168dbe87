package streams

import (
	"fmt"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/processor"
)

// Topology is a validated graph of operators, ready to run. It is immutable and safe for concurrent use.
type Topology struct {
	graph   *graph.Topology
	sources map[string]*wiring.Source // by node
	codecs  map[string]untyped.Serdes // by store
}

// Describe returns the topology in the text format of Kafka Streams, without
// the application id in the names of internal topics.
func (t *Topology) Describe() string { return t.graph.Describe() }

// DescribeCalls returns the topology as text for people. It names each node by the call that added it, as in
// "Filter at main.go:78 (KSTREAM-FILTER-0000000001)", and lists its topics, stores and successors. The format may change; to
// compare topologies, use [Topology.Describe] or [Topology.Snapshot], which have no line numbers.
func (t *Topology) DescribeCalls() string { return t.graph.DescribeCalls() }

// Graph returns the topology's graph.
//
// Deprecated: It is exported only for the runtime. Use [Topology.Describe] or [Topology.Snapshot].
func (t *Topology) Graph() *graph.Topology { return t.graph }

// NewTask instantiates the operators of a sub-topology and initializes its custom processors. If one fails to initialize,
// those that were already initialized are closed.
//
// Deprecated: It is exported only for the runtime. Run a topology with [NewApp] or package streamstest.
func (t *Topology) NewTask(sub int, h processor.Host) (processor.Task, error) {
	if sub < 0 || sub >= len(t.graph.Subtopologies) {
		return nil, fmt.Errorf("no sub-topology %d", sub)
	}
	return wiring.NewTask(&t.graph.Subtopologies[sub], t.sources, h)
}

// Short names for the building blocks in package wiring.
type (
	flow     = wiring.Flow
	assembly = wiring.Assembly
)
