package mysql

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// followIDs creates the table t, and returns a task that has streamed its row 0.
func followIDs(d *database, more config) *cdc.Task {
	d.t.Helper()
	d.run("CREATE TABLE t (id INT PRIMARY KEY, v LONGTEXT)")
	task := d.task(more).MustStart()
	d.run(insertID(0))
	wantInserted(d.t, task, 0)
	return task
}

func insertID(id int) string { return fmt.Sprintf("INSERT INTO t (id) VALUES (%d)", id) }

// wantInserted checks the next records, and reads to the end of their transaction.
func wantInserted(t *testing.T, task *cdc.Task, ids ...int) {
	t.Helper()
	var got, want []string
	for _, r := range task.Next(len(ids)) {
		got = append(got, cdc.Field(r, "op")+cdc.Field(r, "after.id"))
	}
	for _, id := range ids {
		want = append(want, fmt.Sprint("c", id))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q\n%s", got, want, task.Log)
	}
	if task.Offset["delivered"] != nil {
		task.ReadUntil("the commit", func() bool { return task.Offset["delivered"] == nil })
	}
}

func reopenTask(task *cdc.Task) {
	task.Stop()
	task.MustStart()
}

func skipWithoutMySQL(t *testing.T) {
	t.Helper()
	if !rig.IsMySQL() {
		t.Skip("MariaDB lacks the feature; set MYSQLBIN")
	}
}

// prepareID returns the statements that prepare an XA transaction with one row.
func prepareID(xid string, id int) []string {
	return []string{"XA START " + xid, insertID(id), "XA END " + xid, "XA PREPARE " + xid}
}

// A change of a MyISAM table makes the server log the rows that a rollback undoes.
func TestRollbacksInTheBinlog(t *testing.T) {
	t.Parallel()
	d := open(t)
	if rig.IsMySQL() { // with GTIDs, it rejects transactions that mix engines
		d = openOn(t, startServer(t, "--gtid-mode=OFF", "--enforce-gtid-consistency=OFF"))
	}
	task := followIDs(d, nil)
	d.run("CREATE TABLE m (id INT PRIMARY KEY) ENGINE=MyISAM",
		"BEGIN", insertID(1), "SAVEPOINT `a b`", insertID(2), "INSERT INTO m VALUES (100)", "SAVEPOINT c", insertID(3),
		"ROLLBACK TO c", "ROLLBACK TO `A B`", insertID(4), "COMMIT",
		"BEGIN", insertID(5), "INSERT INTO m VALUES (101)", "ROLLBACK",
		"BEGIN", "SAVEPOINT first", insertID(6), "INSERT INTO m VALUES (102)", "ROLLBACK TO first", insertID(7), "COMMIT",
		"BEGIN", insertID(8), "CREATE TEMPORARY TABLE scratch (id INT)", "ROLLBACK",
		"CREATE TRIGGER copy AFTER INSERT ON t FOR EACH ROW INSERT INTO m VALUES (103)", "BEGIN", insertID(9), "ROLLBACK",
		"CREATE TABLE selected (id INT PRIMARY KEY) SELECT 10 AS id")
	wantInserted(t, task, 100, 1, 4, 101, 102, 7, 103, 10)
}

func TestXAInTheBinlog(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	one, two := d.session(), d.session()
	one(prepareID("'a', 'branch', 7", 1)...)
	two(prepareID("'b'", 2)...)
	two("XA ROLLBACK 'b'", "XA START 'b'", insertID(3), "XA END 'b'", "XA COMMIT 'b' ONE PHASE")
	two("XA START 'b'", "SELECT * FROM t", "XA END 'b'", "XA PREPARE 'b'", "XA COMMIT 'b'")
	one("XA COMMIT 'a', 'branch', 7")
	wantInserted(t, task, 3, 1)

	one(prepareID("'a'", 4)...)
	two(prepareID("'b'", 5)...)
	d.run(insertID(6))
	wantInserted(t, task, 6)
	task.Stop()
	if err := d.server.Restart(); err != nil {
		t.Fatal(err)
	}
	d = connectTo(t, d.server, d.name)
	d.run("FLUSH BINARY LOGS", "XA ROLLBACK 'b'", "XA COMMIT 'a'")
	wantInserted(t, task.MustStart(), 4)

	one = d.session()
	one(prepareID("'c'", 7)...)
	d.run("FLUSH BINARY LOGS", insertID(8))
	wantInserted(t, task, 8)
	task.Stop()
	one("XA COMMIT 'c'", insertID(9))
	purgeOldFiles(d)
	skipUnreadable(t, task, 9, "XA transaction", "purged")
}

