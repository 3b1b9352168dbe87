package build

import "github.com/weirstream/weir/streams/internal/graph"

// Gone returns the function of the option DeleteWhen for an aggregation with the given store, or nil if the option is not set.
func Gone[A any](st *Step, store graph.Store) func(A) bool {
	if !st.Options.Has(DeleteWhen) {
		return nil
	}
	gone, _ := st.Options.Gone.(func(A) bool)
	st.Require(gone != nil, "%w: DeleteWhen needs a %T that is not nil, and has a %T", ErrOption, gone, st.Options.Gone)
	st.Require(!store.Sliding, "%w: DeleteWhen excludes sliding windows, which are computed from each other; use Filter", ErrOption)
	st.Require(store.Kind != graph.Versioned,
		"%w: DeleteWhen excludes Versioned, where a deletion would hide the updates of older records; use Filter", ErrOption)
	return gone
}
