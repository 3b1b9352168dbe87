package coerce

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// The property test in conformance/databases covers the common types on real servers. These are the cases that it
// does not generate.
func TestConvert(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 31, 10, 11, 12, 0, time.UTC)
	named := func(name string, data any) plugin.Value {
		return plugin.Value{Schema: &plugin.Schema{Name: name}, Data: data}
	}
	point := &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "day", Schema: &plugin.Schema{Name: plugin.DateName}}}}
	const local, zoned = "timestamp without time zone", "timestamp with time zone"
	for _, c := range []struct {
		database Database
		declared string // and the collation after a slash
		data     any
		want     string // the parameter, with ~ if it is rounded; or a part of the error after !
	}{
		{PostgreSQL, "integer", "1e999999999999", "!out of its range"},
		{PostgreSQL, "integer", "1e", "!finite numbers"},
		{PostgreSQL, "integer", "0x10", "!finite numbers"},
		{PostgreSQL, "integer", uint8(1), "!not a type of Connect data"},
		{PostgreSQL, "integer", map[string]any{}, "!Flatten"},
		{PostgreSQL, "numeric(3,-2)", int64(1200), "1200"},
		{PostgreSQL, "numeric(3,-2)", int64(1250), "!would round"},
		{PostgreSQL, "numeric(2,4)", 0.0012, "0.0012"},
		{PostgreSQL, "numeric(2,4)", 0.012, "!out of its range"},
		{PostgreSQL, "numeric", "1.50", "1.50"},
		{PostgreSQL, "money", "$1,234.50", "$1,234.50"},
		{PostgreSQL, "money", "$1.005", "!would round"},
		{PostgreSQL, "real", 0.1234567891, "~0.12345679104328156"},
		{PostgreSQL, "double precision", float32(0.1), "0.1"},
		{PostgreSQL, "boolean", " Yes", "true"},
		{PostgreSQL, "bit(1)", true, "1"},
		{PostgreSQL, `"char"`, "ab", "!holds 1 bytes"},
		{PostgreSQL, "extensions.citext", int64(1), "1"},
		{PostgreSQL, "bytea", `\x00ff`, "[0 255]"},
		{PostgreSQL, "bytea", []byte(nil), "[]"},
		{PostgreSQL, "uuid", []byte{1, 2}, "0102"},
		{PostgreSQL, "ltree", []byte{1, 2}, "!as text"},
		{PostgreSQL, "vector(2)", []any{1.5, int64(2)}, "[1.5,2]"},
		{PostgreSQL, "date", int64(20516), "!TimestampConverter"},
		{PostgreSQL, "date", "today", "!TimestampConverter"},
		{PostgreSQL, "date", "0044-03-15 BC", "0044-03-15 BC"},
		{PostgreSQL, "date", "2026-01-31T23:30:00-05:00", "~2026-01-31"},
		{PostgreSQL, local, "-infinity", "-infinity"},
		{PostgreSQL, local, "Jan 31 2026 10:11 PM", "Jan 31 2026 10:11 PM"},
		{PostgreSQL, local, "Jan 31 2026 10:11 EST", "!TimestampConverter"},
		{PostgreSQL, zoned, "Jan 31 2026 10:11 EST", "Jan 31 2026 10:11 EST"},
		{PostgreSQL, local, at, "2026-01-31 11:11:12"},
		{PostgreSQL, local, named("io.debezium.time.MicroTimestamp", at), "2026-01-31 10:11:12"},
		{PostgreSQL, "time with time zone", "10:11:12+02", "10:11:12+02"},
		{PostgreSQL, "time without time zone", "10:11:12+02", "!drop the time zone"},
		{PostgreSQL, "time without time zone", "24:00", "24:00:00"},
		{PostgreSQL, "time without time zone", "25:00", "!out of its range"},
		{PostgreSQL, "jsonb", plugin.Value{Schema: point, Data: plugin.Struct{at}}, `{"day":"2026-01-31"}`},
		{PostgreSQL, "jsonb", plugin.Struct{at}, "!lacks its schema"},
		{PostgreSQL, "jsonb", []plugin.Entry{{Key: int64(1), Value: []byte{1}}}, `[[1,"AQ=="]]`},
		{PostgreSQL, "jsonb", []any{map[string]any{"a": "\xff"}}, "!not valid UTF-8"},
		{PostgreSQL, "jsonb", []any{math.NaN()}, "!as JSON"},
		{PostgreSQL, "jsonb[]", []any{[]any{}}, `{"[]"}`},
		{PostgreSQL, "integer[]", []any{[]any{int64(1)}, []any{nil}}, `{{"1"},{NULL}}`},
		{PostgreSQL, "integer[]", []any{[]any{}}, "!empty array inside"},
		{PostgreSQL, "text[]", `{ a b ,"NULL",null,"q\"\\, ",\ }`, `{ "a b","NULL",NULL,"q\"\\, "," "}`},
		{PostgreSQL, "character varying(1)[]", `{"a "}`, "!holds 1 characters"},
		{MySQL, "json", `{"n": 0.1234567890123456789012345678901}`, "!would round"},
		{MySQL, "json", -9.3e-48, "-9.3e-48"},
		{MySQL, "decimal(65,30)", 6.123233995736766e-17, "!DOUBLE"},
		{MySQL, "decimal(65,30)", 1e300, "!DOUBLE"},
		{MySQL, "decimal(65,30)", "x", "!a text type"},
		{MariaDB, "decimal(65,38)", 1e-38, "0." + strings.Repeat("0", 37) + "1"},
		{MySQL, "json", `{"n":0.10000000000000001}`, `{"n":0.10000000000000001}`},
		{MySQL, "json", `{"n":1.0000000000000003001e-1}`, "!would round"},
		{MySQL, "json", `{"n":1e999}`, "!would round"},
		{MySQL, "enum('Small (S)','Large (L)')", "1", "!no member"},
		{MySQL, "set('a (1)','b')", []any{"a (1)"}, "a (1)"},
		{MySQL, "tinyint(1)", "TRUE", "true"},
		{MySQL, "tinyint(1)", "2", "2"},
		{MySQL, "tinyint", "true", "!finite numbers"},
		{PostgreSQL, "interval(0)", "1.5 s", "~1.5 s"},
		{PostgreSQL, "interval day to second(3)", "P1DT1.5S", "P1DT1.5S"},
		{PostgreSQL, "interval day", "-172800000000 microseconds", "-2 days"},
		{PostgreSQL, "interval day", "1 fortnight", "!takes more forms"},
		{PostgreSQL, "interval month", "1.5 months", "!takes more forms"},
		{MySQL, "float(5,2)", 1.125, "~1.125"},
		{MySQL, "time", "-100:00:00.6", "~-100:00:01"},
		{MySQL, "datetime", "9999-12-31 23:59:59.9", "~9999-12-31 23:59:59"},
		{MySQL, "datetime", "2026-01-31 10:11:12.9", "~2026-01-31 10:11:13"},
		{MariaDB, "datetime", "2026-01-31 10:11:12.9", "~2026-01-31 10:11:12"},
		{MariaDB, "datetime", "0000-00-00 00:00:00", "0000-00-00 00:00:00"},
		{MariaDB, "timestamp", nil, "!current time"},
		{MariaDB, `enum('?','a\\b')`, "🍵", "🍵"},
		{MariaDB, `enum('?','a\\b')`, `a\b`, `a\b`},
		{MariaDB, "enum('a','b')", int64(1), "!no member"},
		{MariaDB, "set('a','b')", []any{"b", "a"}, "b,a"},
		{MariaDB, "tinytext/utf16_bin", strings.Repeat(" ", 128), "!holds 255 bytes"},
		{MariaDB, "tinytext/sjis_bin", strings.Repeat("あ", 127) + "  ", "!holds 255 bytes"},
		{MariaDB, "tinytext/latin1_bin", strings.Repeat("é", 255), strings.Repeat("é", 255)},
		{SQLite, "REAL", math.NaN(), "!NaN as null"},
	} {
		declared, collation, _ := strings.Cut(c.declared, "/")
		column := NewColumn(c.database, Description{Name: "c", Declared: declared, Collation: collation, NotNull: true}, time.FixedZone("", 3600))
		v, ok := c.data.(plugin.Value)
		if !ok {
			v.Data = c.data
		}
		param, rounded, err := column.Convert(v.Schema, v.Data)
		got := map[bool]string{true: "~"}[rounded] + fmt.Sprint(param)
		part, fails := strings.CutPrefix(c.want, "!")
		if fails != (err != nil) || fails && !strings.Contains(err.Error(), part) || !fails && got != c.want {
			t.Errorf("%v into %s: %s, %v; want %s", v.Data, c.declared, got, err, c.want)
		}
	}
}
