package databases

import (
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	sinkSeed   = flag.Uint64("sink-seed", 1, "seed of the sink's property tests")
	sinkRounds = flag.Int("sink-rounds", 200, "values for each column type, and batches, in the sink's property tests")
)

func rounds() int {
	if !testkit.Full() {
		return min(*sinkRounds, 10)
	}
	return *sinkRounds
}

// expectation is an oracle's prediction for a value in a column. If matches is nil, the record must fail.
type expectation struct {
	matches func(got string) bool
	mayFail bool
}

type oracle func(sample) expectation

func reads(want string) expectation {
	return expectation{matches: func(got string) bool { return got == want }}
}

func readsNumber(want *big.Rat) expectation {
	return expectation{matches: func(got string) bool {
		n, ok := new(big.Rat).SetString(got)
		return ok && n.Cmp(want) == 0
	}}
}

func (e expectation) orFails() expectation { return expectation{e.matches, true} }

func (e expectation) onlyIf(condition bool) expectation {
	if !condition {
		return expectation{}
	}
	return e
}

// fixedPoint is the oracle of columns that hold the multiples of step from low to high.
func fixedPoint(low, high, step string) oracle {
	return func(s sample) expectation {
		n := s.number
		return readsNumber(n).onlyIf(n != nil && n.Cmp(rational(low)) >= 0 && n.Cmp(rational(high)) <= 0 &&
			new(big.Rat).Quo(n, rational(step)).IsInt())
	}
}

// withSpecials adds NaN and the infinities to an oracle. The column must reject those that it cannot hold.
func withSpecials(o oracle) oracle {
	return func(s sample) expectation {
		if !s.special {
			return o(s)
		}
		return expectation{mayFail: true, matches: func(got string) bool {
			f, err := strconv.ParseFloat(got, 64)
			return err == nil && fmt.Sprint(f) == fmt.Sprint(s.data)
		}}
	}
}

func floating(width int) oracle {
	return withSpecials(func(s sample) expectation {
		if s.number == nil {
			return expectation{}
		}
		want, _ := s.number.Float64()
		if narrow, _ := s.number.Float32(); width == 32 {
			want = float64(narrow)
		}
		return expectation{matches: func(got string) bool {
			f, err := strconv.ParseFloat(got, width)
			return err == nil && f == want
		}}.onlyIf(!math.IsInf(want, 0))
	})
}

// textual is the oracle of text columns that hold the strings for which fits is true.
func textual(fits func(string) bool) oracle {
	return withSpecials(func(s sample) expectation {
		switch x := s.data.(type) {
		case string:
			return reads(x).onlyIf(fits(x))
		case []byte:
			return reads(string(x)).onlyIf(fits(string(x)))
		case bool:
			return expectation{mayFail: true, matches: func(got string) bool { return got == fmt.Sprint(x) || got == s.number.RatString() }}
		case time.Time:
			layout := map[string]string{"date": time.DateOnly, "time": "15:04:05.999999999", "instant": "2006-01-02 15:04:05.999999999"}
			return expectation{mayFail: true, matches: func(got string) bool {
				return strings.TrimSuffix(got, "+03:00") == s.at.Format(layout[s.part])
			}}
		}
		if s.number != nil {
			return readsNumber(s.number).orFails()
		}
		return document(s).orFails()
	})
}

// exactJSON parses a document, with numbers as fractions.
func exactJSON(text string) any {
	var exact func(any) any
	exact = func(v any) any {
		switch x := v.(type) {
		case json.Number:
			return [1]string{rational(string(x)).String()}
		case []any:
			for i := range x {
				x[i] = exact(x[i])
			}
		case map[string]any:
			for name := range x {
				x[name] = exact(x[name])
			}
		}
		return v
	}
	var v any
	d := json.NewDecoder(strings.NewReader(text))
	if d.UseNumber(); d.Decode(&v) != nil {
		return "not JSON: " + text
	}
	return exact(v)
}

func document(s sample) expectation {
	return documentBy(s, func(got, want string) bool { return reflect.DeepEqual(exactJSON(got), exactJSON(want)) })
}

// floatDocument is the oracle of MySQL's JSON, whose fractions are floats that may differ in the last digit.
func floatDocument(s sample) expectation {
	short := func(text string) string {
		var v any
		err := json.Unmarshal([]byte(text), &v)
		return fmt.Sprintf("%v %.13v", err, v)
	}
	e := documentBy(s, func(got, want string) bool {
		return reflect.DeepEqual(exactJSON(got), exactJSON(want)) || strings.Contains(got, ".") && short(got) == short(want)
	})
	e.mayFail = len(fmt.Sprint(s.data)) > 15
	return e
}

func documentBy(s sample, same func(got, want string) bool) expectation {
	var literal func(s sample) string
	literal = func(s sample) string {
		switch x := s.data.(type) {
		case nil:
			return "null"
		case string:
			return strconv.Quote(x)
		case []any:
			items := make([]string, len(x))
			for i, item := range s.items {
				items[i] = literal(item)
			}
			return "[" + strings.Join(items, ",") + "]"
		}
		return fmt.Sprint(s.data)
	}
	want := literal(s)
	switch x := s.data.(type) {
	case string:
		want = x
	case []byte:
		want = string(x)
	case map[string]any:
		want = s.json
	case time.Time:
		layouts := map[string]string{"date": time.DateOnly, "time": "15:04:05.999999999", "instant": time.RFC3339Nano}
		want = strconv.Quote(x.Format(layouts[s.part]))
	}
	return expectation{matches: func(got string) bool { return same(got, want) }}.onlyIf(json.Valid([]byte(want)))
}

func binary(minLen, maxLen int) oracle {
	return func(s sample) expectation {
		raw, ok := s.data.([]byte)
		if text, isString := s.data.(string); isString {
			raw, ok = []byte(text), true
		}
		return reads(hex.EncodeToString(raw)).onlyIf(ok && len(raw) >= minLen && len(raw) <= maxLen)
	}
}

// temporal is the oracle of a column of the kind date, time, local or instant. Instants are read in UTC.
func temporal(column string, tick time.Duration, firstYear, lastYear int) oracle {
	wall := func(t time.Time, in *time.Location) time.Time {
		return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), in)
	}
	return func(s sample) expectation {
		want, layout := s.at, time.DateTime
		switch {
		case s.part == "" || (s.part == "time") != (column == "time"):
			return expectation{}
		case column == "date":
			return reads(want.Format(time.DateOnly))
		case column == "time":
			want, layout = want.AddDate(-1970, 0, 0), time.TimeOnly
		case column == "local" && s.part == "instant":
			want = wall(want.In(sinkZone), time.UTC)
		case column == "instant" && s.part != "instant":
			want = wall(want, sinkZone)
		}
		return expectation{matches: func(got string) bool {
			t, err := time.Parse(layout, got)
			return err == nil && t.Sub(want).Abs() < tick
		}}.onlyIf(s.at.Year() >= firstYear && s.at.Year() <= lastYear)
	}
}

func members(stored map[string]string) oracle {
	return func(s sample) expectation {
		text, isString := s.data.(string)
		if s.isList && len(s.items) == 0 {
			return reads("").orFails()
		}
		want, ok := stored[text]
		return reads(want).onlyIf(isString && ok)
	}
}

// arrayOf is the oracle of an array that is read as a JSON array of the texts of its items.
func arrayOf(item oracle) oracle {
	return func(s sample) expectation {
		e := expectation{matches: func(got string) bool {
			var texts []*string
			return json.Unmarshal([]byte(got), &texts) == nil && slices.EqualFunc(texts, s.items, func(text *string, i sample) bool {
				return text == nil && i.data == nil || text != nil && i.data != nil && item(i).matches(strings.TrimPrefix(*text, `\x`))
			})
		}}
		if s.data == "{}" {
			return e
		}
		return e.onlyIf(s.isList && !slices.ContainsFunc(s.items, func(i sample) bool { return i.data != nil && item(i).matches == nil }))
	}
}

