package op

import (
	"errors"

	"github.com/weirstream/weir/streams/processor"
)

// ErrLate is the error in the dead letter of a late record.
var ErrLate = errors.New("the record arrived after its grace period")

// Counted returns the flag that the operator of a store sets when the current record counts in it. The store's writes do not tell:
// a count may put them off, and a late record may create a sliding window that it is not in.
func (e *Env) Counted(store string) *bool {
	type key string
	return variable[bool](e, key(store))
}

// WithLate returns process, the operator of a store, such that it passes the records that it drops as late to late. A record that
// is late for some windows and counts in others is not passed.
func WithLate(e *Env, store string, process, late Next) Next {
	counted := e.Counted(store)
	return func(r Record) error {
		drops := e.lateDrops
		*counted = false
		if err := process(r); err != nil || e.lateDrops == drops || *counted {
			return err
		}
		e.Trail().HandleLate()
		return late(r)
	}
}

// DeadLetterLate writes the record that an operator has found late to the dead-letter topic.
func (e *Env) DeadLetterLate(operator string) error {
	return e.DeadLetter(&processor.Error{Operator: operator, Stage: processor.Process, Err: ErrLate})
}
