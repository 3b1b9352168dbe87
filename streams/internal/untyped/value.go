// Package untyped has keys and values without their Go types, so that the code which passes them on is compiled once, and not again
// for the types of each application.
//
// A [Value] refers to a variable of the user's type. Most of those variables belong to a task's [Arena], which uses them again for
// the next record, so a value costs no allocation. Code that keeps a value for longer than the call which gave it must copy it,
// with [Assign]. No code changes a value that it was given.
package untyped

import (
	"reflect"
	"slices"
	"sync"
)

// Value is a key or a value of any type. The zero Value stands for the zero value of that type.
type Value struct{ v *variable }

type variable struct {
	typ     *Type
	pointer any // a *T
}

// Type describes a Go type. There is one for each, so they can be compared with ==.
type Type struct {
	Reflect reflect.Type

	index    int // of its variables in an arena
	allocate func() *variable
	assign   func(dst, src Value) // as Go does
	copy     func(dst, src Value) // the same, except for a [Composite]
}

// Composite is implemented by the pointer to a type of the library's whose fields include values.
type Composite interface {
	// Assign sets the receiver to src, and uses [Assign] for those fields.
	Assign(src Value)
}

// descriptionsByType has each [Type] under its reflect.Type, and under its index.
var descriptionsByType sync.Map //nolint:gochecknoglobals // a cache like that of encoding/json

// TypeOf returns the description of T.
//
//go:noinline
func TypeOf[T any]() *Type {
	return register(reflect.TypeFor[T](), func() *variable {
		both := new(struct {
			header variable
			value  T
		})
		both.header.pointer = &both.value
		return &both.header
	}, func(dst, src Value) { *Pointer[T](dst) = Get[T](src) })
}

func register(of reflect.Type, allocate func() *variable, assign func(dst, src Value)) *Type {
	known, ok := descriptionsByType.Load(of)
	if !ok {
		t := &Type{Reflect: of, allocate: allocate, assign: assign, copy: assign}
		if reflect.PointerTo(of).Implements(reflect.TypeFor[Composite]()) {
			t.copy = func(dst, src Value) { dst.v.pointer.(Composite).Assign(src) } //nolint:errcheck // see above
		}
		for _, taken := descriptionsByType.LoadOrStore(t.index, t); taken; _, taken = descriptionsByType.LoadOrStore(t.index, t) {
			t.index++
		}
		known, _ = descriptionsByType.LoadOrStore(of, t)
	}
	t, _ := known.(*Type)
	return t
}

// String returns the name of the type, as the verb %T prints it.
func (t *Type) String() string { return t.Reflect.String() }

// New returns a variable with the zero value, which belongs to no arena.
func (t *Type) New() Value {
	v := t.allocate()
	v.typ = t
	return Value{v}
}

// Elem returns a value of the type for reflection. It is addressable, unless v is the zero Value.
func (t *Type) Elem(v Value) reflect.Value {
	if v.v == nil {
		return reflect.Zero(t.Reflect)
	}
	return reflect.ValueOf(v.v.pointer).Elem()
}

// Interface returns a copy of a value of the type.
func (t *Type) Interface(v Value) any { return t.Elem(v).Interface() }

// IsZero reports whether v is the zero value of its type.
func (v Value) IsZero() bool { return v.v == nil || v.v.typ.Elem(v).IsZero() }

// Pointer returns the variable of a value, which is not the zero Value.
func Pointer[T any](v Value) *T {
	return v.v.pointer.(*T) //nolint:errcheck // the types of the DSL rule out another one
}

// Get returns the T of a value.
func Get[T any](v Value) (zero T) {
	if v.v == nil {
		return zero
	}
	return *Pointer[T](v)
}

// Set stores x in a variable that [Type.New] or [Arena.New] has returned, and returns that.
func Set[T any](v Value, x T) Value {
	*Pointer[T](v) = x
	return v
}

// Assign copies src to dst, as Go's assignment would, and returns dst. dst is an earlier result of Assign, or else the zero Value, for
// which it allocates a variable.
func Assign(dst, src Value) Value {
	if dst.v == nil {
		if src.v == nil {
			return dst
		}
		dst = src.v.typ.New()
	}
	dst.v.typ.copy(dst, src)
	return dst
}

// Clear sets an earlier result of [Assign] to the zero value, so that it keeps no other memory alive.
func (v Value) Clear() { Assign(v, Value{}) }

// Func is a function of the user's that was passed to an option, where it is not known yet which types it must have.
type Func struct {
	Typed   any     // as it was passed; nil if there is no such option
	Params  []*Type // the types that must fit
	Adapted any     // the same function for values
}

// Adapted returns the adapted form of f, and reports whether f has the given types.
func Adapted[F any](f Func, params ...*Type) (call F, fits bool) {
	if slices.Equal(f.Params, params) {
		call, fits = f.Adapted.(F)
	}
	return call, fits
}
