package untyped

import (
	"reflect"

	"github.com/weirstream/weir/streams/internal/capability"
	"github.com/weirstream/weir/streams/serde"
)

// Serde is a serde for values of one type. It is safe for concurrent use.
type Serde struct {
	Coder // nil unless it is known

	Type *Type
	// Typed is the [serde.Serde] that it adapts, or nil. Its type and its optional methods say more about the encoding.
	Typed         any
	ReadsHeaders  bool    // see [serde.HeaderDecoder]
	ManyEncodings bool    // see [serde.HasManyEncodings]
	Copier        Copier  // nil if values can be copied only by encoding them
	Losses        *Losses // nil unless it is the default JSON serde
	// Show, unless nil, takes the place of Decode for [Serde.DecodeAny].
	Show func(topic string, b []byte) (any, error)

	adapt func(typed any) *Serde // for another serde.Serde of the type
	json  func(*Losses) *Serde   // set if it is not known
}

// Coder encodes and decodes values. See [serde.Serde].
type Coder interface {
	Append(dst []byte, topic string, v Value) ([]byte, error)
	// Decode returns a variable of a. header is nil unless b is part of a record; see [serde.HeaderDecoder].
	Decode(a *Arena, topic string, b []byte, header func(key string) []byte) (Value, error)
}

// Copier is the copier of package statestore for values. Its results are variables of a.
type Copier interface {
	Normalize(a *Arena, v Value) (_ Value, size int, ok bool)
	Clone(a *Arena, v Value) Value
}

// SerdeOf returns s for values, or nil if s is nil.
//
//go:noinline
func SerdeOf[T any](s serde.Serde[T]) *Serde {
	if s == nil {
		return nil
	}
	c := &adapter[T]{typ: TypeOf[T](), serde: s}
	c.withHeaders, _ = s.(serde.HeaderDecoder[T])
	c.copier, _ = capability.CopierOf(s).(typedCopier[T])
	own := &Serde{Coder: c, Type: c.typ, Typed: s, ReadsHeaders: c.withHeaders != nil, ManyEncodings: serde.HasManyEncodings(s)}
	if c.copier != nil {
		own.Copier = c
	}
	own.usePlan()
	own.adapt = func(typed any) *Serde {
		other, _ := typed.(serde.Serde[T])
		return SerdeOf(other)
	}
	return own
}

type adapter[T any] struct {
	typ         *Type
	serde       serde.Serde[T]
	withHeaders serde.HeaderDecoder[T] // may be nil
	copier      typedCopier[T]         // may be nil
}

type typedCopier[T any] interface {
	Normalize(v T) (_ T, size int, ok bool)
	Clone(v T) T
}

// Append implements Coder.
func (c *adapter[T]) Append(dst []byte, topic string, v Value) ([]byte, error) {
	return c.serde.Append(dst, topic, Get[T](v))
}

// Decode implements Coder.
func (c *adapter[T]) Decode(a *Arena, topic string, b []byte, header func(string) []byte) (_ Value, err error) {
	v := a.New(c.typ)
	if p := Pointer[T](v); header != nil && c.withHeaders != nil {
		*p, err = c.withHeaders.DecodeWithHeaders(topic, b, header)
	} else {
		*p, err = c.serde.Decode(topic, b)
	}
	return v, err
}

// Normalize implements Copier.
func (c *adapter[T]) Normalize(a *Arena, v Value) (_ Value, size int, ok bool) {
	own := a.New(c.typ)
	*Pointer[T](own), size, ok = c.copier.Normalize(Get[T](v))
	return own, size, ok
}

// Clone implements Copier.
func (c *adapter[T]) Clone(a *Arena, v Value) Value {
	return Set(a.New(c.typ), c.copier.Clone(Get[T](v)))
}

// Known reports whether s has an encoding. Otherwise it is from [Unknown], and only has a type.
func (s *Serde) Known() bool { return s.Coder != nil }

// Lossless returns the variant of a source's value serde for stores and internal topics, or s and false if it has none.
func (s *Serde) Lossless() (*Serde, bool) {
	if has, ok := s.Typed.(capability.LosslessVariant); ok {
		return s.variant(has.Lossless()), true
	}
	return s, false
}

// ForKeys returns the variant of a serde for reading the keys of a topic, or s if it has none.
func (s *Serde) ForKeys() *Serde {
	if has, ok := s.Typed.(capability.KeyVariant); ok {
		return s.variant(has.ForKeys())
	}
	return s
}

// variant returns v if it has the type of s. Otherwise s embeds the serde that made v, and v would bypass the methods of s.
func (s *Serde) variant(v any) *Serde {
	if reflect.TypeOf(v) == reflect.TypeOf(s.Typed) {
		return s.adapt(v)
	}
	return s
}

// Unchecked returns a default serde without its check, and any other serde as it is.
func (s *Serde) Unchecked() *Serde {
	if checked, ok := s.Typed.(capability.Checked); ok {
		return s.adapt(checked.Unchecked())
	}
	if s.Losses != nil {
		return s.adapt(s.Typed)
	}
	return s
}

// DecodeAny returns the value of b, for code that shows a store as text.
func (s *Serde) DecodeAny(topic string, b []byte) (any, error) {
	if s.Show != nil {
		return s.Show(topic, b)
	}
	v, err := s.Decode(new(Arena), topic, b, nil)
	return s.Type.Interface(v), err
}

// EncodeAny encodes the value that fill writes through a pointer.
func (s *Serde) EncodeAny(topic string, fill func(pointer any) error) ([]byte, error) {
	v := s.Type.New()
	if err := fill(v.v.pointer); err != nil {
		return nil, err
	}
	return s.Append(nil, topic, v)
}

// Serdes are the serdes of a store.
type Serdes struct{ Key, Value *Serde }
