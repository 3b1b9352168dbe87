package mysql

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// topics follows the topics of a connector on a worker, and keeps the last row of each key.
type topics struct {
	d       *database
	worker  *cdc.Worker
	reader  *cdc.Reader
	rows    map[string]map[string]string // by table and key; a row without a key has its offset
	records []string                     // table and operation, since the last call of want
}

// capture starts a connector with default settings, for the tables a to h.
func (d *database) capture(more config) *topics {
	c := config{"connector.class": "mysql-cdc", "table.include.list": d.name + `\.[a-h]`, "tombstones.on.delete": false}
	maps.Copy(c, more)
	x := &topics{d: d, worker: cdc.StartWorker(d.t), rows: map[string]map[string]string{}}
	x.worker.Create("capture", d.source(c))
	var names []string
	for name := range strings.SplitSeq("abcdefgh", "") {
		names, x.rows[name] = append(names, d.name+"."+d.name+"."+name), map[string]string{}
	}
	x.reader = x.worker.Reader(names...)
	return x
}

func (x *topics) poll() {
	ctx, stop := context.WithTimeout(x.d.t.Context(), 100*time.Millisecond)
	defer stop()
	for _, r := range x.reader.PollFetches(ctx).Records() {
		var c struct {
			After map[string]any
			Op    string
		}
		if err := json.Unmarshal(r.Value, &c); err != nil {
			x.d.t.Fatal(err)
		}
		name, key := r.Topic[len(r.Topic)-1:], string(r.Key)
		if x.records = append(x.records, name+c.Op); r.Key == nil {
			key = fmt.Sprint(r.Offset)
		}
		switch c.Op {
		case "t":
			clear(x.rows[name])
		case "d":
			delete(x.rows[name], key)
		default:
			maps.DeleteFunc(c.After, func(_ string, value any) bool { return value == nil })
			x.rows[name][key] = fmt.Sprint(c.After)
		}
	}
}

// selectRows returns the rows of a table in the form of topics.rows, sorted.
func (d *database) selectRows(table string) (all []string) {
	d.t.Helper()
	var fields []string
	for _, name := range d.column("SELECT column_name FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = '" + table + "'") {
		fields = append(fields, fmt.Sprintf("CONCAT('%[1]s:', %[1]s)", name))
	}
	slices.Sort(fields)
	return slices.Sorted(slices.Values(d.column("SELECT CONCAT('map[', CONCAT_WS(' ', " + strings.Join(fields, ", ") + "), ']') FROM " + table)))
}

// want waits until no repair is left and the topics equal their tables. It returns the records since the last call, sorted.
func (x *topics) want(tables string) string {
	x.d.t.Helper()
	end := x.d.binlogEnd()
	for deadline := time.Now().Add(2 * time.Minute); ; {
		_, offset := x.worker.Request("GET", "/connectors/capture/offsets", nil)
		x.poll()
		problem := ""
		if !strings.Contains(offset, end) || strings.Contains(offset, "snapshot") {
			problem = "the offset is " + offset
		}
		for name := range strings.SplitSeq(tables, "") {
			if got, want := slices.Sorted(maps.Values(x.rows[name])), x.d.selectRows(name); !slices.Equal(got, want) {
				problem = fmt.Sprintf("%s has %v, want %v", name, got, want)
			}
		}
		status := x.worker.Status("capture")
		if problem == "" && !strings.Contains(status, "copy_differs") {
			break
		}
		if time.Now().After(deadline) || strings.Contains(status, "FAILED") {
			x.d.t.Fatalf("%s\n%s", problem, status)
		}
	}
	x.poll()
	got := strings.Join(slices.Sorted(slices.Values(x.records)), " ")
	x.records = nil
	return got
}

// binlogEnd starts a new binlog file, at which the connector stores its offset, and returns its name.
func (d *database) binlogEnd() (file string) {
	d.t.Helper()
	d.run("FLUSH BINARY LOGS")
	rest := []any{&file, new(any), new(any), new(any)}
	if rig.IsMySQL() {
		rest = append(rest, new(any))
	}
	if err := d.QueryRow(byFlavor("SHOW BINARY LOG STATUS", "SHOW MASTER STATUS")).Scan(rest...); err != nil {
		d.t.Fatal(err)
	}
	return file
}

// step runs statements, and checks the tables and, unless it is "*", the records that were sent.
func (x *topics) step(statements, tables, records string) {
	x.d.t.Helper()
	x.d.run(strings.Split(statements, "; ")...)
	if got := x.want(tables); got != records && records != "*" {
		x.d.t.Errorf("%s: got the records %q, want %q", statements, got, records)
	}
}

