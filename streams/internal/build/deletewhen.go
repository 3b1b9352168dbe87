package build

import (
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// Gone returns the function of the option DeleteWhen for an aggregation with the given store, or nil if the option is not set.
func Gone(st *Step, store graph.Store, aggregate *untyped.Type) func(op.Value) bool {
	if !st.Options.Has(DeleteWhen) {
		return nil
	}
	gone, _ := untyped.Adapted[func(op.Value) bool](st.Options.Gone, aggregate)
	st.Require(gone != nil, "%w: DeleteWhen needs a func(%v) bool that is not nil, and has a %T", ErrOption, aggregate, st.Options.Gone.Typed)
	st.Require(!store.Sliding, "%w: DeleteWhen excludes sliding windows, which are computed from each other; use Filter", ErrOption)
	st.Require(store.Kind != graph.Versioned,
		"%w: DeleteWhen excludes Versioned, where a deletion would hide the updates of older records; use Filter", ErrOption)
	return gone
}
