package databases

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"

	"github.com/weirstream/weir/conformance/sinks"
)

// events makes the change events of a MySQL connector, in the order of its calls. Each table has a topic of its name.
type events struct{ clock int64 }

func (e *events) next(table string, partition int32, op string, fields ...any) *plugin.Record {
	e.clock++
	row, part := object(fields...), map[bool]string{true: "before", false: "after"}[op == "d"]
	source := object("table", kind(plugin.String), table, "server_id", kind(plugin.Int64), int64(1))
	r := &plugin.Record{
		Topic: table, Partition: partition, Offset: e.clock, Time: time.UnixMilli(1000), Origin: plugin.Origin{SourceTopic: table},
		Value: object("op", kind(plugin.String), op, part, row.Schema, row.Data, "source", source.Schema, source.Data, "ts_ns", kind(plugin.Int64), e.clock),
	}
	if op != "t" {
		r.Key = object(fields[:len(fields)-3]...) // all but the last field
	}
	return r
}

func (e *events) row(table string, partition int32, op string, id, v int) *plugin.Record {
	return e.next(table, partition, op, "id", kind(plugin.Int64), int64(id), "v", kind(plugin.Int64), int64(v))
}

// apply writes records without changing their topics and offsets.
func (s *sink) apply(records ...*plugin.Record) {
	s.d.t.Helper()
	if err := s.sink.Write(s.d.t.Context(), records); err != nil {
		s.d.t.Fatal(err)
	}
}

func TestTruncationSparesOtherTables(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		var e events
		row := func(table string, partition int32, id int) *plugin.Record {
			return e.next(table, partition, "c", "id", kind(plugin.Int64), int64(id), "Name", kind(plugin.String), "it's",
				"raw", kind(plugin.Bytes), []byte{0, 0xff}, "at", &plugin.Schema{Kind: plugin.Int64, Name: "io.debezium.time.MicroTimestamp"}, int64(1),
				"v", kind(plugin.String), table)
		}
		settings := debeziumSink(map[string]string{"collection.name.format": "t"})
		older, other, late := row("a", 1, -1), row("b", 0, -2), row("a", 2, -3)
		emptied := e.next("a", 0, "t")
		var records []*plugin.Record
		for id := range 2 * bulkRows {
			records = append(records, row("a", 1, id))
		}
		s, note := db.notingSink(settings)
		s.apply(older, other)
		s.apply(late, emptied)
		s.apply(append(records, row("b", 0, -4), row("a", 1, -5))...)
		equal(t, db.rows("SELECT v, count(*) AS n FROM t GROUP BY v ORDER BY v"), fmt.Sprint("v=a n=", 2*bulkRows+1), "v=b n=2")
		wantNote(t, note, "")
	})
}

func TestMovesAndSweeps(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (k varchar(20) PRIMARY KEY, v int, parent int)")
		sinks.MoveAndSweep(t, sinks.Copy{
			Config: func(string) map[string]string {
				return map[string]string{
					"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "connection.url": db.url, "table.name.format": "t",
					"insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "k", "delete.enabled": "true",
				}
			},
			Rows: func(string) map[string]string {
				rows := map[string]string{}
				for _, row := range db.rows("SELECT k, v FROM t") {
					key, v, _ := strings.Cut(strings.TrimPrefix(row, "k="), " v=")
					rows[key] = v
				}
				return rows
			},
		})
	})
}

func TestCopyWithForeignKeys(t *testing.T)    { copyWithForeignKeys(t, "false") }
func TestReplicaWithForeignKeys(t *testing.T) { copyWithForeignKeys(t, "true") }

