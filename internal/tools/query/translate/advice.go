package translate

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// adviceFor returns what to write where some types do not go together, after a semicolon.
func adviceFor(types ...value.Type) string {
	has := func(t value.Type) bool { return slices.Contains(types, t) }
	if advice := adviceForOne(has); advice != "" {
		return advice
	}
	hasNumber, hasInstant := slices.ContainsFunc(types, value.Type.IsNumber), slices.ContainsFunc(types, value.Type.IsInstant)
	switch {
	case hasNumber && hasInstant:
		return "; to_time(x) is the time in a number of milliseconds, and interval '1 hour' a duration"
	case hasNumber && has(value.Text):
		return "; x::numeric is the number in a text, and x::text the text of a number"
	case hasNumber && has(value.Bool):
		return "; x::int is the number of a boolean, and x <> 0 the boolean of a number"
	case has(value.Text) && has(value.Bool):
		return "; x::boolean is the boolean in a text such as 't'"
	case hasInstant && has(value.Text):
		return "; x::timestamptz or strptime(x, FORMAT) is the time in a text"
	}
	return "; add a cast"
}

// adviceForOne is for the types that need a cast beside any other. It returns "" if there is none.
func adviceForOne(has func(value.Type) bool) string {
	switch {
	case has(value.Mixed):
		return "; the column has values of several types, so cast it, as in x::text, or leave out the rarer ones with --on-error"
	case has(value.Encoded):
		return "; the topic does not have the column in the form of its type, so write x::numeric for a number, " +
			"x::jsonb for the value that was sent, or x::jsonb #>> '{}' for the text of that"
	case has(value.Collection):
		return "; the topic has the column as JSON, so write to_jsonb(x)"
	case has(value.Opaque):
		return "; the column's source does not treat it as plain text, so write x::text for its text, or lower(x::text) to ignore case as citext does"
	case has(value.Char), has(value.TimeTZ), has(value.Inet):
		return "; x::text is its text"
	case has(value.JSON):
		return "; cast it to jsonb"
	case has(value.JSONB):
		return "; ->> gives a field as text, which you can cast, as in (x ->> 'n')::numeric"
	}
	return ""
}

func typesOf(all []expr) []value.Type { return mapped(all, func(e expr) value.Type { return e.typ }) }

// otherDialects has what to write for the functions that users of other databases expect.
func otherDialects() map[string]string {
	return map[string]string{
		"ifnull": "coalesce", "nvl": "coalesce", "iif": "CASE", "if": "CASE", "group_concat": "string_agg(x, ',')", "array_agg": "string_agg or jsonb_agg",
		"instr": "strpos", "printf": "concat or ||", "format": "concat or ||", "total": "sum", "datetime": "a cast to timestamp", "julianday": "unixepoch",
		"json_extract": "-> or ->>", "json_object": "jsonb_build_object", "json_array": "jsonb_build_array", "json_group_array": "jsonb_agg",
		"unnest": "jsonb_array_elements or string_to_table", "regexp_match": "regexp_extract", "regexp_matches": "regexp_extract",
		"year": "extract(year from x)", "month": "extract(month from x)", "datediff": "the operator -", "len": "length",
	}
}

// refuseCall explains why no signature takes some arguments.
func (t *translator) refuseCall(name string, arguments []expr) {
	types, names := typesOf(arguments), t.catalog.Names()
	if !slices.Contains(names, name) {
		hint := config.DidYouMean(name, names)
		if instead := otherDialects()[name]; instead != "" {
			hint = "write " + instead
		}
		t.refuse("%s", strings.TrimSuffix("the function "+name+" is not supported; "+hint, "; "))
	}
	signatures := mapped(t.catalog.Named(name), func(f *function.Function) string { return "(" + list(f.Params, value.Type.String) + ")" })
	advice := ""
	needsCast := func(typ value.Type) bool { return typ == value.Mixed || typ.IsEncoded() || typ.IsOpaque() }
	if slices.ContainsFunc(types, needsCast) || len(signatures) == 0 {
		advice = adviceFor(types...)
	} else {
		advice = "; cast its arguments to " + strings.Join(signatures[:min(len(signatures), 4)], " or ")
	}
	t.refuse("there is no function %s(%s)%s", name, list(types, value.Type.String), advice)
}
