package postgres

import (
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestOverrides takes a snapshot with user-defined SELECT statements, and restarts in the middle.
func TestOverrides(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, t text)", "INSERT INTO a SELECT g, 'x' FROM generate_series(1, 4) g",
		`CREATE TABLE "z B" (id int PRIMARY KEY)`, `INSERT INTO "z B" VALUES (5), (6)`)
	const key = "snapshot.select.statement.overrides"
	x := db.task(config{
		"max.batch.size": 1, key: `public.a, "public"."z B"`, key + `."public"."z B"`: `SELECT * FROM "z B" ORDER BY id DESC;`,
	})
	cdc.WantError(t, x.Start(), "set "+key+".public.a")
	for statement, words := range map[string]string{"SELECT t FROM a": "lacks the column id", "SELECT * FROM a WHERE typo": "typo"} {
		x.Values[key+".public.a"] = statement
		x.WantFinding(false, words)
		cdc.WantError(t, x.Failure(), words, key+".public.a")
	}
	x.Values[key+".public.a"] = "SELECT id FROM a WHERE id <> 3 -- not that one"
	x.WantNoFinding(false)
	got := x.mustStart().Next(1)
	x.Stop()
	db.run("UPDATE a SET t = 'y' WHERE id = 3")
	cdc.Equal(t, cdc.Summaries(append(got, x.mustStart().Next(5)...)), rows(1)[0], "Struct{id=3} u after Struct{id=3,t=y}", rows(2)[1], rows(4)[3],
		rows(6)[5], rows(5)[4])
}

// TestKeylessSnapshot checks that no position is returned until a table without a key has been read completely.
func TestKeylessSnapshot(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int)", "ALTER TABLE a REPLICA IDENTITY FULL", "INSERT INTO a VALUES (1), (1), (2)")
	x := db.task(config{"max.batch.size": 1}).mustStart()
	for i := range 3 {
		b, err := x.Read(t.Context())
		if last := i == 2; err != nil || len(b.Records) != 1 || b.More == last || (len(b.Positions) > 0) != last {
			t.Fatalf("batch %d: %+v, %v", i, b, err)
		}
	}
}

// TestSnapshotResumes stops in the middle of a table. First there are changes whose events lack the primary key, and then
// the key itself changes.
func TestSnapshotResumes(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE DOMAIN code AS int NOT NULL", "CREATE TABLE a (id int PRIMARY KEY, n code UNIQUE)", "ALTER TABLE a ALTER n SET NOT NULL",
		"ALTER TABLE a REPLICA IDENTITY USING INDEX a_n_key", "INSERT INTO a VALUES (1, 9), (2, 8), (3, 1), (4, 7)")
	x := db.task(config{"max.batch.size": 1, "tombstones.on.delete": false})
	var got []string
	next := func(n int) {
		for _, r := range x.mustStart().Next(n) {
			if r.Failed != nil {
				got = append(got, "failed")
				continue
			}
			got = append(got, cdc.Field(r, "op")+strings.TrimSuffix(cdc.Field(r, "after.n"), "null"))
		}
		x.Stop()
	}
	next(1)
	db.run("DELETE FROM a WHERE id = 1", "INSERT INTO a VALUES (0, 5), (5, 6)")
	next(3)
	db.run("ALTER TABLE a DROP CONSTRAINT a_pkey")
	next(5)
	cdc.Equal(t, got, "r9", "failed", "c5", "r8", "r1", "r5", "r6", "r7", "r8")
}

func TestNullsFromBeforeAConstraintStayNull(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, n int DEFAULT 7)", "INSERT INTO a VALUES (1, NULL)")
	if db.isVersion(18) {
		db.run("ALTER TABLE a ADD NOT NULL n NOT VALID")
	}
	cdc.Equal(t, cdc.Summaries(db.task(config{}).mustStart().Next(1)), "Struct{id=1} r after Struct{id=1}")
}

// TestSnapshotReadsWhatIsPublished compares the tables of a snapshot with the server's own view of each kind of publication.
func TestSnapshotReadsWhatIsPublished(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run(`CREATE SCHEMA s; CREATE TABLE s.z (id int PRIMARY KEY); CREATE TABLE child () INHERITS (s.z); CREATE UNLOGGED TABLE s.u (id int);
		CREATE TABLE a (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE a1 PARTITION OF a FOR VALUES IN (1);
		CREATE TABLE s.mid PARTITION OF a DEFAULT PARTITION BY LIST (id); CREATE TABLE a2 PARTITION OF s.mid DEFAULT;
		INSERT INTO a VALUES (1), (2); INSERT INTO s.z VALUES (1); INSERT INTO child VALUES (1); INSERT INTO s.u VALUES (1)`)
	kinds := []string{"ALL TABLES", "TABLE a, ONLY s.z", "TABLE s.mid, a1, s.z"}
	if db.isVersion(15) {
		kinds = append(kinds, "TABLES IN SCHEMA s, TABLE ONLY s.z WHERE (id < 0)")
	}
	for _, kind := range kinds {
		for _, root := range []string{"true", "false"} {
			db.run("CREATE PUBLICATION " + db.name + " FOR " + kind + " WITH (publish_via_partition_root = " + root + ")")
			x := db.task(config{"snapshot.mode": "initial_only"}).mustStart()
			var got []string
			for last := false; !last; {
				for _, r := range x.Next(1) {
					got, last = append(got, strings.TrimPrefix(r.Topic, db.name+".")), cdc.Field(r, "source.snapshot") == "last"
				}
			}
			x.Stop()
			cdc.Equal(t, slices.Compact(got), db.list("SELECT schemaname || '.' || tablename FROM pg_publication_tables ORDER BY 1")...)
			db.run("DROP PUBLICATION " + db.name)
		}
	}
}

// TestTableRenamedDuringSnapshot gives an unread table a name that sorts before the table at which the task stopped.
func TestTableRenamedDuringSnapshot(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE m (id int PRIMARY KEY)", "CREATE TABLE z (id int PRIMARY KEY)", "INSERT INTO m VALUES (1), (2), (3)",
		"INSERT INTO z VALUES (4)")
	x := db.task(config{"max.batch.size": 1})
	got := x.mustStart().Next(1)
	x.Stop()
	db.run("ALTER TABLE z RENAME TO a")
	got = append(got, x.mustStart().Next(1)...)
	x.Stop()
	got = append(got, x.mustStart().Next(2)...)
	cdc.Equal(t, cdc.Summaries(got), rows(4)...)
	x.WantNoRecords()
}