func copyWithForeignKeys(t *testing.T, replica string) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		var e events
		db.run("CREATE TABLE p (id int PRIMARY KEY, v int)",
			"CREATE TABLE c (id int PRIMARY KEY, v int, FOREIGN KEY (v) REFERENCES p (id) ON UPDATE CASCADE ON DELETE CASCADE)")
		s, note := db.notingSink(debeziumSink(map[string]string{"write.as.replica": replica}))
		parent, child := e.row("p", 0, "c", 1, 0), e.row("c", 0, "c", 5, 1)
		err := s.sink.Write(t.Context(), []*plugin.Record{child})
		if (err == nil) != (replica == "true") || err != nil && (plugin.BadRecords(err) != nil || !strings.Contains(err.Error(), "write.as.replica")) {
			t.Errorf("a child before its parent: %v", err)
		}
		deleted, created := e.row("p", 0, "d", 1, 0), e.row("p", 0, "c", 7, 0)
		deleted.Headers = []plugin.Header{{Name: "__debezium.newkey", Value: created.Key}}
		created.Headers = []plugin.Header{{Name: "__debezium.oldkey", Value: deleted.Key}}
		s.apply(parent, child, deleted, created)
		equal(t, db.rows("SELECT id FROM p"), "id=7")
		if replica == "true" && db.kind != "mariadb" {
			equal(t, db.rows("SELECT v FROM c"), "v=1")
		} else {
			equal(t, db.rows("SELECT v FROM c"), "v=7")
		}
		wantNote(t, note, map[string]string{"false": "table p is the parent of foreign keys that cascade to c"}[replica])
	})
}

func TestForeignKeyFromAnotherDatabase(t *testing.T) {
	db, other := open(t, "mariadb"), open(t, "mariadb")
	db.run("CREATE TABLE p (id int PRIMARY KEY, v int)")
	other.run("CREATE TABLE p (id int PRIMARY KEY, v int)",
		"CREATE TABLE c (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES "+db.name+".p (id) ON DELETE CASCADE)")
	for d, want := range map[*database]string{db: "cascade to " + other.name + ".c", other: ""} {
		var e events
		s, note := d.notingSink(debeziumSink(map[string]string{"write.as.replica": "false"}))
		s.apply(e.row("p", 0, "c", 1, 0))
		wantNote(t, note, want)
	}
}

func TestReplicaRunsNoTriggers(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (id int PRIMARY KEY, v int)", "CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.v = 0; RETURN NEW; END'",
		"CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION stamp()")
	var e events
	first := e.row("t", 0, "c", 1, 1)
	wantWords(t, db.sink(debeziumSink(nil)).sink.Write(t.Context(), []*plugin.Record{first}), "table t has triggers", "write.as.replica")
	s, note := db.notingSink(debeziumSink(map[string]string{"write.as.replica": "false"}))
	s.apply(first)
	wantNote(t, note, "table t has triggers")

	s, note = db.notingSink(debeziumSink(map[string]string{"write.as.replica": "true"}))
	s.apply(e.row("t", 0, "u", 1, 2))
	equal(t, db.rows("SELECT v FROM t"), "v=2")
	wantNote(t, note, "")
	db.run("ALTER TABLE t ENABLE ALWAYS TRIGGER stamp")
	s.apply(e.row("t", 0, "u", 1, 3))
	wantNote(t, note, "table t has triggers")
}

func TestSinkWithFewPrivileges(t *testing.T) {
	db := open(t, "postgresql")
	user := db.name + "_writer"
	db.run("CREATE ROLE "+user+" LOGIN", "REVOKE CREATE ON SCHEMA public FROM PUBLIC", "CREATE TABLE t (id int PRIMARY KEY, v int)", "GRANT ALL ON t TO "+user)
	db.url = strings.Replace(db.url, "user="+db.server.Admin, "user="+user, 1)
	_, err := db.trySink(debeziumSink(map[string]string{"exactly.once": "false", "write.as.replica": "true"}))
	if err == nil || !strings.Contains(err.Error(), `GRANT SET ON PARAMETER session_replication_role TO "`+user) {
		t.Errorf("as a replica: %v", err)
	}
	var e events
	s, note := db.notingSink(debeziumSink(map[string]string{"exactly.once": "false"}))
	s.apply(e.row("t", 1, "c", 1, 1), e.next("t", 0, "t"), e.row("t", 1, "c", 2, 2))
	equal(t, db.rows("SELECT id FROM t"), "id=2")
	wantNote(t, note, "")
}

