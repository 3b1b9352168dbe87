package task

import (
	"errors"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/streams/processor"
)

// locate returns err with the DSL call of the operator that it is attributed to. Operators know only their names, so the
// call is looked up once they have failed. The original is not changed, since a processor may return one value many times.
func (t *Task) locate(err error) error {
	cause, ok := errors.AsType[*processor.Error](err)
	if !ok || cause.Call != "" {
		return err
	}
	located := *cause
	if located.Call, located.Pos = t.sub.Call(cause.Operator); located.Call == "" {
		return err
	}
	return &locatedError{text: strings.Replace(err.Error(), cause.Error(), located.Error(), 1), cause: &located, original: err}
}

// locatedError is an error whose [processor.Error] was replaced with one that has the call.
type locatedError struct {
	text     string
	cause    *processor.Error
	original error
}

// Error returns the original text, with the call before the operator's name.
func (e *locatedError) Error() string { return e.text }

// Unwrap returns the replacement first, so that errors.As finds it.
func (e *locatedError) Unwrap() []error { return []error{e.cause, e.original} }

// callAttr returns the log attribute for an operator's call. Handlers omit it if the call is unknown.
func callAttr(call, pos string) slog.Attr {
	if call == "" {
		return slog.Attr{}
	}
	return slog.String("call", call+" at "+pos)
}
