package function

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// A document is valid JSON without spaces around it, or nil for a part that is missing.
type document = []byte

func (c *Catalog) document(t value.Type) codec[document] {
	return codec[document]{t, func(v value.Value) document { return value.TrimJSON(v.Text) }, func(d document) value.Value {
		c.isNull = d == nil
		return value.OfText(string(d))
	}}
}

// textOf returns the codec of the results of ->>.
func (c *Catalog) textOf(t value.Type) codec[document] {
	return codec[document]{value.Text, nil, func(d document) value.Value {
		if d == nil || d[0] == 'n' {
			return value.Value{}
		}
		text, err := value.JSONText(t, d)
		return c.must(value.OfText(text), err)
	}}
}

func member(object document, key string) (last document) {
	for name, v := range readable.Members(object) {
		if string(name) == key {
			last = v
		}
	}
	return last
}

func element(array document, i int64) document {
	elements := slices.Collect(readable.Elements(array))
	if i < 0 {
		i += int64(len(elements))
	}
	if i < 0 || i >= int64(len(elements)) {
		return nil
	}
	return elements[i]
}

func descend(d document, path []string) document {
	for _, step := range path {
		if i, err := strconv.ParseInt(step, 10, 32); err == nil && len(d) > 0 && d[0] == '[' {
			d = element(d, i)
		} else {
			d = member(d, step)
		}
	}
	return d
}

var plainPath = regexp.MustCompile(`^\{[^"\\{}]*\}$`)

// path reads the literal of an array.
func (c *Catalog) path(literal string) (steps []string) {
	isPlain := plainPath.MatchString(literal)
	if isPlain && literal != "{}" {
		for step := range strings.SplitSeq(literal[1:len(literal)-1], ",") {
			step = strings.TrimSpace(step)
			steps, isPlain = append(steps, step), isPlain && step != "" && !strings.EqualFold(step, "null") // that is no key in an array
		}
	}
	if !isPlain {
		c.fail("%.40q is not a path such as '{items,0,price}'; -> takes any key", literal)
	}
	return steps
}

func (c *Catalog) addJSON() {
	for _, t := range []value.Type{value.JSONB, value.JSON} {
		d := c.document(t)
		for suffix, result := range map[string]codec[document]{">": d, ">>": c.textOf(t)} {
			add2(c, "-"+suffix, d, c.text, result, func(object document, key string) document {
				found := member(object, key)
				if found == nil && strings.HasPrefix(key, "$.") {
					c.fail("-> and ->> take one key, and no path such as %.40q; write x -> 'a' ->> 'b'", key)
				}
				return found
			})
			add2(c, "-"+suffix, d, c.int8, result, func(array document, i int64) document {
				if t == value.JSONB && array[0] != '[' && array[0] != '{' { // PostgreSQL keeps a scalar as an array of one
					array = []byte("[" + string(array) + "]")
				}
				return element(array, i)
			})
			add2(c, "#"+suffix, d, c.text, result, func(root document, path string) document { return descend(root, c.path(path)) })
		}
	}
	b := c.document(value.JSONB)
	add1(c, "jsonb_typeof", b, c.text, value.JSONKind)
	add1(c, "jsonb_array_length", b, c.int4, func(array document) int64 { return int64(len(c.elements(array))) })
	c.alias("jsonb_typeof", "json_typeof")
	c.alias("jsonb_array_length", "json_array_length")
	add2(c, "@>", b, b, c.bool, containsAtTop)
	add2(c, "<@", b, b, c.bool, func(part, whole document) bool { return containsAtTop(whole, part) })
	add2(c, "?", b, c.text, c.bool, func(d document, key string) bool {
		return member(d, key) != nil || d[0] != '{' && containsAtTop(d, value.AppendJSONString(nil, key))
	})
	for name := range strings.FieldsSeq("to_json to_jsonb json_build_object jsonb_build_object json_build_array jsonb_build_array json_agg jsonb_agg") {
		c.byName[name] = nil
	}
}

func (c *Catalog) elements(array document) []document {
	if array[0] != '[' {
		c.fail("the JSON %s %.40s is not an array", value.JSONKind(array), array)
	}
	return slices.Collect(readable.Elements(array))
}

