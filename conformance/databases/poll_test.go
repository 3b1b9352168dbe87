package databases

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/conditiontest"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// poller runs consecutive tasks of the JDBC source, and stores their offsets as a worker does.
type poller struct {
	db      *database
	values  map[string]string
	offsets map[string]map[string]any // by table
	note    string
	last    plugin.Value
	exact   map[string]string // of the last record
	source  plugin.Source
}

// poller returns a poller with the given key=value settings.
func (d *database) poller(pairs ...string) *poller {
	p := &poller{db: d, offsets: map[string]map[string]any{}, values: map[string]string{
		"timestamp.column.name": "at",
		"poll.interval.ms":      "5",
		"db.timezone":           "UTC",
	}}
	d.t.Cleanup(p.stop)
	return p.set(pairs...)
}

func (p *poller) set(pairs ...string) *poller {
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		p.values[key] = value
	}
	p.stop()
	return p
}

func (p *poller) stop() {
	if p.source != nil {
		_ = p.source.Close()
		p.source = nil
	}
}

func offsetKey(partition map[string]any) string {
	if state, ok := partition["weir.state"].(string); ok {
		return state
	}
	return fmt.Sprint(partition["table"])
}

// batch starts a task if none is running, and returns the first field of each record in its next batch.
func (p *poller) batch(timeout time.Duration) (rows []string, more bool, err error) {
	if p.source == nil {
		task, err := p.db.task(sql.Source(), p.values)
		if err != nil {
			return nil, false, err
		}
		task.Position = func(partition map[string]any) map[string]any { return p.offsets[offsetKey(partition)] }
		task.Conditions = &conditiontest.Set{Types: sql.Source().Conditions, Log: task.Log, Text: &p.note}
		if p.source, err = sql.Source().Source(p.db.t.Context(), task); err != nil {
			return nil, false, err
		}
	}
	ctx, cancel := context.WithTimeout(p.db.t.Context(), timeout)
	defer cancel()
	b, err := p.source.Read(ctx)
	if err != nil && ctx.Err() != nil {
		return nil, false, ctx.Err()
	}
	for _, at := range b.Positions {
		p.offsets[offsetKey(at.Partition)] = at.Offset
	}
	for _, r := range b.Records {
		if data, ok := r.Value.Data.(plugin.Struct); ok {
			p.last = r.Value
			p.exact, _ = r.Exact()
			rows = append(rows, fmt.Sprint(data[0]))
		} else {
			rows = append(rows, "failed")
		}
	}
	return rows, b.More, err
}

// want checks that the next rows equal want. If restart is set, it starts a new task after each batch.
func (p *poller) want(restart bool, want ...string) {
	p.db.t.Helper()
	var got []string
	for len(got) < len(want) {
		rows, more, err := p.batch(30 * time.Second)
		if err != nil {
			p.db.t.Fatalf("%v: after %q: %v", p.values, got, err)
		}
		if got = append(got, rows...); restart && !more {
			p.stop()
		}
	}
	if !slices.Equal(got, want) {
		p.db.t.Errorf("%v: got %q, want %q", p.values, got, want)
	}
}

// idle checks that several polls return no rows.
func (p *poller) idle() {
	p.db.t.Helper()
	for {
		rows, _, err := p.batch(200 * time.Millisecond)
		if len(rows) > 0 || err != nil && err != context.DeadlineExceeded { //nolint:errorlint // batch does not wrap it
			p.db.t.Fatalf("%v: got %q, %v, want nothing", p.values, rows, err)
		}
		if err != nil {
			return
		}
	}
}

func (p *poller) wantNote(part string) {
	p.db.t.Helper()
	for end := time.Now().Add(20 * time.Second); !strings.Contains(p.note, part) || part == "" && p.note != ""; p.idle() {
		if time.Now().After(end) {
			p.db.t.Fatalf("the note is %q, want %q", p.note, part)
		}
	}
}

func (d *database) isMySQL() bool { return d.kind == "mariadb" && rig.IsMySQL() }