func TestReplicaLeavesTheRowsOfTablesThatInherit(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE TABLE p (id int PRIMARY KEY, v int)", "CREATE TABLE c (PRIMARY KEY (id)) INHERITS (p)")
	var e events
	s, _ := db.notingSink(debeziumSink(map[string]string{"write.as.replica": "true"}))
	s.apply(e.row("c", 0, "c", 1, 1), e.row("p", 0, "c", 1, 2), e.row("p", 0, "d", 1, 2), e.row("p", 0, "c", 2, 2), e.next("p", 0, "t"))
	s.apply(e.next("p", 0, "t"), e.row("p", 1, "c", 3, 3))
	equal(t, db.rows("SELECT id, v FROM p ORDER BY id"), "id=1 v=1", "id=3 v=3")
}

func TestChangeEventsLeaveTheRowsOfATablesFirstHeir(t *testing.T) {
	for name, keys := range map[string]map[string]string{"replica": {"write.as.replica": "true"}, "owner": {}} {
		t.Run(name, func(t *testing.T) {
			db := open(t, "postgresql")
			db.run("CREATE TABLE p (id int PRIMARY KEY, v int)")
			var e events
			s, _ := db.notingSink(debeziumSink(keys))
			s.apply(e.row("p", 0, "c", 1, 2), e.row("p", 0, "c", 2, 2))
			db.run("CREATE TABLE c (PRIMARY KEY (id)) INHERITS (p)", "INSERT INTO c VALUES (1, 1)")
			s.apply(e.row("p", 0, "d", 1, 2))
			s.apply(e.next("p", 0, "t"))
			equal(t, db.rows("SELECT id, v FROM p"), "id=1 v=1")
		})
	}
}

func TestTruncationOfATableWithAPrefixKey(t *testing.T) {
	db := open(t, "mariadb")
	db.run("CREATE TABLE t (url text, path varchar(2000), v int, PRIMARY KEY (url(100), path(100)))")
	var e events
	row := func(table, url string) *plugin.Record {
		return e.next(table, 0, "c", "url", kind(plugin.String), url, "path", kind(plugin.String), "/", "v", kind(plugin.Int64), int64(1))
	}
	s, _ := db.notingSink(debeziumSink(map[string]string{"collection.name.format": "t"}))
	s.apply(row("a", "old"), row("b", "new"), e.next("a", 0, "t"))
	equal(t, db.rows("SELECT url FROM t"), "url=new")
}

func TestKeyThatChangesOnlyItsCase(t *testing.T) {
	forEachDatabase(t, []string{"postgresql", "mariadb"}, func(t *testing.T, db *database) {
		if db.kind == "mariadb" {
			db.run("CREATE TABLE t (k varchar(9) COLLATE utf8mb4_general_ci PRIMARY KEY, v int)")
		} else {
			db.run("CREATE EXTENSION citext", "CREATE TABLE t (k citext PRIMARY KEY, v int)")
		}
		var e events
		row := func(partition int32, op, key string, v int64) *plugin.Record {
			return e.next("t", partition, op, "k", kind(plugin.String), key, "v", kind(plugin.Int64), v)
		}
		other, first, updated, deleted := row(1, "c", "b", 0), row(0, "c", "a", 1), row(0, "u", "a", 2), row(0, "d", "a", 2)
		e.clock-- // both halves have one time
		created := row(1, "c", "A", 3)
		s, _ := db.notingSink(debeziumSink(map[string]string{"truncate.enabled": "false"}))
		for _, r := range []*plugin.Record{other, first, updated, deleted, created} {
			s.apply(r)
		}
		equal(t, db.rows("SELECT concat(k, v) AS r FROM t ORDER BY v"), "r=b0", "r=A3")
	})
}
