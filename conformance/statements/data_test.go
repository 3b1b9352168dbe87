package statements

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"time"
)

// kind is the type of an expression, by its name in the grammar.
type kind string

const (
	integer     kind = "int" // of any width
	numeric     kind = "num"
	double      kind = "float"
	dyadic      kind = "dyadic" // a small double with few binary digits, so that its sums are exact in any order
	single      kind = "real"
	text        kind = "text"
	boolean     kind = "bool"
	date        kind = "date"
	timestamp   kind = "ts"
	timestamptz kind = "tz"
	clock       kind = "time"
	interval    kind = "interval"
	jsonb       kind = "json"
	bytea       kind = "bytes"

	// The next two are only shown, and no other expression takes them.
	inexact  kind = "inexact"  // SQL leaves its last digits open, or which of two equal values it is
	sortable kind = "sortable" // one of several equal values, such as 1.5 and 1.50
)

// field is a column of a table. Its first value shows its type, and is in the first row.
type field struct {
	name   string
	kind   kind
	inSQL  string
	schema string // Connect's, for a topic with an envelope
	isEdge bool   // arithmetic on it often fails, so it is chosen less often
	values []string
}

func split(list string) []string { return strings.Split(list, " ¦ ") }

var (
	groups = split("1 ¦ 2 ¦ 3 ¦ 4 ¦ 0")
	counts = split("7 ¦ 0 ¦ 1 ¦ -1 ¦ 2 ¦ 3 ¦ -7 ¦ 10 ¦ 12 ¦ 100 ¦ -25")
	longs  = split("9007199254740993 ¦ 9007199254740992 ¦ 9223372036854775807 ¦ -9223372036854775808 ¦ 2147483648 ¦ -2147483649 ¦ 0 ¦ -1 ¦ 5 ¦ 1700000000000")
	names  = split("Ada ¦ Ada  ¦ ada ¦ ADA ¦  ¦ Bo ¦ a b  c ¦   padded  ¦ École ¦ école ¦ straße ¦ Ünï çödé ¦ Жук ¦ 日本語 ¦ a😀b ¦ 50% ¦ a_b ¦ it's ¦ a\\b ¦ " +
		"a,b,,c ¦ two\nlines ¦ 10 ¦ 9 ¦ 1.50 ¦ true ¦ null ¦ n/a ¦ 2026-05-17 ¦ 2026-05-17T10:05:00Z ¦ {\"a\":1} ¦ say \"hi\" ¦ ada@example.com")
	codes = split("007 ¦ 7 ¦ 12 ¦ -3 ¦ 0 ¦ 100 ¦ 9 ¦ +5 ¦  42 ")
	flags = split("true ¦ false")
	dates = split("2026-05-17 ¦ 2026-05-18 ¦ 2026-01-31 ¦ 2024-02-29 ¦ 2025-12-29 ¦ 2021-01-03 ¦ 2026-03-29 ¦ 2026-12-31 ¦ 2000-01-01 ¦ 1970-01-01 ¦ " +
		"1969-12-31 ¦ 1900-03-01 ¦ 1582-10-10 ¦ 0900-06-15 ¦ 9000-12-31")
	instants = split("2026-05-17T10:05:00.5Z ¦ 2026-05-17T12:05:00.500+02:00 ¦ 2026-05-17T00:00:00Z ¦ 2026-05-17T23:30:00-05:00 ¦ 2026-03-29T00:59:59.999Z ¦ " +
		"2026-03-29T01:00:00Z ¦ 2026-10-25T00:30:00Z ¦ 2026-10-25T02:30:00+01:00 ¦ 2026-03-07T07:30:00Z ¦ 2026-01-01T03:00:00+05:45 ¦ 2024-02-29T12:00:00Z ¦ " +
		"1969-12-31T23:59:59.250Z ¦ 2100-01-31T08:00:00Z")
)

