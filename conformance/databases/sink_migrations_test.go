package databases

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql"
	"github.com/weirstream/weir/connect/plugin"
)

// captured returns a flattened change event with the given key fields. The row's fields are as for [object].
func captured(key string, fields ...any) *plugin.Record {
	r := &plugin.Record{Topic: "t", Value: object(fields...)}
	r.Value.Schema.Name = "db.t.Value"
	var keyFields []any
	for name := range strings.FieldsSeq(key) {
		v, _ := r.Value.Field(name)
		keyFields = append(keyFields, name, v.Schema, v.Data)
	}
	if key != "" {
		r.Key = object(keyFields...)
	}
	return r
}

func copying(more ...string) map[string]string {
	return upserts(append([]string{"pk.mode", "record_key", "pk.fields", "", "delete.enabled", "true", "auto.create", "true"}, more...)...)
}

func wantWords(t *testing.T, err error, words ...string) {
	t.Helper()
	for _, word := range words {
		if err == nil || !strings.Contains(err.Error(), word) {
			t.Errorf("got %v, want an error with %q", err, word)
		}
	}
}

func TestSinkStopsWhenTheKeyChanges(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		n := kind(plugin.Int32)
		row := func(key string) *plugin.Record {
			return captured(key, "a", n, int32(1), "b", n, int32(2), "c", n, int32(3))
		}
		for _, class := range []string{"JdbcSinkConnector", "io.debezium.connector.jdbc.JdbcSinkConnector"} {
			s := db.sink(copying("connector.class", class, "auto.evolve", "true"))
			s.mustWrite(row("a b"))
			renamed := captured("a d", "a", n, int32(1), "d", n, int32(2))
			for _, r := range []*plugin.Record{row("a b c"), row("a"), row("c"), renamed, {Key: row("a").Key}, {Key: renamed.Key}, row("")} {
				err := s.write(r)
				if wantWords(t, err, "table t has the key (a, b)", "drop the table"); plugin.BadRecords(err) != nil {
					t.Errorf("%v: the record is blamed", err)
				}
			}
			if err := s.write(row("b a"), row("a")); plugin.BadRecords(err)[-1] == nil {
				t.Errorf("got %v, want the batch to be bisected", err)
			}
			equal(t, db.rows("SELECT * FROM t"), "a=1 b=2 c=3")
			db.run("CREATE UNIQUE INDEX i ON t (c)")
			s.mustWrite(row("c"))
			db.run("DROP TABLE t")
			s.mustWrite(row("a"), row("a"))
			equal(t, db.rows("SELECT * FROM t"), "a=1 b=2 c=3")
			db.run("DROP TABLE t", "CREATE TABLE t (a int, b int, c int)")
			wantWords(t, s.write(row("a")), "no primary key", "the key (a)", "drop the table")
			s.mustWrite(&plugin.Record{Key: row("a").Key})
			db.run("DROP TABLE t", "DELETE FROM weir_offsets")
		}
	})
}

func TestColumnsFollowAChangedTypeOrStopTheSink(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		micros := &plugin.Schema{Kind: plugin.Int64, Name: "io.debezium.time.MicroTimestamp"}
		at := time.Date(2026, 3, 4, 1, 2, 3, 456789000, time.UTC).UnixMicro()
		price, amount := decimal("1.25")
		timestamp, enum := "datetime(3)", "enum('a')"
		if db.kind == "postgresql" {
			db.run("CREATE TYPE mood AS ENUM ('a')")
			timestamp, enum = "timestamp(3)", "mood"
		}
		const class = "io.debezium.connector.jdbc.JdbcSinkConnector"
		strict := db.sink(copying("connector.class", class))
		evolving := db.sink(copying("connector.class", class, "auto.evolve", "true"))
		for _, c := range []struct {
			column string
			schema *plugin.Schema
			data   any
			want   string
		}{
			{"date", micros, at, "2026-03-04 01:02:03.456789"},
			{timestamp, micros, at, "2026-03-04 01:02:03.456789"},
			{"float4", kind(plugin.Float64), 0.1234567890123, "0.1234567890123"},
			{"int", price, amount, "1.25"},
			{"int DEFAULT 3", kind(plugin.String), "007", "007"},
			{"varchar(3) UNIQUE", kind(plugin.String), "longer", "longer"},
			{enum, &plugin.Schema{Kind: plugin.String, Name: "io.debezium.data.Enum"}, "it's", "it's"},
		} {
			db.run("DROP TABLE IF EXISTS t", "CREATE TABLE t (id int PRIMARY KEY, c "+c.column+")")
			row := func(id int64) *plugin.Record {
				return captured("id", "id", kind(plugin.Int64), id, "c", c.schema, c.data)
			}
			strict.next = evolving.next
			wantWords(t, strict.write(row(1)), "column c", "drop the table")
			evolving.mustWrite(&plugin.Record{Key: row(1 << 40).Key}, row(1<<40))
			equal(t, db.rows("SELECT id, concat(c) AS c FROM t"), fmt.Sprint("id=", 1<<40, " c=", c.want))
		}
		db.run("DROP TABLE t", "CREATE TABLE t (id int PRIMARY KEY, c int)")
		evolving = db.sink(copying("auto.evolve", "true"))
		wantWords(t, evolving.write(captured("id", "id", kind(plugin.Int32), int32(1), "c", micros, at)), "column c", "drop the table")
	})
}

func TestSinkStopsIfAColumnCannotBeWidened(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (id int PRIMARY KEY, flags bit(3))", "CREATE VIEW v AS SELECT id FROM t")
	s := db.sink(copying("auto.evolve", "true"))
	wantWords(t, s.write(captured("id", "id", kind(plugin.Int64), int64(1)<<40)), "column id cannot follow", "drop the table")
	longer := captured("id", "id", kind(plugin.Int64), int64(1), "flags", kind(plugin.String), "10101")
	wantWords(t, s.write(longer), "column flags", "drop the table")
}

func TestStatusNamesAColumnThatRounds(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (f real)")
	task, err := db.task(sql.Sink(), nil)
	if err != nil {
		t.Fatal(err)
	}
	var note string
	task.Backlog = func(_ int64, text string) { note = text }
	opened, err := sql.Sink().Sink(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	(&sink{d: db, sink: opened}).mustWrite(&plugin.Record{Value: object("f", kind(plugin.Float64), 0.1234567890123)})
	if !strings.Contains(note, "column f of table t") {
		t.Errorf("the note is %q", note)
	}
}
