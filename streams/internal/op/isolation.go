package op

import (
	"fmt"
	"math"
	"reflect"

	"github.com/weirstream/weir/streams/internal/untyped"
)

// isolation gives the functions of a combiner what a store gives those of an aggregation. They get a copy of the aggregate, so one that
// fails changes nothing. The result is copied too, since it may share memory with a record that other operators still have. If it has no
// encoding or is too large, its own record fails, and not all that were combined with it.
type isolation struct {
	codec     *Codec
	copier    untyped.Copier // may be nil
	isInteger bool
	limit     int // see [Env.PartialLimit]
	buf       []byte
}

func isolate(e *Env, s State) *isolation {
	return &isolation{codec: e.StoreCodec(s.Value, s.Store), copier: s.Value.Copier, isInteger: isInteger(s.Value.Type), limit: e.PartialLimit(s.Store)}
}

// apply returns the result of f for an aggregate, which exists if has is set.
func (x *isolation) apply(old Value, has bool, f func(Value) Value) (_ Value, err error) {
	switch {
	case has && x.copier != nil:
		old = x.copier.Clone(x.codec.values, old)
	case has:
		if old, err = x.copy(old); err != nil {
			return old, err
		}
	}
	return x.copy(f(old))
}

// copy returns what encoding and decoding make of a value.
func (x *isolation) copy(v Value) (_ Value, err error) {
	const maxExpansion = 6 // of the size that Normalize returns
	if x.isInteger {
		return v, nil
	}
	if x.copier != nil {
		if own, size, ok := x.copier.Normalize(x.codec.values, v); ok && size <= x.limit/maxExpansion {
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
func (e *Env) PartialLimit(store string) int {
	if e.tracker == nil {
		return math.MaxInt
	}
	return e.tracker.RecordLimit(Changelog(e.ApplicationID(), store))
}

// CheckPartial fails the record that makes a partial aggregate too large. Otherwise all that were combined with it would fail later.
func CheckPartial(size, limit int) error {
	if size > limit {
		return fmt.Errorf("the record makes an aggregate of %d bytes, and at most %d fit into a record", size, limit)
	}
	return nil
}
