package mysql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// wantGaps reads to the end, and checks which of the tables a to h the status lists.
func (m *mirror) wantGaps(want string) {
	m.d.t.Helper()
	m.wantEqual()
	got := ""
	for name := range strings.SplitSeq("abcdefgh", "") {
		if strings.Contains(m.Conditions, m.d.name+"."+name+" (") {
			got += name
		}
	}
	if got != want {
		m.d.t.Errorf("got gaps in %q, want %q: %s", got, want, m.Conditions)
	}
}

func TestGapsOfABacklogLastUntilASnapshot(t *testing.T) {
	d := open(t)
	d.createTens("a", "b", "c", "d", "e", "f", "g")
	m := d.mirror(config{
		"skipped.operations": "t", "event.processing.failure.handling.mode": "warn",
		"max.batch.size": 100, "incremental.snapshot.chunk.size": 100, "table.exclude.list": `.*\.signals,.*\.g`,
	})
	m.exact = false
	m.wantGaps("")
	m.Stop()
	m.Values["table.exclude.list"] = `.*\.signals`
	d.run("ALTER TABLE a DROP PRIMARY KEY, ADD PRIMARY KEY (id, v)", "TRUNCATE b", "RENAME TABLE c TO h",
		"SET explicit_defaults_for_timestamp = 0", "ALTER TABLE d ADD n timestamp", "UPDATE d SET v = 1 WHERE id = 10",
		"ALTER TABLE e MODIFY v bigint, ADD UNIQUE (v), ADD at timestamp NULL DEFAULT '2020-01-01 00:00:00'", "UPDATE e SET v = 1 WHERE id = 10",
		"SET binlog_format = 'STATEMENT'", "UPDATE f SET v = 0")
	m.wantGaps("abdefgh")
	m.Stop()
	m.Conditions = ""
	m.wantGaps("abdefgh")
	m.signal("execute-snapshot", `{"data-collections": ["DB.[a-g]"]}`)
	d.run("DROP TABLE h")
	m.wantGaps("")
}

func defaultOf(r *plugin.Record, column string) string {
	after, _ := r.Value.Field("after")
	v, _ := after.Field(column)
	return fmt.Sprint(v.Schema.Default)
}

func TestChangesHaveTheDefaultsOfTheirTime(t *testing.T) {
	for _, stored := range []bool{true, false} {
		d := open(t)
		d.run("CREATE TABLE a (id int PRIMARY KEY, v int, w int DEFAULT 3)")
		task := d.task(config{"snapshot.mode": "no_data"}).MustStart()
		task.ReadUntil("an offset", func() bool { return task.Offset != nil })
		task.Stop()
		if !stored { // as in an offset of Debezium or an earlier version
			delete(task.Offset, "definitions")
		}
		d.run("INSERT INTO a (id) VALUES (1)", "ALTER TABLE a ALTER v SET DEFAULT 10, ADD n int DEFAULT 5", "ALTER TABLE a ALTER n SET DEFAULT 7",
			"INSERT INTO a (id) VALUES (2), (3)", "RENAME TABLE a TO b")
		r := task.MustStart().Next(3)
		cdc.Equal(t, []string{defaultOf(r[0], "v"), defaultOf(r[0], "w"), defaultOf(r[1], "v"), defaultOf(r[1], "n"), defaultOf(r[2], "n")},
			"<nil>", "3", "10", "7", "7")
	}
}

func TestEveryRecordSaysWhatOldRowsGot(t *testing.T) {
	d := open(t)
	d.createTens("a")
	m := d.mirror(config{"snapshot.mode": "no_data"})
	m.readChanges()
	m.Stop()
	d.run(`ALTER TABLE a ADD dropped varchar(9) DEFAULT 'x' NOT NULL, ADD changed int DEFAULT 1, ADD late int, ADD kept int DEFAULT 4,
		ADD zero int NOT NULL, ADD epoch date DEFAULT '1970-01-01', ADD touched datetime NULL`,
		"ALTER TABLE a ALTER dropped DROP DEFAULT, MODIFY changed bigint DEFAULT 2, ALTER late SET DEFAULT 3",
		"ALTER TABLE a MODIFY touched datetime DEFAULT NOW()")
	for _, step := range []func(){
		func() { d.run("UPDATE a SET v = 11 WHERE id = 10") },
		func() { d.run("UPDATE a SET v = 12 WHERE id = 10") },
		func() { m.signal("execute-snapshot", `{"data-collections": ["DB.a"]}`) },
	} {
		step()
		after, _ := m.MustStart().Next(1)[0].Value.Field("after")
		var got []string
		for _, f := range after.Schema.Fields[len(after.Schema.Fields)-7:] {
			got = append(got, fmt.Sprint(f.Schema.Default, "/", f.Schema.Params["weir.default"]))
		}
		cdc.Equal(t, got, `x/"x"`, "2/1", "3/null", "4/", "0/0", "0/0", "0/null")
		if m.Stop(); m.Conditions != "" {
			t.Errorf("got the note %q", m.Conditions)
		}
	}
}

