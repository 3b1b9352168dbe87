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

// The sink and the copy both change the columns, and either may be first.
func TestTimesKeepTheirOffsetsThroughMigrations(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]*rig.Server{"mysql": mysql, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, to)
			source.run("CREATE TABLE shops (id int PRIMARY KEY)", "INSERT INTO shops VALUES (1)",
				"CREATE TABLE alarms (id int PRIMARY KEY, rings time)", "INSERT INTO alarms VALUES (1, '18:00')")
			run := c.Run()
			says(t, c.Do("verify"), 0)
			run.Stop()
			source.run("ALTER TABLE shops ADD opens timetz DEFAULT '09:00+02', ADD pause timetz", "ALTER TABLE shops ALTER opens DROP DEFAULT",
				"INSERT INTO shops VALUES (2, '10:00+03', '12:00-03:30')", "ALTER TABLE alarms ALTER rings TYPE timetz", "INSERT INTO alarms VALUES (2, '19:00+03')")
			c.Run()
			target.await("SELECT pause FROM shops WHERE id = 2", "12:00:00-03:30")
			says(t, c.Do("finish"), 0)
			target.has("SELECT opens FROM shops ORDER BY id", "09:00:00+02:00,10:00:00+03:00")
		})
	}
}

func TestNewSettingReachesTheOlderRows(t *testing.T) {
	t.Parallel()
	for name, from := range map[string]*rig.Server{"postgres": postgres, "mysql": mysql} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, from, postgres)
			source.run("CREATE TABLE users (id int PRIMARY KEY, secret text)", "INSERT INTO users VALUES (1, 'abcd')")
			run := c.Run()
			says(t, c.Do("verify"), 0)
			const mask = "column.mask.with.2.chars=.*secret"
			for _, step := range []struct {
				setting, want string
				resends       int
			}{{mask, "**", 1}, {mask, "**", 0}, {"column.mask.with.2.chars=", "abcd", 1}} {
				run.Stop()
				run = c.Run("--source-config", step.setting)
				target.await("SELECT secret FROM users", step.want)
				if got := run.Printed("all rows are sent again"); got != step.resends {
					t.Errorf("%s: said %d times that it sends the rows again", step.setting, got)
				}
				if step.resends == 0 {
					says(t, c.Do("finish"), 1, "not proven equal")
				}
			}
			says(t, c.Do("finish"), 0)
		})
	}
}
