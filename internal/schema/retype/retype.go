// Package retype converts times and decimals from one Connect schema to another. A format that writes with a registered
// schema matches the fields, describes each of the target's as a Connect schema, and leaves their meaning to this package.
// Formats, connectors and typed rows share its knowledge of units, infinities, times in text and the bytes of decimals.
package retype

import (
	"cmp"
	"fmt"

	"github.com/weirstream/weir/schema/data"
)

// Func converts a value that is not null. It returns an error unless the result is exact.
type Func func(v any) (any, error)

// Plan returns the function that makes values of from mean the same under to, and the schema of its results. It returns
// from and nil if the values are to be written as they are; the format then decides whether their type fits.
func Plan(from, to *data.Schema) (*data.Schema, Func, error) {
	source, target := clockOf(from), clockOf(to)
	switch {
	case source.counts != "" && target.counts != "":
		return planTime(from, to, source, target)
	case source.counts != "" && IsDecimal(to), IsDecimal(from) && target.counts != "":
		return nil, nil, refusal(from, to)
	case IsDecimal(from) || IsDecimal(to):
		return planDecimal(from, to)
	}
	return from, nil, nil
}

// Converts reports whether Plan returns a function.
func Converts(from, to *data.Schema) bool {
	_, convert, err := Plan(from, to)
	return err == nil && convert != nil
}

func refusal(from, to *data.Schema) error {
	name := func(s *data.Schema) string { return cmp.Or(s.Name, s.Params[TimeParam], s.Kind.String()) }
	return fmt.Errorf("a value of the type %.100s cannot be written as %.100s: cast the field, or change the registered schema",
		name(from), name(to))
}

func mismatch(s *data.Schema, v any) error {
	return fmt.Errorf("a value of the Go type %T does not match the schema type %s", v, s.Kind)
}

func isInteger(k data.Kind) bool { return k >= data.Int8 && k <= data.Int64 }

func integerOf(v any) (int64, bool) {
	switch v := v.(type) {
	case int8:
		return int64(v), true
	case int16:
		return int64(v), true
	case int32:
		return int64(v), true
	case int64:
		return v, true
	}
	return 0, false
}

// AsBytes precedes the name of a column's type, in the origin of a topic, if the column is sent as bytes. A string is then an encoding of them.
const AsBytes = "binary "
