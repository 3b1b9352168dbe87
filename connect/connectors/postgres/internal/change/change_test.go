package change

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

func maker() *Maker {
	return NewMaker(Maker{
		Server: "shop", Delimiter: ".", Database: "db", Version: "1", Tombstones: true, Skip: "t",
		Format: Format{Decimals: "precise", Times: "adaptive", Binary: "bytes", Intervals: "numeric", Hstore: "json", MoneyDigits: 2, Placeholder: "__debezium_unavailable_value"},
	})
}

// TestTypes checks the schema and value for each type.
func TestTypes(t *testing.T) {
	scaled := func(precision, scale int32) int32 { return precision<<16 | scale + 4 }
	list := func(element string) *Type { return &Type{Name: "_" + element, Element: &Type{Name: element}} }
	m := maker()
	for _, c := range []struct {
		kind     *Type
		modifier int32
		text     string
		schema   string
		value    any
	}{
		{&Type{Name: "bool"}, -1, "t", "boolean ", true},
		{&Type{Name: "int2"}, -1, "-7", "int16 ", int16(-7)},
		{&Type{Name: "int4"}, -1, "7", "int32 ", int32(7)},
		{&Type{Name: "int8"}, -1, "9223372036854775807", "int64 ", int64(9223372036854775807)},
		{&Type{Name: "oid"}, -1, "4294967295", "int64 ", int64(4294967295)},
		{&Type{Name: "float4"}, -1, "1.5", "float ", float32(1.5)},
		{&Type{Name: "float8"}, -1, "Infinity", "double ", "+Inf"},
		{&Type{Name: "text"}, -1, "it's", "string ", "it's"},
		{&Type{Name: "numeric"}, scaled(9, 2), "-12.50", "bytes " + plugin.DecimalName, "-12.50"},
		{&Type{Name: "numeric"}, -1, "12.500", "struct io.debezium.data.VariableScaleDecimal", "[1 [125]]"},
		{&Type{Name: "numeric"}, -1, "-129", "struct io.debezium.data.VariableScaleDecimal", "[0 [255 127]]"},
		{&Type{Name: "money"}, -1, "-$1,234.50", "bytes " + plugin.DecimalName, "-1234.50"},
		{&Type{Name: "bytea"}, -1, `\x00ff`, "bytes ", "[0 255]"},
		{&Type{Name: "bit"}, 1, "1", "boolean ", true},
		{&Type{Name: "bit"}, 10, "1000000011", "bytes io.debezium.data.Bits", "[3 2]"},
		{&Type{Name: "date"}, -1, "1969-12-31", "int32 io.debezium.time.Date", int32(-1)},
		{&Type{Name: "date"}, -1, "0044-03-15 BC", "int32 io.debezium.time.Date", int32(-735160)},
		{&Type{Name: "time"}, -1, "24:00:00", "int64 io.debezium.time.MicroTime", int64(86400000000)},
		{&Type{Name: "time"}, 3, "00:00:01.5", "int32 io.debezium.time.Time", int32(1500)},
		{&Type{Name: "timestamp"}, -1, "1969-12-31 23:59:59.999999", "int64 io.debezium.time.MicroTimestamp", int64(-1)},
		{&Type{Name: "timestamp"}, 0, "1970-01-01 00:00:02", "int64 io.debezium.time.Timestamp", int64(2000)},
		{&Type{Name: "timestamp"}, -1, "infinity", "int64 io.debezium.time.MicroTimestamp", latest},
		{&Type{Name: "timestamp"}, 3, "-infinity", "int64 io.debezium.time.Timestamp", int64(-9223372036832400000)},
		{&Type{Name: "date"}, -1, "infinity", "int32 io.debezium.time.Date", int32(2146033979)},
		{&Type{Name: "timestamptz"}, -1, "2026-01-02 03:04:05.6+00", "string io.debezium.time.ZonedTimestamp", "2026-01-02T03:04:05.600000Z"},
		{&Type{Name: "timestamptz"}, 0, "2026-01-02 03:04:05+05:30", "string io.debezium.time.ZonedTimestamp", "2026-01-01T21:34:05Z"},
		{&Type{Name: "timestamptz"}, 3, "12026-01-02 03:04:05.678+00", "string io.debezium.time.ZonedTimestamp", "+12026-01-02T03:04:05.678Z"},
		{&Type{Name: "timetz"}, -1, "01:00:00.5+02", "string io.debezium.time.ZonedTime", "23:00:00.5Z"},
		{&Type{Name: "interval"}, -1, "P1Y2M3DT4H5M6.7S", "int64 io.debezium.time.MicroDuration", int64(37091106700000)},
		{&Type{Name: "interval"}, -1, "PT-1.5S", "int64 io.debezium.time.MicroDuration", int64(-1500000)},
		{&Type{Name: "interval"}, -1, "infinity", "int64 io.debezium.time.MicroDuration", int64(1<<63 - 1)},
		{&Type{Name: "interval"}, -1, "-infinity", "int64 io.debezium.time.MicroDuration", int64(-1 << 63)},
		{&Type{Name: "uuid"}, -1, "0ab9a0ee-0000-4000-8000-000000000000", "string io.debezium.data.Uuid", "0ab9a0ee-0000-4000-8000-000000000000"},
		{&Type{Name: "jsonb"}, -1, `{"a": 1}`, "string io.debezium.data.Json", `{"a": 1}`},
		{&Type{Name: "mood", Labels: []string{"sad", "ok"}}, -1, "ok", "string io.debezium.data.Enum", "ok"},
		{&Type{Name: "cents", Base: &Type{Name: "numeric"}, Modifier: scaled(5, 1)}, -1, "1.5", "bytes " + plugin.DecimalName, "1.5"},
		{&Type{Name: "hstore"}, -1, `"a"=>"1", "b c"=>NULL, "q\""=>"\\"`, "string io.debezium.data.Json", `{"a":"1","b c":null,"q\"":"\\"}`},
		{&Type{Name: "tsquery"}, -1, "'a' & 'b'", "string ", "'a' & 'b'"},
		{&Type{Name: "vector"}, -1, "[1,2.5]", "array io.debezium.data.DoubleVector", "[1 2.5]"},
		{&Type{Name: "point"}, -1, "(1,2)", "struct io.debezium.data.geometry.Point", "[1 2 [1 1 0 0 0 0 0 0 0 0 0 240 63 0 0 0 0 0 0 0 64] <nil>]"},
		{list("int4"), -1, "{1,NULL,3}", "array ", "[1 <nil> 3]"},
		{list("text"), -1, `{"a, \"b\"",NULL,"NULL",c}`, "array ", `[a, "b" <nil> NULL c]`},
		{list("date"), -1, `[0:1]={1970-01-01,1970-01-02}`, "array ", "[0 1]"},
		{list("int4"), -1, "{}", "array ", "[]"},
	} {
		f, ok := m.codec(c.kind, c.modifier)
		if !ok {
			t.Errorf("%s is omitted", c.kind.Name)
			continue
		}
		value, err := f.read(c.text)
		if got := f.schema.Kind.String() + " " + f.schema.Name; got != c.schema {
			t.Errorf("%s: schema %q, want %q", c.kind.Name, got, c.schema)
		}
		if err != nil || fmt.Sprint(value) != fmt.Sprint(c.value) {
			t.Errorf("%s %s: %v, %v; want %v", c.kind.Name, c.text, value, err, c.value)
		}
	}
}