func TestQuietTablesAreRepaired(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a", "b", "c", "later")
	x := d.capture(config{"incremental.snapshot.chunk.size": 4})
	x.want("abc")
	six := func(record string) string { return strings.TrimSpace(strings.Repeat(record+" ", 6)) }
	x.step("ALTER TABLE a MODIFY v bigint; ALTER TABLE b MODIFY v int COMMENT 'x'", "ab", "")
	x.step("ALTER TABLE a RENAME COLUMN v TO w", "a", six("ar"))
	x.step("ALTER TABLE a ADD n int DEFAULT (w + 1)", "a", six("ar"))
	x.step("ALTER TABLE a DROP n, ADD k int NOT NULL DEFAULT 3", "a", six("ar"))
	x.step("ALTER TABLE a DROP PRIMARY KEY, ADD PRIMARY KEY (k, id)", "a", six("ad")+" "+six("ar"))
	x.step("UPDATE b SET v = 300 WHERE id = 10; SET sql_mode = ''; ALTER TABLE b MODIFY v tinyint", "b", "br bu")
	x.step("ALTER TABLE b PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (25), PARTITION q VALUES LESS THAN MAXVALUE); "+
		"ALTER TABLE b DROP PARTITION p", "b", "bd bd")
	x.step("CREATE TABLE _c_gho LIKE c; INSERT INTO _c_gho SELECT * FROM c WHERE id > 10; UPDATE _c_gho SET v = 0 WHERE id = 60; "+
		"RENAME TABLE c TO _c_del, _c_gho TO c", "c", "cd cr")
	x.step("TRUNCATE c; RENAME TABLE c TO d", "d", "*")
	x.step("TRUNCATE b", "b", "bd bd bd bd")
	x.step("RENAME TABLE later TO e", "e", six("er"))
	x.step("SET NAMES sjis; ALTER TABLE e COMMENT '\x95\x5c', DROP v", "e", six("er"))
}

func TestAddedTablesAndLostChangesAreRepaired(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a", "b")
	d.run("CREATE TABLE c (v int)", "INSERT INTO c VALUES (1), (1)")
	c := config{"connector.class": "mysql-cdc", "table.include.list": "own.a", "tombstones.on.delete": false, "snapshot.mode": "when_needed"}
	x := d.capture(c)
	x.want("a")
	restart := func(include string, meanwhile func()) {
		x.whileStopped(func() {
			meanwhile()
			c["table.include.list"] = include
			x.worker.Create("capture", d.source(c))
		})
	}
	restart("own.[abc]", func() { d.run("INSERT INTO c VALUES (2)", "DELETE FROM b WHERE id > 10") })
	x.want("abc")
	restart("own.[ab]", func() {
		d.run("DELETE FROM a WHERE id = 10", "UPDATE a SET v = 0 WHERE id = 20", "FLUSH BINARY LOGS")
		purgeOldFiles(d)
	})
	x.step("DO 0", "ab", "ad ar")
}

// TestNamesOfFormerTablesOutlastTheBinlog drops one table before its changes are lost, and one meanwhile.
func TestNamesOfFormerTablesOutlastTheBinlog(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a", "b", "c")
	x := d.capture(config{"snapshot.mode": "when_needed"})
	x.want("abc")
	x.step("DROP TABLE a", "bc", "")
	x.whileStopped(func() {
		d.run("DROP TABLE b", "DELETE FROM c WHERE id = 10", "FLUSH BINARY LOGS")
		purgeOldFiles(d)
	})
	x.want("c")
	x.step("CREATE TABLE a LIKE c; CREATE TABLE b LIKE c", "ab", "*")
}

func TestTableWithoutAKeyIsSentAgainOrStops(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.run("CREATE TABLE a (v int)", "INSERT INTO a VALUES (1), (1)")
	x := d.capture(config{"skipped.operations": "none"})
	x.want("a")
	x.step("ALTER TABLE a MODIFY v bigint", "a", "")
	x.step("ALTER TABLE a RENAME COLUMN v TO w", "a", "ar ar at")
	x.worker.Create("capture", d.source(config{"connector.class": "mysql-cdc"}))
	x.want("a")
	d.run("ALTER TABLE a RENAME COLUMN w TO v")
	rig.Wait(t, "the stop", func() bool { return strings.Contains(x.worker.Status("capture"), "keyless_table_changed") })
}