func TestOffsetWithoutDefinitionsKeepsKeySchemas(t *testing.T) {
	d := open(t)
	d.run("CREATE TABLE a (id int AUTO_INCREMENT, k int DEFAULT 3, v int, s varchar(3), PRIMARY KEY (id, k))")
	task := d.task(config{"snapshot.mode": "no_data"}).MustStart()
	task.ReadUntil("an offset", func() bool { return task.Offset != nil })
	task.Stop()
	delete(task.Offset, "definitions")
	d.run("ALTER TABLE a MODIFY s varchar(9)", "INSERT INTO a (id) VALUES (1)",
		"ALTER TABLE a MODIFY k int DEFAULT 3 COMMENT 'x', MODIFY id bigint AUTO_INCREMENT, MODIFY v bigint", "INSERT INTO a (id) VALUES (2)")
	for _, r := range task.MustStart().Next(2) {
		if got := r.Key.Schema.Fields[1].Schema.Default; got != int32(3) {
			t.Errorf("got the default %v", got)
		}
	}
}

func TestSignalsReadTablesWithoutAKey(t *testing.T) {
	d := open(t)
	d.run("CREATE TABLE a (id int, v int)", "INSERT INTO a VALUES (1, 1), (2, 1), (3, 1), (4, NULL), (5, 2)")
	m := d.mirror(config{"snapshot.mode": "no_data", "skipped.operations": "t"})
	m.exact = false
	m.MustStart()
	for more, want := range map[string]int{
		``: 5, `, "surrogate-key": "ID"`: 5, `, "surrogate-key": "v"`: 5, `, "type": "blocking", "additional-condition": "v = 1"`: 3,
		`, "surrogate-key": "typo"`: 0, `, "additional-condition": "typo"`: 0,
	} {
		m.count = 0
		m.signal("execute-snapshot", `{"data-collections": ["DB.a"]`+more+`}`)
		if m.wantEqual(); m.count != want || want == 0 && !strings.Contains(m.Conditions, "typo") {
			t.Errorf("%s: got %d rows, want %d; %s", more, m.count, want, m.Conditions)
		}
	}
}

func TestSignalStopsABlockingSnapshot(t *testing.T) {
	d := open(t)
	d.run("CREATE TABLE a (v bigint unsigned)", "INSERT INTO a VALUES (18446744073709551615)") // its record fails
	m := d.mirror(config{"snapshot.mode": "no_data"})
	m.readChanges()
	m.Stop()
	m.Offset["incremental_snapshot"] = []any{map[string]any{"table": d.name + ".a"}}
	m.signal("stop-snapshot", "")
	if m.wantEqual(); m.count > 0 {
		t.Errorf("got %d records", m.count)
	}
}

func TestBlockingSnapshotThatCannotOpenLeavesTheStreamRunning(t *testing.T) {
	d := open(t)
	user := d.name + "_reader"
	d.run("CREATE TABLE a (v int)", "CREATE USER "+user, "GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+user)
	m := d.mirror(config{"snapshot.mode": "no_data", "snapshot.locking.mode": "extended", "database.user": user})
	m.MustStart()
	m.signal("execute-snapshot", `{"data-collections": ["DB.a"]}`)
	m.ReadUntil("the note", func() bool { return strings.Contains(m.Conditions, "grant RELOAD") })
	d.run("INSERT INTO a VALUES (1)")
	m.Next(1)
}

func TestAbandonedSnapshotLeavesGaps(t *testing.T) {
	d := open(t)
	d.createTens("a", "b")
	m := d.mirror(config{})
	m.read(8)
	m.Stop()
	m.Values["snapshot.mode"] = "no_data"
	m.wantGaps("b")
}

func TestChecksumStatementsDoNotStopTheTask(t *testing.T) {
	d := open(t)
	d.createTens("a")
	task := d.task(config{"snapshot.mode": "no_data", "database.include.list": d.name + ",perc.*"}).MustStart()
	t.Cleanup(func() { d.run("DROP DATABASE percona") })
	d.run("CREATE DATABASE percona", "CREATE TABLE percona.checksums (n int PRIMARY KEY)", "SET binlog_format = 'STATEMENT'",
		"REPLACE INTO percona.checksums SELECT COUNT(*) FROM a", "SET binlog_format = 'ROW'", "DELETE FROM a WHERE id = 10")
	if task.Next(1); !strings.Contains(task.Conditions, "percona.checksums (") {
		t.Errorf("got the note %q", task.Conditions)
	}
	d.run("SET binlog_format = 'STATEMENT'", "DELETE FROM a")
	cdc.WantError(t, task.Failure(), d.name+".a", "table.exclude.list")
}

func TestSignalTableIsMatchedAsTheServerDoes(t *testing.T) {
	if rig.IsMySQL() {
		t.Skip("MySQL takes lower_case_table_names only when its data directory is initialized")
	}
	d := openOn(t, startServer(t, "--lower-case-table-names=1"))
	d.createTens("A")
	m := d.mirror(config{"snapshot.mode": "no_data", "signal.data.collection": "Own.Signals"})
	m.MustStart()
	m.signal("execute-snapshot", `{"data-collections": ["DB.A"]}`)
	m.wantEqual("a")
}