// TestInfiniteTimes checks that infinity is represented as in Debezium, in each mode.
func TestInfiniteTimes(t *testing.T) {
	for mode, want := range map[string]string{
		"connect": "292278994-08-16 23:00:00 +0000 UTC", "isostring": "+292278994-08-16T23:00:00Z", "microseconds": "9223372036854775807", "nanoseconds": "9223372036854775000",
	} {
		f := Format{Times: mode}
		x, _ := f.time("timestamp", -1)
		if got, err := x.read("infinity"); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v %v, want %s", mode, got, err, want)
		}
	}
}

// TestTimesAtTheirLimits expects the exact value, or an error that names a mode which can represent it.
func TestTimesAtTheirLimits(t *testing.T) {
	const last, advice = "294276-12-31 23:59:59.999999", "time.precision.mode=isostring"
	for _, c := range []struct{ mode, kind, text, want string }{
		{"nanoseconds", "timestamp", "0044-03-15 12:00:00 BC", advice},
		{"nanoseconds", "timestamp", "2262-04-11 23:47:16.854775", advice},
		{"nanoseconds", "timestamp", "2262-04-11 23:47:16.854774", "9223372036854774000"},
		{"nanoseconds", "timestamp", "-infinity", "-9223372036854775000"},
		{"microseconds", "timestamp", last, advice},
		{"isostring", "timestamp", last, "+294276-12-31T23:59:59.999999Z"},
		{"isostring", "timestamp", "0044-03-15 12:00:00.5 BC", "-0043-03-15T12:00:00.5Z"},
		{"connect", "timestamp", last, "294276-12-31 23:59:59.999 +0000 UTC"},
		{"", "timestamptz", last + "+01", "+294276-12-31T22:59:59.999999Z"},
		{"", "interval", "P178000000Y", "interval.handling.mode=string"},
		{"", "interval", "P-300000Y", "interval.handling.mode=string"},
		{"", "interval", "PT1.000001S", "1000001"},
		{"", "interval", "P1000YT-0.000001S", "31557599999999999"},
	} {
		f := Format{Times: c.mode}
		x, _ := f.time(c.kind, -1)
		got, err := x.read(c.text)
		if err != nil && !strings.HasSuffix(err.Error(), c.want) || err == nil && fmt.Sprint(got) != c.want {
			t.Errorf("%s in mode %q: %v, %v, want %s", c.text, c.mode, got, err, c.want)
		}
	}
}

