package databases

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/connect/plugin/plugintest"
)

func TestSinkContract(t *testing.T) {
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		text := kind(plugin.String)
		table := quoteName(db.kind, "o'rders; --")
		plugintest.Sink(t, plugintest.SinkCase{
			Connector: sql.Sink(),
			Config:    map[string]string{"connection.url": db.url, "auto.create": "true", "auto.evolve": "true", "table.name.format": "o'rders; --"},
			Record: func(offset int64) *plugin.Record {
				v := object("id", &plugin.Schema{Kind: plugin.Int64}, offset, "it", text, "it's")
				if offset >= 25 {
					v = object("id", &plugin.Schema{Kind: plugin.Int64}, offset, "it", text, "it's", "note", text, "new")
				}
				return &plugin.Record{Topic: "t", Value: v}
			},
			Want: func(offset int64) string {
				if offset >= 25 {
					return fmt.Sprintf("id=%d it=it's note=new", offset)
				}
				return fmt.Sprintf("id=%d it=it's note=<nil>", offset)
			},
			Rows: func(*testing.T) []string { return db.rows("SELECT * FROM " + table + " ORDER BY id") },
		})
	})
}

// TestSinkModes inserts, upserts, updates and deletes.
func TestSinkModes(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		key := func(id string) plugin.Value {
			return plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: id}
		}
		row := func(id string, n int32) *plugin.Record {
			return &plugin.Record{Key: key(id), Value: object("n", kind(plugin.Int32), n)}
		}
		rows := func() string { return strings.Join(db.rows("SELECT * FROM t ORDER BY n"), ", ") }
		s := db.sink(map[string]string{"insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "id", "delete.enabled": "true", "auto.create": "true", "auto.evolve": "true"})
		s.mustWrite(row("a", 1), row("b", 2), row("a", 3), row("A", 4), row("ä", 5), row("a ", 0))
		if got := rows(); got != "id=a  n=0, id=b n=2, id=a n=3, id=A n=4, id=ä n=5" {
			t.Errorf("after upserts: %s", got)
		}
		s.mustWrite(&plugin.Record{Key: key("a ")}, &plugin.Record{Key: key("A")}, row("b", 6), &plugin.Record{Key: key("b")}, row("c", 7), &plugin.Record{Key: key("none")}, &plugin.Record{Key: key("ä")}, row("ä", 8))
		if got := rows(); got != "id=a n=3, id=c n=7, id=ä n=8" {
			t.Errorf("after deletions: %s", got)
		}
		wide := row("a", 3)
		wide.Value = object("n", kind(plugin.Int32), int32(3), "order", kind(plugin.String), "new")
		s.mustWrite(wide)
		if got := rows(); got != "id=a n=3 order=new, id=c n=7 order=<nil>, id=ä n=8 order=<nil>" {
			t.Errorf("after a new column: %s", got)
		}
		next := s.next
		s = db.sink(map[string]string{"insert.mode": "update", "pk.mode": "record_key", "pk.fields": "id"})
		s.next = next
		s.mustWrite(row("a", 9), row("none", 10))
		if got := rows(); got != "id=c n=7 order=<nil>, id=ä n=8 order=<nil>, id=a n=9 order=new" {
			t.Errorf("after updates: %s", got)
		}
		next = s.next
		s = db.sink(map[string]string{"pk.mode": "record_key", "pk.fields": "id"})
		s.next = next
		if err := s.write(row("d", 1), row("a", 1)); plugin.BadRecords(err) == nil {
			t.Errorf("inserting an existing key did not fail the record: %v", err)
		}
	})
}

