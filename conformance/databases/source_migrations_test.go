package databases

import (
	"strings"
	"testing"
)

// TestOldRowsDecideTheFill migrates a table while its task is stopped, so that the catalog no longer says what the old rows got.
func TestOldRowsDecideTheFill(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, []string{"postgresql", "mariadb"}, func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (id int PRIMARY KEY, a int, z int)", "INSERT INTO t VALUES (1, 1, 1), (2, 2, 2)")
		p := db.poller("mode=incrementing", "incrementing.column.name=id", "table.whitelist=t", "transaction.fence=false",
			"missed.rows.action=report")
		p.want(true, "1", "2")
		db.run("ALTER TABLE t ADD dropped int NOT NULL DEFAULT 7, ADD changed decimal(5,1) DEFAULT 3, ADD f float4 DEFAULT 0.1, "+
			"ADD day date DEFAULT '1970-01-02', ADD empty_ int", "ALTER TABLE t ALTER dropped DROP DEFAULT, ALTER changed SET DEFAULT 4, "+
			"ALTER f SET DEFAULT 1, ALTER day SET DEFAULT '2020-01-01', ALTER empty_ SET DEFAULT 1")
		want := map[string]string{"dropped": "7", "changed": `"Hg=="`, "f": "0.1", "day": "1"}
		widen := "ALTER TABLE t ALTER changed TYPE decimal(9,2)"
		if db.kind == "postgresql" {
			db.run("ALTER TABLE t ALTER id TYPE bigint")
		} else {
			db.run("ALTER TABLE t ADD zero int NOT NULL, ADD note longtext DEFAULT (_utf8mb4'hi'), MODIFY a int AFTER z",
				"ALTER TABLE t ALTER zero SET DEFAULT 5, ADD hidden int INVISIBLE", "UPDATE t SET hidden = id")
			want["zero"], want["note"], widen = "0", `"hi"`, "ALTER TABLE t MODIFY changed decimal(9,2)"
		}
		insert := func(id string) {
			t.Helper()
			db.run("INSERT INTO t (id, dropped) VALUES (" + id + ", 9)")
			p.want(true, id)
			for _, f := range p.last.Schema.Fields {
				if got := f.Schema.Params["weir.default"]; got != want[f.Name] {
					t.Errorf("row %s: the fill of %s is %q, want %q", id, f.Name, got, want[f.Name])
				}
			}
		}
		insert("3")
		db.run(widen)
		want["changed"] = `"ASw="`
		if insert("4"); strings.Contains(p.note, "differ") {
			t.Errorf("the note is %q", p.note)
		}
		db.run("ALTER TABLE t DROP z", "ALTER TABLE t ADD z int", "ALTER TABLE t RENAME COLUMN a TO b")
		for _, id := range []string{"5", "6"} {
			p.note = ""
			if insert(id); !strings.Contains(p.note, ".t (column b was added or renamed") || !strings.Contains(p.note, "z was dropped and added") {
				t.Errorf("row %s: the note is %q", id, p.note)
			}
		}
	})
}
