package databases

import (
	"fmt"
	"strings"
	"testing"
)

// trickyName is valid as a table name only if it is quoted correctly.
const trickyName = `select, "the" 🍵. it's; --`

// typedTable is a table with a column of each type, and rows that fill them.
type typedTable struct {
	setup   []string
	columns [][2]string // name and type
	rows    []string    // values of all columns but id
}

func postgresTypes() typedTable {
	return typedTable{
		setup: []string{
			"CREATE TYPE mood AS ENUM ('sad', 'it''s \"ok\"', '🍵')", "CREATE TYPE pair AS (a int, b text)", "CREATE DOMAIN positive AS integer CHECK (VALUE > 0)",
			"CREATE DOMAIN price AS numeric(12,2)",
		},
		columns: [][2]string{
			{"order", "smallint"},
			{`a"b`, "integer"},
			{"c.d, é", "bigint"},
			{"real", "real"},
			{"f8", "double precision"},
			{"free", "numeric"},
			{"exact", "numeric(65,30)"},
			{"money", "money"},
			{"bool", "boolean"},
			{"c5", "char(5)"},
			{"v20", "varchar(20)"},
			{"text", "text"},
			{"bytes", "bytea"},
			{"date", "date"},
			{"time", "time(3)"},
			{"timetz", "time with time zone"},
			{"ts", "timestamp(3)"},
			{"tstz", "timestamptz(3)"},
			{"span", "interval"},
			{"uuid", "uuid"},
			{"json", "json"},
			{"jsonb", "jsonb"},
			{"xml", "xml"},
			{"b5", "bit(5)"},
			{"bits", "bit varying(9)"},
			{"ints", "integer[]"},
			{"texts", "text[]"},
			{"exacts", "numeric(9,2)[]"},
			{"times", "timestamptz[]"},
			{"mood", "mood"},
			{"inet", "inet"},
			{"cidr", "cidr"},
			{"mac", "macaddr"},
			{"point", "point"},
			{"range", "int4range"},
			{"words", "tsvector"},
			{"oid", "oid"},
			{"char", `"char"`},
			{"name", "name"},
			{"pair", "pair"},
			{"positive", "positive"},
			{"price", "price"},
			{"path", "jsonpath"},
			{"moods", "mood[]"},
		},
		rows: []string{
			`1, 2, 3, 0.1, 0.1, 1.50, 1.000000000000000000000000000001, '1234.56', true, 'ab', 'cd ', 'ü''"\ 🍵', '\x00ff10', '2026-01-31', '10:11:12.123', '10:11:12+02', '2026-01-31 10:11:12.123',
				'2026-07-31 10:11:12.123+02', '1 month 2 days 03:04:05.6', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{"a": [1, 2.50]}', '{"a": "ü"}', '<a>1</a>', B'10101', B'101', '{1,NULL,3}',
				'{"a b",NULL,"NULL","q\"\\,{}"}', '{1.50}', '{2026-01-31 10:11:12+00}', '🍵', '10.0.0.1/8', '10.0.0.0/8', '08:00:2b:01:02:03', '(1.5,2)', '[1,5)', 'a:1 b:2', 4294967295,
				'x', 'some', '(1,"a,b")', 7, 9.99, '$.a[*]', '{sad,🍵}'`,
			"NULL" + strings.Repeat(", NULL", 43),
			`-32768, -2147483648, -9223372036854775808, 'NaN', '-Infinity', 'NaN', -99999999999999999999999999999999999.999999999999999999999999999999, '-92233720368547758.08', false, '', '', '', '',
				'0001-01-01', '23:59:59.999', '23:59:59.999999-12', '0001-01-01 00:00:00', '9999-12-31 23:59:59.999+00', '-178000000 years', '00000000-0000-0000-0000-000000000000', 'null', 'null', '',
				B'00000', B'', '{}', '{}', '{}', '{}', 'it''s "ok"', '::1', '::/0', '00:00:00:00:00:00', '(0,-0.1)', 'empty', '', 0, '', '', '(,)', 1, -0.01, '$', '{}'`,
			`32767, 2147483647, 9223372036854775807, 3.4028235e38, 'Infinity', 123456789012345678901234567890.123456789, 0, '0', true, 'abcde', 'x', E'\t\n\r', '\xdeadbeef',
				'0044-03-15 BC', '00:00:00', '00:00:00+00', '0044-03-15 10:00:00 BC', '1582-10-10 00:00:00+00', '-00:00:00.000001', 'ffffffff-ffff-ffff-ffff-ffffffffffff', '1e400', '1e400', 'text',
				B'11111', B'111111111', '{{1,2},{3,4}}', '{{a},{b}}', '{0.01,NaN}', '{infinity}', 'sad', 'fe80::1', '127.0.0.1/32', 'ff:ff:ff:ff:ff:ff', '(1e300,1e-300)', '(,)', '''it''''s'':1A', 1,
				'é', 'ü', '(2,)', 2147483647, 0, '$."a b"', '{"it''s \"ok\""}'`,
		},
	}
}

