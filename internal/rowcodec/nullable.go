package rowcodec

import (
	"reflect"
	"strings"
)

// isNullable reports whether t holds a value and the field Valid, as the Null types of database/sql do. The text methods of such
// a type cannot stand for it, because text has no null.
func isNullable(t reflect.Type) bool {
	switch {
	case t.Kind() != reflect.Struct:
		return false
	case t.PkgPath() == "database/sql":
		return strings.HasPrefix(t.Name(), "Null")
	case t.NumField() == 1: // without methods of its own it is a row of one column
		return t.Field(0).Anonymous && isNullable(t.Field(0).Type) && (isText(t) || decodesItself(t))
	case t.NumField() != 2 || !reflect.PointerTo(t).Implements(reflect.TypeFor[interface{ Scan(src any) error }]()):
		return false
	}
	// A field with another name than its type's, such as Microseconds, is not simply the column's value.
	value, valid := t.Field(0), t.Field(1)
	return value.IsExported() && strings.EqualFold(value.Name, value.Type.Name()) &&
		valid.Name == "Valid" && valid.Type.Kind() == reflect.Bool
}

// nullableFields returns the value and the field Valid of a nullable type. Their offsets also hold in a struct that wraps it.
func nullableFields(t reflect.Type) (value, valid reflect.StructField) {
	for t.NumField() == 1 {
		t = t.Field(0).Type
	}
	return t.Field(0), t.Field(1)
}

// nullableParts is nullableFields for a value.
func nullableParts(v reflect.Value) (value, valid reflect.Value) {
	for v.NumField() == 1 {
		v = v.Field(0)
	}
	return v.Field(0), v.Field(1)
}
