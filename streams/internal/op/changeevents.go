package op

import (
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// EventsToRows replaces each change event with its row, or with a deletion, and passes that to store. rowOf gets only events with a key.
// It reads the table, so it must be a part of the table's node: the nodes of a source also run for a fill, and ahead of time for a call.
func EventsToRows(operator string, store Next, rowOf func(event Record) (Value, bool, error)) Next {
	return func(r Record) error {
		if r.NullKey || r.NullValue {
			r.Value, r.NullValue = Value{}, true
			return store(r)
		}
		row, ok, err := rowOf(r)
		if err != nil {
			return Fail(operator, processor.Process, err)
		}
		r.Value, r.NullValue = row, !ok
		return store(r)
	}
}

// DecodeChanges decodes the new and the old row of each change with the serde of state.
func DecodeChanges(e *Env, state State, next Next) Next {
	rows := e.StoreCodec(state.Value, state.Store)
	decode := func(document Value, ok bool) (Value, error) {
		if !ok {
			return Value{}, nil
		}
		return rows.Decode(untyped.Get[[]byte](document))
	}
	return func(r Record) (err error) {
		if r.Value, err = decode(r.Value, !r.NullValue); err == nil {
			r.Old, err = decode(r.Old, r.HasOld)
		}
		if err != nil {
			return Fail(state.Operator, processor.Deserialize, err)
		}
		return next(r)
	}
}