func mariadbTypes() typedTable {
	return typedTable{
		columns: [][2]string{
			{"order", "tinyint"},
			{"a`b", "tinyint unsigned"},
			{`c.d, é "`, "smallint"},
			{"su", "smallint unsigned"},
			{"m", "mediumint"},
			{"mu", "mediumint unsigned"},
			{"i", "int"},
			{"iu", "int unsigned"},
			{"b", "bigint"},
			{"bu", "bigint unsigned"},
			{"exact", "decimal(65,30)"},
			{"whole", "decimal(20,0) unsigned"},
			{"float", "float"},
			{"double", "double"},
			{"bit", "bit"},
			{"bits", "bit(64)"},
			{"bool", "boolean"},
			{"c5", "char(5)"},
			{"v20", "varchar(20)"},
			{"latin", "varchar(20) character set latin1"},
			{"b4", "binary(4)"},
			{"vb", "varbinary(9)"},
			{"tinytext", "tinytext"},
			{"text", "text"},
			{"mediumtext", "mediumtext"},
			{"longtext", "longtext"},
			{"tinyblob", "tinyblob"},
			{"blob", "blob"},
			{"mediumblob", "mediumblob"},
			{"longblob", "longblob"},
			{"enum", "enum('a','it''s','ü')"},
			{"set", "set('x','y')"},
			{"json", "json"},
			{"date", "date"},
			{"time", "time(3)"},
			{"datetime", "datetime(3)"},
			{"ts", "timestamp(3) null"},
			{"year", "year"},
			{"uuid", "uuid"},
			{"inet", "inet6"},
			{"point", "point"},
			{"shape", "geometry"},
		},
		rows: []string{
			`1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 1.000000000000000000000000000001, 11, 0.1, 0.1, b'1', b'101', true, 'ab', 'cd ', 'ü', x'00ff', x'00ff', 'a', 'ü''"\\ 🍵', 'c', 'd', x'01', x'02', x'03', x'04',
				'it''s', 'x,y', '{"a": [1, 2.50]}', '2026-01-31', '10:11:12.123', '2026-01-31 10:11:12.123', '2026-07-31 10:11:12.123', 2026, 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '::1',
				point(1.5, 2), ST_GeomFromText('LINESTRING(0 0, 1 1)')`,
			"NULL" + strings.Repeat(", NULL", 41),
			`-128, 255, -32768, 65535, -8388608, 16777215, -2147483648, 4294967295, -9223372036854775808, 18446744073709551615, -99999999999999999999999999999999999.999999999999999999999999999999,
				99999999999999999999, 16777216, 1.7976931348623157e308, b'0', x'ffffffffffffffff', false, '', '', '', '', '', '', '', '', '', '', '', '', '', 'ü', '', '[]', '1000-01-01', '00:00:00',
				'1000-01-01 00:00:00', '1970-01-01 00:00:01', 1901, '00000000-0000-0000-0000-000000000000', '::', point(0, 0), point(0, 0)`,
			`127, 0, 32767, 0, 8388607, 0, 2147483647, 0, 9223372036854775807, 9223372036854775808, 0, 0, -3.40282e38, -1e-300, b'1', 0, true, 'abcde', '🍵', 'é', x'deadbeef', x'00', '0', '0', '0', '0', x'00', x'00',
				x'00', x'00', 'a', 'y', 'null', '9999-12-31', '23:59:59.999', '9999-12-31 23:59:59.999', '2038-01-19 03:14:07', 2155, 'ffffffff-ffff-ffff-ffff-ffffffffffff', 'fe80::1', point(-1, 1e100), point(1, 1)`,
		},
	}
}

// forMySQL replaces the types that only MariaDB has.
func (t typedTable) forMySQL() typedTable {
	for i, c := range t.columns {
		if other, ok := map[string]string{"uuid": "char(36)", "inet6": "varchar(39)"}[c[1]]; ok {
			t.columns[i][1] = other
		}
	}
	return t
}

// withShapes adds a column of each other spatial type.
func (t typedTable) withShapes() typedTable {
	for _, shape := range []string{
		"linestring(0 0, 1 1)", "polygon((0 0, 1 0, 1 1, 0 0))", "multipoint(1 1)", "multilinestring((0 0, 1 1))",
		"multipolygon(((0 0, 1 0, 1 1, 0 0)))", "geometrycollection(point(1 1))",
	} {
		kind, _, _ := strings.Cut(shape, "(")
		t.columns = append(t.columns, [2]string{kind, kind})
		for i := range t.rows {
			t.rows[i] += ", ST_GeomFromText('" + shape + "')"
		}
	}
	return t
}

func quoteName(kind, n string) string {
	if kind == "mariadb" {
		return "`" + strings.ReplaceAll(n, "`", "``") + "`"
	}
	return `"` + strings.ReplaceAll(n, `"`, `""`) + `"`
}

// create creates a table with the given columns.
func (d *database) create(table, id string, columns [][2]string) {
	d.t.Helper()
	lines := []string{id}
	for _, c := range columns {
		lines = append(lines, quoteName(d.kind, c[0])+" "+c[1])
	}
	d.run("CREATE TABLE " + quoteName(d.kind, table) + " (" + strings.Join(lines, ", ") + ")")
}

const primaryKeyID = "id bigint PRIMARY KEY"

// TestEveryType copies a table with a column of each type through a topic into another table. The table and column
// names need careful quoting.
func TestEveryType(t *testing.T) {
	w := startWorker(t)
	for kind, types := range map[string]typedTable{"postgresql": postgresTypes(), "mariadb": mariadbTypes().withShapes()} {
		t.Run(kind, func(t *testing.T) {
			from, to, trickyName := open(t, kind), open(t, kind), trickyName
			if kind == "mariadb" { // MariaDB does not allow emoji in names
				trickyName = strings.ReplaceAll(trickyName, "🍵", "`é`")
			}
			if from.isMySQL() {
				types = types.forMySQL()
			}
			for _, d := range []*database{from, to} {
				d.run(types.setup...)
				d.create(trickyName, primaryKeyID, types.columns)
			}
			for i, row := range types.rows {
				from.run(fmt.Sprintf("INSERT INTO %s VALUES (%d, %s)", quoteName(kind, trickyName), i+1, row))
			}
			w.startCopy(from, to, kind, config{"incrementing.column.name": "id", "bigint.unsigned.handling.mode": "precise"}, config{"table.name.format": `"` + strings.ReplaceAll(trickyName, `"`, `""`) + `"`})
			w.wantSameRows(from, to, kind, trickyName, trickyName)
		})
	}
}

// wantSameRows waits until all rows have been copied, and compares them column by column.
func (w *worker) wantSameRows(from, to *database, topic, table, copied string) {
	from.t.Helper()
	want := from.rows("SELECT * FROM " + quoteName(from.kind, table) + " ORDER BY id")
	w.waitUntil(from.t, topic, "the rows", func() bool { return len(to.rows("SELECT id FROM "+quoteName(to.kind, copied))) >= len(want) })
	got := to.rows("SELECT * FROM " + quoteName(to.kind, copied) + " ORDER BY id")
	for i := range want {
		if got[i] != want[i] {
			from.t.Errorf("row %d is\n%s, want\n%s", i, got[i], want[i])
		}
	}
}

