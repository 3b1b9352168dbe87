package mysql

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// typeTable is a table of testdata/types.txt.
type typeTable struct {
	name    string
	columns [][]string // the definition, and then the values
	rows    int
}

func typeTables(t *testing.T) (all []*typeTable) {
	t.Helper()
	text, err := os.ReadFile("testdata/types.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range strings.Split(string(text), "\n[")[1:] {
		heading, body, _ := strings.Cut(strings.TrimSpace(section), "]\n")
		name, flavor, _ := strings.Cut(heading, " ")
		table := &typeTable{name: name}
		for line := range strings.SplitSeq(body, "\n") {
			column := strings.Split(line, " | ")
			table.columns, table.rows = append(table.columns, column), max(table.rows, len(column))
		}
		if flavor == "" || flavor == byFlavor("mysql", "mariadb") {
			all = append(all, table)
		}
	}
	return all
}

func (x *typeTable) create(db *database) {
	definitions := []string{"id INT PRIMARY KEY"}
	for _, column := range x.columns {
		definitions = append(definitions, column[0])
	}
	db.run("SET sql_mode = ''", "CREATE TABLE "+x.name+" ("+strings.Join(definitions, ", ")+")")
}

// insert inserts the rows, with IDs that follow after.
func (x *typeTable) insert(db *database, after int) {
	statements := []string{"SET sql_mode = ''"}
	for row := 1; row <= x.rows; row++ {
		values := []string{fmt.Sprint("id = ", after+row)}
		for _, column := range x.columns {
			if row < len(column) {
				value, _, _ := strings.Cut(column[row], " ->")
				values = append(values, strings.Fields(column[0])[0]+" = "+value)
			}
		}
		statements = append(statements, "INSERT INTO "+x.name+" SET "+strings.Join(values, ", "))
	}
	db.run(statements...)
}

func columnValue(r *plugin.Record, image, column string) string {
	row, _ := r.Value.Field(image)
	value, _ := row.Field(column)
	return fmt.Sprint(value.Data)
}

// wantSameRow checks that a streamed row has the key, values and schemas of a snapshot row.
func wantSameRow(t *testing.T, read, streamed *plugin.Record, image string) {
	t.Helper()
	if read.Failed != nil || streamed.Failed != nil {
		t.Fatalf("snapshot: %v; binlog: %v", read.Failed, streamed.Failed)
	}
	a, _ := read.Value.Field("after")
	b, _ := streamed.Value.Field(image)
	if !reflect.DeepEqual(read.Key, streamed.Key) || !a.Schema.Equal(b.Schema) {
		t.Errorf("%s: the keys or schemas differ:\n%.500s\n%.500s", read.Topic, cdc.Summarize(read), cdc.Summarize(streamed))
	}
	for _, f := range a.Schema.Fields {
		x, _ := a.Field(f.Name)
		if y, _ := b.Field(f.Name); !reflect.DeepEqual(x, y) {
			t.Errorf("%s.%s:\nsnapshot %.200v %+v\nbinlog   %.200v %+v", read.Topic, f.Name, x.Data, x.Schema, y.Data, y.Schema)
		}
	}
}

// readBothWays streams the n rows that insert writes, compares them with a snapshot, and returns them by table.
func readBothWays(db *database, n int, insert func()) map[string][]*plugin.Record {
	db.t.Helper()
	start := func() *cdc.Task {
		return db.task(config{"bigint.unsigned.handling.mode": "precise", "include.schema.comments": true}).MustStart()
	}
	stream, streamed, all := start(), map[string][]*plugin.Record{}, map[string][]*plugin.Record{}
	insert()
	for _, r := range stream.Next(n) {
		if r.Failed == nil && cdc.Field(r, "op") != "c" {
			db.t.Fatalf("%s is not from the binlog", cdc.Summarize(r))
		}
		streamed[r.Topic] = append(streamed[r.Topic], r)
	}
	for _, r := range start().Next(n) {
		table := strings.TrimPrefix(r.Topic, db.name+"."+db.name+".")
		wantSameRow(db.t, r, streamed[r.Topic][len(all[table])], "after")
		all[table] = append(all[table], r)
	}
	return all
}

func TestTypes(t *testing.T) {
	t.Parallel()
	db, tables, n := open(t), typeTables(t), 0
	for _, x := range tables {
		x.create(db)
		n += x.rows
	}
	records := readBothWays(db, n, func() {
		for _, x := range tables {
			x.insert(db, 0)
		}
	})
	deletes := db.task(config{
		"snapshot.mode": "no_data", "tombstones.on.delete": false, "bigint.unsigned.handling.mode": "precise", "include.schema.comments": true,
	}).MustStart()
	for _, x := range tables {
		for _, column := range x.columns {
			for row, value := range column[1:] {
				_, want, ok := strings.Cut(value, " ->")
				if got := columnValue(records[x.name][row], "after", strings.Fields(column[0])[0]); ok && got != strings.TrimSpace(want) {
					t.Errorf("%s.%s: got %s, want %s", x.name, column[0], got, want)
				}
			}
		}
		db.run("DELETE FROM " + x.name + " ORDER BY id")
		for row, r := range deletes.Next(x.rows) {
			wantSameRow(t, records[x.name][row], r, "before")
		}
	}
}

// TestCharacterSets stores the characters of Unicode's basic plane in every character set, and expects what SELECT returns.
func TestCharacterSets(t *testing.T) {
	t.Parallel()
	db, text := open(t), []rune("😀")
	for r := range rune(0x10000) {
		if r < 0x500 || int(r)%testkit.Size(50, 1) == 0 {
			text = append(text, r)
		}
	}
	sets := db.column("SELECT character_set_name FROM information_schema.character_sets WHERE character_set_name <> 'binary'")
	var columns, values []string
	for _, set := range sets {
		columns, values = append(columns, "c_"+set+" MEDIUMTEXT CHARSET "+set), append(values, "CONVERT(@text USING "+set+")")
	}
	db.run("CREATE TABLE a (" + strings.Join(columns, ", ") + ")")
	r := readBothWays(db, 1, func() {
		db.run(fmt.Sprintf("SET sql_mode = '', @text = _utf8mb4 X'%x'", string(text)), "INSERT INTO a VALUES ("+strings.Join(values, ", ")+")")
	})["a"][0]
	for _, set := range sets {
		got, want := []rune(columnValue(r, "after", "c_"+set)), []rune(db.value("SELECT c_"+set+" FROM a"))
		for i := range want {
			if len(got) != len(want) || got[i] != want[i] {
				t.Errorf("%s: got %d characters, want %d; the first wrong one is %U", set, len(got), len(want), want[i])
				break
			}
		}
	}
}

func TestRecordKeys(t *testing.T) {
	t.Parallel()
	db := open(t)
	cases := [][2]string{
		{"(a INT, b VARCHAR(9), PRIMARY KEY (b(3), a))", "b a"},
		{"(a INT NOT NULL, b INT NOT NULL, c INT, UNIQUE (c), UNIQUE z (b, a), UNIQUE y (a))", "b a"},
		{"(a INT NOT NULL, b INT, UNIQUE A0 (a), PRIMARY KEY (b))", "b"},
		{"(a INT UNIQUE, b TEXT NOT NULL, UNIQUE (b(3)))", ""},
		{"(a INT, b INT, `c ``?%` INT AUTO_INCREMENT PRIMARY KEY INVISIBLE)", "c `?%"},
		{"(a INT, b INT AS (a + 1) STORED UNIQUE)", ""},
	}
	if rig.IsMySQL() {
		cases = append(cases, [2]string{"(a INT PRIMARY KEY, b INT, j JSON, KEY ((a + b)), KEY ((CAST(j AS UNSIGNED ARRAY))))", "a"})
	} else {
		cases = append(cases, [][2]string{
			{"(a INT, b TEXT NOT NULL UNIQUE)", ""},
			{"(a INT PRIMARY KEY, b INT) WITH SYSTEM VERSIONING", "a row_end"},
			{"(a INT PRIMARY KEY, b INT, s TIMESTAMP(6) AS ROW START, e TIMESTAMP(6) AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING", "a e"},
		}...)
	}
	for i, c := range cases {
		db.run(fmt.Sprintf("CREATE TABLE t%d %s", i, c[0]))
	}
	if rig.IsMySQL() {
		db.run("SET sql_generate_invisible_primary_key = ON", fmt.Sprintf("CREATE TABLE t%d (a INT, b INT)", len(cases)))
		cases = append(cases, [2]string{"a generated key", "my_row_id"})
	}
	records := readBothWays(db, len(cases), func() {
		for i := range cases {
			db.run(fmt.Sprintf("INSERT IGNORE INTO t%d (a) VALUES (1)", i))
		}
	})
	for i, c := range cases {
		var names []string
		if key := records[fmt.Sprint("t", i)][0].Key.Schema; key != nil {
			for _, f := range key.Fields {
				names = append(names, f.Name)
			}
		}
		if strings.Join(names, " ") != c[1] {
			t.Errorf("%s: the key is %q, want %s", c[0], names, c[1])
		}
	}
}

// TestPagingByEveryKeyType reads tables in chunks of one row, so that every key is used as a literal.
func TestPagingByEveryKeyType(t *testing.T) {
	t.Parallel()
	db := open(t)
	keys := [][]string{
		{"BIGINT UNSIGNED", "1", "18446744073709551614", "18446744073709551615"},
		{"DECIMAL(40,30)", "-1", "1.000000000000000000000000000001", "1.000000000000000000000000000002"},
		{"FLOAT", "0.1", "0.7", "16777215"},
		{"FLOAT(7,2)", "0.1", "0.11", "0.7"},
		{"BIT(64)", "1", "0xfffffffffffffffe", "0xffffffffffffffff"},
		{"YEAR", "0", "1901", "2000"},
		{"DATE", "'0000-00-00'", "'0001-01-01'", "'2020-01-01'"},
		{"TIME(1)", "'-100:00:00'", "'-00:00:00.1'", "'99:00:00'"},
		{"TIMESTAMP(6)", "0", "'2020-01-01'", "'2020-01-01 00:00:00.000001'"},
		{"ENUM('z','😀','1')", "'z'", "'😀'", "'1'"},
		{"SET('z','a')", "''", "'z'", "'a'"},
		{"VARCHAR(9) CHARSET latin1", "''", "'Z'", "'ä'"},
		{"CHAR(9) CHARSET utf16", "'a'", "'B'", "'c'"},
		{"VARCHAR(9) CHARSET cp932", "0x81e0", "0x8790", "0x8791"}, // the first two are one character in Unicode
		{"BINARY(2)", "0x00", "0x27", "0xff"},
	}
	if !rig.IsMySQL() {
		keys = append(keys, []string{"INET6", "'::'", "'9::'", "'10::'"},
			[]string{"UUID", "'f0000000-0000-1000-8000-000000000001'", "'10000000-0000-1000-8000-000000000002'", "'20000000-0000-4000-8000-000000000000'"})
	}
	var want, got []string
	for i, key := range keys {
		db.run("SET sql_mode = ''", fmt.Sprintf("CREATE TABLE t%d (k %s, n INT, PRIMARY KEY (k, n))", i, key[0]),
			fmt.Sprintf("INSERT INTO t%d VALUES (%s, 3), (%s, 1), (%[3]s, 2), (%s, 0)", i, key[1], key[2], key[3]))
		for n := range 4 {
			want = append(want, fmt.Sprint("t", i, " ", n))
		}
	}
	db.run("CREATE TABLE signals (id VARCHAR(9) PRIMARY KEY, type TEXT, data TEXT)")
	x := db.task(config{
		"snapshot.mode": "no_data", "signal.data.collection": db.name + ".signals", "table.include.list": db.name + `\.t\d+`,
		"incremental.snapshot.chunk.size": 1, "bigint.unsigned.handling.mode": "precise",
	}).MustStart()
	db.run(`INSERT INTO signals VALUES ('1', 'execute-snapshot', '{"data-collections": [".*t[0-9]+"]}')`)
	defer func() { // also if a row never arrives
		cdc.Equal(t, slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))...)
	}()
	for len(got) < len(want) {
		for _, r := range x.Next(1) {
			got = append(got, cdc.Field(r, "source.table")+" "+cdc.Field(r, "after.n"))
		}
	}
}

// TestOldChangesKeepTheirTypes reads changes after their columns were redefined, or their table was dropped.
func TestOldChangesKeepTheirTypes(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (n TINYINT UNSIGNED PRIMARY KEY, e ENUM('x','😀'), s TEXT CHARSET latin1, d INT)", "CREATE TABLE b LIKE a")
	x := db.task(config{"snapshot.mode": "no_data"}).MustStart()
	db.run("INSERT INTO a VALUES (200, '😀', 'é', NULL)", "INSERT INTO b SELECT * FROM a", "DROP TABLE b", "TRUNCATE a",
		"ALTER TABLE a DROP PRIMARY KEY, MODIFY n TINYINT, MODIFY e ENUM('p','q'), MODIFY s TEXT CHARSET koi8r, MODIFY d INT NOT NULL DEFAULT 5 FIRST")
	for _, r := range x.Next(2) {
		after, _ := r.Value.Field("after")
		if got := fmt.Sprint(r.Key.Data, after.Data, after.Schema.Fields[3].Schema.Default); got != "[200] [200 😀 é <nil>] <nil>" {
			t.Errorf("%s: got %s", r.Topic, got)
		}
	}
}

// TestUnconvertibleValues checks that such a row is a failed record with masks applied, and that the error's advice works.
func TestUnconvertibleValues(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id INT PRIMARY KEY, d DATE, card TEXT)")
	insert := func(id int) {
		db.run("SET sql_mode = 'ALLOW_INVALID_DATES'", fmt.Sprintf("INSERT INTO a VALUES (%d, '2021-02-31', 'secret')", id))
	}
	insert(1)
	masked, advised := db.task(config{"column.mask.with.3.chars": ".*card"}).MustStart(), db.task(config{"column.exclude.list": `.*\.d`}).MustStart()
	insert(2)
	for i, r := range masked.Next(2) {
		cdc.WantError(t, r.Failed, "column d", "column.exclude.list")
		cdc.Equal(t, []string{fmt.Sprint(r.Value.Data)}, fmt.Sprintf("map[card:*** d:2021-02-31 id:%d]", i+1))
	}
	for _, r := range advised.Next(2) {
		if r.Failed != nil {
			t.Error(r.Failed)
		}
	}
}

