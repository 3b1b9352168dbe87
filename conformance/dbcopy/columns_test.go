package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

func TestQuietTablesGetNewColumns(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		source.run("CREATE TABLE quiet (a int, b int, PRIMARY KEY (a, b))", "INSERT INTO quiet VALUES (1, 2), (1, 1)", "CREATE TABLE vacant (id int PRIMARY KEY)")
		c.Run()
		target.await("SELECT count(*) FROM quiet", "2")
		source.run("ALTER TABLE quiet ADD note text, ADD stock int DEFAULT 5", "ALTER TABLE vacant ADD note text")
		target.await("SELECT sum(stock) + count(note) FROM quiet", "10")
		target.await("SELECT count(note) FROM vacant", "0")
		says(t, c.Do("verify"), 0)
	})
}

func TestRepairOfATableThatHadRowsDoesNotStop(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	const table = "CREATE TABLE prices (id integer PRIMARY KEY, cents integer)"
	source.run(table, "INSERT INTO prices VALUES (1, 100)")
	target.run(table, "INSERT INTO prices VALUES (1, 0), (2, 0)")
	c.Run("--allow-existing-rows")
	target.await("SELECT sum(cents) FROM prices", "100")
	source.run("ALTER TABLE prices ALTER cents TYPE integer USING cents * 2")
	target.await("SELECT count(*) || ' ' || sum(cents) FROM prices", "1 200")
	says(t, c.Do("verify"), 0)
}