// TestSinkRejectsValuesThatDoNotFit expects a dead letter wherever the database would store a different value.
func TestSinkRejectsValuesThatDoNotFit(t *testing.T) {
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		db.run(`CREATE TABLE t (id bigint NOT NULL PRIMARY KEY, small smallint, v3 varchar(3), price decimal(4,2), must int NOT NULL DEFAULT 1 CHECK (must > 0), d double precision, r real, day date, at timestamp NULL, b boolean)`)
		s := db.sink(nil)
		number := &plugin.Schema{Kind: plugin.Int64}
		row := func(id int, field string, k *plugin.Schema, data any) *plugin.Record {
			return &plugin.Record{Value: object("id", number, int64(id), field, k, data)}
		}
		long, price := decimal("1.005")
		hundred, large := decimal("100.00")
		timestampSchema := &plugin.Schema{Kind: plugin.Int64, Name: plugin.TimestampName}
		for i, bad := range []*plugin.Record{
			row(2, "small", number, int64(40000)),
			row(2, "small", kind(plugin.String), "many"),
			row(2, "v3", kind(plugin.String), "four"),
			row(2, "price", long, price),
			row(2, "price", hundred, large),
			row(2, "price", kind(plugin.Float64), 1e9),
			row(2, "must", kind(plugin.Int32), nil),
			row(2, "must", kind(plugin.Int32), int32(-1)),
			row(1, "small", number, int64(1)),
			row(2, "day", kind(plugin.String), "2026-02-30"),
			row(2, "at", timestampSchema, time.Date(300000, 1, 1, 0, 0, 0, 0, time.UTC)),
			row(2, "v3", &plugin.Schema{Kind: plugin.Map, Key: kind(plugin.String), Elem: kind(plugin.String)}, map[string]any{"a": "b"}),
		} {
			err := s.write(row(1, "small", number, int64(1)), bad)
			if plugin.BadRecords(err) == nil {
				t.Errorf("%d, %+v: %v; the table has %q", i, bad.Value.Data, err, db.rows("SELECT * FROM t"))
				db.run("DELETE FROM t")
			}
		}
		if got := db.rows("SELECT id FROM t"); len(got) > 0 {
			t.Errorf("%q were written", got)
		}
		if db.kind == "mariadb" { // MariaDB has neither NaN nor infinity
			for _, f := range []float64{math.NaN(), math.Inf(1)} {
				if err := s.write(row(3, "d", kind(plugin.Float64), f)); plugin.BadRecords(err) == nil {
					t.Errorf("%v: %v; the table has %q", f, err, db.rows("SELECT id, d FROM t"))
				}
			}
		} else {
			for _, bad := range []*plugin.Record{row(3, "v3", kind(plugin.String), "a\x00"), row(3, "r", kind(plugin.Float64), 1e300)} {
				if err := s.write(bad); plugin.BadRecords(err) == nil {
					t.Errorf("%+v: %v", bad.Value.Data, err)
				}
			}
		}
		s.mustWrite(row(4, "small", number, int64(1)))
		db.run("ALTER TABLE t DROP COLUMN small")
		for range 2 { // the first write discovers the change
			if err := s.write(row(5, "small", number, int64(1))); err == nil || plugin.BadRecords(err) != nil {
				t.Errorf("a dropped column: %v", err)
			} else if !strings.Contains(err.Error(), "small") {
				t.Error(err)
			}
		}
	})
}

// TestTimesKeepTheirInstant writes a time into columns with and without a time zone.
func TestTimesKeepTheirInstant(t *testing.T) {
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		zoned := map[string]string{"postgresql": "timestamptz", "mariadb": "timestamp"}[db.kind]
		local := map[string]string{"postgresql": "timestamp", "mariadb": "datetime"}[db.kind]
		db.run("CREATE TABLE t (id bigint PRIMARY KEY, moment " + zoned + " NULL, clock " + local + ")")
		timestampSchema := &plugin.Schema{Kind: plugin.Int64, Name: plugin.TimestampName}
		at := time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)
		db.sink(map[string]string{"db.timezone": "Europe/Vienna"}).mustWrite(&plugin.Record{Value: object("id", kind(plugin.Int64), int64(1), "moment", timestampSchema, at, "clock", timestampSchema, at)})
		format := map[string]string{"postgresql": "SELECT extract(epoch FROM moment)::bigint AS m, clock::text AS c FROM t", "mariadb": "SELECT unix_timestamp(moment) AS m, cast(clock AS char) AS c FROM t"}[db.kind]
		equal(t, db.rows(format), fmt.Sprintf("m=%d c=2026-07-01 14:00:00", at.Unix()))
		s, err := db.source(map[string]string{"mode": "timestamp", "timestamp.column.name": "moment", "validate.non.null": "false", "db.timezone": "Europe/Vienna", "table.whitelist": "t"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if got := read(t, s, 1); strings.Count(got[0], "Jul 01 12:00:00 UTC") != 2 {
			t.Errorf("%q", got)
		}
	})
}

// TestTablesWithoutTransactions checks that an exactly-once sink rejects non-transactional tables.
func TestTablesWithoutTransactions(t *testing.T) {
	db := open(t, "mariadb")
	db.run("CREATE TABLE t (id int) ENGINE=MyISAM")
	s := db.sink(nil)
	row := &plugin.Record{Value: object("id", kind(plugin.Int32), int32(1))}
	if err := s.write(row); err == nil || plugin.BadRecords(err) != nil || !strings.Contains(err.Error(), "ENGINE=InnoDB") {
		t.Errorf("%v", err)
	}
	db.run("ALTER TABLE t ENGINE=InnoDB")
	s.mustWrite(row)
	equal(t, db.rows("SELECT * FROM t"), "id=1")
}
