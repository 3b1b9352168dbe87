package op

import (
	"errors"

	"github.com/weirstream/weir/streams/processor"
)

// ErrLate is the error in the dead letter of a late record.
var ErrLate = errors.New("the record arrived after its grace period")

// WithLate returns process, the operator of a store, such that it passes the records that it drops as late to late. A record that
// is late for some windows and counts in others is not passed.
func WithLate(e *Env, store string, process, late Next) (Next, error) {
	raw, err := e.Store(store)
	if err != nil {
		return nil, err
	}
	rows := raw.(interface{ Changes() uint64 }) //nolint:errcheck // statestore has one implementation
	return func(r Record) error {
		drops, changes := e.lateDrops, rows.Changes()
		if err := process(r); err != nil || e.lateDrops == drops || rows.Changes() != changes {
			return err
		}
		e.Trail().HandleLate()
		return late(r)
	}, nil
}

// DeadLetterLate writes the record that an operator has found late to the dead-letter topic.
func (e *Env) DeadLetterLate(operator string) error {
	return e.DeadLetter(&processor.Error{Operator: operator, Stage: processor.Process, Err: ErrLate})
}
