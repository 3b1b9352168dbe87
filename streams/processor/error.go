package processor

import (
	"errors"
	"fmt"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
)

// ErrStop marks a fatal error. An error that wraps it stops the application without calling the error handler.
var ErrStop = errors.New("cannot continue")

// Stage identifies what a task was doing when a record failed.
type Stage int

// Processing stages.
const (
	// Deserialize is decoding a consumed message or extracting its timestamp.
	Deserialize Stage = iota
	// Process is running an operator, including user functions and store access.
	Process
	// Serialize is encoding an output record.
	Serialize
	// Produce is sending an output record, which the broker rejected.
	Produce
)

// String returns the name of the stage.
func (s Stage) String() string {
	switch s {
	case Deserialize:
		return "deserialize"
	case Process:
		return "process"
	case Serialize:
		return "serialize"
	case Produce:
		return "produce"
	default:
		return fmt.Sprintf("stage(%d)", int(s))
	}
}

// Error is the failure of one record at one operator.
type Error struct {
	Operator string // name of the node in the topology
	Stage    Stage
	Err      error
	Stack    []byte // stack trace of a panic; nil otherwise

	// Call and Pos are the DSL call that added the operator, such as JoinForeign, and its file:line. They are set in the
	// errors that an error handler, an app or the test driver reports, but not yet in those that Forward returns.
	Call, Pos string
}

// Error returns the operator, the stage and the cause on one line, as in
// "Map at main.go:78 (KSTREAM-MAP-0000000001): process: panic: no price".
func (e *Error) Error() string {
	return topology.Label(e.Operator, e.Call, e.Pos) + ": " + e.Stage.String() + ": " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }
