package dbcopy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

// typeCase is a type with pairs of values that differ as little as they can.
type typeCase struct {
	declared string
	pairs    [][2]string
	only     string // "same" if only a server of the same kind has the type or its values, and "not mysql" if MySQL lacks them
}

func text(declared string) typeCase {
	return typeCase{declared: declared, pairs: [][2]string{
		{"'tea'", "'Tea'"}, {"'tea'", "'tea '"}, {"''", "NULL"}, {"''", "' '"}, {"'é'", "'e'"}, {"'007'", "'7'"}, {"'null'", "NULL"}, {"'1.0'", "'1'"},
	}}
}

func of(declared string, values ...string) (c typeCase) {
	for pair := range slices.Chunk(values, 2) {
		c.pairs = append(c.pairs, [2]string(pair))
	}
	return typeCase{declared: declared, pairs: append(c.pairs, [2]string{values[0], "NULL"})}
}

func (c typeCase) onlyIn(where string) typeCase {
	c.only = where
	return c
}

var postgresTypes = []typeCase{
	text("text"), text("varchar(20)"), text("code"), of("text", "'订单 😀'", "'订单 😁'", `E'a\\b''\n'`, `E'a\\b''\r'`, "repeat('ab', 900000)", "repeat('ab', 899999) || 'aB'"),
	of("char(5)", "'ab'", "'aB'", "''", "'a'"), of("smallint", "0", "1", "-32768", "32767"), of("int", "2147483647", "2147483646"),
	of("bigint", "9007199254740993", "9007199254740992", "-9223372036854775807", "-9223372036854775806"),
	of("numeric(8,2)", "0", "0.01", "-1.10", "1.10", "100", "1"), of("numeric(40,10)", "123456789012345678901234567890.0000000001", "123456789012345678901234567890"),
	of("numeric", "1.50", "1.500000000000000000000001", "10", "100"), of("numeric(80,35)", "1e-35", "2e-35"), of("money", "'1234.50'", "'1234.51'", "'-1'", "'1'"),
	of("real", "0.1", "0.10000001", "16777216", "16777218", "1e-30", "0"), of("double precision", "0.3", "0.30000000000000004", "1e300", "1e299", "3", "-3"),
	of("double precision", "'NaN'", "'Infinity'", "'-Infinity'", "'Infinity'").onlyIn("same"), of("boolean", "false", "true"),
	of("bytea", "''", `'\x00'`, `'\xff00'`, `'\xff'`, "'a'", "'A'"), of("uuid", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a12'"),
	of("date", "'1970-01-01'", "'1969-12-31'", "'0001-01-01'", "'9999-12-31'"), of("date", "'infinity'", "'-infinity'").onlyIn("not mysql"),
	of("date", "'0044-03-15 BC'", "'0044-03-15'").onlyIn("same"), of("time", "'00:00'", "'00:00:00.000001'", "'24:00'", "'00:00'"),
	of("timetz", "'10:00+02'", "'10:00+03'"), of("timestamp", "'2026-11-01 01:30'", "'2026-11-01 01:30:00.000001'", "'2026-01-01'", "'2026-01-01 00:00:10'"),
	of("timestamp(0)", "'2026-03-08 02:30'", "'2026-03-08 03:30'"), of("timestamptz", "'2026-11-01 01:30-04'", "'2026-11-01 01:30-05'", "'1969-12-31 23:59:59.5Z'", "'1969-12-31 23:59:59.05Z'"),
	of("interval", "'1 month'", "'30 days'", "'1 day'", "'24 hours'", "'-0.5 seconds'", "'0.5 seconds'", "'0'", "'1 year -2 mons 3 hours'"),
	of("jsonb", `'{"a": [1, null]}'`, `'{"a": [null, 1]}'`, `'{"a": 1, "b": 2}'`, `'{"a": 2, "b": 1}'`, `'"1"'`, "'1'", "'null'", "NULL", "'{}'", "'[]'", `'"é\n"'`, `'"É\n"'`),
	of("json", `'{"b":1.50,  "a":"\u00e9"}'`, `'{"b":1.51,"a":"é"}'`), of("xml", "'<a/>'", "'<A/>'"), of("inet", "'10.0.0.1'", "'10.0.0.1/8'"),
	of("macaddr", "'08:00:2b:01:02:03'", "'08:00:2b:01:02:04'"), of("tsvector", "'a:1 b:2'", "'a:1 b:3'"), of("int4range", "'[1,5)'", "'[1,5]'", "'empty'", "'(,)'"),
	of("tstzrange", "'[2026-01-01Z,)'", "'(2026-01-01Z,)'"), of("mood", "'sad'", "'ok'"), of("pair", "(1, 'a')", "(1, 'A')"), of("bit(1)", "B'0'", "B'1'"),
	of("bit(12)", "B'000000000001'", "B'100000000000'", "B'000000000000'", "B'000100000000'"), of("varbit", "B'01'", "B'001'").onlyIn("same"),
	of("point", "'(1,2.5)'", "'(2.5,1)'"), of("polygon", "'((0,0),(1,1),(1,0))'", "'((0,0),(1,1),(2,0))'").onlyIn("same"),
	of("int[]", "'{}'", "'{NULL}'", "'{1,2}'", "'{2,1}'", "'{12}'", "'{1,2}'"), of("text[]", `'{"NULL"}'`, "'{NULL}'", `'{""}'`, "'{}'", `'{"a,b"}'`, "'{a,b}'", `'{"a \"}"}'`, `'{"a \"} "}'`),
	of("numeric(6,2)[]", "'{1.50}'", "'{1.51}'"), of("boolean[]", "'{t,f}'", "'{f,t}'"), of("real[]", "'{0.1}'", "'{0.10000001}'"), of("bytea[]", `'{"\\x00"}'`, `'{"\\x01"}'`),
	of("timestamptz[]", `'{"2026-01-01 10:00Z"}'`, `'{"2026-01-01 10:00:00.1Z"}'`), of("timestamp[]", `'{"2026-01-01 10:00"}'`, `'{"2026-01-01 11:00"}'`),
	of("date[]", "'{2026-01-01}'", "'{2026-01-02}'"), of("time[]", "'{10:00}'", "'{10:01}'"), of("mood[]", "'{sad}'", "'{ok}'"), of("jsonb[]", `'{"{\"a\": 1}"}'`, `'{"{\"a\": 2}"}'`),
}

var mysqlTypes = []typeCase{
	text("varchar(20)"), text("varchar(20) CHARSET latin1"), text("text"), text("mediumtext CHARSET utf16"), text("tinytext COLLATE utf8mb4_bin"), text("longtext"),
	of("varchar(9)", "'订单 😀'", "'订单 😁'", `'a\\b''\n'`, `'a\\b''\r'`), of("longtext", "repeat('ab', 900000)", "concat(repeat('ab', 899999), 'aB')"),
	of("char(5)", "'ab'", "'aB'", "''", "'a'"), of("tinyint", "0", "-128"), of("tinyint(1)", "1", "2", "0", "1"), of("tinyint unsigned", "255", "254"),
	of("smallint unsigned", "65535", "0"), of("mediumint", "-8388608", "8388607"), of("int unsigned", "4294967295", "4294967294"), of("int(6) zerofill", "42", "420"),
	of("bigint", "9007199254740993", "9007199254740992"), of("bigint unsigned", "18446744073709551615", "18446744073709551614", "0", "1"),
	of("decimal(8,2)", "0", "0.01", "-1.10", "1.10", "100", "1"), of("decimal(65,30)", "1234567890123456789012345.000000000000000000000000000001", "1234567890123456789012345"),
	of("float", "0.1", "0.10000001", "16777216", "16777218", "1234567", "1234568"), of("float(7,2)", "12345.67", "12345.68"),
	of("double", "0.3", "0.30000000000000004", "1e300", "1e299", "3", "-3"), of("bit(1)", "b'0'", "b'1'"), of("bit(12)", "b'1'", "b'100000000'", "b'0'", "b'100000000000'"),
	of("bit(64)", "0xffffffffffffffff", "0x7fffffffffffffff"), of("binary(3)", "'a'", "'a '"), of("varbinary(9)", "''", "0x00", "0xff00", "0xff", "'a'", "'A'"),
	of("blob", "''", "' '"), of("date", "'1970-01-01'", "'1969-12-31'", "'1000-01-01'", "'9999-12-31'"), of("year", "2026", "2025"),
	of("time(6)", "'00:00'", "'00:00:00.000001'"), of("time", "'-00:00:01'", "'00:00:01'", "'838:59:59'", "'22:59:59'").onlyIn("same"),
	of("datetime", "'2026-03-08 02:30'", "'2026-03-08 03:30'", "'2026-01-01'", "'2026-01-01 00:00:10'"), of("datetime(6)", "'2026-11-01 01:30'", "'2026-11-01 01:30:00.000001'"),
	of("timestamp(3)", "'2026-11-01 01:30:00.5'", "'2026-11-01 01:30:00.05'"), of("enum('a','b','')", "'a'", "'b'", "''", "'a'"), of("set('a','b')", "''", "'a'", "'a,b'", "'b'"),
	of("json", `'{"a": [1, null]}'`, `'{"a": [null, 1]}'`, `'{"a": 1, "b": 2}'`, `'{"a": 2, "b": 1}'`, `'"1"'`, "'1'", "'null'", "NULL", "'{}'", "'[]'", `'"é"'`, `'"É"'`),
	of("point", "point(1, 2.5)", "point(2.5, 1)"), of("geometry", "ST_GeomFromText('LINESTRING(0 0,1 1)')", "ST_GeomFromText('LINESTRING(0 0,1 2)')",
		"ST_GeomFromText('POINT(1 2)', 3857)", "ST_GeomFromText('POINT(1 2)')"),
}

// TestVerifyFindsEachPlantedDifference copies two databases that differ in known places. Each copy must equal its own source, and differ
// from the other source in exactly those places. No other tool is needed to write a slightly different value of each type in each target.
func TestVerifyFindsEachPlantedDifference(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		types := slices.DeleteFunc(slices.Clone(map[*rig.Server][]typeCase{postgres: postgresTypes, mysql: mysqlTypes}[from]), func(c typeCase) bool {
			return c.only == "same" && from != to || c.only == "not mysql" && to == mysql
		})
		source, target, c := pair(t, from, to)
		twin := create(t, from)
		want := plant(source, twin, types)
		c.Run()
		says(t, c.Do("verify"), 0, "the copy equals its source")

		other := copyOf(t, twin, target)
		got := map[string]string{}
		for _, table := range other.Verify("--max-lag", "0").Tables {
			for _, row := range table.Different {
				found := row.Kind
				for _, column := range row.Columns {
					found += " " + column.Name
				}
				got[table.Table[strings.IndexByte(table.Table, '.')+1:]+" "+row.Key] = found
			}
		}
		for _, key := range slices.Sorted(maps.Keys(want)) {
			if got[key] != want[key].finding {
				t.Errorf("%s, %s: got %q, want %q", key, want[key].values, got[key], want[key].finding)
			}
		}
		if t.Logf("%d differences", len(want)); len(got) != len(want) || len(want) < 200 {
			t.Errorf("found %d of %d differences, which are to be at least 200", len(got), len(want))
		}

		// The same rows again, as changes.
		source.run("DELETE FROM kinds", "DELETE FROM words")
		fill(source, types, 1)
		says(t, c.Do("verify"), 0)
		says(t, other.Do("verify"), 0)
	})
}