func TestTwoDigitYears(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("MySQL has no YEAR(2)")
	}
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, y year(2))")
	readBothWays(db, 5, func() {
		db.run("INSERT IGNORE INTO a VALUES (1, 2024), (2, 1970), (3, 2000), (4, 'invalid'), (5, NULL)")
	})
}

func TestDefaultsThatTheCatalogCannotShow(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE t (id int PRIMARY KEY, a varchar(9) NOT NULL DEFAULT '单😀', b varbinary(4) DEFAULT 0xff0001, c char(3) DEFAULT 'a?')",
		"INSERT INTO t VALUES (1, '', '', '')")
	task := db.task(nil)
	task.MustStart()
	for _, change := range []string{"DO 0", "UPDATE t SET a = 'x'"} { // the snapshot, and the binlog
		db.run(change)
		after, _ := task.Next(1)[0].Value.Field("after")
		var got []string
		for _, f := range after.Schema.Fields[1:] {
			got = append(got, fmt.Sprintf("%q", f.Schema.Default))
		}
		cdc.Equal(t, got, `"单😀"`, `"\xff\x00\x01"`, `"a?"`)
	}
}

func TestLabelsThatTheCatalogCannotShow(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE t (id int PRIMARY KEY, e enum('a', '😀') CHARSET utf8mb4)", "INSERT INTO t VALUES (1, '😀')")
	task := db.task(nil).MustStart()
	var got []string
	for _, change := range []string{"DO 0", "UPDATE t SET e = 'a'"} { // the snapshot, and the binlog
		db.run(change)
		r := task.Next(1)[0]
		after, _ := r.Value.Field("after")
		got = append(got, cdc.Field(r, "after.e")+" "+after.Schema.Fields[1].Schema.Params["allowed"])
	}
	cdc.Equal(t, got, "😀 ", "a a,😀")
}

func TestDefaultOfATimestampIsTheSameInEveryTimeZone(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("SET time_zone = '-08:00'", `CREATE TABLE t (id int PRIMARY KEY, a timestamp NULL DEFAULT '2020-01-01 20:00:00',
		b timestamp(3) NOT NULL DEFAULT '2020-01-01 00:00:00.125' ON UPDATE CURRENT_TIMESTAMP(3), c timestamp NULL)`,
		"INSERT INTO t (id) VALUES (1)")
	task := db.task(config{"database.initial.statements": "SET time_zone = '+02:00', sql_quote_show_create = 0"})
	task.MustStart()
	for _, change := range []string{"DO 0", "UPDATE t SET c = a"} { // the snapshot, and the binlog
		db.run(change)
		r := task.Next(1)[0]
		cdc.Equal(t, []string{defaultOf(r, "a"), defaultOf(r, "b"), defaultOf(r, "c")}, "2020-01-02T04:00:00Z", "2020-01-01T08:00:00.125Z", "<nil>")
	}
}