// runNonStrict runs statements with the sql_mode of old applications, which allows zero dates.
func (d *database) runNonStrict(statements ...string) {
	d.t.Helper()
	c, err := d.Conn(d.t.Context())
	if err != nil {
		d.t.Fatal(err)
	}
	defer c.Close()
	if d.kind == "mariadb" {
		statements = append([]string{"SET sql_mode = ''"}, statements...)
	}
	for _, s := range statements {
		if _, err := c.ExecContext(d.t.Context(), s); err != nil {
			d.t.Fatalf("%.300s: %v", s, err)
		}
	}
}

// keyTypes returns three ascending values of each type, chosen so that a naive comparison would misorder them.
func keyTypes(d *database) map[string]string {
	all := map[string]string{
		"bigint":           "9007199254740992|9007199254740993|9007199254740994",
		"decimal(40,20)":   "-1|1.00000000000000000001|1.00000000000000000002",
		"double precision": "0.1|0.30000000000000004|0.3000000000000001",
		"time(6)":          "'09:00:00'|'10:00:00.000001'|'10:00:00.000002'",
	}
	if d.kind == "postgresql" {
		d.run("CREATE TYPE size AS ENUM ('small', 'medium', 'large')", "CREATE TYPE pair AS (a int, b text)", "CREATE DOMAIN code AS char(3)")
		maps.Copy(all, map[string]string{
			"size": "'small'|'medium'|'large'", "pair": "'(9,b)'|'(10,a)'|'(10,b)'", "code": "'a'|'a b'|'b'", "real": "0.1|'Infinity'|'NaN'",
			`text COLLATE "und-x-icu"`: "'a'|'B'|'c''?'", "bytea": `''|'\x00'|'\xff'`, "int[]": "'{9}'|'{10}'|'{10,1}'",
			"inet":        "'9.0.0.1'|'10.0.0.1'|'::1'",
			"timestamptz": "'-infinity'|'2026-01-01 00:00:00.000001'|'infinity'", "smallint": "-1|9|10", "jsonb": `'"a"'|'9'|'10'`,
			"uuid": "'00000000-0000-0000-0000-000000000009'|'00000000-0000-0000-0000-00000000000a'|'f0000000-0000-0000-0000-000000000000'",
		})
		return all
	}
	long := "concat(repeat('x', 700), '%s')"
	maps.Copy(all, map[string]string{
		"enum('small','medium','large')": "'small'|'medium'|'large'", "set('z','a')": "'z'|'a'|'z,a'",
		"bit(64)":         "1|x'fffffffffffffffe'|x'ffffffffffffffff'",
		"bigint unsigned": "1|18446744073709551614|18446744073709551615", "float": "0.1|0.7|16777216", "varbinary(4)": "''|x'80'|x'ff'",
		"varchar(9)": "'a'|'B'|'c''?'", "char(3) CHARACTER SET latin1": "'a'|'é'|'F'", "year": "0|1901|2155",
		"time":        "'-10:00'|'-09:00'|'100:00'",
		"datetime(6)": "'0000-00-00'|'2026-01-00'|'2026-01-01 00:00:00.000001'", "date": "'0000-00-00'|'2026-01-00'|'2026-01-01'",
		"varchar(750)": fmt.Sprintf(long+"|"+long+"|"+long, "a", "b", "c"),
	})
	if !d.isMySQL() {
		all["inet6"] = "'::9'|'::10'|'fe80::1'"
	}
	return all
}

// TestPagingByKeysOfEveryType restarts the task after each row, among rows with the same timestamp.
func TestPagingByKeysOfEveryType(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		types := keyTypes(db)
		for i, kind := range slices.Sorted(maps.Keys(types)) {
			if !testkit.Full() && i%4 != 0 {
				continue
			}
			v, table := strings.Split(types[kind], "|"), fmt.Sprint("t", i)
			db.runNonStrict("CREATE TABLE "+table+" (n int, k "+kind+" NOT NULL, j int NOT NULL, "+
				"at timestamp NOT NULL DEFAULT '2026-01-01', UNIQUE (k, j))",
				fmt.Sprintf("INSERT INTO %s (n, k, j) VALUES (4, %s, 0), (3, %s, 2), (2, %[3]s, 1), (1, %s, 9)", table, v[2], v[1], v[0]))
			p := db.poller("mode=timestamp", "table.whitelist="+table, "batch.max.rows=1", "transaction.fence=false")
			if i%2 == 1 {
				p.set("mode=bulk")
			}
			var got []string
			for range 4 {
				rows, more, err := p.batch(10 * time.Second)
				if p.stop(); err != nil || more || len(rows) != 1 {
					t.Errorf("%s: after %q: %q, More is %v, %v", kind, got, rows, more, err)
					break
				}
				got = append(got, rows...)
			}
			for n, row := range got {
				if row != fmt.Sprint(n+1) && row != "failed" { // some keys cannot be represented in a record
					t.Errorf("%s: %q", kind, got)
				}
			}
			for _, offset := range p.offsets {
				if offset["key"] != nil || offset["bulk_key"] != nil {
					t.Errorf("%s: after %q the offset is still in the middle of a page: %v", kind, got, offset)
				}
			}
		}
	})
}