func containsAtTop(whole, part document) bool {
	if whole[0] == '[' && part[0] != '[' && part[0] != '{' {
		part = []byte("[" + string(part) + "]")
	}
	return contains(whole, part)
}

func contains(whole, part document) bool {
	switch {
	case whole[0] == '{' && part[0] == '{':
		return !slices.ContainsFunc(value.Members(value.JSONB, part), func(m value.Member) bool {
			theirs := member(whole, m.Key)
			return theirs == nil || !contains(theirs, m.Value)
		})
	case whole[0] == '[' && part[0] == '[':
		theirs := slices.Collect(readable.Elements(whole))
		for wanted := range readable.Elements(part) {
			if !slices.ContainsFunc(theirs, func(d document) bool { return contains(d, wanted) }) {
				return false
			}
		}
		return true
	}
	return value.CompareJSON(whole, part) == 0
}

// appendJSON appends what to_json makes of a value.
func (c *Catalog) appendJSON(dst []byte, t value.Type, v value.Value) []byte {
	const local = "2006-01-02T15:04:05.999999"
	switch {
	case v.IsNull():
		return append(dst, "null"...)
	case t == value.Timestamp:
		return value.AppendJSONString(dst, value.FormatInstant(v, local))
	case t == value.TimestampTZ:
		return value.AppendJSONString(dst, value.FormatInstant(v, local+"-07:00"))
	case t == value.Mixed, t == value.Collection:
		return append(dst, v.Text...)
	case t == value.Bool, t == value.JSON, t == value.JSONB, t.IsNumber() && isFinite(v.Float) && v.Text != "NaN":
		return append(dst, c.format(t, v)...)
	}
	return value.AppendJSONString(dst, c.format(t, v))
}

// genericJSON has the functions that make JSON of any values, and those that take a path of any length.
func (c *Catalog) genericJSON(name string, types []value.Type) (f *Function) {
	result := value.JSON
	if strings.Contains(name, "jsonb") {
		result = value.JSONB
	}
	switch strings.Replace(name, "jsonb", "json", 1) {
	case "to_json":
		if len(types) == 1 {
			return c.scalar(name, result, func(v []value.Value) value.Value { return value.OfText(string(c.appendJSON(nil, types[0], v[0]))) }, types...)
		}
	case "json_build_array":
		f = c.scalar(name, result, func(v []value.Value) value.Value { return c.build("[]", types, v) }, types...)
		f.TakesNulls = true
	case "json_build_object":
		if len(types)%2 == 0 {
			f = c.scalar(name, result, func(v []value.Value) value.Value { return c.build("{}", types, v) }, types...)
			f.TakesNulls = true
		}
	case "json_agg":
		if len(types) == 1 {
			return c.jsonAggregate(name, result, types[0])
		}
	case "json_extract_path":
		return c.extractPath(name, result, c.document(result), len(types))
	case "json_extract_path_text":
		return c.extractPath(name, result, c.textOf(result), len(types))
	}
	return f
}

func (c *Catalog) build(brackets string, types []value.Type, values []value.Value) value.Value {
	out := []byte(brackets[:1])
	for i, v := range values {
		if isKey := brackets == "{}" && i%2 == 0; !isKey {
			out = append(c.appendJSON(out, types[i], v), ", "...)
		} else if v.IsNull() || types[i] != value.Text && !types[i].IsInteger() {
			c.fail("the key of an object must be text, and not null")
		} else {
			out = append(value.AppendJSONString(out, c.format(types[i], v)), " : "...)
		}
	}
	return value.OfText(string(bytes.TrimSuffix(out, []byte(", "))) + brackets[1:])
}

func (c *Catalog) extractPath(name string, t value.Type, result codec[document], count int) *Function {
	if count < 2 {
		return nil
	}
	return c.scalar(name, result.typ, func(v []value.Value) value.Value {
		d := value.TrimJSON(v[0].Text)
		for _, step := range v[1:] {
			d = descend(d, []string{step.Text})
		}
		return result.put(d)
	}, append([]value.Type{t}, slices.Repeat([]value.Type{value.Text}, count-1)...)...)
}
