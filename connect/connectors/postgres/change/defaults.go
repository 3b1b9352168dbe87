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

// substitutes maps each type whose schema can have a default to Debezium's substitute for a computed one.
func substitutes() map[string]string {
	return map[string]string{
		"bit": "00", "varbit": "0", "bool": "false", "bpchar": "", "varchar": "", "text": "", "numeric": "0.0", "float4": "0.0", "float8": "0.0",
		"int2": "0", "int4": "0", "int8": "0", "json": "{}", "jsonb": "{}", "xml": "", "uuid": "00000000-0000-0000-0000-000000000000",
		"date": "1970-01-01", "time": "00:00:00", "timestamp": "1970-01-01 00:00:00", "timestamptz": "1970-01-01 00:00:00+00", "interval": "PT0S",
	}
}

func hasDefaults(name string) bool {
	_, ok := substitutes()[name]
	return ok
}

// setKeyDefault gives the field of a key Debezium's substitute if its column's default is computed, as that of a serial is. It never
// stands in for a value, but the schema is part of the key's bytes, and they choose a row's partition.
func setKeyDefault(s *plugin.Schema, c *Column, read func(string) (any, error)) {
	t, _ := resolve(c.Type, c.Modifier)
	expression := strings.ToLower(strings.TrimSpace(c.Default))
	computed := regexp.MustCompile(`^[(]?[a-z0-9_.]+\(.*\)`).MatchString(expression) ||
		slices.Contains([]string{"current_timestamp", "current_time", "current_date", "localtime", "localtimestamp"}, expression)
	if text, ok := substitutes()[t.Name]; ok && computed && len(t.Labels) == 0 && s.Kind != plugin.Object && read != nil {
		if value, err := read(text); err == nil {
			s.Default = value
		}
	}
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