// TestIndexesUnusableAsKey uses tables whose indexes allow duplicates. Their rows must be sent in one transaction.
func TestIndexesUnusableAsKey(t *testing.T) {
	t.Parallel()
	const columns = " (n int, a int NOT NULL DEFAULT 0, b int, at timestamp NOT NULL DEFAULT '2026-01-01')"
	db := open(t, "postgresql")
	db.run("CREATE TABLE t"+columns, "CREATE UNIQUE INDEX ON t (b)", "CREATE UNIQUE INDEX ON t (a) WHERE n < 0",
		"CREATE UNIQUE INDEX ON t (a, (n + 1))",
		"INSERT INTO t (n) VALUES (1), (2)", "CREATE TABLE parent"+columns, "ALTER TABLE parent ADD PRIMARY KEY (a)",
		"CREATE TABLE child () INHERITS (parent)", "INSERT INTO child (n, a) VALUES (1, 1), (2, 2), (3, 2)")
	for table, want := range map[string]int{"t": 2, "parent": 3} {
		if rows, _, err := db.poller("mode=timestamp", "table.whitelist="+table, "batch.max.rows=1").batch(30 * time.Second); len(rows) != want {
			t.Errorf("%s: %q, %v", table, rows, err)
		}
	}
}

func TestKeyThatChanges(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (n int NOT NULL, a int NOT NULL, at timestamp NOT NULL DEFAULT '2026-01-01', CONSTRAINT k UNIQUE (a))",
			"INSERT INTO t (n, a) VALUES (3, 1), (2, 2), (1, 3)")
		p := db.poller("mode=timestamp", "batch.max.rows=1", "missed.rows.action=report")
		p.want(true, "3")
		db.run("ALTER TABLE t DROP CONSTRAINT k", "ALTER TABLE t ADD PRIMARY KEY (n)")
		p.want(false, "2", "1")
		p.idle()
		db.run("ALTER TABLE t RENAME COLUMN n TO m", "INSERT INTO t VALUES (4, 4, '2026-01-02')") // while the task runs
		p.want(false, "4")
	})
}

// TestOutOfRangePositions puts values that do not fit a record or an int64 into the timestamp and incrementing columns.
func TestOutOfRangePositions(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		kind, first, second := "timestamp", "'-infinity'", "'infinity'"
		want := []string{"failed", "failed", "3"}
		if db.kind == "mariadb" {
			kind, first, second, want = "datetime", "'0000-00-00'", "'2026-01-00'", append(want, "failed")
		}
		db.runNonStrict("CREATE TABLE t (id int PRIMARY KEY, at "+kind+" NOT NULL)",
			"INSERT INTO t VALUES (1, "+first+"), (2, "+first+"), (3, '0001-01-01'), (4, "+second+")")
		for _, mode := range []string{"timestamp", "timestamp+incrementing"} {
			p := db.poller("mode="+mode, "incrementing.column.name=id", "batch.max.rows=1", "transaction.fence=false")
			p.want(true, want...)
			p.idle()
		}
		if db.kind == "mariadb" { // the setting that the error suggests works for a NOT NULL column
			db.poller("mode=timestamp", "connection.url="+db.url+"&zeroDateTimeBehavior=CONVERT_TO_NULL").want(false, "1", "2", "3", "4")
		}

		kind, want = "numeric", []string{"1", "2", "3"}
		if db.kind == "mariadb" {
			kind, want = "bigint unsigned", []string{"1", "failed", "failed"}
		}
		db.run("CREATE TABLE u (n int, id "+kind+" NOT NULL)",
			"INSERT INTO u VALUES (1, 1), (2, 18446744073709551614), (3, 18446744073709551615)")
		p := db.poller("mode=incrementing", "table.whitelist=u", "incrementing.column.name=id", "batch.max.rows=1", "transaction.fence=false")
		p.want(true, want...)
		p.idle()

		db.run("CREATE TABLE days (id int, at date NOT NULL)", "INSERT INTO days VALUES (1, '2026-01-01')")
		p = db.poller("mode=timestamp", "table.whitelist=days", "db.timezone=America/New_York", "transaction.fence=false")
		p.want(true, "1")
		p.idle()
	})
}