// skipUnreadable checks that the task fails, also after a restart, and that the advice leads to the row next.
func skipUnreadable(t *testing.T, task *cdc.Task, next int, words ...string) {
	t.Helper()
	const key = "event.processing.failure.handling.mode"
	for range 2 {
		cdc.WantError(t, task.Failure(), append(words, key+"=warn")...)
	}
	task.Values[key] = "warn"
	wantInserted(t, task.MustStart(), next)
	if log := task.Log.String(); !strings.Contains(log, words[0]) || strings.Contains(log, "secret") {
		t.Errorf("the log should have %q, and no values:\n%s", words[0], log)
	}
	task.Stop()
	task.Log.Reset()
	delete(task.Values, key)
}

func TestBinlogSettings(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t, "--secure-file-priv=", "--log-bin-trust-function-creators"))
	task := followIDs(d, config{"table.exclude.list": `own\.other`, "skipped.operations": "none", "include.query": true})
	file := d.server.Dir + "/rows"
	if err := os.WriteFile(file, []byte("100\tsecret\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	const statements, minimal = "SET binlog_format = 'STATEMENT'", "SET binlog_row_image = 'MINIMAL'"
	d.run("CREATE TABLE other (id INT PRIMARY KEY AUTO_INCREMENT, v INT)",
		"CREATE FUNCTION f() RETURNS INT DETERMINISTIC BEGIN "+insertID(101)+"; RETURN 1; END",
		statements, "SET @v = 1", "REPLACE INTO other (v) SELECT @v + RAND() FROM t")
	d.run(minimal, "UPDATE other SET v = 7", "FLUSH PRIVILEGES", "ANALYZE TABLE t")
	d.run(insertID(1))
	wantInserted(t, task, 1)
	task.WaitForLog("table=own.other")
	for i, c := range [][]string{
		{"binlog_format", statements, "UPDATE t SET v = 'secret'"},
		{"binlog_format", "SET binlog_format = 'MIXED'", "DELETE x FROM other, t AS x WHERE x.id = 1"},
		{"binlog_format", statements, "LOAD DATA INFILE '" + file + "' INTO TABLE t"},
		{"stored function", statements, "DO f()"},
		{"binlog_row_image", minimal, "UPDATE t SET v = 'another secret'"},
		{"binlog_row_image", "SET binlog_row_image = 'NOBLOB'", "DELETE FROM t WHERE id = 0"},
		{"binlog_row_metadata", "SET GLOBAL binlog_row_metadata = 'MINIMAL'", insertID(102), "SET GLOBAL binlog_row_metadata = 'FULL'"},
	} {
		d.run(c[1:]...)
		d.run(insertID(10 + i))
		skipUnreadable(t, task, 10+i, c[0])
	}

	task.MustStart()
	for _, checksum := range []string{"NONE", "CRC32"} {
		const insert = "INSERT INTO t VALUES (20, REPEAT('a', 1000))"
		d.run("SET GLOBAL binlog_checksum = '"+checksum+"'",
			byFlavor("SET binlog_transaction_compression = ON, binlog_rows_query_log_events = ON", "SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10"),
			insert, "UPDATE t SET v = REPEAT('b', 1000) WHERE id = 20", "DELETE FROM t WHERE id = 20", "SET sql_mode = 'ANSI_QUOTES'", `/* all */ TRUNCATE "t"`)
		a, b := "Struct{id=20,v="+strings.Repeat("a", 1000)+"}", "Struct{id=20,v="+strings.Repeat("b", 1000)+"}"
		records := task.Next(5)
		cdc.Equal(t, cdc.Summaries(records[:4]), "Struct{id=20} c after "+a, "Struct{id=20} u before "+a+" after "+b, "Struct{id=20} d before "+b, "Struct{id=20} tombstone")
		cdc.Equal(t, []string{cdc.Field(records[0], "source.query"), cdc.Field(records[4], "op")}, insert, "t")
		reopenTask(task)
	}
}

// The test is not parallel, because it measures the heap.
func TestRestartsInsideALargeTransaction(t *testing.T) {
	rows := testkit.Size(50_000, 1_000_000)
	settings := []string{"DO 0"}
	if rig.IsMySQL() {
		settings = append(settings, "SET binlog_transaction_compression = ON")
	}
	for _, setting := range settings {
		d := open(t)
		task := followIDs(d, nil)
		before := liveHeapBytes()
		d.run(setting, fmt.Sprintf("INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 999) "+
			"SELECT a.i * 1000 + b.i + 1 AS id, REPEAT('x', 200) FROM n a, n b WHERE a.i < %d ORDER BY id", rows/1000), insertID(rows+1))
		for next, restartAt := 1, 1; next <= rows+1; {
			for _, r := range task.Next(1) {
				if id := cdc.Field(r, "after.id"); id != strconv.Itoa(next) {
					t.Fatalf("got row %s, want %d", id, next)
				}
				next++
			}
			if next > restartAt {
				grown := (liveHeapBytes() - before) >> 20
				t.Logf("row %d: the heap has grown by %d MiB", next, grown)
				if grown > 64 {
					t.Error("the transaction is held in memory")
				}
				reopenTask(task)
				restartAt += rows * 2 / 5
			}
		}
		task.Stop()
	}
}

func liveHeapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestRowLargerThanAPacket(t *testing.T) {
	t.Parallel()
	d := open(t)
	task := followIDs(d, nil)
	d.run("INSERT INTO t VALUES (1, REPEAT('ab', 9000000))")
	if got := cdc.Field(task.Next(1)[0], "after.v"); got != strings.Repeat("ab", 9_000_000) {
		t.Errorf("got %d bytes: %.20s", len(got), got)
	}
}

func TestJSONEqualsTheServersText(t *testing.T) {
	t.Parallel()
	skipWithoutMySQL(t)
	d := open(t)
	d.run("CREATE TABLE j (id INT PRIMARY KEY, n INT, other JSON, v JSON, KEY ((n + 1)), KEY ((CAST(other->'$.tags' AS CHAR(9) ARRAY))))",
		`INSERT INTO j VALUES (1, 0, '{"tags": ["a"]}', NULL)`)
	task := d.task(config{"snapshot.mode": "no_data"}).MustStart()
	for _, expression := range []string{
		`'[1.0, -0.0, 1e14, 1e15, 1e-15, 1.5e-16, 1234567890123456.5, 1.2345678901234567e16, 1e300, 70000, -3000000000, 18446744073709551615, {}]'`,
		`JSON_ARRAY(1.50, -0.001, DATE '2024-02-29', TIME '-838:59:59', TIMESTAMP '2024-02-29 01:02:03.4', X'CAFE', b'101', CONVERT(X'01081F7F222F5CC3A9' USING utf8mb4))`,
		`JSON_ARRAY(CAST(REPEAT('x', 57) AS BINARY), CAST(REPEAT('x', 200) AS BINARY))`,
		`JSON_OBJECT('pad', REPEAT('x', 70000), 'n', 70000, 'a', JSON_ARRAY(1, 'two', JSON_OBJECT('c', NULL)), 'q "é".', 1, '', 2, 'é', 3)`,
		`JSON_SET(v, '$.n', 1.5, '$.a[2].c', 'longer than before', '$.new', JSON_ARRAY(), '$.b', TRUE)`,
		`JSON_REMOVE(JSON_REPLACE(v, '$."q \\"é\\"."', 7, '$.""', 8, '$."é"', 9), '$.a[0]', '$.b')`,
		`JSON_SET(v, '$.a[last]', 1, '$.a[99]', 2, '$.a[last-99]', 3, '$.new[0]', 4)`,
		`JSON_SET(v, '$.n[1]', 1, '$.a[0][0]', 'wrapped')`,
		`JSON_REMOVE(v, '$.missing')`,
		`JSON_SET(v, '$', 1)`,
	} {
		d.run("SET binlog_row_value_options = 'PARTIAL_JSON'", "UPDATE j SET n = n + 1, v = "+expression)
		r := task.Next(1)[0]
		if r.Failed != nil {
			t.Fatalf("%s: %v", expression, r.Failed)
		}
		shorten := func(text string) string { return strings.ReplaceAll(text, strings.Repeat("x", 70000), "...") }
		cdc.Equal(t, []string{shorten(cdc.Field(r, "after.v"))}, shorten(d.value("SELECT v FROM j")))
	}
}

func TestTaggedGTIDs(t *testing.T) {
	t.Parallel()
	skipWithoutMySQL(t)
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	for i, next := range []string{"AUTOMATIC:mysqlsh", "AUTOMATIC", "ffffffff-80c0-0000-0000-000000000001:" + strings.Repeat("t", 32) + ":9000000000000000000", "AUTOMATIC:mysqlsh"} {
		d.run("SET gtid_next = '"+next+"'", insertID(i+1))
		wantInserted(t, task, i+1)
		reopenTask(task)
	}
	cdc.Equal(t, []string{fmt.Sprint(task.Offset["gtids"])}, d.value(`SELECT REPLACE(@@gtid_executed, '\n', '')`))
}