// TestBadValues expects an error that names the column, and the value in the failed record.
func TestBadValues(t *testing.T) {
	for _, c := range []struct{ kind, text, why string }{
		{"int4", "x", "invalid syntax"},
		{"numeric", "NaN", "decimal.handling.mode=string"},
		{"date", "yesterday", "is not a date"},
		{"time", "1:2", "is not a time of day"},
		{"interval", "1 day", "is not an interval"},
		{"bytea", "abc", `begin with \x`},
		{"box", "(1,2)", "is not a box"},
	} {
		s, err := maker().Shape(&Table{Schema: "public", Name: "t", Columns: []Column{{Name: "a", Type: &Type{Name: c.kind}, Modifier: -1}}})
		if err != nil {
			t.Fatal(err)
		}
		r := s.Append(nil, &Moment{}, Create, nil, []Cell{{Text, c.text}})[0]
		if r.Failed == nil || !strings.Contains(r.Failed.Error(), c.why) || !strings.Contains(r.Failed.Error(), "public.t: column a") || fmt.Sprint(r.Value.Data) != "map[a:"+c.text+"]" {
			t.Errorf("%s %s: %v, %v", c.kind, c.text, r.Failed, r.Value.Data)
		}
	}
	if _, err := parseArray("{{1,2},{3,4}}", ","); err == nil || !strings.Contains(err.Error(), "several dimensions") {
		t.Error(err)
	}
}