func TestJoinsSuffixesAndIsolation(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE orders (id int PRIMARY KEY, at timestamp NOT NULL DEFAULT '2026-01-01')",
			"INSERT INTO orders (id) VALUES (1), (2), (3)",
			"CREATE TABLE items (id int PRIMARY KEY, of_order int, at int)", "INSERT INTO items VALUES (9, 1, 0), (8, 2, 0), (7, 2, 0), (6, 3, 0)")
		for _, mode := range []string{"incrementing", "timestamp+incrementing"} {
			p := db.poller("mode="+mode, "query.masked=SELECT Q.id, Q.at FROM orders Q JOIN items i ON i.of_order = Q.id;", "topic.prefix=x",
				"incrementing.column.name=Q.id", "timestamp.column.name=Q.at", "query.suffix=LIMIT 2", "batch.max.rows=1",
				"transaction.isolation.mode=REPEATABLE_READ", "transaction.fence=false")
			p.want(true, "1", "2", "2", "3")
			p.idle()
		}
		p := db.poller("mode=incrementing", "topic.prefix=x", "incrementing.column.name=o.id",
			"query=SELECT i.id FROM orders o JOIN items i ON i.of_order = o.id")
		if _, _, err := p.batch(30 * time.Second); err == nil || !strings.Contains(err.Error(), "under its own name") {
			t.Errorf("with the id of the other table: %v", err)
		}
		p.set("query=SELECT o.id FROM orders o JOIN items i ON i.of_order = o.id").want(false, "1", "2", "2", "3")
		p = db.poller("mode=bulk", "topic.prefix=x", "query.masked=SELECT secret FROM orders")
		if _, _, err := p.batch(30 * time.Second); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("a masked query that fails: %v", err)
		}
		if db.kind == "postgresql" {
			p.set("query.masked=SELECT current_setting('transaction_isolation')", "transaction.isolation.mode=SERIALIZABLE").want(false,
				"serializable")
		}
	})
}

func TestTruncatedTable(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		serial, truncate := "serial", "TRUNCATE t RESTART IDENTITY"
		if db.kind == "mariadb" {
			serial, truncate = "int AUTO_INCREMENT", "TRUNCATE t"
		}
		db.run("CREATE TABLE t (id "+serial+" PRIMARY KEY, n int)", "INSERT INTO t (n) VALUES (0), (0), (0)")
		p := db.poller("mode=incrementing", "transaction.fence=false")
		p.want(false, "1", "2", "3")
		db.run("DELETE FROM t WHERE id = 3")
		p.wantNote("ends before its offset")
		db.run(truncate, "INSERT INTO t (n) VALUES (0), (0)")
		var err error
		for err == nil {
			_, _, err = p.batch(10 * time.Second)
		}
		if !strings.Contains(err.Error(), `set it to {"incrementing": N}`) {
			t.Fatal(err)
		}
		p.stop()
		for table := range p.offsets {
			p.offsets[table] = map[string]any{"incrementing": int64(1)}
		}
		p.want(false, "2")
	})
}

