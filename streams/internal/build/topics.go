package build

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// RepartitionNames names a repartition topic and its nodes: a null-key filter, a sink, and the source in the next
// sub-topology.
type RepartitionNames struct{ Topic, Filter, Sink, Source string }

// RepartitionNames returns the topic and node names for repartitioning a stream.
func (b *Builder) RepartitionNames(base string) RepartitionNames {
	r := RepartitionNames{Topic: base + "-repartition"}
	r.Sink, r.Filter, r.Source = b.Generate("KSTREAM-SINK"), b.Generate("KSTREAM-FILTER"), b.Generate("KSTREAM-SOURCE")
	if !generated(base) {
		r.Sink, r.Filter, r.Source = r.Topic+"-sink", r.Topic+"-filter", r.Topic+"-source"
	}
	return r
}

// AddRepartition adds the topic and the nodes that r names, downstream of parent.
func (s *Step) AddRepartition(r RepartitionNames, base, parent string, value reflect.Type) {
	origin := s.origin(r.Topic)
	s.Require(!generated(base) || !origin.Generated || !s.Builder.RequireNames, "%w: the repartition topic needs a name; set one with Named", ErrUnnamed)
	if s.Failed {
		return
	}
	for _, err := range []error{
		s.Builder.Graph.AddRepartition(graph.Repartition{
			Name: r.Topic, Partitions: s.Options.Partitions, Custom: s.Options.Has(PartitionBy), Value: value, Origin: origin,
		}),
		s.Builder.Graph.AddProcessor(r.Filter, parent),
		s.Builder.Graph.AddSink(r.Sink, r.Topic, r.Filter),
		s.Builder.Graph.AddSource(r.Source, r.Topic),
	} {
		if err != nil {
			s.Check(fmt.Errorf("%w: %w", ErrDuplicate, err))
			return
		}
	}
	s.Builder.Graph.SetRole(r.Filter, graph.Stateless)
	s.Builder.Sources[r.Topic] = &wiring.Source{Name: r.Source, Topics: []string{r.Topic}, Internal: true}
}

// generated reports whether a name looks generated. Kafka Streams applies the same test.
func generated(name string) bool {
	const digits = 10
	n := len(name) - digits - 1
	if n < 0 || name[n] != '-' || !strings.HasPrefix(name, "KSTREAM") {
		return false
	}
	return strings.Trim(name[n+1:], "0123456789") == ""
}

// Hop describes a pass through an internal topic: its nodes, its serdes, and an optional partitioner.
type Hop struct {
	Topic, Sink, Source string
	Parents             []string
	Key                 *untyped.Serde
	Value               *untyped.Serde
	Partition           *op.Partitioner
	Placement           *untyped.Serde // chooses the partitions in place of Key, unless it is nil or there is a partitioner
	Row                 reflect.Type   // see [graph.Repartition.Value]
}

// Through sends a flow through an internal topic.
func Through(st *Step, from *wiring.Flow, h Hop) *wiring.Flow {
	if st.Failed {
		return nil
	}
	b := st.Builder
	for _, err := range []error{
		b.Graph.AddRepartition(graph.Repartition{
			Name: h.Topic, Changes: true, Custom: h.Partition != nil && h.Partition.Choose != nil, Value: h.Row, Origin: st.origin(h.Topic),
		}),
		b.Graph.AddSink(h.Sink, h.Topic, h.Parents...),
		b.Graph.AddSource(h.Source, h.Topic),
	} {
		if err != nil {
			st.Check(fmt.Errorf("%w: %w", ErrDuplicate, err))
			return nil
		}
	}
	if h.Partition != nil || !op.OtherPartitions(h.Key, h.Placement) {
		h.Placement = nil
	}
	from.ThenNode(h.Sink, func(a *wiring.Assembly) (op.Next, error) {
		name, by := graph.RepartitionTopic(a.Env.ApplicationID(), h.Topic), h.Partition
		if h.Placement != nil {
			by = &op.Partitioner{Hashed: op.HashedBy(a.Env, h.Placement, name)}
		}
		return op.EqualKeys(a.Env, h.Key.Type, op.Sink(a.Env, h.Sink, name, h.Key, h.Value, by)), nil
	})
	b.Sources[h.Topic] = &wiring.Source{Name: h.Source, Topics: []string{h.Topic}, Internal: true}
	out := &wiring.Flow{Name: h.Source}
	wiring.Feed(b.Sources[h.Topic], out, h.Key, h.Value)
	if h.Placement != nil || h.Partition != nil {
		b.Sources[h.Topic].PlaceBy(h.Placement)
	}
	return out
}

// Partitioner returns the partitioner from the options, or nil if the key decides the partition. params are the types that its function
// must take before the partition count.
func (s *Step) Partitioner(params ...*untyped.Type) *op.Partitioner {
	if !s.Options.Has(PartitionBy) {
		return nil
	}
	choose, ok := untyped.Adapted[op.Chooser](s.Options.Partition, params...)
	var wanted strings.Builder
	for _, t := range params {
		fmt.Fprint(&wanted, t, ", ")
	}
	s.Require(ok, "%T does not choose partitions here, where func(%sint32) int32 does", s.Options.Partition.Typed, &wanted)
	if choose == nil {
		return nil
	}
	return &op.Partitioner{Choose: choose}
}