// TestDefaults parses the server's default expressions.
func TestDefaults(t *testing.T) {
	m := maker()
	for _, c := range []struct{ kind, text, want string }{
		{"int4", "nextval('a_seq'::regclass)", "0"},
		{"text", "('ORD-'::text || nextval('s'::regclass))", "ORD-"},
		{"int8", "(0)::bigint", "<nil>"},
		{"int8", "('7'::text)::bigint", "7"},
		{"varchar", "''::character varying(5)", ""},
		{"int4", "7", "7"},
		{"int4", "'-7'::integer", "-7"},
		{"int4", "(1 + 2)", "<nil>"},
		{"int4", "NULL::integer", "<nil>"},
		{"text", "'it''s'::text", "it's"},
		{"bool", "true", "true"},
		{"timestamptz", "now()", "1970-01-01T00:00:00.000000Z"},
		{"timestamp", "CURRENT_TIMESTAMP", "0"},
		{"uuid", "gen_random_uuid()", "00000000-0000-0000-0000-000000000000"},
		{"inet", "'::1'::inet", "<nil>"},
	} {
		column := Column{Type: &Type{Name: c.kind}, Modifier: -1, Default: c.text}
		f, _ := m.codec(column.Type, -1)
		if got := fmt.Sprint(m.defaultValue(&column, &f)); got != c.want {
			t.Errorf("%s %s: %s, want %s", c.kind, c.text, got, c.want)
		}
	}
}