// columnType is a type of columns with its oracle.
type columnType struct {
	declared string
	read     string // an expression around the column c
	oracle   oracle
	typical  func() sample
}

func validText(maxRunes int) func(string) bool {
	return func(s string) bool { return utf8.ValidString(s) && utf8.RuneCountInString(s) <= maxRunes }
}

func postgresColumns(r sampler) []columnType {
	text := func(chars, bytes int) oracle {
		return textual(func(s string) bool { return validText(chars)(s) && len(s) <= bytes && !strings.Contains(s, "\x00") })
	}
	padded := func(s sample) expectation {
		e := text(5, 99)(s)
		return expectation{mayFail: e.mayFail, matches: func(got string) bool {
			for !e.matches(got) && strings.HasSuffix(got, " ") {
				got = got[:len(got)-1]
			}
			return e.matches(got)
		}}.onlyIf(e.matches != nil)
	}
	list := func(item func() sample) func() sample { return func() sample { return r.list(item) } }
	price, integer := fixedPoint("-9999999.99", "9999999.99", "0.01"), fixedPoint("-2147483648", "2147483647", "1")
	const asText, items, inUTC = "c::text", "array_to_json(c::text[])::text", "(c AT TIME ZONE 'UTC')::text"
	return []columnType{
		{"smallint", asText, fixedPoint("-32768", "32767", "1"), r.number},
		{"integer", asText, integer, r.number},
		{"bigint", asText, fixedPoint("-9223372036854775808", "9223372036854775807", "1"), r.number},
		{"oid", asText, fixedPoint("0", "4294967295", "1"), r.number},
		{"numeric", asText, withSpecials(fixedPoint("-1e999", "1e999", "1e-999")), r.number},
		{"numeric(9,2)", asText, withSpecials(price), r.number},
		{"numeric(5)", asText, withSpecials(fixedPoint("-99999", "99999", "1")), r.number},
		{"nested", asText, withSpecials(price), r.number},
		{"real", asText, floating(32), r.number},
		{"double precision", asText, floating(64), r.number},
		{"boolean", "c::int::text", fixedPoint("0", "1", "1"), r.number},
		{"text", "c", text(1e6, 1e6), r.text},
		{"varchar(5)", "c", text(5, 99), r.text},
		{"char(5)", "c", padded, r.text},
		{"name", "c", text(63, 63), r.text},
		{"bytea", "encode(c, 'hex')", binary(0, 1e6), r.bytes},
		{"letter", asText, members(map[string]string{"a": "a", "b": "b", "it's": "it's"}), r.member},
		{"date", asText, temporal("date", 0, 0, 9999), r.time},
		{"time(0)", asText, temporal("time", time.Second, 0, 9999), r.time},
		{"time", asText, temporal("time", time.Microsecond, 0, 9999), r.time},
		{"timestamp(3)", asText, temporal("local", time.Millisecond, 0, 9999), r.time},
		{"timestamp", asText, temporal("local", time.Microsecond, 0, 9999), r.time},
		{"timestamptz(0)", inUTC, temporal("instant", time.Second, 0, 9999), r.time},
		{"timestamptz", inUTC, temporal("instant", time.Microsecond, 0, 9999), r.time},
		{"json", asText, document, r.object},
		{"jsonb", asText, document, r.object},
		{"integer[]", items, arrayOf(integer), list(r.number)},
		{"nested[]", items, arrayOf(price), list(r.number)},
		{"varchar(5)[]", items, arrayOf(func(s sample) expectation {
			if _, isString := s.data.(string); !isString { // whether its text fits depends on the format
				return expectation{matches: func(string) bool { return true }}
			}
			return text(5, 99)(s)
		}).orFailsFor(func(s sample) bool {
			return slices.ContainsFunc(s.items, func(i sample) bool { return i.number != nil })
		}), list(r.text)},
		{"bytea[]", items, arrayOf(binary(0, 1e6)), list(r.bytes)},
	}
}

