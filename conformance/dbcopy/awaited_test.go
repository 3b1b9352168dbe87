package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMigrationWithNoRowToSendAgainLeavesNoProblem(t *testing.T) {
	t.Parallel()
	const retype = "ALTER TABLE items ALTER code TYPE text; "
	for name, x := range map[string]struct{ statements, table string }{
		"updated":    {retype + "UPDATE items SET code = 'a'", "items"},
		"renamed":    {retype + "UPDATE items SET code = 'a' WHERE id = 1; ALTER TABLE items RENAME TO goods", "goods"},
		"backfilled": {"ALTER TABLE items ADD note text; UPDATE items SET note = 'a'; ALTER TABLE items ALTER note SET NOT NULL", "items"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, mysql)
			source.run("CREATE TABLE items (id int PRIMARY KEY, code int)", "INSERT INTO items VALUES (1, 1), (2, 2)")
			c.Run()
			target.await("SELECT count(*) FROM items", "2")
			source.run(x.statements)
			target.await("SELECT count(*) FROM "+x.table, "2")
			says(t, c.Do("verify"), 0)
			source.run("CREATE TABLE later (id int PRIMARY KEY)")
			rig.Wait(t, "a later status without problems", func() bool {
				s := c.Status()
				return s.Tables > map[string]int{"items": 1, "goods": 2}[x.table] && s.State == "following" && len(s.Problems) == 0
			})
		})
	}
}