func TestMySQLTableNames(t *testing.T) {
	t.Parallel()
	db, other := open(t, "mariadb"), open(t, "mariadb")
	db.run("CREATE TABLE orders (id int PRIMARY KEY)", "INSERT INTO orders VALUES (1), (2), (3)")
	other.run("CREATE TABLE orders (id int PRIMARY KEY)", "INSERT INTO orders VALUES (1)")
	bare := "connection.url=" + strings.Replace(db.url, "/"+db.name, "/", 1)
	for config, want := range map[string]string{
		"table.whitelist=" + db.name + ".orders": "`orders`", `table.include.list=.*\.orders`: "`orders`",
		"table.include.list=" + db.name + ".ord.*": "`orders`", "table.whitelist=" + other.name + ".orders": other.name + ".orders",
		bare + " catalog.pattern=" + db.name: db.name + ".orders", bare + " table.whitelist=" + other.name + ".orders": other.name + ".orders",
		"table.blacklist=" + db.name + ".orders": "", "table.whitelist=test.*": "",
	} {
		p := db.poller("connection.url=" + db.url).set(strings.Fields(config)...)
		tasks, err := sql.Source().Tasks(t.Context(), plugin.NewConfig(sql.Source().Keys, p.values), 1)
		got := ""
		for _, task := range tasks {
			got = strings.ReplaceAll(task["tables"], `"`, "")
		}
		if err != nil || got != strings.Trim(want, "`") {
			t.Errorf("%s: %q, %v", config, got, err)
		}
	}

	p, long := db.poller("mode=incrementing", "incrementing.column.name=id", "transaction.fence=false"), db.name+".orders"
	p.offsets["orders"], p.offsets[long] = map[string]any{"incrementing": int64(2)}, map[string]any{"incrementing": int64(0)}
	p.want(true, "3") // an earlier version has advanced the offset under the short name
	p.offsets[long] = map[string]any{"incrementing": int64(1)}
	p.want(true, "2", "3")
	p.idle()
}

func TestPostgreSQLTableTypes(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE SCHEMA shop_1", "CREATE TABLE shop_1.sales (id int) PARTITION BY RANGE (id)",
		"CREATE TABLE sales_1 PARTITION OF shop_1.sales DEFAULT",
		"INSERT INTO shop_1.sales VALUES (1)", "CREATE MATERIALIZED VIEW totals AS SELECT 2 AS id")
	db.poller("mode=bulk", "table.types=PARTITIONED TABLE", "schema.pattern=shop%").want(false, "1")
	db.poller("mode=bulk", "table.types=MATERIALIZED VIEW").want(false, "2")
}

func TestDatabaseQualifiedPostgreSQLNames(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (id serial PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)",
		"CREATE TABLE secret (id serial PRIMARY KEY)", "INSERT INTO secret VALUES (7)")
	p := db.poller("mode=incrementing", "table.include.list="+db.name+`\.public\..*`, "table.exclude.list="+db.name+`\.public\.sec.*`)
	long := db.name + ".public.t"
	p.offsets[long] = map[string]any{"incrementing": int64(1)}
	p.want(true, "2")
	p.idle()
	if got := fmt.Sprint(p.offsets["public.t"], p.offsets[long]); got != "map[incrementing:2] map[]" {
		t.Errorf("the offsets are %s", got)
	}
	p.set().offsets[long] = map[string]any{"incrementing": int64(0)}
	p.idle()
	p.set().offsets[long] = map[string]any{"incrementing": int64(3)}
	db.run("INSERT INTO t VALUES (3), (4)")
	p.want(false, "4")
}

func TestRowSecurityIsReported(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	user := "reader_" + db.name
	db.run("CREATE TABLE t (id serial PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)", "CREATE USER "+user, "GRANT SELECT ON t TO "+user,
		"ALTER TABLE t ENABLE ROW LEVEL SECURITY", "CREATE POLICY odd ON t USING (id = 1)")
	p := db.poller("mode=incrementing", "connection.url="+strings.Replace(db.url, "user=postgres", "user="+user, 1),
		"table.poll.interval.ms=1")
	p.want(false, "1")
	p.wantNote("BYPASSRLS")
	db.run("ALTER USER " + user + " BYPASSRLS")
	p.want(false, "2")
	p.wantNote("")
	db.run("DELETE FROM t WHERE id = 2") // the user may not read the sequence
	p.wantNote("ends before its offset")
}