func (o oracle) orFailsFor(condition func(sample) bool) oracle {
	return func(s sample) expectation {
		e := o(s)
		e.mayFail = e.mayFail || condition(s)
		return e
	}
}

func mariadbColumns(r sampler) []columnType {
	const asText, asHex = "cast(c AS char)", "lower(hex(c))"
	year := func(s sample) expectation {
		if s.number != nil && s.number.Sign() == 0 {
			return readsNumber(s.number)
		}
		return fixedPoint("1901", "2155", "1")(s)
	}
	bits := func(s sample) expectation {
		if raw, ok := s.data.([]byte); ok {
			s.number = new(big.Rat).SetInt(new(big.Int).SetBytes(raw))
		}
		_, isString := s.data.(string)
		return fixedPoint("0", "511", "1")(s).onlyIf(!isString)
	}
	char := func(s sample) expectation { // text of the full width may have its padding
		text := fmt.Sprintf("%s", s.data)
		if utf8.RuneCountInString(text) == 5 && utf8.ValidString(text) && strings.HasSuffix(text, " ") {
			return reads(strings.TrimRight(text, " "))
		}
		return textual(func(s string) bool { return validText(5)(s) && !strings.HasSuffix(s, " ") })(s)
	}
	latin := func(s string) bool { return validText(5)(s) && !strings.ContainsAny(s, "ж🍵") }
	// MariaDB's JSON is a text column, in which a time has no quotes.
	documents := oracle(document).orFailsFor(func(s sample) bool { return s.part != "" })
	if rig.IsMySQL() {
		documents = floatDocument
	}
	const maxDecimal = "99999999999999999999999999999999999.999999999999999999999999999999"
	return []columnType{
		{"tinyint", "c", fixedPoint("-128", "127", "1"), r.number},
		{"tinyint unsigned", "c", fixedPoint("0", "255", "1"), r.number},
		{"smallint", "c", fixedPoint("-32768", "32767", "1"), r.number},
		{"mediumint", "c", fixedPoint("-8388608", "8388607", "1"), r.number},
		{"int unsigned", "c", fixedPoint("0", "4294967295", "1"), r.number},
		{"bigint", "c", fixedPoint("-9223372036854775808", "9223372036854775807", "1"), r.number},
		{"bigint unsigned", asText, fixedPoint("0", "18446744073709551615", "1"), r.number},
		{"year", "c + 0", year, r.number},
		{"bit(9)", "c + 0", bits, r.number},
		{"decimal(9,2)", "c", fixedPoint("-9999999.99", "9999999.99", "0.01"), r.number},
		{"decimal(5) unsigned", "c", fixedPoint("0", "99999", "1"), r.number},
		{"decimal(65,30)", "c", fixedPoint("-"+maxDecimal, maxDecimal, "1e-30"), r.number},
		{"float", "c", floating(32), r.number},
		{"double", "c", floating(64), r.number},
		{"longtext", "c", textual(validText(1e6)), r.text},
		{"tinytext", "c", textual(func(s string) bool { return utf8.ValidString(s) && len(s) < 256 }), r.text},
		{"varchar(5)", "c", textual(validText(5)), r.text},
		{"varchar(5) character set latin1", "c", textual(latin), r.text},
		{"char(5)", "c", char, r.text},
		{"blob", asHex, binary(0, 65535), r.bytes},
		{"varbinary(3)", asHex, binary(0, 3), r.bytes},
		{"binary(3)", asHex, binary(3, 3), r.bytes},
		{"enum('a','b','it''s')", "c", members(map[string]string{"a": "a", "b": "b", "it's": "it's"}), r.member},
		{"set('a','b')", "c", members(map[string]string{"": "", "a": "a", "b": "b", "a,b": "a,b", "b,a": "a,b"}), r.member},
		{"date", asText, temporal("date", 0, 0, 9999), r.time},
		{"time", asText, temporal("time", time.Second, 0, 9999), r.time},
		{"time(6)", asText, temporal("time", time.Microsecond, 0, 9999), r.time},
		{"datetime", asText, temporal("local", time.Second, 0, 9999), r.time},
		{"datetime(6)", asText, temporal("local", time.Microsecond, 0, 9999), r.time},
		{"timestamp(3) NULL", asText, temporal("instant", time.Millisecond, 1971, 2037), r.time},
		{"json", asText, documents, r.object},
	}
}