func TestRepairKeepsTheHistoryOfAVersionedTable(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("MySQL has no system-versioned tables")
	}
	d := openOn(t, startServer(t))
	d.run("CREATE TABLE a (id int PRIMARY KEY, v int) WITH SYSTEM VERSIONING")
	x := d.capture(nil)
	x.want("")
	x.step("INSERT INTO a VALUES (1, 1); UPDATE a SET v = 2", "", "ac ac au")
	x.step("SET system_versioning_alter_history = KEEP; ALTER TABLE a MODIFY v bigint", "", "")
}

func TestDeletesInVersionedParentsCascade(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("MySQL has no system-versioned tables")
	}
	d := openOn(t, startServer(t))
	for child, period := range map[string]string{"a": "", "b": ", s TIMESTAMP(6) AS ROW START, e TIMESTAMP(6) AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)"} {
		d.run("CREATE TABLE p"+child+" (id int PRIMARY KEY"+period+") WITH SYSTEM VERSIONING", "INSERT INTO p"+child+" (id) VALUES (1), (2)",
			"CREATE TABLE "+child+" (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES p"+child+" (id) ON DELETE CASCADE)",
			"INSERT INTO "+child+" VALUES (1), (2)")
	}
	x := d.capture(nil)
	x.want("ab")
	x.step("DELETE FROM pa WHERE id = 1; DELETE FROM pb WHERE id = 1", "", "ad bd")
}

func TestDecimalsWithoutSchemasStopDebeziumsClass(t *testing.T) {
	t.Parallel()
	d := open(t)
	d.run("CREATE TABLE a (id int PRIMARY KEY, v decimal(5, 2))", "INSERT INTO a VALUES (1, 19.99)")
	w, c := cdc.StartWorker(t), d.source(config{"errors.tolerance": "all"})
	delete(c, "decimal.format")
	w.Create("capture", c)
	rig.Wait(t, "the stop", func() bool { return strings.Contains(w.Status("capture"), "decimal_format_unset") })
	c["decimal.format"] = "NUMERIC"
	w.Create("capture", c)
	cdc.Equal(t, cdc.FormatRecords(w.Reader(d.name+"."+d.name+".a").Next(1)), `{"id":1} r >{"id":1,"v":19.99}`)
}

// createFamily creates the parent p, which is not captured, its children a and c, a's children b, and the tree d.
func (d *database) createFamily() {
	const cascades = " ON DELETE CASCADE ON UPDATE CASCADE)"
	d.run("CREATE TABLE p (id int PRIMARY KEY)", "CREATE TABLE a (id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES p (id)"+cascades,
		"CREATE TABLE b (id int PRIMARY KEY, a int, FOREIGN KEY (a) REFERENCES a (id)"+cascades,
		"CREATE TABLE c (id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES p (id) ON DELETE SET NULL ON UPDATE SET NULL)",
		"CREATE TABLE d (id int PRIMARY KEY, up int, FOREIGN KEY (up) REFERENCES d (id) ON DELETE CASCADE)",
		"INSERT INTO p VALUES (1), (2), (3)", "INSERT INTO a VALUES (10, 1), (20, 2), (30, 3)", "INSERT INTO b VALUES (1, 10), (2, 20), (3, 30)",
		"INSERT INTO c VALUES (1, 1), (2, 2), (4, NULL)", "INSERT INTO d VALUES (1, NULL), (2, 1), (3, 2), (4, 3), (5, NULL)")
}

