package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/window"
)

// TopologyError is one error in a topology; [Builder.Build] joins all of them. Op is the operator name, Pos is the
// file:line of the call that added the operator, and Err is the cause, which Unwrap returns. Error reports
// all three.
type TopologyError = build.TopologyError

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
	ErrWindow = window.ErrWindow
	// ErrEmpty means that the topology has no source.
	ErrEmpty = build.ErrEmpty
)
