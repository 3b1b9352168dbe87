package op

import (
	"errors"
	"reflect"

	"github.com/weirstream/weir/statestore"
)

// isolation gives the functions of a combiner what a store gives those of an aggregation. They get a copy of the aggregate, so one that
// fails changes nothing. The result is copied too, since it may share memory with a record that other operators still have. If it has no
// encoding, its own record fails, and not all that were combined with it.
type isolation[A any] struct {
	codec  statestore.Codec[A]
	copier interface { // nil if the codec has none
		Normalize(v A) (_ A, size int, ok bool)
		Clone(v A) A
	}
	isNumber bool
	buf      []byte
}

// errLargePartial makes a combiner forward what it has, and start again with the record. A broker may then reject only that.
var errLargePartial = errors.New("the partial aggregate is large")

const maxPartialBytes = 128 << 10

func isolate[K, A any](e *Env, s State[K, A]) *isolation[A] {
	t := reflect.TypeFor[A]()
	x := &isolation[A]{codec: StoreCodec(e, s.Value, s.Store), isNumber: t.Kind() >= reflect.Int && t.Kind() <= reflect.Uint64}
	x.copier, _ = copierOf(x.codec).(interface {
		Normalize(v A) (A, int, bool)
		Clone(v A) A
	})
	return x
}

// apply returns the result of f for an aggregate, which exists if has is set.
func (x *isolation[A]) apply(old A, has bool, f func(A) A) (_ A, err error) {
	switch {
	case x.isNumber:
		return f(old), nil
	case has && x.copier != nil:
		old = x.copier.Clone(old)
	case has:
		if old, _, err = x.copy(old); err != nil {
			return old, err
		}
	}
	agg, size, err := x.copy(f(old))
	if has && size > maxPartialBytes && err == nil {
		err = errLargePartial
	}
	return agg, err
}

// copy returns what encoding and decoding make of a value, and about the size of its encoding.
func (x *isolation[A]) copy(v A) (_ A, size int, err error) {
	if x.copier != nil {
		if own, size, ok := x.copier.Normalize(v); ok {
			return own, size, nil
		}
	}
	if x.buf, err = x.codec.Append(x.buf[:0], v); err == nil {
		v, err = x.codec.Decode(x.buf)
	}
	return v, len(x.buf), err
}
