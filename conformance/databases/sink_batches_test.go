package databases

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// deliver writes records as a worker does, and returns those that failed.
func (s *sink) deliver(records ...*plugin.Record) (failed []*plugin.Record) {
	s.d.t.Helper()
	err := s.sink.Write(s.d.t.Context(), records)
	bad := plugin.BadRecords(err)
	switch {
	case err == nil:
		return nil
	case bad == nil:
		s.d.t.Fatalf("not a record error: %v", err)
	case len(records) == 1:
		return records
	case bad[-1] != nil:
		return slices.Concat(s.deliver(records[:len(records)/2]...), s.deliver(records[len(records)/2:]...))
	}
	var rest []*plugin.Record
	for i, r := range records {
		if bad[i] != nil {
			failed = append(failed, r)
		} else {
			rest = append(rest, r)
		}
	}
	return append(failed, s.deliver(rest...)...)
}

// createOrderSensitiveTables creates tables in which the order of changes matters in many ways. A trigger logs each
// change of a team, with the number of teams at that time.
func (d *database) createOrderSensitiveTables() {
	const note = "INSERT INTO history (what) SELECT %s FROM teams"
	key, deferred := "text COLLATE NOCASE", " DEFERRABLE INITIALLY DEFERRED"
	switch d.kind {
	case "postgresql":
		key = "numeric" // 1 and 1.0 are the same key
	case "mariadb":
		key, deferred = "varchar(9)", ""
	}
	counter := map[string]string{"sqlite": "integer", "postgresql": "serial", "mariadb": "serial"}[d.kind]
	d.run(
		"CREATE TABLE teams (id int PRIMARY KEY, name varchar(9) UNIQUE, n int CHECK (n <> 7), parent int, "+
			"FOREIGN KEY (parent) REFERENCES teams (id))",
		"CREATE TABLE users (id int PRIMARY KEY, name varchar(9), n int, parent int, boss int, "+
			"FOREIGN KEY (parent) REFERENCES teams (id)"+deferred+", FOREIGN KEY (boss) REFERENCES users (id) ON DELETE CASCADE)",
		"CREATE TABLE tags (id "+key+" PRIMARY KEY, name varchar(9), n int, parent int)",
		"CREATE TABLE history (at "+counter+" PRIMARY KEY, what text)",
	)
	for event, row := range map[string]string{"INSERT": "new", "UPDATE": "new", "DELETE": "old"} {
		trigger := "CREATE TRIGGER on_" + event + " AFTER " + event + " ON teams FOR EACH ROW "
		joined := fmt.Sprintf(note, "'"+event+"' || "+row+".id || '/' || count(*)")
		switch d.kind {
		case "postgresql":
			d.run("CREATE FUNCTION on_"+event+"() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN "+joined+"; RETURN NULL; END $$",
				trigger+"EXECUTE FUNCTION on_"+event+"()")
		case "mariadb":
			d.run(trigger + fmt.Sprintf(note, "concat('"+event+"', "+row+".id, '/', count(*))"))
		default:
			d.run(trigger + "BEGIN " + joined + "; END")
		}
	}
}

func (r sampler) changes(kind string) []*plugin.Record {
	var records []*plugin.Record
	for range 1 + r.IntN(4) {
		topic, deletes, narrow := pickOne(r, "teams", "teams", "users", "users", "tags"), r.IntN(4) == 0, r.IntN(4) == 0
		for range 1 + r.IntN(5) {
			id := func() any { return r.Int64N(5) }
			key := id()
			if topic == "tags" {
				key = pickOne(r, "a", "A", "a ", "b")
				if kind == "postgresql" {
					key = pickOne(r, "1", "1.0", "1.00", "2")
				}
			}
			value := map[string]any{"n": pickOne[any](r, 2.5, r.Int64N(10), r.Int64N(10), r.Int64N(10), r.Int64N(99), r.Int64N(99))}
			if !narrow {
				value["name"], value["parent"] = pickOne(r, "ann", "Ann", "bob", "cy", "di", "ed"), pickOne(r, nil, nil, id())
			}
			if topic == "users" {
				value["boss"] = pickOne(r, nil, id())
			}
			record := &plugin.Record{Topic: topic, Offset: int64(len(records)), Key: plugin.Value{Data: key}, Value: plugin.Value{Data: value}}
			if deletes {
				record.Value = plugin.Value{}
			}
			records = append(records, record)
		}
	}
	return records
}

// TestBatchEqualsSingleWrites writes random batches to one database and their records one by one to another.
func TestBatchEqualsSingleWrites(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, batched *database) {
		r, single := sampler{rand.New(rand.NewPCG(*sinkSeed, 1))}, open(t, batched.kind)
		sinks := map[*database][]*sink{}
		for _, db := range []*database{batched, single} {
			db.createOrderSensitiveTables()
			for _, mode := range []string{"upsert", "insert", "update"} {
				sinks[db] = append(sinks[db], db.sink(map[string]string{
					"insert.mode": mode, "pk.mode": "record_key", "pk.fields": "id", "delete.enabled": "true",
				}))
			}
		}
		outcome := func(db *database, failed []*plugin.Record) string {
			var offsets []int64
			for _, r := range failed {
				offsets = append(offsets, r.Offset)
			}
			slices.Sort(offsets)
			defer db.run("DELETE FROM history")
			return fmt.Sprintf("failed %v\nteams %q\nusers %q\ntags %q\nhistory %q", offsets, db.rows("SELECT * FROM teams ORDER BY id"),
				db.rows("SELECT * FROM users ORDER BY id"), db.rows("SELECT * FROM tags ORDER BY id"), db.rows("SELECT what FROM history ORDER BY at"))
		}
		var total, failures int
		for round := range rounds() {
			records, mode := r.changes(batched.kind), pickOne(r, 0, 0, 0, 1, 2)
			var failed []*plugin.Record
			for _, record := range records {
				failed = append(failed, sinks[single][mode].deliver(record)...)
			}
			if got, want := outcome(batched, sinks[batched][mode].deliver(records...)), outcome(single, failed); got != want {
				var text strings.Builder
				for _, r := range records {
					fmt.Fprintln(&text, r.Offset, r.Topic, r.Key.Data, r.Value.Data)
				}
				t.Fatalf("batch %d in mode %d:\n%sgives\n%s\nand one by one\n%s", round, mode, &text, got, want)
			}
			total, failures = total+len(records), failures+len(failed)
		}
		t.Logf("%d batches of %d records, of which %d failed", rounds(), total, failures)
	})
}

// TestDeletionsAfterACascade uses a batch whose first delete cascades to the row of the second.
func TestDeletionsAfterACascade(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (id int PRIMARY KEY, boss int, FOREIGN KEY (boss) REFERENCES t (id) ON DELETE CASCADE)",
			"INSERT INTO t VALUES (0, NULL), (1, NULL), (2, NULL), (4, 2)")
		deletion := func(id int64) *plugin.Record { return &plugin.Record{Key: plugin.Value{Data: id}} }
		db.sink(upserts("pk.mode", "record_key", "delete.enabled", "true")).mustWrite(deletion(2), deletion(4), deletion(0))
		equal(t, db.rows("SELECT id FROM t"), "id=1")
	})
}
