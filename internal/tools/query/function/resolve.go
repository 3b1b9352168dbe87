package function

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// Find returns the signature that PostgreSQL chooses for the types of some arguments, or nil. The rules are those of the chapter "Type
// Conversion" in its manual. Where that finds a call ambiguous, the first signature wins.
func (c *Catalog) Find(name string, types []value.Type) (best *Function) {
	if f := c.generic(name, types); f != nil {
		return f
	}
	if len(types) > 0 && takesPadding(name, types) {
		return c.withPadding(name, types)
	}
	isOperator := len(types) == 2 && !strings.ContainsAny(name, "abcdefghijklmnopqrstuvwxyz")
	var bestScore []int
	for _, f := range c.byName[name] {
		if score := scoreOf(f.Params, types, isOperator); score != nil && slices.Compare(score, bestScore) > 0 {
			best, bestScore = f, score
		}
	}
	return best
}

// takesPadding reports whether a function gets its first argument with the spaces at its end, which a cast to text would remove.
func takesPadding(name string, types []value.Type) bool {
	return types[0] == value.Char && slices.Contains([]string{"~~", "~~*", "~", "~*", "octet_length"}, name)
}

func (c *Catalog) withPadding(name string, types []value.Type) *Function {
	f := c.Find(name, slices.Concat([]value.Type{value.Text}, types[1:]))
	if f == nil {
		return nil
	}
	padded := *f
	padded.Params = slices.Concat(types[:1], f.Params[1:])
	return &padded
}

// scoreOf returns nil if the parameters do not take the types. A higher score is better.
func scoreOf(params, types []value.Type, isOperator bool) []int {
	if len(params) != len(types) {
		return nil
	}
	var exact, preferred, alike, texts, guessed int
	for i, t := range types {
		isPreferred := slices.Contains([]value.Type{value.Float8, value.TimestampTZ, value.Interval, value.Text, value.JSONB}, params[i])
		switch {
		case !t.Widens(params[i]):
			return nil
		case t == params[i]:
			exact++
		case t != value.Unknown && isPreferred:
			preferred++
		case t != value.Unknown:
		case isOperator && params[i] == types[1-i]:
			alike++
		case params[i] == value.Text:
			texts++
		case isPreferred:
			guessed++
		}
	}
	return []int{exact, alike, preferred, texts, guessed}
}

// generic returns a signature of a function that takes any types, or nil.
func (c *Catalog) generic(name string, types []value.Type) *Function {
	types = slices.Clone(types)
	for i, t := range types {
		if t == value.Unknown {
			types[i] = value.Text
		}
	}
	if slices.Contains(types, value.Encoded) && name != "decimal" {
		return nil
	}
	if f := c.genericText(name, types); f != nil && !slices.Contains(types, value.Collection) {
		return f
	}
	if slices.Contains(types, value.Opaque) { // its JSON need not be a string
		return nil
	}
	return c.genericJSON(name, types)
}

// Unpadded returns the function that checks a text for a comparison with a char(n). PostgreSQL ignores the spaces at its end if it is a
// varchar, and not otherwise, and both have one type here.
func (c *Catalog) Unpadded() *Function {
	return c.scalar("unpadded", value.Text, func(arguments []value.Value) value.Value {
		if strings.HasSuffix(arguments[0].Text, " ") {
			c.fail("%.40q is compared with a char(n); write rtrim(x) for it to ignore the spaces at its end, "+
				"or x::text for the char(n) to count them", arguments[0].Text)
		}
		return arguments[0].Clone()
	}, value.Text)
}

// Rank returns the function that gives the place of an enum's value among its labels.
func (c *Catalog) Rank(labels []string) *Function {
	return c.scalar(fmt.Sprintf("rank %q", labels), value.Int4, func(arguments []value.Value) value.Value {
		i := slices.Index(labels, arguments[0].Text)
		if i < 0 {
			c.fail("%.40q is not among the known labels of its enum, so its order is unknown; write CASE with the order, or x::text", arguments[0].Text)
		}
		return value.OfInt(int64(i))
	}, value.Enum)
}

// Extreme returns greatest or least for some values of a type.
func (c *Catalog) Extreme(name string, t value.Type, count int) *Function {
	sign := 1
	if name == "least" {
		sign = -1
	}
	f := c.scalar(name, t, func(arguments []value.Value) (best value.Value) {
		for _, v := range arguments {
			if !v.IsNull() && (best.IsNull() || sign*t.Compare(v, best) > 0) {
				best = v
			}
		}
		return best
	}, slices.Repeat([]value.Type{t}, count)...)
	f.TakesNulls = true
	return f
}
