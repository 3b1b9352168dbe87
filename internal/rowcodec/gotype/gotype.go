// Package gotype tells rowcodec what the fields and methods of a Go type say about the value that it holds.
package gotype

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// IsNullable reports whether t holds a value and the field Valid, as the Null types of database/sql do. The text methods of such
// a type cannot stand for it, because text has no null.
func IsNullable(t reflect.Type) bool {
	switch {
	case t.Kind() != reflect.Struct:
		return false
	case t.PkgPath() == "database/sql":
		return strings.HasPrefix(t.Name(), "Null")
	case t.NumField() == 1: // without methods of its own it is a row of one column
		return t.Field(0).Anonymous && IsNullable(t.Field(0).Type) &&
			(IsText(t) || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()))
	case t.NumField() != 2 || !reflect.PointerTo(t).Implements(reflect.TypeFor[interface{ Scan(src any) error }]()):
		return false
	}
	// A field with another name than its type's, such as Microseconds, is not simply the column's value.
	value, valid := t.Field(0), t.Field(1)
	return value.IsExported() && strings.EqualFold(value.Name, value.Type.Name()) &&
		valid.Name == "Valid" && valid.Type.Kind() == reflect.Bool
}

// NullableFields returns the value and the field Valid of a nullable type. Their offsets also hold in a struct that wraps it.
func NullableFields(t reflect.Type) (value, valid reflect.StructField) {
	for t.NumField() == 1 {
		t = t.Field(0).Type
	}
	return t.Field(0), t.Field(1)
}

// NullableParts is NullableFields for a value.
func NullableParts(v reflect.Value) (value, valid reflect.Value) {
	for v.NumField() == 1 {
		v = v.Field(0)
	}
	return v.Field(0), v.Field(1)
}

// IsText reports whether t has UnmarshalText.
func IsText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// HasText reports whether t has both text methods.
func HasText(t reflect.Type) bool {
	return IsText(t) && reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func hasJSON(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[interface {
		json.Marshaler
		json.Unmarshaler
	}]())
}

// ExtendsText reports whether a struct has only exported fields, among them an embedded type such as time.Time. The text
// methods that it gets from that type leave out its other fields, and fail on a nil pointer.
func ExtendsText(t reflect.Type) bool {
	if t.Kind() != reflect.Struct || t.NumField() == 1 && t.Field(0).Type.Kind() != reflect.Pointer {
		return false
	}
	embeds := false
	for f := range t.Fields() {
		if !f.IsExported() {
			return false
		}
		embeds = embeds || f.Anonymous && HasText(Pointee(f.Type))
	}
	return embeds
}

// TextHolder returns the address of the value whose text methods store v. A struct that only wraps such a value may replace one
// of the two methods, which then do not match.
func TextHolder(v reflect.Value) reflect.Value {
	if t := v.Type(); t.Kind() == reflect.Struct && t.NumField() == 1 {
		if f := t.Field(0); f.Anonymous && f.IsExported() && HasText(f.Type) {
			return TextHolder(v.Field(0))
		}
	}
	return v.Addr()
}

// HasOwnJSON reports whether a struct has JSON methods, and fields that only they may store. An embedded type with JSON methods
// is stored apart, with its fields.
func HasOwnJSON(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && hasJSON(t) && slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		if len(f.Index) > 1 && hasJSON(Pointee(t.Field(f.Index[0]).Type)) {
			return false
		}
		column, _, _ := strings.Cut(f.Tag.Get("row"), ",")
		return !f.IsExported() && !f.Anonymous || f.Tag.Get("json") == "-" && (column == "" || column == "-")
	})
}

// HasHiddenFields reports whether t is a struct with unexported fields.
func HasHiddenFields(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return !f.IsExported() && !f.Anonymous
	})
}

// Pointee returns the type that a pointer points to, or else t.
func Pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