func TestCascadesAreRepaired(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createFamily()
	x := d.capture(nil)
	x.want("abcd")
	// No repair may read this row, which is not a child of a changed parent.
	d.run("SET sql_log_bin = 0", "INSERT INTO b VALUES (9, 30)")
	x.rows["b"][`{"id":9}`] = "map[a:30 id:9]"
	x.step("DELETE FROM p WHERE id = 1", "abc", "ad bd cr")
	x.step("UPDATE p SET id = 7 WHERE id = 2", "abc", "ar cr")
	x.step("BEGIN; DELETE FROM p WHERE id = 7; INSERT INTO a VALUES (20, 3); COMMIT", "abc", "ac bd")
	x.step("DELETE FROM d WHERE id = 1", "d", "dd dd dd dd")
	x.step("CREATE TABLE q (id varchar(9) CHARSET utf8mb4 PRIMARY KEY); "+
		"CREATE TABLE e (id int PRIMARY KEY, q varchar(9) CHARSET utf8mb4, FOREIGN KEY (q) REFERENCES q (id) ON DELETE CASCADE); "+
		"INSERT INTO q VALUES ('x'), ('y'); INSERT INTO e VALUES (1, 'X'), (2, 'y'); DELETE FROM q WHERE id = 'x'", "e", "ec ec ed")
	d.run("SET sql_log_bin = 0", "INSERT INTO e VALUES (9, 'y')")
	x.rows["e"][`{"id":9}`] = "map[id:9 q:y]"
	x.step("INSERT INTO q VALUES ('Z'); INSERT INTO e VALUES (3, 'z'); DELETE FROM q WHERE id = 'z'", "e", "ec ed")
	x.step("INSERT INTO q VALUES ('e'); INSERT INTO e VALUES (4, 'é'); DELETE FROM q WHERE id = 'e'", "e", "ec ed er")
	// A copy takes k and K for one row, so K follows the delete of k again, although it has another parent. No other row is read.
	x.step("CREATE TABLE r (id int PRIMARY KEY); CREATE TABLE f (k varchar(9) CHARSET utf8mb4 PRIMARY KEY, r int, "+
		"FOREIGN KEY (r) REFERENCES r (id) ON DELETE CASCADE); INSERT INTO r VALUES (1), (2); INSERT INTO f VALUES ('k', 1)", "f", "fc")
	d.run("SET sql_log_bin = 0", "INSERT INTO f VALUES ('z', 2)")
	x.rows["f"][`{"k":"z"}`] = "map[k:z r:2]"
	x.step("BEGIN; DELETE FROM r WHERE id = 1; INSERT INTO f VALUES ('K', 2); COMMIT", "f", "fc fd fr")
	x.step("SET binlog_format = 'STATEMENT'; DELETE FROM q", "e", "ed ed")
}

// whileStopped runs a function while the connector has no task.
func (x *topics) whileStopped(meanwhile func()) {
	x.worker.Request("PUT", "/connectors/capture/stop", nil)
	rig.Wait(x.d.t, "the stop", func() bool { return strings.Contains(x.worker.Status("capture"), `"tasks":[]`) })
	meanwhile()
	x.worker.Request("PUT", "/connectors/capture/resume", nil)
}

func TestACascadeOfAKeyThatIsDroppedInABacklogIsReportedWithoutARepair(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.run("CREATE TABLE p (id int PRIMARY KEY)", "INSERT INTO p VALUES (1), (2)")
	for _, name := range []string{"a", "b"} { // they have no key
		d.run("CREATE TABLE "+name+" (p int, CONSTRAINT "+name+"p FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE)", "INSERT INTO "+name+" VALUES (1), (2)")
	}
	x := d.capture(nil)
	x.want("ab")
	x.step("ALTER TABLE b DROP FOREIGN KEY bp", "ab", "") // the task has known this one
	x.whileStopped(func() {
		d.run("DELETE FROM p WHERE id = 1", "ALTER TABLE a DROP FOREIGN KEY ap", "INSERT INTO b VALUES (3)")
	})
	rig.Wait(t, "the end of the backlog", func() bool { x.poll(); return len(x.records) > 0 })
	rig.Wait(t, "the condition", func() bool { return strings.Contains(x.worker.Status("capture"), "copy_differs") })
	if status := x.worker.Status("capture"); !strings.Contains(status, "own.a") || strings.Contains(status, "FAILED") {
		t.Errorf("got %s, want a condition of own.a", status)
	}
}

func TestWhenNeededLosesNoEventOfAnOutbox(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.run("CREATE TABLE a (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text)", "INSERT INTO a VALUES (1, 'order', '7', 'sent')")
	x := d.capture(config{"snapshot.mode": "when_needed", "transforms": "x", "transforms.x.type": "io.debezium.transforms.outbox.EventRouter"})
	reader := x.worker.Reader("outbox.event.order")
	records := reader.Next(1)
	x.want("")
	x.whileStopped(func() {
		d.run("INSERT INTO a VALUES (2, 'order', '7', 'lost')", "FLUSH BINARY LOGS")
		purgeOldFiles(d)
	})
	var got []string
	for _, r := range append(records, reader.Next(2)...) {
		got = append(got, string(r.Value))
	}
	cdc.Equal(t, got, `"sent"`, `"sent"`, `"lost"`)
	rig.Wait(t, "the condition", func() bool { return strings.Contains(x.worker.Status("capture"), "copy_differs") })
}