func sqliteColumns(r sampler) []columnType {
	anything := textual(func(string) bool { return true })
	numeric := func(s sample) expectation {
		if s.number == nil {
			return anything(s)
		}
		f, _ := s.number.Float64()
		return readsNumber(s.number).onlyIf(s.number.IsInt() && s.number.Num().IsInt64() ||
			!math.IsInf(f, 0) && rational(strconv.FormatFloat(f, 'g', -1, 64)).Cmp(s.number) == 0)
	}
	real := func(s sample) expectation {
		if s.number == nil {
			return anything(s)
		}
		return floating(64)(s)
	}
	untyped := func(s sample) expectation {
		if s.number == nil {
			return anything(s)
		}
		return readsNumber(s.number)
	}
	const stored = "+c" // an expression, so that the driver does not parse times
	return []columnType{
		{"INTEGER", stored, numeric, r.number},
		{"NUMERIC", stored, numeric, r.number},
		{"DECIMAL(9,2)", stored, numeric, r.number},
		{"BOOLEAN", stored, numeric, r.number},
		{"TIMESTAMP", stored, numeric, r.time},
		{"JSON", stored, numeric, r.object},
		{"REAL", stored, real, r.number},
		{"TEXT", stored, anything, r.number},
		{"VARCHAR(5)", stored, anything, r.text},
		{"BLOB", stored, untyped, r.bytes},
		{"", stored, untyped, r.number},
	}
}

// TestValuesAreKeptOrFail writes random values into columns of all types. Each value must be read back as the oracle
// predicts, or its record must fail where the oracle allows that.
func TestValuesAreKeptOrFail(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		r := sampler{rand.New(rand.NewPCG(*sinkSeed, 0))}
		columns := map[string][]columnType{"postgresql": postgresColumns(r), "mariadb": mariadbColumns(r), "sqlite": sqliteColumns(r)}[db.kind]
		if db.kind == "postgresql" {
			db.run("CREATE DOMAIN price AS numeric(9,2)", "CREATE DOMAIN nested AS price", "CREATE TYPE letter AS ENUM ('a', 'b', 'it''s')")
		}
		var definitions [][2]string
		for i, c := range columns {
			definitions = append(definitions, [2]string{fmt.Sprint("c", i), c.declared})
		}
		db.create("t", primaryKeyID, definitions)
		s := db.sink(map[string]string{"db.timezone": sinkZone.String(), "round.values": "true"})
		var id, failed int64
		for i, c := range columns {
			for range rounds() {
				id++
				v := pickOne(r, c.typical, c.typical, r.any)()
				want := c.oracle(v)
				err := s.write(&plugin.Record{Value: object("id", kind(plugin.Int64), id, definitions[i][0], v.schema, v.data)})
				if err != nil {
					failed++
					if plugin.BadRecords(err) == nil || want.matches != nil && !want.mayFail {
						t.Errorf("%v into %s: %v", v, c.declared, err)
					}
					continue
				}
				got := db.rows(fmt.Sprintf("SELECT %s AS c FROM (SELECT c%d AS c FROM t WHERE id = %d) one", c.read, i, id))
				if len(got) != 1 || want.matches == nil || !want.matches(strings.TrimPrefix(got[0], "c=")) {
					t.Errorf("%v into %s is read back as %.200q", v, c.declared, got)
				}
			}
		}
		t.Logf("%d values in %d column types: %d stored, %d failed", id, len(columns), id-failed, failed)
	})
}
