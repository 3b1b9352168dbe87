package build

import (
	"slices"

	"github.com/weirstream/weir/streams/internal/untyped"
)

// Input is a stream or a table that an operator merges with others in order.
type Input struct {
	Node                 string
	Key, Value           *untyped.Serde
	GivenKey, GivenValue *untyped.Serde // the operator's options for a repartition topic, or nil
	Stays                bool           // it cannot pass one
}

// MustMove returns the indexes of the inputs that have to pass a new repartition topic, preferring the first. A source that reaches an
// operator both directly and through such a topic would otherwise wait for records that it has yet to cause itself. It returns none if
// that cannot be helped, and Finish then warns.
func (b *Builder) MustMove(inputs ...Input) (indexes []int) {
	var nodes, moved []string
	for _, in := range inputs {
		if nodes = append(nodes, in.Node); !in.Stays && IsLossless(b, in.GivenKey, in.Key) && IsLossless(b, in.GivenValue, in.Value) {
			moved = append(moved, in.Node)
		}
	}
	if b.Graph.CanOrder(nodes) || !b.Graph.CanOrder(nodes, moved...) || slices.ContainsFunc(nodes, func(n string) bool { return !b.Graph.CanRepartition(n) }) {
		return nil
	}
	for i, node := range slices.Backward(nodes) {
		if fewer := slices.DeleteFunc(slices.Clone(moved), func(n string) bool { return n == node }); b.Graph.CanOrder(nodes, fewer...) {
			moved = fewer
		} else {
			indexes = append(indexes, i)
		}
	}
	return indexes
}
