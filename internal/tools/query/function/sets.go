package function

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"

	"github.com/weirstream/weir/internal/tools/query/value"
)

type row = []value.Value

// addSet adds a function that returns rows. What it returns must not refer to its arguments.
func (c *Catalog) addSet(name string, columns []Column, start func(arguments row) (next func() row), params ...value.Type) *Function {
	return c.register(&Function{Name: name, Params: params, Columns: columns, Rows: func(arguments row) (func() (row, error), error) {
		next := start(arguments)
		_, err := c.outcome(value.Value{})
		return func() (row, error) {
			r := next()
			_, err := c.outcome(value.Value{})
			return r, err
		}, err
	}})
}

func each[T any](items []T, rowOf func(i int, item T) row) func() row {
	i := -1
	return func() row {
		if i++; i >= len(items) {
			return nil
		}
		return rowOf(i, items[i])
	}
}

// series counts from the first argument to the second, in the direction of a sign.
func (c *Catalog) series(t value.Type, arguments row, sign int, step func(value.Value) value.Value) func() row {
	if sign == 0 {
		c.fail("the step of a series cannot be zero")
	}
	at, end, hasBegun := arguments[0].Clone(), arguments[1].Clone(), false
	return func() row {
		if hasBegun && t.Compare(at, end) == 0 { // the next step might overflow
			return nil
		} else if hasBegun {
			at = step(at)
		}
		if hasBegun = true; c.err != nil || t.Compare(at, end)*sign > 0 {
			return nil
		}
		return row{at}
	}
}

func (c *Catalog) addSets() {
	const name = "generate_series"
	for _, t := range []value.Type{value.Int4, value.Int8} {
		count := func(v row, by int64) func() row {
			return c.series(t, v, cmp.Compare(by, 0), func(at value.Value) value.Value { return value.OfInt(c.plus(at.Int, by)) })
		}
		c.addSet(name, []Column{{Type: t}}, func(v row) func() row { return count(v, 1) }, t, t)
		c.addSet(name, []Column{{Type: t}}, func(v row) func() row { return count(v, v[2].Int) }, t, t, t)
	}
	n := value.Numeric
	count := func(v row, by decimal) func() row {
		return c.series(n, v, by.Sign(), func(at value.Value) value.Value { return c.numeric.put(c.sum(at.AsDecimal(), by)) })
	}
	c.addSet(name, []Column{{Type: n}}, func(v row) func() row { return count(v, apd.New(1, 0)) }, n, n)
	c.addSet(name, []Column{{Type: n}}, func(v row) func() row { return count(v, v[2].AsDecimal()) }, n, n, n)
	for _, t := range []value.Type{value.Timestamp, value.TimestampTZ} {
		c.addSet(name, []Column{{Type: t}}, func(v row) func() row {
			by := v[2].AsSpan()
			return c.series(t, v, by.Compare(value.Span{}), func(at value.Value) value.Value { return c.shift(at, by) })
		}, t, t, value.Interval)
	}
	words := func(parts []string) func() row {
		return each(parts, func(_ int, part string) row { return row{value.OfText(part)} })
	}
	c.addSet("string_to_table", []Column{{Type: value.Text}}, func(v row) func() row {
		if text := strings.Clone(v[0].Text); text != "" && (v[1].Text != "" || v[1].IsNull()) { // null splits it into characters
			return words(strings.Split(text, v[1].Text))
		} else if text != "" {
			return words([]string{text})
		}
		return words(nil)
	}, value.Text, value.Text).TakesNulls = true
	c.addSet("regexp_split_to_table", []Column{{Type: value.Text}}, func(v row) func() row {
		if p := c.searchPattern(v[1].Text, "", v[0].Text); p != nil {
			return words(p.Split(strings.Clone(v[0].Text), -1))
		}
		return nil
	}, value.Text, value.Text)
	c.addJSONSets()
}

func (c *Catalog) members(t value.Type, object document) []value.Member {
	if object[0] != '{' {
		c.fail("the JSON %s %.40s is not an object", value.JSONKind(object), object)
	}
	return value.Members(t, object)
}

func (c *Catalog) addJSONSets() {
	for _, t := range []value.Type{value.JSONB, value.JSON} {
		for suffix, part := range map[string]codec[document]{"": c.document(t), "_text": c.textOf(t)} {
			c.addSet(t.String()+"_array_elements"+suffix, []Column{{"value", part.typ}}, func(v row) func() row {
				return each(c.elements(value.TrimJSON(v[0].Text)), func(_ int, d document) row { return row{part.put(d)} })
			}, t)
			c.addSet(t.String()+"_each"+suffix, []Column{{"key", value.Text}, {"value", part.typ}}, func(v row) func() row {
				return each(c.members(t, value.TrimJSON(v[0].Text)), func(_ int, m value.Member) row { return row{value.OfText(m.Key), part.put(m.Value)} })
			}, t)
		}
		c.addSet(t.String()+"_object_keys", []Column{{Type: value.Text}}, func(v row) func() row {
			return each(c.members(t, value.TrimJSON(v[0].Text)), func(_ int, m value.Member) row { return row{value.OfText(m.Key)} })
		}, t)
	}
	// PostgreSQL has no json_each of these types. Here it takes an array too, and gives text.
	text := c.textOf(value.JSON)
	for _, t := range []value.Type{value.JSONB, value.Text} {
		c.addSet("json_each", []Column{{"key", value.Text}, {"value", value.Text}}, func(v row) func() row {
			d := value.TrimJSON(c.must(value.JSON.Parse(v[0].Text)).Text)
			if c.err != nil {
				return nil
			} else if d[0] == '[' {
				return each(c.elements(d), func(i int, d document) row { return row{value.OfText(strconv.Itoa(i)), text.put(d)} })
			}
			return each(c.members(value.JSON, d), func(_ int, m value.Member) row { return row{value.OfText(m.Key), text.put(m.Value)} })
		}, t)
	}
}
