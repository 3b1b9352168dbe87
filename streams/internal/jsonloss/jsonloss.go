// Package jsonloss finds the data that encoding/json drops or changes without an error: in a type, or in one value.
package jsonloss

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Field is a part of a type that may not survive being encoded and decoded.
type Field struct {
	Path   string // such as "Items.price"; empty for the whole value
	Reason string // a predicate, such as "is not exported"
}

// String returns the path and the reason as a clause.
func (f Field) String() string {
	if f.Path == "" {
		return "it " + f.Reason
	}
	return "field " + f.Path + " " + f.Reason
}

// Report is what a type can lose.
type Report struct {
	Type   reflect.Type
	Fields []Field
	Empty  bool // the type is a struct that has fields and is always encoded as {}, or is a pointer to or a collection of such
}

// Reasons for a loss.
const (
	unexported    = "is not exported"
	ignored       = `has the tag json:"-"`
	hidden        = "has the same JSON name as another field"
	leftOut       = "is left out by the marshaler of an embedded field"
	unaddressable = "is not exported, and the marshaler of its struct is called only through a pointer"
	unreadable    = "has a marshaler and no unmarshaler"
	untyped       = "holds an interface, in which an integer comes back as a float64, rounded above 2^53, and a struct as a map"
)

// OfType returns what t can lose. A field with the tag json:"-" is deliberately dropped from a value, but counts in a key.
func OfType(t reflect.Type, key bool) Report {
	w := typeWalker{key: key, onPath: map[reflect.Type]bool{}, lossless: map[place]bool{}}
	w.walk(place{t, false}, "")
	return Report{Type: t, Fields: w.found, Empty: len(w.found) > 0 && isEmpty(place{t, false})}
}

// place is a type together with whether encoding/json can take the address of its values, and so call pointer methods.
type place struct {
	typ         reflect.Type
	addressable bool
}

// elem returns the place of the elements of a pointer, slice, array or map.
func (p place) elem() (place, bool) {
	switch p.typ.Kind() {
	case reflect.Pointer, reflect.Slice:
		return place{p.typ.Elem(), true}, true
	case reflect.Array:
		return place{p.typ.Elem(), p.addressable}, true
	case reflect.Map:
		return place{p.typ.Elem(), false}, true
	default:
		return p, false
	}
}

func isEmpty(p place) bool {
	for seen := map[place]bool{}; !seen[p] && !p.marshals(); {
		seen[p] = true
		if p.typ.Kind() == reflect.Struct {
			return !slices.ContainsFunc(membersOf(p), func(m member) bool { return m.exported })
		}
		p, _ = p.elem()
	}
	return false
}

type typeWalker struct {
	key      bool
	onPath   map[reflect.Type]bool
	lossless map[place]bool // those that need not be visited again
	found    []Field
}

func (w *typeWalker) add(path, reason string) {
	w.found = append(w.found, Field{strings.TrimPrefix(path, "."), reason})
}

// maxFields bounds a report, and the time for it: the number of paths can be exponential in the number of types.
const maxFields = 20

func (w *typeWalker) walk(p place, path string) {
	if w.onPath[p.typ] || w.lossless[p] || len(w.found) >= maxFields {
		return
	}
	w.onPath[p.typ] = true
	before := len(w.found)
	switch elem, hasElem := p.elem(); {
	case p.typ.Kind() == reflect.Interface:
		w.add(path, untyped)
	case p.typ.Kind() == reflect.Struct:
		w.walkStruct(p, path)
	case hasElem && !p.marshals():
		w.walk(elem, path)
	}
	w.onPath[p.typ], w.lossless[p] = false, len(w.found) == before
}

func (w *typeWalker) walkStruct(p place, path string) {
	if p.marshals() && !unmarshals(p.typ) && slices.ContainsFunc(declaredMembers(p), func(m member) bool { return m.loss == unexported }) {
		w.add(path, unreadable)
	}
	for _, m := range membersOf(p) {
		switch {
		case m.loss == "":
			w.walk(m.place, path+"."+m.name)
		case m.loss != ignored || w.key:
			w.add(path+"."+m.name, m.loss)
		}
	}
}

// lossError is a part of a value that would be lost. Its path grows on the way up.
type lossError struct{ Field }

func (e *lossError) Error() string { return e.String() }

func (e *lossError) in(name string) *lossError {
	e.Path = strings.TrimSuffix(name+"."+e.Path, ".")
	return e
}

func lossOf(format string, args ...any) *lossError {
	return &lossError{Field{Reason: fmt.Sprintf(format, args...)}}
}