func orders(t *testing.T) *Shape {
	t.Helper()
	s, err := maker().Shape(&Table{Schema: "public", Name: "orders", Key: []string{"id"}, Columns: []Column{
		{Name: "id", Type: &Type{Name: "int4"}, Modifier: -1, Required: true}, {Name: "note", Type: &Type{Name: "text"}, Modifier: -1}, {Name: "n", Type: &Type{Name: "numeric"}, Modifier: -1},
	}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestRecords checks the records for each operation.
func TestRecords(t *testing.T) {
	s := orders(t)
	at := &Moment{Time: time.UnixMicro(1_500_000), Now: time.UnixMilli(2000), Snapshot: "false", Xid: 7, LSN: 20, Last: 10}
	row := func(id, note string) []Cell { return []Cell{{Text, id}, {Text, note}, {Null, ""}} }
	for _, c := range []struct {
		op       byte
		old, row []Cell
		want     string
	}{
		{Create, nil, row("1", "a"), "[1] [<nil> [1 a <nil>] c]"},
		{Read, nil, row("1", "a"), "[1] [<nil> [1 a <nil>] r]"},
		{Update, nil, row("1", "b"), "[1] [<nil> [1 b <nil>] u]"},
		{Update, row("1", "a"), row("1", "b"), "[1] [[1 a <nil>] [1 b <nil>] u]"},
		{Update, []Cell{{Text, "1"}, {Null, ""}, {Null, ""}}, row("2", "b"), "[1] [[1 <nil> <nil>] <nil> d] __debezium.newkey=[2]; [1] tombstone __debezium.newkey=[2]; [2] [<nil> [2 b <nil>] c] __debezium.oldkey=[1]"},
		{Delete, row("1", "a"), nil, "[1] [[1 a <nil>] <nil> d]; [1] tombstone"},
		{Update, nil, []Cell{{Text, "1"}, {Same, ""}, {Null, ""}}, "[1] [<nil> [1 __debezium_unavailable_value <nil>] u]"},
		{Update, row("1", "long"), []Cell{{Text, "1"}, {Same, ""}, {Null, ""}}, "[1] [[1 long <nil>] [1 long <nil>] u]"},
		{Truncate, nil, nil, ""},
	} {
		var got []string
		for _, r := range s.Append(nil, at, c.op, c.old, c.row) {
			text := fmt.Sprint(r.Key.Data, " tombstone")
			if v, ok := r.Value.Data.(plugin.Struct); ok {
				text = fmt.Sprint(r.Key.Data, " ", []any{v[0], v[1], v[4]})
				if want := `[1 postgresql shop 1500 false db ["10","20"] 1500000 1500000000 public orders 7 20 <nil> <nil> <nil>]`; fmt.Sprint(v[2]) != want {
					t.Errorf("source %v, want %s", v[2], want)
				}
			}
			for _, h := range r.Headers {
				text += fmt.Sprintf(" %s=%v", h.Name, h.Value.Data)
			}
			got = append(got, text)
		}
		if text := strings.Join(got, "; "); text != c.want {
			t.Errorf("%c: %s, want %s", c.op, text, c.want)
		}
	}
	left := []Cell{{Text, "1"}, {Same, ""}, {Same, ""}}
	if lacks := fmt.Sprint(s.Lacks(nil, left)); lacks != "[1 2]" {
		t.Error(lacks)
	}
	if r := s.Append(nil, at, Update, nil, left)[0]; r.Failed != nil {
		t.Error(r.Failed)
	}
}

// TestCustomKeyColumns updates a row whose record key is a column that the server sends only with the full old row.
func TestCustomKeyColumns(t *testing.T) {
	for _, c := range []struct {
		full     bool
		old, row []Cell
		want     int // records
	}{
		{false, []Cell{{Text, "1"}, {Null, ""}}, []Cell{{Text, "2"}, {Text, "a"}}, 1},
		{true, []Cell{{Text, "1"}, {Text, "a"}}, []Cell{{Text, "2"}, {Text, "a"}}, 1},
		{true, []Cell{{Text, "1"}, {Text, "a"}}, []Cell{{Text, "1"}, {Text, "b"}}, 3},
		{true, []Cell{{Text, "1"}, {Null, ""}}, []Cell{{Text, "1"}, {Text, "b"}}, 3},
	} {
		s, err := maker().Shape(&Table{Schema: "public", Name: "t", Key: []string{"code"}, Full: c.full, Columns: []Column{
			{Name: "id", Type: &Type{Name: "int4"}, Modifier: -1, Required: true}, {Name: "code", Type: &Type{Name: "text"}, Modifier: -1},
		}})
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Append(nil, &Moment{}, Update, c.old, c.row); len(got) != c.want {
			t.Errorf("%v to %v, full %t: %d records, want %d", c.old, c.row, c.full, len(got), c.want)
		}
	}
}

// TestTuples decodes a row, and rejects every truncation of it.
func TestTuples(t *testing.T) {
	data := "\x00\x03n" + "t\x00\x00\x00\x02ab" + "u"
	cells, rest, err := ReadTuple(data+"N", nil)
	if err != nil || rest != "N" || fmt.Sprint(cells) != "[{110 } {116 ab} {117 }]" {
		t.Error(cells, rest, err)
	}
	for n := range len(data) {
		if _, _, err := ReadTuple(data[:n], nil); err == nil {
			t.Errorf("a row truncated to %d bytes was accepted", n)
		}
	}
}

// BenchmarkChange builds the record for an insert into a table with common types.
func BenchmarkChange(b *testing.B) {
	columns, row := []Column{}, []Cell{}
	for _, c := range [][2]string{{"int8", "123456789"}, {"text", "a piece of tea"}, {"numeric", "12.50"}, {"timestamptz", "2026-01-02 03:04:05.678901+00"}, {"timestamp", "2026-01-02 03:04:05"}, {"bool", "t"}, {"date", "2026-01-02"}} {
		columns, row = append(columns, Column{Name: c[0], Type: &Type{Name: c[0]}, Modifier: -1, Required: true}), append(row, Cell{Text, c[1]})
	}
	s, err := maker().Shape(&Table{Schema: "public", Name: "t", Key: []string{"int8"}, Columns: columns})
	if err != nil {
		b.Fatal(err)
	}
	at := &Moment{Snapshot: "false", Xid: 7, LSN: 20, Last: 10}
	var out []*plugin.Record
	b.ReportAllocs()
	for b.Loop() {
		out = s.Append(out[:0], at, Create, nil, row)
	}
}
