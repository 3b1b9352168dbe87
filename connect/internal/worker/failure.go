package worker

import (
	"cmp"
	"errors"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/condition"
)

// failure is what the status has from a failure until the task recovers.
type failure struct {
	trace string
	typed *condition.Failure // nil without a plugin.TaskError
}

// describeFailure returns the fields of the [plugin.TaskError] in an error that is already redacted, or nil. Of several, the innermost
// knows most about the cause, and those around it add where it has happened.
func describeFailure(err error, redact func(string) string) *condition.Failure {
	e, ok := errors.AsType[*plugin.TaskError](err)
	if !ok {
		return nil
	}
	f := &condition.Failure{Cause: err.Error()}
	for ; ok; e, ok = errors.AsType[*plugin.TaskError](e.Cause) {
		f.Code, f.Repair = cmp.Or(e.Code, f.Code), cmp.Or(string(e.Repair), f.Repair)
		f.Table, f.Topic, f.Position = cmp.Or(e.Table, f.Table), cmp.Or(f.Topic, e.Topic), cmp.Or(e.Position, f.Position)
		if e.Remedy != "" {
			f.Remedy = redact(e.Remedy)
			f.Cause = strings.Replace(f.Cause, "; "+f.Remedy, "", 1)
		}
	}
	return f
}
