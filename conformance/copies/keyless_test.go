package copies

import (
	"cmp"
	"testing"
)

// A migration may write while a table is between two keys. Its topic is no longer compacted then, so only the copy is judged.
func TestCopyFollowsAKeyThatIsReplacedInSteps(t *testing.T) {
	t.Parallel()
	for kind, servers := range servers {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			r := route{mode: capture, converter: converters[0], partitions: 3, manual: true}
			d := newDatabase(t, servers[0], 1, r, func(string) {})
			d.addFirstRows()
			s, table := startSite(d, servers[0], ""), d.tables[0]
			gone := d.insert(table)
			s.awaitEqual()

			d.alter(table, "DROP %s", d.either("CONSTRAINT `"+table.keyName+"`, REPLICA IDENTITY FULL", "PRIMARY KEY"))
			d.run("DELETE FROM `%s` WHERE id = %d", table.name, gone)
			d.run("UPDATE `%s` SET id = -id", table.name)
			d.insert(table)
			s.await(func() string {
				if s.task("source").State != "FAILED" && s.task("sink").State != "FAILED" {
					return "no task has stopped at a table without a key"
				}
				return ""
			})
			d.alter(table, "ADD PRIMARY KEY (id)")
			s.await(func() string { return cmp.Or(s.followRemedies(), s.copyDifference()) })
		})
	}
}