var plainFields = []field{
	{name: "grp", kind: integer, inSQL: "bigint", values: groups},
	{name: "qty", kind: integer, inSQL: "bigint", values: counts},
	{name: "big", kind: integer, inSQL: "bigint", isEdge: true, values: longs},
	{name: "price", kind: numeric, inSQL: "numeric", values: split("19.99 ¦ 0.1 ¦ 0.2 ¦ 0.30 ¦ 1.5 ¦ 1.50 ¦ 2.5 ¦ -2.5 ¦ 0.0 ¦ 3 ¦ 100.00 ¦ 0.07 ¦ -0.005 ¦ 1.005 ¦ 1234.5678")},
	{name: "wide", kind: numeric, inSQL: "numeric", isEdge: true, values: split(
		"12345678901234567890.01 ¦ 12345678901234567890.02 ¦ 0.000000000000000000001 ¦ -99999999999999999.5 ¦ 0.10000000000000001 ¦ 0.1 ¦ 9007199254740993 ¦ 2147483647.5")},
	{name: "name", kind: text, inSQL: "text", values: names},
	{name: "code", kind: "digits", inSQL: "text", values: codes},
	{name: "paid", kind: boolean, inSQL: "boolean", values: flags},
	{name: "born", kind: date, inSQL: "date", values: dates},
	{name: "seen", kind: timestamp, inSQL: "timestamp", values: split("2026-05-17T10:05:00.5 ¦ 2026-05-17T10:05:00.500 ¦ 2026-05-17T00:00:00 ¦ " +
		"2026-01-31T23:59:59.999999 ¦ 2024-02-29T12:00:00 ¦ 2026-03-29T02:30:00 ¦ 2026-10-25T02:30:00 ¦ 2026-11-01T01:30:00 ¦ 1969-12-31T23:59:59.000001 ¦ " +
		"2021-01-03T06:07:08 ¦ 1600-02-29T01:02:03 ¦ 2400-12-31T18:00:00")},
	{name: "sent", kind: timestamptz, inSQL: "timestamptz", values: append(split("2026-05-17T10:05:00.123456Z"), instants...)},
	{name: "doc", kind: jsonb, inSQL: "jsonb", values: split(`{"size":1,"tag":"a","n":5,"o":{"x":1.50,"y":[1,2]}} ¦ {"size":"1","tag":"Ada","n":-2,"ok":true} ¦ {} ¦ ` +
		`{"tag":null,"size":2.5,"n":0,"ok":false} ¦ {"n":9007199254740993,"o":{"x":"é\"\n","y":[]},"list":["a",1,null]} ¦ {"tag":"","o":{"y":[{"x":3}]},"n":12} ¦ ` +
		`{"size":12345678901234567890.01,"tag":"2026-05-17","a.b":1,"0":"zero"} ¦ {"tag":"a","size":1,"list":[[1,2],{"tag":"b"}]}`)},
	{name: "tags", kind: "list", inSQL: "jsonb", values: split(`["a","b"] ¦ [] ¦ ["a"] ¦ ["b","a","a"] ¦ [1,2,3] ¦ [1.50,"1",true,null] ¦ [{"tag":"a"},[1]] ¦ ["é","日本語",""]`)},
}

const logical = `,"name":"org.apache.kafka.connect.data.`

var envelopeFields = []field{
	{name: "grp", kind: integer, inSQL: "integer", schema: `"int32"`, values: groups},
	{name: "qty", kind: integer, inSQL: "smallint", schema: `"int16"`, values: counts},
	{name: "tiny", kind: integer, inSQL: "smallint", schema: `"int16"`, isEdge: true, values: split("32767 ¦ -32768 ¦ 200 ¦ 0 ¦ -1 ¦ 3")},
	{name: "mid", kind: integer, inSQL: "integer", schema: `"int32"`, isEdge: true, values: split("2147483647 ¦ -2147483648 ¦ 65536 ¦ 16777217 ¦ 0 ¦ -1 ¦ 3")},
	{name: "big", kind: integer, inSQL: "bigint", schema: `"int64"`, isEdge: true, values: longs},
	{
		name: "price", kind: numeric, inSQL: "numeric", schema: `"bytes"` + logical + `Decimal","parameters":{"scale":"2"}`,
		values: split("19.99 ¦ 0.10 ¦ 0.20 ¦ 1.50 ¦ 2.50 ¦ -2.50 ¦ 0.00 ¦ 3.00 ¦ 100.00 ¦ 0.07 ¦ -0.01"),
	},
	{
		name: "wide", kind: numeric, inSQL: "numeric", schema: `"bytes"` + logical + `Decimal","parameters":{"scale":"10"}`, isEdge: true,
		values: split("12345678901234567890.0100000000 ¦ 0.0000000001 ¦ -99999999999999999.5000000000 ¦ 1.5000000000 ¦ 0.3333333333"),
	},
	{name: "ratio", kind: dyadic, inSQL: "float8", schema: `"double"`, values: split("0.5 ¦ 1.5 ¦ 2.5 ¦ -2.5 ¦ 0.25 ¦ 0.0 ¦ 3.0 ¦ -0.125 ¦ 100.0")},
	{name: "score", kind: double, inSQL: "float8", schema: `"double"`, values: split("0.1 ¦ 0.2 ¦ 0.30000000000000004 ¦ -1.5 ¦ 2.5 ¦ 0.0 ¦ 19.99 ¦ 1.0E-5 ¦ 123456.789")},
	{name: "wild", kind: double, inSQL: "float8", schema: `"double"`, isEdge: true, values: split(
		"1.5 ¦ NaN ¦ Infinity ¦ -Infinity ¦ -0.0 ¦ 0.0 ¦ 1.0E308 ¦ 1.0E-300 ¦ 9.007199254740992E15 ¦ 1.0E15")},
	{name: "weight", kind: single, inSQL: "real", schema: `"float"`, values: split("0.1 ¦ 1.5 ¦ -2.5 ¦ 0.0 ¦ 19.99 ¦ 3.0 ¦ 1.6777216E7")},
	{name: "odd", kind: single, inSQL: "real", schema: `"float"`, isEdge: true, values: split("0.3 ¦ NaN ¦ Infinity ¦ -Infinity ¦ -0.0 ¦ 3.0E38")},
	{name: "name", kind: text, inSQL: "text", schema: `"string"`, values: names},
	{name: "code", kind: "digits", inSQL: "text", schema: `"string"`, values: codes},
	{name: "paid", kind: boolean, inSQL: "boolean", schema: `"boolean"`, values: flags},
	{name: "born", kind: date, inSQL: "date", schema: `"int32"` + logical + `Date"`, values: dates},
	{name: "sent", kind: timestamptz, inSQL: "timestamptz", schema: `"int64"` + logical + `Timestamp"`, values: instants},
	{name: "opens", kind: clock, inSQL: "time", schema: `"int32"` + logical + `Time"`, values: split("10:05:00.5 ¦ 10:05:00 ¦ 00:00:00 ¦ 23:59:59.999 ¦ 12:00:00 ¦ 09:30:15")},
	{name: "blob", kind: bytea, inSQL: "bytea", schema: `"bytes"`, values: split(`\x00ff10 ¦ \x ¦ \x416461 ¦ \x00 ¦ \xc3a9 ¦ \xdeadbeef`)},
}