type planted struct{ finding, values string }

// plant fills two databases, and returns how the copy of the first differs from the second.
func plant(source, twin database, types []typeCase) map[string]planted {
	var columns []string
	for i, c := range types {
		columns = append(columns, fmt.Sprintf("c%d %s NULL", i, c.declared))
	}
	for side, d := range []database{source, twin} {
		exact := " COLLATE utf8mb4_bin"
		if d.IsPostgres() {
			exact = ""
			d.run("CREATE TYPE mood AS ENUM ('sad', 'ok')", "CREATE DOMAIN code AS varchar(10) CHECK (VALUE <> 'x')", "CREATE TYPE pair AS (n int, s text)")
		}
		d.run("CREATE TABLE kinds (id int PRIMARY KEY, "+strings.Join(columns, ", ")+")", "CREATE TABLE words (word varchar(9)"+exact+" PRIMARY KEY)")
		fill(d, types, side)
	}
	want := map[string]planted{
		"kinds id=-1": {finding: "extra"}, "kinds id=-2": {finding: "missing"}, "words word='tea'": {finding: "extra"}, "words word='Tea'": {finding: "missing"},
		"words word='salt'": {finding: "extra"}, "words word='salt '": {finding: "missing"},
	}
	eachRow(types, func(id, column int, values [2]string) {
		if values[0] != values[1] {
			want[fmt.Sprint("kinds id=", id)] = planted{fmt.Sprint("changed c", column), fmt.Sprint(types[column].declared, values)}
		}
	})
	return want
}

// eachRow visits each pair in both directions, and its first value on both sides.
func eachRow(types []typeCase, visit func(id, column int, values [2]string)) {
	id := 0
	for column, c := range types {
		for _, p := range c.pairs {
			for _, values := range [][2]string{p, {p[1], p[0]}, {p[0], p[0]}} {
				id++
				visit(id, column, values)
			}
		}
	}
}

func fill(d database, types []typeCase, side int) {
	d.run("BEGIN", fmt.Sprintf("INSERT INTO kinds (id) VALUES (%d)", -1-side),
		"INSERT INTO words VALUES ('é'), ('Z'), "+[]string{"('tea'), ('salt')", "('Tea'), ('salt ')"}[side])
	eachRow(types, func(id, column int, values [2]string) {
		d.run(fmt.Sprintf("INSERT INTO kinds (id, c%d) VALUES (%d, %s)", column, id, values[side]))
	})
	d.run("COMMIT")
}
