package buffered

import (
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// bufferedChanges returns a function that forwards a row of a suppression buffer. If pending is set, that is the change which was
// held back. Otherwise it is the row that was last emitted for the key, if there is one.
func bufferedChanges(e *op.Env, s op.State, pending bool, next op.Next) func(*fill.Row) error {
	result := op.NewResult(e, s)
	keys, values := e.Codec(s.Key, result.Topic), e.Codec(s.Value, result.Topic)
	return func(r *fill.Row) error {
		defer e.Values.Release(e.Values.Len())
		w, err := bufferedRowCodec{}.Decode(r.Value)
		if err != nil {
			return op.Fail(s.Operator, processor.Deserialize, err)
		}
		if !pending {
			if w.value, w.prior, w.headers = w.prior, nil, nil; w.value == nil {
				return nil
			}
		}
		var now, prior op.Row
		k, err := keys.Decode(r.Key)
		if err == nil {
			now, err = decodeRow(values, w.value, w.time)
		}
		if err == nil {
			prior, err = decodeRow(values, w.prior, 0)
		}
		if err != nil {
			return op.Fail(s.Operator, processor.Deserialize, err)
		}
		result.Set(k, now, w.headers)
		return result.Emit(e, func() error { return op.Forward(next, k, now, prior, w.headers) })
	}
}

// ReceiveSuppressed lets a table take the rows of a suppression that used to follow it.
func ReceiveSuppressed(e *op.Env, operator string, key, value *untyped.Serde, next op.Next) {
	e.Router().Receivers[operator] = func(store string) func(*fill.Row) error {
		return bufferedChanges(e, op.State{Operator: operator, Store: store, Key: key, Value: value}, true, next)
	}
}

// Receive lets an operator without a grace period take the records that an earlier version has buffered for one.
func (d Delay) Receive(e *op.Env, next op.Next) {
	if e.Router() == nil {
		return
	}
	e.Router().Receivers[d.Operator] = func(store string) func(*fill.Row) error {
		result := op.NewResult(e, op.State{Operator: d.Operator, Store: store, Key: d.Key, Value: d.Value})
		keys, values := delayKeyCodec{e.Codec(d.Key, result.Topic)}, delayValueCodec{e.Codec(d.Value, result.Topic)}
		return func(r *fill.Row) error {
			defer e.Values.Release(e.Values.Len())
			k, err := keys.Decode(r.Key)
			if err != nil {
				return op.Fail(d.Operator, processor.Deserialize, err)
			}
			v, err := values.Decode(r.Value)
			if err != nil {
				return op.Fail(d.Operator, processor.Deserialize, err)
			}
			result.Set(k.key, op.Row{Value: v.value, OK: true, At: k.at}, v.headers)
			return result.Emit(e, func() error { return next(result.Record) })
		}
	}
}
