package dbcopy

import (
	"strings"
	"testing"
)

// A comparison locks the tables one by one, and so does a migration, in another order. The server must abort neither of them.
func TestComparisonYieldsToAMigration(t *testing.T) {
	t.Parallel()
	for name, view := range map[string]string{"pg_dump": "SELECT 1", "catalog": "SELECT jobs.id FROM jobs, states"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPGSchemas(t, create(t, postgres), create(t, postgres))
			s.source.run("CREATE TABLE jobs (id int PRIMARY KEY)", "CREATE TABLE states (id int)", "CREATE VIEW known AS "+view)
			migration, err := s.from.Clone(t.Context())
			s.must(err)
			defer migration.Close(t.Context())
			s.must(migration.Exec(t.Context(), "BEGIN", "ALTER TABLE states ADD name text"))
			var obstacles string
			compared := make(chan error, 1)
			go func() {
				comparison, err := s.comparer.Compare(t.Context())
				if err == nil {
					for _, d := range comparison.Differences {
						obstacles += d.Obstacle
					}
				}
				compared <- err
			}()
			// The comparison has given way, or has waited for so long that it no longer looks for a deadlock itself.
			s.source.await(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
				AND (query LIKE 'SELECT pg_sleep%' OR wait_event_type = 'Lock' AND query_start < now() - interval '2s')`, "1")
			s.must(migration.Exec(t.Context(), "ALTER TABLE jobs ADD name text", "COMMIT"))
			if s.must(<-compared); obstacles != "" {
				t.Error(obstacles)
			}
		})
	}
}

func TestFinishDoesNotNoteATableThatItDrops(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run("CREATE TABLE t (id int PRIMARY KEY)", "CREATE TABLE former (id int PRIMARY KEY)")
	target.run("CREATE TABLE own (id int PRIMARY KEY)")
	c.Run()
	source.run("DROP TABLE former")
	r := c.Do("finish")
	if says(t, r, 0, "only it has: table public.own"); strings.Contains(r.Out, "has public.former") {
		t.Error(r.Out)
	}
}