// table is a topic, and the table of PostgreSQL with the same rows. Its column id is unique, and never null.
type table struct {
	name    string
	fields  []field
	records []string
	script  string // creates it in PostgreSQL
}

func randomTable(random *rand.Rand, name string, hasEnvelope bool) table {
	t, id := table{name: name, fields: plainFields}, field{name: "id", kind: integer, inSQL: "bigint"}
	if hasEnvelope {
		t.fields, id.inSQL, id.schema = envelopeFields, "integer", `"int32"`
	}
	t.fields = append([]field{id}, t.fields...)
	var columns, schemas, rows []string
	for _, f := range t.fields {
		columns = append(columns, f.name+" "+f.inSQL)
		schemas = append(schemas, fmt.Sprintf(`{"field":%q,"optional":true,"type":%s}`, f.name, f.schema))
	}
	for row := range 10 + random.IntN(15) {
		members, values := []string{fmt.Sprint(`"id":`, row+1)}, []string{fmt.Sprint(row + 1)}
		for _, f := range t.fields[1:] {
			value := f.values[0]
			if row > 0 {
				value = pick(random, f.values)
			}
			if row == 0 || random.IntN(7) > 0 {
				members, values = append(members, fmt.Sprintf("%q:%s", f.name, f.encode(value))), append(values, quote(value))
			} else if values = append(values, "null"); hasEnvelope || random.IntN(2) == 0 {
				members = append(members, fmt.Sprintf("%q:null", f.name))
			}
		}
		record := "{" + strings.Join(members, ",") + "}"
		if hasEnvelope {
			record = `{"schema":{"type":"struct","fields":[` + strings.Join(schemas, ",") + `]},"payload":` + record + "}"
		}
		t.records, rows = append(t.records, record), append(rows, "("+commas(values)+")")
	}
	t.script = fmt.Sprintf("create table %s (%s); insert into %[1]s values %[3]s; analyze %[1]s", name, commas(columns), commas(rows))
	return t
}

// encode returns a value as a record has it.
func (f field) encode(value string) string {
	switch {
	case f.inSQL == "text", value == "NaN", strings.HasSuffix(value, "Infinity"):
		return marshal(value)
	case f.schema == "" && (f.kind == date || f.kind == timestamp || f.kind == timestamptz):
		return marshal(value)
	case f.schema == "":
		return value
	}
	switch f.kind {
	case date:
		return fmt.Sprint(sure(time.Parse(time.DateOnly, value)).Unix() / 86400)
	case timestamptz:
		return fmt.Sprint(sure(time.Parse(time.RFC3339, value)).UnixMilli())
	case clock:
		return fmt.Sprint(sure(time.Parse(time.DateTime, "1970-01-01 "+value)).UnixMilli())
	case bytea:
		return marshal(base64.StdEncoding.EncodeToString(sure(hex.DecodeString(value[2:]))))
	case numeric: // its digits in two's complement
		n, _ := new(big.Int).SetString(strings.Replace(value, ".", "", 1), 10)
		size := n.BitLen()/8 + 1
		return marshal(n.Mod(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size))).FillBytes(make([]byte, size)))
	default:
		return value
	}
}

func sure[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func marshal(value any) string                  { return string(sure(json.Marshal(value))) }
func quote(value string) string                 { return "'" + strings.ReplaceAll(value, "'", "''") + "'" }
func commas(list []string) string               { return strings.Join(list, ", ") }
func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }
