package streams

import (
	"errors"
	"slices"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// Builder collects the operators of one topology, like Kafka Streams' StreamsBuilder. It is not safe for concurrent use
// and cannot be reused after Build.
type Builder struct{ inner *build.Builder }

// BuilderOption configures a builder.
type BuilderOption func(*Builder)

// RequireNames makes Build reject generated names for stores and repartition topics. Generated names contain an operator
// index, so adding an operator renames all later stores and topics and orphans their state.
func RequireNames() BuilderOption { return func(b *Builder) { b.inner.RequireNames = true } }

// NewBuilder returns an empty builder.
func NewBuilder(opts ...BuilderOption) *Builder {
	b := &Builder{build.New(newTopologyError)}
	for _, f := range opts {
		f(b)
	}
	return b
}

// usable initializes a zero builder. For a nil one, whose Build fails, it returns a stand-in that takes the operators.
func (b *Builder) usable() *Builder {
	if b == nil {
		return NewBuilder()
	}
	if b.inner == nil {
		b.inner = build.New(newTopologyError)
	}
	return b
}

// Build validates and returns the topology. The error joins one [*TopologyError] for each problem, in call order.
//
// It is an error if a store or a repartition topic would use the default serde, JSON, for a struct that has only unexported fields.
// [Topology.Warnings] names other fields that the default cannot keep. A record that has data in one goes to the error handler.
func (b *Builder) Build() (*Topology, error) {
	if b == nil {
		return nil, errors.New("the builder is nil: create one with NewBuilder")
	}
	g, sources, err := b.usable().inner.Finish()
	if err != nil {
		return nil, err
	}
	return (*Topology)(wiring.NewTopology(g, sources, b.inner.Codecs)), nil
}

// Warnings returns a [*TopologyError] for each problem that does not prevent the topology from running, such as a field that a
// default serde would drop. An app logs them when it starts, and the test driver logs them with [log/slog.Default].
func (t *Topology) Warnings() []error { return slices.Clone(t.impl().Graph().Warnings) }
