package rowcodec

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// field is a field of a Go struct that stands for a column.
type field struct {
	name   string // in Go, as a selector that means no other field
	column string
	index  []int
	via    []embedding
	offset uintptr // in the struct that the last of via points to, or else in the outer one
	typ    reflect.Type
	tag    tag
	alike  []string // the columns of other fields that differ from column only in case or underscores

	computed bool // the field has no column, but the lossless encoding keeps what a program puts in it
}

// tag holds the options of a struct tag. They also apply to the elements of a slice or a map.
type tag struct {
	optional  bool          // the column may be absent or null
	unit      time.Duration // of a time that is a number; 0 if not given
	timeOfDay bool
	encoding  string // of bytes or a decimal in a string; empty if not given
	scaled    bool
	scale     int
	precision int
}

// The values of tag.encoding.
const (
	asText   = "text"
	asBase64 = "base64"
	asHex    = "hex"
)

// fieldsOf lists the fields of a struct that have a column.
func fieldsOf(t reflect.Type) ([]field, error) {
	fields, err := storedFields(t)
	return slices.DeleteFunc(fields, func(f field) bool { return f.computed }), err
}

// storedFields lists the exported fields of a struct, with those of embedded structs in their place. outer holds the structs
// that embed it.
func storedFields(t reflect.Type, outer ...reflect.Type) ([]field, error) {
	if slices.Contains(outer, t) {
		return nil, errRecursive
	}
	var fields []field
	for f := range t.Fields() {
		more, err := expand(f, append(outer, t))
		if err != nil {
			return nil, fmt.Errorf("field %s: %w", f.Name, err)
		}
		fields = append(fields, more...)
	}
	return fields, noteAlike(fields)
}

// noteAlike sets alike in all fields, and rejects two fields for one column.
func noteAlike(fields []field) error {
	byName := map[string][]*field{}
	for i := range fields {
		f := &fields[i]
		name := Fold(f.column)
		f.alike = nil // of an embedded struct alone
		for _, other := range byName[name] {
			if other.column == f.column {
				return fmt.Errorf("fields %s and %s are both column %s; give one another name in a row tag", other.name, f.name, f.column)
			}
			f.alike, other.alike = append(f.alike, other.column), append(other.alike, f.column)
		}
		byName[name] = append(byName[name], f)
	}
	return nil
}

func expand(f reflect.StructField, outer []reflect.Type) ([]field, error) {
	column, options, _ := strings.Cut(f.Tag.Get("row"), ",")
	if column == "" {
		column, _, _ = strings.Cut(f.Tag.Get("json"), ",")
	}
	inner := pointee(f.Type)
	embedded := f.Anonymous && isRecord(inner)
	if column == "-" || !f.IsExported() && !embedded {
		return computedField(f, embedded), nil
	}
	t, err := parseTag(options)
	whole := []field{{name: f.Name, column: cmp.Or(column, SnakeCase(f.Name)), index: f.Index, offset: f.Offset, typ: f.Type, tag: t}}
	if err != nil || !embedded || column != "" {
		return whole, err
	}
	fields, err := storedFields(inner, outer...)
	for i := range fields {
		fields[i].promote(outer[len(outer)-1], f)
		fields[i].tag.optional = fields[i].tag.optional || t.optional
	}
	if !hasOwnJSON(inner) {
		return fields, err
	}
	if len(fields) == 0 { // it has a value but no columns, so it would stay zero
		return whole, err
	}
	return append(computedField(f, true), fields...), err // the outer struct need not have its JSON methods
}

// computedField returns a field without a column, if encoding/json would store it.
func computedField(f reflect.StructField, embedded bool) []field {
	if !f.IsExported() && !embedded || f.Tag.Get("json") == "-" {
		return nil
	}
	return []field{{
		name: f.Name, column: "-" + f.Name, index: f.Index, offset: f.Offset, typ: f.Type, tag: tag{optional: true}, computed: true,
	}}
}

func parseTag(options string) (t tag, err error) {
	units := map[string]time.Duration{
		"date": day, "seconds": time.Second, "millis": time.Millisecond, "micros": time.Microsecond, "nanos": time.Nanosecond,
	}
	for option := range strings.SplitSeq(options, ",") {
		name, value, _ := strings.Cut(option, "=")
		n, err := strconv.Atoi(value)
		switch number := err == nil && checkScale(int64(n)) == nil; {
		case option == "":
		case option == "optional":
			t.optional = true
		case option == "time":
			t.timeOfDay = true
		case option == asText, option == asBase64, option == asHex:
			t.encoding = option
		case units[option] != 0:
			t.unit = units[option]
		case name == "scale" && number:
			t.scaled, t.scale = true, n
		case name == "precision" && number:
			t.precision = n
		default:
			return t, fmt.Errorf("unknown option %q in the row tag; want optional, scale=N, precision=N, text, base64, hex, time, %s",
				option, unitNames)
		}
	}
	return t, nil
}

// find returns the index of the field's column, or -1 for an optional field that has none.
func (f *field) find(columns []string) (int, error) {
	found, err := MatchColumn(columns, f.column, f.alike)
	switch {
	case err != nil:
		return -1, fmt.Errorf("field %s %w", f.name, err)
	case found < 0 && !f.tag.optional:
		return -1, fmt.Errorf("field %s: the record has no column %s, only [%.300s]; name the column in a row tag, "+
			`or tag the field row:",optional"`, f.name, f.column, strings.Join(columns, " "))
	}
	return found, nil
}

// wrap adds the names of the field and its column to an error.
func (f *field) wrap(column string, err error) error {
	return fmt.Errorf("field %s (column %s): %w", f.name, column, err)
}
