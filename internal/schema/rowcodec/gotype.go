package rowcodec

import (
	"database/sql/driver"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// sqlScanner is sql.Scanner, without the import.
type sqlScanner interface{ Scan(src any) error }

// implements reports whether a pointer to t implements I.
func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// isNullable reports whether t holds a value and the field Valid, as the Null types of database/sql do. The text methods of such
// a type cannot stand for it, because text implements no null.
func isNullable(t reflect.Type) bool {
	switch {
	case t.Kind() != reflect.Struct:
		return false
	case t.PkgPath() == "database/sql":
		return strings.HasPrefix(t.Name(), "Null")
	case t.NumField() == 1: // with a tag and without methods it is a row of one column
		f := t.Field(0)
		untagged := f.Tag.Get("row") == "" && f.Tag.Get("json") == ""
		return embedsNullable(f) && (untagged || hasEncoding(t))
	case t.NumField() != 2 || !implements[sqlScanner](t):
		return false
	}
	// A field with another name than its type's, such as Microseconds, is not simply the column's value.
	value, valid := t.Field(0), t.Field(1)
	return value.IsExported() && strings.EqualFold(value.Name, value.Type.Name()) &&
		valid.Name == "Valid" && valid.Type.Kind() == reflect.Bool
}

func hasEncoding(t reflect.Type) bool {
	return isText(t) || implements[json.Unmarshaler](t) || implements[json.Marshaler](t)
}

func embedsNullable(f reflect.StructField) bool { return f.Anonymous && isNullable(f.Type) }

// isSQLValue reports whether t is a struct that database/sql takes for one value, because it implements Scan or Value. A struct that embeds
// a nullable type as a column implements these methods by accident.
func isSQLValue(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && (implements[sqlScanner](t) || implements[driver.Valuer](t)) &&
		!slices.ContainsFunc(reflect.VisibleFields(t), embedsNullable)
}

// isSQLWrapper reports whether t is such a value with a flag for null, as pgtype.Numeric is. Its fields are neither columns nor
// members of a JSON object. A flag with a tag is data, unless that only hides it from JSON.
func isSQLWrapper(t reflect.Type) bool {
	if !isSQLValue(t) {
		return false
	}
	valid, ok := t.FieldByName("Valid")
	return ok && valid.Type.Kind() == reflect.Bool && (valid.Tag == "" || valid.Tag == `json:"-"`)
}

// missedValid reports whether v embeds a value that is set, beside a flag Valid that is not. An UnmarshalJSON that the struct gets
// from the embedded type leaves it so, and package reflect does not tell that method from the struct's own.
func missedValid(v reflect.Value) bool {
	if t := v.Type(); !isNullable(t) && (!extendsText(t) || t.NumField() != 2) {
		return false
	}
	held, flag := nullableFields(v.Type())
	value, valid := nullableParts(v)
	return held.Anonymous && flag.Name == "Valid" && valid.Kind() == reflect.Bool && !valid.Bool() && !value.IsZero()
}

// oddJSONField returns the name of a field that encoding/json does not write as one member with its plain value and a name that
// a column may have, or "". A name in a row tag settles the name.
func oddJSONField(t reflect.Type) string {
	for _, f := range reflect.VisibleFields(t) {
		tag, held := strings.Split(f.Tag.Get("json"), ","), pointee(f.Type)
		flattened := f.Anonymous && tag[0] == "" && isNullable(held)
		quoted := held.Kind() == reflect.String && held != reflect.TypeFor[json.Number]() && slices.Contains(tag[1:], "string")
		column, _, _ := strings.Cut(f.Tag.Get("row"), ",")
		if quoted && column != "-" || column == "" && (flattened || f.Tag.Get("json") == "-,") {
			return f.Name
		}
	}
	return ""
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

// isText reports whether t implements UnmarshalText.
func isText(t reflect.Type) bool { return implements[encoding.TextUnmarshaler](t) }

// hasText reports whether t implements both text methods.
func hasText(t reflect.Type) bool { return isText(t) && implements[encoding.TextMarshaler](t) }

func hasJSON(t reflect.Type) bool {
	return implements[json.Marshaler](t) && implements[json.Unmarshaler](t)
}

// extendsText reports whether a struct implements only exported fields, among them an embedded type such as time.Time. The text
// methods that it gets from that type leave out its other fields, and fail on a nil pointer.
func extendsText(t reflect.Type) bool {
	if t.Kind() != reflect.Struct || t.NumField() == 1 && t.Field(0).Type.Kind() != reflect.Pointer {
		return false
	}
	embeds := false
	for f := range t.Fields() {
		if !f.IsExported() {
			return false
		}
		embeds = embeds || f.Anonymous && hasText(pointee(f.Type))
	}
	return embeds
}

// textHolder returns the address of the value whose text methods store v. A struct that only wraps such a value may replace one
// of the two methods, which then do not match.
func textHolder(v reflect.Value) reflect.Value {
	if t := v.Type(); t.Kind() == reflect.Struct && t.NumField() == 1 {
		if f := t.Field(0); f.Anonymous && f.IsExported() && hasText(f.Type) {
			return textHolder(v.Field(0))
		}
	}
	return v.Addr()
}

// hasOwnJSON reports whether a struct implements JSON methods, and fields that only they may store. An embedded type with JSON methods
// is stored apart, with its fields.
func hasOwnJSON(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && hasJSON(t) && slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		if len(f.Index) > 1 && hasJSON(pointee(t.Field(f.Index[0]).Type)) {
			return false
		}
		column, _, _ := strings.Cut(f.Tag.Get("row"), ",")
		return !f.IsExported() && !f.Anonymous || f.Tag.Get("json") == "-" && (column == "" || column == "-")
	})
}

// hasHiddenFields reports whether t is a struct with unexported fields.
func hasHiddenFields(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return !f.IsExported() && !f.Anonymous
	})
}

// pointee returns the type that a pointer points to, or else t.
func pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
