package aggregate

import (
	"fmt"
	"reflect"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// isolation gives the functions of a combiner what a store gives those of an aggregation. They get a copy of the aggregate, so one that
// fails changes nothing. The result is copied too, since it may share memory with a record that other operators still have. If it has no
// encoding or is too large, its own record fails, and not all that were combined with it.
type isolation struct {
	values    *op.Arena
	codec     *op.Codec
	copier    untyped.Copier // may be nil
	isInteger bool
	limit     int // see [PartialLimit]
	buf       []byte
}

func isolate(e *op.Env, s op.State) *isolation {
	return &isolation{
		values: e.Values, codec: e.StoreCodec(s.Value, s.Store), copier: s.Value.Copier, isInteger: isInteger(s.Value.Type), limit: PartialLimit(e, s.Store),
	}
}

// apply returns the result of f for an aggregate, which exists if has is set.
func (x *isolation) apply(old op.Value, has bool, f func(op.Value) op.Value) (_ op.Value, err error) {
	switch {
	case has && x.copier != nil:
		old = x.copier.Clone(x.values, old)
	case has:
		if old, err = x.copy(old); err != nil {
			return old, err
		}
	}
	return x.copy(f(old))
}

// copy returns what encoding and decoding make of a value.
func (x *isolation) copy(v op.Value) (_ op.Value, err error) {
	const maxExpansion = 6 // of the size that Normalize returns
	if x.isInteger {
		return v, nil
	}
	if x.copier != nil {
		if own, size, ok := x.copier.Normalize(x.values, v); ok && size <= x.limit/maxExpansion {
			return own, nil
		}
	}
	if x.buf, err = x.codec.Append(x.buf[:0], v); err != nil {
		return v, err
	}
	if err := CheckPartial(len(x.buf), x.limit); err != nil {
		return v, err
	}
	return x.codec.Decode(x.buf)
}

func isInteger(t *untyped.Type) bool {
	kind := t.Reflect.Kind()
	return kind >= reflect.Int && kind <= reflect.Uint64
}

// PartialLimit returns the size of the largest partial aggregate of a store that fits into a record.
func PartialLimit(e *op.Env, store string) int {
	return e.RecordLimit(op.Changelog(e.ApplicationID(), store))
}

// CheckPartial fails the record that makes a partial aggregate too large. Otherwise all that were combined with it would fail later.
func CheckPartial(size, limit int) error {
	if size > limit {
		return fmt.Errorf("the record makes an aggregate of %d bytes, and at most %d fit into a record", size, limit)
	}
	return nil
}
