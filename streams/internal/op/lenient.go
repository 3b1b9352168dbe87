package op

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// LenientCodec is the codec of rows that an operator emits later. If it failed, a flush or a scan would end at the same row each time,
// and no error handler could get past it. So it returns the zero Value instead, and keeps the error or panic for [Result.Emit]. Only an
// outage is returned.
type LenientCodec struct {
	codec           *Codec
	operator, store string
	last            Undecoded
}

// Undecoded is the failure to decode the key or the value of a row. Its zero value means success.
type Undecoded struct {
	err   error
	bytes []byte // nil if only the previous value of the row has failed
}

// Failed reports whether there is a failure.
func (u Undecoded) Failed() bool { return u.err != nil }

// LenientCodec returns the lenient codec of a serde for the store of s.
func (e *Env) LenientCodec(of *untyped.Serde, s State) *LenientCodec {
	return &LenientCodec{codec: e.StoreCodec(of, s.Store), operator: s.Operator, store: s.Store}
}

// Append implements statestore.Codec. The zero Value stands for the bytes that Decode has just failed on, so that their row can be deleted.
func (c *LenientCodec) Append(dst []byte, v Value) ([]byte, error) {
	if v == (Value{}) && c.last.bytes != nil {
		return append(dst, c.last.bytes...), nil
	}
	return c.codec.Append(dst, v)
}

// Decode implements statestore.Codec.
func (c *LenientCodec) Decode(b []byte) (Value, error) {
	defer func() {
		if p := recover(); p != nil {
			c.fail(b, PanicError(p), debug.Stack())
		}
	}()
	c.last.bytes = nil
	v, err := c.codec.Decode(b)
	if err == nil || errors.Is(err, serde.ErrUnavailable) {
		return v, err
	}
	c.fail(b, err, nil)
	return Value{}, nil
}

// Copier lets a flush listener copy the values that a store has kept decoded. See the interface copier in package statestore.
func (c *LenientCodec) Copier() any {
	if c.codec.serde.Copier == nil {
		return nil
	}
	return c
}

// Normalize implements the copier. It leaves every write to Append, which knows the bytes of a row that has failed.
func (*LenientCodec) Normalize(v Value) (_ Value, size int, ok bool) { return v, 0, false }

// Clone implements the copier. It takes the place of a Decode that succeeds.
func (c *LenientCodec) Clone(v Value) Value {
	c.last.bytes = nil
	return c.codec.serde.Copier.Clone(c.codec.values, v)
}

func (c *LenientCodec) fail(b []byte, err error, stack []byte) {
	err = fmt.Errorf("store %s: decode a row: %w", c.store, err)
	c.last = Undecoded{&processor.Error{Operator: c.operator, Stage: processor.Process, Err: err, Stack: stack}, append([]byte{}, b...)}
}

// Take returns the failure since its last call. It must be called after each row.
func (c *LenientCodec) Take() Undecoded {
	u := c.last
	c.last.err = nil
	if u.err == nil {
		return Undecoded{}
	}
	return u
}