// TestLargeRow copies a 20 MB row. With errors.tolerance=none, a row above the producer's size limit blocks the task
// until the limit is raised, and nothing is lost.
func TestLargeRow(t *testing.T) {
	w := startWorker(t)
	forEachDatabase(t, serverKinds(), func(t *testing.T, from *database) {
		to, topic := open(t, from.kind), "large-"+from.kind
		text := map[string]string{"postgresql": "text", "mariadb": "longtext"}[from.kind]
		for _, d := range []*database{from, to} {
			d.run("CREATE TABLE large (id int PRIMARY KEY, body " + text + ")")
		}
		from.run("INSERT INTO large VALUES (1, 'small'), (2, repeat('12345678', 2500000))")
		source := config{"producer.override.max.request.size": 21_000_000, "incrementing.column.name": "id", "errors.tolerance": "none"}
		w.startCopy(from, to, topic, source, config{"table.name.format": "large"})
		rows := func() []string { return to.rows("SELECT id, length(body) AS n FROM large ORDER BY id") }
		w.waitUntil(t, topic, "large row", func() bool { return len(rows()) == 2 })
		from.run("INSERT INTO large VALUES (3, repeat('x', 22000000)), (4, 'last')")
		w.waitUntil(t, topic, "error with advice", func() bool {
			_, status := w.request("GET", "/connectors/"+topic+"-in/status", nil)
			return strings.Contains(status, "max.request.size")
		})
		if status, text := w.request("PATCH", "/connectors/"+topic+"-in/config", config{"producer.override.max.request.size": "30000000"}); status != 200 {
			t.Fatal(status, text)
		}
		w.waitUntil(t, topic, "last row", func() bool { return len(rows()) == 4 })
		equal(t, rows(), "id=1 n=5", "id=2 n=20000000", "id=3 n=22000000", "id=4 n=4")
	})
}

// TestRowsThatDoNotFit copies rows into a narrower table. The rows that fit arrive. The others become dead letters: of
// the source if no record can represent them, and otherwise of the sink.
func TestRowsThatDoNotFit(t *testing.T) {
	w := startWorker(t)
	forEachDatabase(t, serverKinds(), func(t *testing.T, from *database) {
		to, topic := open(t, from.kind), "narrow-"+from.kind
		badTime := map[string]string{"postgresql": "'24:00'", "mariadb": "'25:00'"}[from.kind]
		from.run("CREATE TABLE t (id int PRIMARY KEY, n int, item varchar(20), price decimal(9,4), at time)")
		to.run("CREATE TABLE t (id int PRIMARY KEY, n smallint, item varchar(3), price decimal(5,2), at time)")
		from.run("INSERT INTO t VALUES (1, 1, 'one', 1.5, '10:00'), (2, 70000, 'two', 1, NULL), (3, 3, 'three', 1, NULL), (4, 4, 'fou', 1.005, NULL), (5, 5, 'fiv', 5, " + badTime + "), (6, 6, 'six', 12345, NULL), (7, NULL, NULL, NULL, NULL)")
		w.startCopy(from, to, topic, config{"incrementing.column.name": "id"}, config{"table.name.format": "t"})
		w.waitUntil(t, topic, "last row", func() bool { return len(to.rows("SELECT id FROM t WHERE id = 7")) == 1 })
		equal(t, to.rows("SELECT id, n, item FROM t ORDER BY id"), "id=1 n=1 item=one", "id=7 n=<nil> item=<nil>")
		if lost := w.deadLetters(topic+"-source-dlq", 1); len(lost) != 1 || !strings.Contains(lost[0], "column at") {
			t.Errorf("%q", lost)
		}
		if rejected := w.deadLetters(topic+"-sink-dlq", 4); len(rejected) != 4 {
			t.Errorf("%q", rejected)
		}
	})
}
