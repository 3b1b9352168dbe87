package verify

import (
	"bytes"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// formsOf returns the forms of a column of PostgreSQL, and of a copy that is text in SQLite.
func formsOf(class sqldb.Class, dimensions int) (from, to form) {
	a, b := typed{&sqldb.Column{Class: class, Dimensions: dimensions}, sqldb.PostgreSQL}, typed{&sqldb.Column{}, sqldb.SQLite}
	return formOf(a, a, b), formOf(b, a, b)
}

func TestSpellingsOfOtherTools(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		class                  sqldb.Class
		dimensions             int
		source, equal, unequal string
	}{
		{sqldb.Number, 0, "1200", "1.2E+3", "1.2e2"},
		{sqldb.Number, 0, "0.00", "-0", "-"},
		{sqldb.Number, 0, "-0.0015", "-15e-4", "15e-4"},
		{sqldb.Number, 0, "NaN", "NaN", "0"},
		{sqldb.Money, 0, "-$1,000.50", "-1000.5", "1000.5"},
		{sqldb.Bool, 0, "t", "true", "2"},
		{sqldb.Float32, 0, "0.1", "0.10000000149011612", "0.1000000001"},
		{sqldb.Float64, 0, "0.1", "1e-1", "0.10000000149011612"},
		{sqldb.Timestamp, 0, "2026-01-01 00:30:00.5+00", "2025-12-31T23:00:00.500-01:30", "2026-01-01 00:30:00.5+01"},
		{sqldb.Timestamp, 0, "2026-01-01 00:00:10", "2026-01-01 00:00:10.000", "2026-01-01 00:00:01"},
		{sqldb.Timestamp, 0, "2026-03-02 00:00:00", "2026-03-02", "2026-02-30"},
		{sqldb.Date, 0, "0044-03-15 BC", "-0043-03-15", "0044-03-15"},
		{sqldb.Time, 0, "01:00:00+02", "01:00+02:00", "23:00"},
		{sqldb.Time, 0, "01:00:00+00", "01:00", "01:00-00:30"},
		{sqldb.UUID, 0, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "A0EEBC999C0B4EF8BB6D6BB9BD380A11", "a0eebc999c0b4ef8bb6d6bb9bd380a12"},
		{sqldb.Interval, 0, "P1Y2MT-1M-0.5S", "P0Y14M0DT0H0M-60.5S", "P1Y2MT-1M0.5S"},
		{sqldb.UUID, 0, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "\xa0\xee\xbc\x99\x9c\x0b\x4e\xf8\xbb\x6d\x6b\xb9\xbd\x38\x0a\x11", "a0eebc99"},
		{sqldb.JSON, 0, `{"a": [1.0, "é"], "b": {}}`, ` {"b":{},"a":[1,"\u00e9"]} `, `{"a": [1, "é", {}]}`},
		{sqldb.JSON, 0, `[[], 1]`, `[[],1e0]`, `[[1]]`},
		{sqldb.Hstore, 0, `"a"=>"x\"", "b"=>NULL`, `{"b":null,"a":"x\""}`, `{"b":"NULL","a":"x\""}`},
		{sqldb.Number, 2, "{{1,2},{3,NULL}}", "[[1, 2.0], [3, null]]", "[1, 2, 3, null]"},
		{sqldb.Text, 1, `{a,"b c"}`, `{"a","b c"}`, `[0:1]={a,"b c"}`},
		{sqldb.Geometry, 0, "(1,2)", "0101000000000000000000F03F0000000000000040", "0101000020E6100000000000000000F03F0000000000000040"},
	} {
		from, to := formsOf(c.class, c.dimensions)
		if got := from(nil, []byte(c.source)); !bytes.Equal(got, to(nil, []byte(c.equal))) || bytes.Equal(got, to(nil, []byte(c.unequal))) {
			t.Errorf("%q is %q, %q is %q, and %q is %q", c.source, got, c.equal, to(nil, []byte(c.equal)), c.unequal, to(nil, []byte(c.unequal)))
		}
	}
}

func TestOneTypeIsComparedByItsText(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		column         sqldb.Column
		source, target string
	}{
		{sqldb.Column{Class: sqldb.Number, Declared: "numeric"}, "19.90", "19.9"},
		{sqldb.Column{Class: sqldb.Number, Declared: "numeric", Dimensions: 1}, "{100.00}", "{100}"},
		{sqldb.Column{Class: sqldb.Time, Declared: "time with time zone"}, "09:00:00+02", "07:00:00+00"},
		{sqldb.Column{Class: sqldb.JSON, Declared: "jsonb"}, `{"a": 1.50}`, `{"a": 1.5}`},
		{sqldb.Column{Class: sqldb.JSON, Declared: "json"}, `{"a":1, "b":2}`, `{"b":2, "a":1}`},
		{sqldb.Column{Class: sqldb.Float64, Declared: "double precision"}, "-0", "0"},
	} {
		both := typed{&c.column, sqldb.PostgreSQL}
		if f := formOf(both, both, both); bytes.Equal(f(nil, []byte(c.source)), f(nil, []byte(c.target))) {
			t.Errorf("%s equals %s", c.source, c.target)
		}
	}
}

func TestTextAndBytesEqualAUUID(t *testing.T) {
	t.Parallel()
	const id = "3f08a616-990d-4da3-9617-0f61b73a44b9"
	to := typed{&sqldb.Column{Class: sqldb.UUID}, sqldb.PostgreSQL}
	for text, class := range map[string]sqldb.Class{
		"3f08a616990d4da396170f61b73a44b9": sqldb.Text, "3F08A616-990D-4DA3-9617-0F61B73A44B9": sqldb.Text,
		"\x3f\x08\xa6\x16\x99\x0d\x4d\xa3\x96\x17\x0f\x61\xb7\x3a\x44\xb9": sqldb.Bytes,
	} {
		from := typed{&sqldb.Column{Class: class}, sqldb.MySQL}
		if got := formOf(from, from, to)(nil, []byte(text)); !bytes.Equal(got, formOf(to, from, to)(nil, []byte(id))) {
			t.Errorf("%q is %q", text, got)
		}
	}
}

// A target can hold any text in any column.
func FuzzFormsOnlyAppend(f *testing.F) {
	for _, text := range []string{"", `{"a":[1,{"b":"\""}]}`, `[{},"x",[null]]`, `{a,"b\`, "2026-01-01 00:00:00.", "P1Y-", `"a"=>`, "-1e", "01010000200000", "-10:00+"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for class := range sqldb.Untyped {
			for dimensions := range 2 {
				from, to := formsOf(class, dimensions)
				for _, form := range []form{from, to} {
					input := bytes.Clone(text)
					if got := form(append(make([]byte, 0, 64), "kept"...), input); !bytes.Equal(got, form([]byte("kept"), input)) ||
						!bytes.HasPrefix(got, []byte("kept")) || !bytes.Equal(input, text) {
						t.Fatalf("class %d has made %q of %q", class, got, text)
					}
				}
			}
		}
	})
}
