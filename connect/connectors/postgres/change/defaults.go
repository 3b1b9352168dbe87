package change

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// defaultValue returns the default for a column's schema, or nil. Only a constant is one: Debezium's substitute for a
// computed default, such as 0 or the epoch, would end up in the rows of copies.
func (f *Format) defaultValue(c *Column, x *codec) any {
	t, _ := resolve(c.Type, c.Modifier)
	if c.Default == "" || x.schema.Kind == plugin.Object || len(t.Labels) == 0 && !hasDefaults(t.Name) {
		return nil
	}
	text, ok := constant(strings.TrimSpace(c.Default))
	if !ok {
		return nil
	}
	value, err := x.read(text)
	if err != nil {
		return nil
	}
	return value
}

// hasDefaults reports whether the schema of a type can have a default.
func hasDefaults(name string) bool {
	return slices.Contains([]string{
		"bit", "varbit", "bool", "bpchar", "varchar", "text", "numeric", "float4", "float8", "int2", "int4", "int8", "json", "jsonb",
		"xml", "uuid", "date", "time", "timestamp", "timestamptz", "interval",
	}, name)
}

// constant returns the value of an expression that is a literal, possibly with casts, as the server prints it.
func constant(expression string) (string, bool) {
	const cast = `::(?:[a-z0-9_. ]|"[^"]*"|\([0-9,]+\))+`
	m := regexp.MustCompile(`^\(*(?:'((?:[^']|'')*)'|(-?[0-9][0-9.e+-]*|true|false))(?:\)|` + cast + `)*$`).FindStringSubmatch(expression)
	if m == nil {
		return "", false
	}
	return strings.ReplaceAll(m[1], "''", "'") + m[2], true
}
