package streams

import (
	"fmt"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/streams/internal/build"
)

// TopologyError is one error in a topology; [Builder.Build] joins all of them.
type TopologyError struct {
	// Op is the name of the operator, given or generated.
	Op string
	// Pos is the file:line of the call that added the operator.
	Pos string
	// Err is the cause.
	Err error
	// Call is the function or method that was called at Pos, such as JoinForeign.
	Call string
}

func newTopologyError(operator, call, pos string, cause error) error {
	return &TopologyError{Op: operator, Pos: pos, Err: cause, Call: call}
}

// Error returns "call at file:line (operator): cause".
func (e *TopologyError) Error() string {
	if e.Call == "" {
		return fmt.Sprintf("%s (%s): %v", e.Op, e.Pos, e.Err)
	}
	return fmt.Sprintf("%s: %v", topology.Label(e.Op, e.Call, e.Pos), e.Err)
}

// Unwrap returns the cause.
func (e *TopologyError) Unwrap() error { return e.Err }

// Causes of a [TopologyError] that can be tested with errors.Is.
var (
	// ErrUnnamed means that a store or a repartition topic has a generated name
	// although the builder requires names.
	ErrUnnamed = build.ErrUnnamed
	// ErrDuplicate means that a name or a topic is already in use.
	ErrDuplicate = build.ErrDuplicate
	// ErrOption means that an option does not apply to the operator.
	ErrOption = build.ErrOption
	// ErrWindow means that a window definition is invalid.
	ErrWindow = build.ErrWindow
	// ErrEmpty means that the topology has no source.
	ErrEmpty = build.ErrEmpty
)
