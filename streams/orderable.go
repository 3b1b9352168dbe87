package streams

import (
	"fmt"
	"slices"

	"github.com/weirstream/weir/streams/internal/build"
)

// inOrder returns the inputs of an operator that sees order, each through a new repartition topic if one task could not merge it otherwise.
func inOrder(st *build.Step, name string, inputs ...*stream) []*stream {
	if st.Failed || slices.ContainsFunc(inputs, (*stream).failed) {
		return inputs
	}
	var sides []build.Input
	for _, s := range inputs {
		sides = append(sides, build.Input{Node: s.out.Name, Key: s.key, Value: s.value})
	}
	for _, i := range st.Builder.MustMove(sides...) {
		s, plain := inputs[i], &build.Step{Builder: st.Builder, Name: st.Name, Options: &build.Options{}} // the operator's options describe its result
		moved := s.withSerdes(plain)
		moved.keepsNullKeys = true
		st.Builder.KeepingNames(func() { inputs[i] = repartitionTo(plain, moved, fmt.Sprint(name, "-ordered-", i), s.placement()) })
		st.Failed = st.Failed || plain.Failed
	}
	return inputs
}
