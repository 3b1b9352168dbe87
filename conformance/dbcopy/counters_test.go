package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

func TestTranslatedCountersMoveBack(t *testing.T) {
	t.Parallel()
	eachOtherPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		source.run("CREATE TABLE t (id "+source.either("serial", "int AUTO_INCREMENT")+" PRIMARY KEY, n int)", "INSERT INTO t VALUES (1, 0), (900, 0)")
		hasSequences := source.IsPostgres() && target.IsMySQL() && !rig.IsMySQL()
		if hasSequences {
			source.run("CREATE SEQUENCE tickets INCREMENT 10")
		}
		c.Run()
		if says(t, c.Do("verify"), 0); to != nil {
			target.await(target.either("SELECT setval(pg_get_serial_sequence('t', 'id'), 900)",
				"SELECT 900 FROM information_schema.columns WHERE table_schema = database() AND extra = 'auto_increment'"), "900")
		}
		if hasSequences {
			target.run("DO setval(tickets, 900)")
			source.run("ALTER SEQUENCE tickets RESTART WITH 5")
		}
		source.run("DELETE FROM t WHERE id = 900", source.either("SELECT setval('t_id_seq', 6)", "ALTER TABLE t AUTO_INCREMENT = 7"))
		says(t, c.Do("finish"), 0)
		agree(source, target, "INSERT INTO t (n) VALUES (1)", "SELECT max(id) FROM t")
		if hasSequences {
			target.has("SELECT nextval(tickets)", "5")
		}
	})
}

func TestRenamedSequenceGivesNoValueOfTheTargetsAgain(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run("CREATE TABLE a (id serial PRIMARY KEY)", "CREATE TABLE b (id serial PRIMARY KEY)", "INSERT INTO a DEFAULT VALUES", "INSERT INTO b DEFAULT VALUES")
	target.run("CREATE TABLE old_a (id serial PRIMARY KEY)", "CREATE TABLE old_b (id serial PRIMARY KEY)", "SELECT setval('old_a_id_seq', 50), setval('old_b_id_seq', 50)",
		"CREATE TABLE own (id int DEFAULT nextval('old_b_id_seq'))", "INSERT INTO own DEFAULT VALUES")
	c.Run("--target-name", "old_${table}")
	says(t, c.Do("finish"), 1, "the target has used it up to 51 in public.own.id", "--accept rows:public.b")
	says(t, c.Do("finish", "--accept", "rows:public.b"), 0)
	target.has("SELECT nextval('old_a_id_seq') || ' ' || nextval('old_b_id_seq')", "2 52")
}