// A topic with transformed keys cannot be compared, so the repairs send marks, and the sink finds the rows that are gone.
func TestCascadesReachACopyThroughMarks(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createFamily()
	d.run("CREATE DATABASE copy")
	w := cdc.StartWorker(t)
	w.Create("capture", d.source(config{
		"table.include.list": "own.[a-d]", "key.converter.schemas.enable": true, "value.converter.schemas.enable": true,
		"transforms": "id", "transforms.id.type": "org.apache.kafka.connect.transforms.ExtractField$Key", "transforms.id.field": "id",
	}))
	w.Create("copy", config{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "connection.url": "jdbc:mysql://127.0.0.1:" + d.server.Port + "/copy",
		"connection.username": d.server.Admin, "topics.regex": `own\.own\..`, "insert.mode": "upsert",
		"primary.key.mode": "record_key", "primary.key.fields": "id", "schema.evolution": "basic",
	})
	for _, statement := range []string{"DO 0", "DELETE FROM p WHERE id = 1", "UPDATE p SET id = 7 WHERE id = 2", "DELETE FROM d WHERE id = 1"} {
		d.run(statement)
		for name, column := range map[string]string{"a": "p", "b": "a", "c": "p", "d": "up"} {
			query := "SELECT GROUP_CONCAT(CONCAT_WS(':', id, " + column + ") ORDER BY id) FROM "
			rig.Wait(t, "the copy of "+name+" after "+statement, func() bool {
				var got string
				return d.QueryRow(query+"copy.own_own_"+name).Scan(&got) == nil && got == d.value(query+name)
			})
		}
	}
	if w.Printed("the repair sends all rows") == 0 {
		t.Error("no repair has used marks")
	}
}

var seed = flag.Uint64("seed", 1, "of the statements in TestCascadesOfBusyParentsSurviveKills")

func TestCascadesOfBusyParentsSurviveKills(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createFamily()
	x := d.capture(config{"incremental.snapshot.chunk.size": 5})
	x.want("abcd")
	statements := []string{
		"INSERT IGNORE INTO p VALUES (%[1]d), (%[2]d)", "DELETE FROM p WHERE id = %[1]d", "UPDATE IGNORE p SET id = %[2]d WHERE id = %[1]d",
		"INSERT IGNORE INTO a VALUES (%[1]d, %[2]d), (%[2]d, %[1]d)", "INSERT IGNORE INTO b VALUES (%[1]d, %[2]d), (%[2]d, %[1]d)",
		"INSERT IGNORE INTO c VALUES (%[1]d, %[2]d)", "UPDATE IGNORE a SET id = %[2]d WHERE id = %[1]d",
		"INSERT IGNORE INTO d VALUES (%[1]d, NULL), (%[2]d, %[1]d)", "DELETE FROM d WHERE id = %[1]d",
	}
	rng := rand.New(rand.NewPCG(*seed, 0))
	for round := range 3 {
		for range 400 {
			_, _ = d.Exec(fmt.Sprintf(statements[rng.IntN(len(statements))], rng.IntN(30), rng.IntN(30))) // a cascade may be too deep
			time.Sleep(2 * time.Millisecond)
		}
		if round == 1 {
			x.worker.Kill()
			x.worker.Start()
		}
		x.want("abcd")
	}
}

// A signal for a table without a key must not give its copies the rows twice, whether it precedes or follows the table's first rows.
func TestSignalsSendNoRowWithoutAKeyTwice(t *testing.T) {
	t.Parallel()
	for skipped, again := range map[string]string{"": "", "none": "ar ar at br br bt"} {
		t.Run("skipped="+skipped, func(t *testing.T) {
			d := openOn(t, startServer(t))
			d.run("CREATE TABLE signals (id text, type text, data text)", "CREATE TABLE c (id int PRIMARY KEY)", "INSERT INTO c VALUES (1)",
				"CREATE TABLE a (v int)", "INSERT INTO a VALUES (1), (1)", "CREATE TABLE b (v int)", "INSERT INTO b VALUES (1), (2)")
			signal := func(table, more string) string {
				return fmt.Sprintf(`INSERT INTO signals VALUES ('', 'execute-snapshot', '{"data-collections": ["%s.%s"], %s}')`, d.name, table, more)
			}
			signals := []string{signal("a", `"type": "blocking"`), signal("b", `"surrogate-key": "v"`)}
			c := config{"connector.class": "mysql-cdc", "signal.data.collection": d.name + ".signals", "table.include.list": d.name + ".c"}
			if skipped != "" {
				c["skipped.operations"] = skipped
			}
			x := d.capture(c)
			x.want("c")
			x.whileStopped(func() {
				c["table.include.list"] = d.name + ".[a-c]"
				x.worker.Create("capture", d.source(c))
				d.run(signals...)
			})
			x.want("abc")
			x.step(strings.Join(signals, "; "), "ab", again)
			x.step(signal("b", `"surrogate-key": "v", "additional-condition": "v = 1"`), "ab", "")
			rig.Wait(t, "the condition", func() bool { return strings.Contains(x.worker.Status("capture"), "signal_skipped") })
		})
	}
}
