package build

import (
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// CombinedSuffix follows the name of a store in that of the topic for its partial aggregates.
const CombinedSuffix = "-combined"

// Merger returns the function that merges the partial aggregates of a step, or nil if it has no Combine option. own is the function
// that the aggregation has by itself, and may be nil. excluded are the options that need to see each record.
func Merger(st *Step, key, aggregate *untyped.Type, own op.Func3, excluded Setting) op.Func3 {
	if !st.Combines(excluded) {
		return nil
	}
	if own != nil {
		st.Require(st.Options.Merge.Typed == nil, "%w: CombineWith is for Aggregate, AggregateWindow and AggregateTable; use Combine", ErrOption)
		return own
	}
	if st.Failed { // own is also missing if the user's function is nil
		return nil
	}
	merge, _ := untyped.Adapted[op.Func3](st.Options.Merge, key, aggregate)
	st.Require(merge != nil, "%w: to combine these aggregates, pass CombineWith a func(%v, %v, %[3]v) %[3]v that is not nil", ErrOption, key, aggregate)
	return merge
}

// Combines reports whether a step has a Combine option, and fails it if it also has one of the excluded ones.
func (s *Step) Combines(excluded Setting) bool {
	if !s.Options.Has(Combine) {
		return false
	}
	s.Require(!s.Options.Has(excluded), "%w: Combine excludes %s, which needs each record on its own", ErrOption, s.Options.Set&excluded)
	return true
}
