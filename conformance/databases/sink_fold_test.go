package databases

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// randomChanges returns upserts and deletions of few keys in the tables t and u. Unless it is plain, some rows omit a long value.
func randomChanges(seed uint64, plain bool, key func(id int, random *rand.Rand) any) (records []*plugin.Record) {
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range 400 {
		fields := []any{"id", kind(plugin.String), key(random.IntN(40), random), "v", kind(plugin.String), fmt.Sprint(i)}
		if random.IntN(50) == 0 && !plain {
			fields[5] = "__debezium_unavailable_value"
		}
		r := captured("id", fields...)
		if random.IntN(6) == 0 {
			r.Value = plugin.Value{}
		}
		r.Topic, r.Offset = []string{"t", "u"}[random.IntN(2)], int64(i)
		records = append(records, r)
	}
	return records
}

// TestFoldedBatchEqualsSingleWrites compares one batch with batches that are too small to be folded. In the plain cases, one statement
// must have written all rows of a table.
func TestFoldedBatchEqualsSingleWrites(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	const count = `CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN new.own = old.own || '+'; RETURN new; END $$;
		CREATE TRIGGER f BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f();`
	number := func(id int, _ *rand.Rand) any { return fmt.Sprint(id) }
	for _, c := range []struct {
		name, key, ddl string
		id             func(int, *rand.Rand) any
		folds          bool
	}{
		{name: "integers", key: "int", id: number, folds: true},
		{name: "text", key: "text", id: number, folds: true},
		{name: "a foreign key and a trigger that do not fire", key: "int", id: number, ddl: count + "ALTER TABLE u ADD FOREIGN KEY (id) REFERENCES t", folds: true},
		{name: "a trigger that fires", key: "int", id: number, ddl: count + "ALTER TABLE t ENABLE ALWAYS TRIGGER f"},
		{name: "two spellings", key: "numeric", id: func(id int, r *rand.Rand) any { return fmt.Sprint(id, []string{"", ".0"}[r.IntN(2)]) }},
	} {
		for seed := range uint64(testkit.Size(2, 20)) {
			plain := seed%2 == 0
			outcome := func(size int) (rows []string, statements string) {
				db.run("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
				for _, name := range []string{"t", "u"} {
					db.run("CREATE TABLE "+name+" (id "+c.key+" PRIMARY KEY, v text, own text DEFAULT 'new')",
						"INSERT INTO "+name+" SELECT i, 'old', 'old' FROM generate_series(0, 30) i")
				}
				db.run(c.ddl)
				s := db.sink(copying("connector.class", "io.debezium.connector.jdbc.JdbcSinkConnector", "write.as.replica", "true", "exactly.once", "false"))
				defer s.sink.Close()
				for batch := range slices.Chunk(randomChanges(seed, plain, c.id), size) {
					if err := s.sink.Write(t.Context(), batch); err != nil {
						t.Fatal(c.name, err)
					}
				}
				return db.rows("SELECT 't' || t::text AS r FROM t UNION ALL SELECT 'u' || u::text FROM u ORDER BY 1"),
					db.rows("SELECT (count(DISTINCT cmin::text) = 1)::text AS one FROM t WHERE v <> 'old'")[0]
			}
			want, _ := outcome(50)
			got, statements := outcome(400)
			if !slices.Equal(got, want) {
				t.Errorf("%s, seed %d:\n got %s\nwant %s", c.name, seed, strings.Join(got, " "), strings.Join(want, " "))
			}
			if folded := statements == "one=true"; plain && folded != c.folds {
				t.Errorf("%s, seed %d: folded is not %v", c.name, seed, c.folds)
			}
		}
	}
}

// TestFoldedRowsAreSortedUnlessTheirOrderShows reads the rows in the order in which they were written.
func TestFoldedRowsAreSortedUnlessTheirOrderShows(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	var records []*plugin.Record
	for id := 150; id > 0; id-- {
		r := captured("id", "id", kind(plugin.String), fmt.Sprint(id), "v", kind(plugin.String), fmt.Sprint(id))
		r.Topic, r.Offset = "t", int64(len(records))
		records = append(records, r)
	}
	for columns, order := range map[string]string{"v text": "id", "v text UNIQUE": "id DESC", "v text, own serial": "id DESC"} {
		db.run("DROP TABLE IF EXISTS t", "CREATE TABLE t (id int PRIMARY KEY, "+columns+")")
		s := db.sink(copying("connector.class", "io.debezium.connector.jdbc.JdbcSinkConnector", "exactly.once", "false"))
		if err := errors.Join(s.sink.Write(t.Context(), records), s.sink.Close()); err != nil {
			t.Fatal(err)
		}
		if got := db.rows("SELECT id FROM t ORDER BY ctid"); len(got) != len(records) || !slices.Equal(got, db.rows("SELECT id FROM t ORDER BY "+order)) {
			t.Errorf("%s: got %v", columns, got)
		}
	}
}
