package dbcopy

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// These tests are about mistakes that could cost rows, or block the source's writers.

func TestWrongArgumentsChangeNothing(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	source.run(orders, "INSERT INTO orders VALUES (1, 'tea', 'hidden')")
	c.Flags = []string{"--name", source.name()}
	run := c.Run("--exclude-column", "*.secret")
	target.await("SELECT count(*) FROM orders", "1")
	swapped := copyOf(t, target, source)
	swapped.Flags = c.Flags
	for _, command := range [][]string{{"verify", "--repair", "--yes"}, {"finish"}, {"remove"}, {"run"}} {
		says(t, swapped.Do(command[0], command[1:]...), 1, "give these URLs")
	}
	says(t, c.Do("verify", "--repair", "--yes", "--target-name", "x${table}"), 1, "another --target-name")

	says(t, c.Do("verify", "--repair", "--yes", "-T", "orders"), 2, "for the whole copy")

	if err := syscall.Kill(run.PID(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	says(t, c.Do("remove"), 1, "does not respond")
	run.Kill()
	says(t, c.Do("run", "--exclude-column", "*.item"), 1, "another --target-name or --exclude-column")
	says(t, c.Do("run", "-t", "typo"), 1, "no table to copy")
	says(t, c.Do("finish"), 0, "1 row in 1 table")
}

func TestStopWhileTheCopyStarts(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(orders, "INSERT INTO orders VALUES (1, 'tea', 'hidden')")
	blocker, err := target.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := blocker.ExecContext(t.Context(), orders); err != nil { // the copy's CREATE TABLE waits for this one
		t.Fatal(err)
	}
	run := rig.Spawn(t, func() bool {
		return source.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = '"+target.name()+"'") == "1"
	}, "copy", "run", c.Source, c.Target, "--data", c.Dir)
	if run.Stop(); run.Printed("continue it: ") != 1 {
		t.Error("the stop does not say how to continue")
	}
	if err := blocker.Rollback(); err != nil {
		t.Fatal(err)
	}
	c.Run()
	says(t, c.Do("finish"), 0, "1 row in 1 table")
}

func TestChangedKeyKeepsTheColumnsThatAreNotCopied(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		const columns = "(id int, tag %s NOT NULL, name text, secret text%s, PRIMARY KEY (id, tag))"
		bytes := map[*rig.Server]string{postgres: "bytea", mysql: "varbinary(4)", nil: "blob"}
		source.run("CREATE TABLE users "+fmt.Sprintf(columns, bytes[from], ""), "INSERT INTO users VALUES (1, 'a', 'Ann', 's'), (2, 'b', 'Bob', 's')")
		target.run("CREATE TABLE users " + fmt.Sprintf(columns, bytes[to], ", note text"))
		c.Run("--exclude-column", "*.secret")
		target.await("SELECT count(*) FROM users", "2")
		target.run("UPDATE users SET secret = name, note = name")
		source.run("UPDATE users SET id = 3, tag = 'c', name = 'Anna' WHERE id = 1", "UPDATE users SET id = 1, tag = 'a' WHERE id = 2",
			"INSERT INTO users VALUES (2, 'b', 'Cem', 's')")
		var accepted []string
		if from == postgres && to == mysql { // these have limits only in the target
			accepted = accept("users.tag", "users.name")
		}
		says(t, c.Do("finish", accepted...), 0, "3 rows in 1 table")
		target.has("SELECT coalesce(secret, '-') FROM users ORDER BY id", "Bob,-,Ann")
		target.has("SELECT coalesce(note, '-') FROM users ORDER BY id", "Bob,-,Ann")
	})
}

func TestRowsWaitForAnIndexThatIgnoresCase(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, mysql)
	source.run("CREATE TABLE users (id int PRIMARY KEY, mail varchar(50) UNIQUE)", "INSERT INTO users VALUES (1, 'a@x'), (2, 'A@x')")
	target.run("CREATE TABLE users (id int PRIMARY KEY, mail varchar(50) COLLATE utf8mb4_general_ci UNIQUE)")
	const cause = "users.mail is unique and has the collation"
	if run := c.Run(); run.Printed(cause) != 1 {
		t.Error("no warning")
	}
	target.await("SELECT count(*) FROM users", "1")
	says(t, c.Do("verify", "--repair", "--yes"), 1, cause)
	says(t, c.Do("finish"), 1)
	target.run("ALTER TABLE users MODIFY mail varchar(50) COLLATE utf8mb4_bin")
	says(t, c.Do("verify", "--repair", "--yes"), 0, "2 rows in 1 table")
}

func TestZeroDatesAreRefused(t *testing.T) {
	t.Parallel()
	source, _, c := pair(t, mysql, postgres)
	source.run("SET sql_mode = ''", "CREATE TABLE t (id int PRIMARY KEY, d date, m datetime NOT NULL, s timestamp NULL, fine date)",
		"INSERT INTO t VALUES (1, '2020-00-07', '0000-00-00', 0, '2000-10-10'), (2, '2020-01-01', '2020-01-01', NULL, NULL)")
	says(t, c.Do("run"), 1, "t.d has a zero date", "t.m has a zero date", "t.s has a zero date")
	source.run("UPDATE t SET d = NULL, m = '2020-01-01'")
	run := c.Run("--exclude-column", "t.s")
	says(t, c.Do("verify"), 0)
	source.run("UPDATE t SET d = '0000-00-00'")
	rig.Wait(t, "the problem", func() bool { return run.Printed("Change the value in the source") > 0 })
	says(t, c.Do("finish"), 1, "t is set aside, and cannot be copied")
}

func TestZeroDatesAreCopiedWhereTheyFit(t *testing.T) {
	t.Parallel()
	for _, server := range []*rig.Server{mysql, nil} {
		source, target, c := pair(t, mysql, server)
		source.run("SET sql_mode = ''", "CREATE TABLE t (id int PRIMARY KEY, d date, m datetime NOT NULL)", "INSERT INTO t VALUES (1, '2020-00-07', '0000-00-00')")
		c.Run()
		says(t, c.Do("finish"), 0, "1 row in 1 table")
		target.has("SELECT CAST(d AS CHAR) FROM t", "2020-00-07")
	}
}

func TestSameCollationIsNoProblem(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	const table = "CREATE TABLE t (k varchar(9) COLLATE utf8mb4_general_ci PRIMARY KEY)"
	source.run(table, "INSERT INTO t VALUES ('Ä'), ('b')")
	target.run(table)
	run := c.Run()
	rig.Wait(t, "the snapshot", func() bool { return run.Printed("following the changes") > 0 })
	if problems := c.Status().Problems; len(problems) > 0 {
		t.Error(problems)
	}
}

func TestSequenceOfMariaDBBecomesACounter(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, postgres)
	if !strings.Contains(source.value("SELECT version()"), "MariaDB") {
		t.Skip("MySQL has no sequences")
	}
	source.run("CREATE SEQUENCE ids START WITH 100 NOCACHE", "CREATE TABLE t (id int PRIMARY KEY DEFAULT nextval(ids), v int)", "INSERT INTO t (v) VALUES (1), (2)")
	c.Run()
	says(t, c.Do("finish"), 0, "2 rows in 1 table")
	target.has("INSERT INTO t (v) VALUES (3) RETURNING id", "102")
}

func TestValueThatDoesNotFitCostsNoRows(t *testing.T) {
	t.Parallel()
	for value, declared := range map[string]string{"'infinity'": "date", "1e40": "numeric", "'NaN'": "float8", "'{{1}}'": "int[]", "'NaN'::numeric": "numeric(5)"} {
		t.Run(declared, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, mysql)
			source.run("CREATE TABLE t (id int PRIMARY KEY, v "+declared+")", "INSERT INTO t (id) VALUES (1), (2), (3), (4)")
			run := c.Run()
			target.await("SELECT count(*) FROM t", "4")
			target.run("CREATE INDEX mine ON t (id)")
			source.run("UPDATE t SET v = "+value+" WHERE id = 1", "DELETE FROM t WHERE id = 4")
			rig.Wait(t, "the problem", func() bool { return run.Printed("Change the value in the source") > 0 })
			says(t, c.Do("verify", "--repair", "--yes"), 1, "skip ")
			target.has("SELECT count(*) FROM t WHERE id < 4", "3")
			source.run("UPDATE t SET v = NULL")
			says(t, c.Do("verify", "--repair", "--yes"), 0, "3 rows in 1 table")
			rig.Wait(t, "the end of the problems", func() bool { return len(c.Status().Problems) == 0 })
			target.run("DROP INDEX mine ON t")
		})
	}
}

func TestPublicationNeverBlocksTheSource(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(orders, "CREATE TABLE notes (id int PRIMARY KEY, file oid)", "INSERT INTO notes VALUES (1, lo_from_bytea(0, 'text'))")
	run := c.Run()
	target.await("SELECT count(*) FROM notes", "1")
	says(t, c.Do("verify"), 0, "1 row in 2 tables")
	source.run("BEGIN", "CREATE TABLE sums (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED)", "ALTER TABLE sums REPLICA IDENTITY FULL",
		"INSERT INTO sums VALUES (1)", "COMMIT")
	rig.Wait(t, "the new table", func() bool { return run.Printed("sums: copied")+run.Printed("REPLICA IDENTITY DEFAULT") > 0 }) // before or from version 18
	run.Stop()
	c.Run("-T", "notes").Stop()
	c.Run("-T", "sums") // notes stays excluded
	source.run("ALTER TABLE notes DROP CONSTRAINT notes_pkey", "UPDATE notes SET id = 2", "UPDATE sums SET id = 2", "INSERT INTO orders (id) VALUES (1)")
	says(t, c.Do("verify"), 0, "1 row in 1 table")
	if problems := c.Status().Problems; len(problems) > 0 {
		t.Error(problems)
	}
}

func as(user string, c *copycmd.Copy, server *rig.Server) {
	c.Source, c.Target = strings.Replace(c.Source, server.Admin+"@", user+"@", 1), strings.Replace(c.Target, server.Admin+"@", user+"@", 1)
}

func TestWhatMySQLHidesIsNotTakenForEqual(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	user := "u" + source.name()
	for _, d := range []database{source, target} {
		d.run(orders, "CREATE TABLE items (id int PRIMARY KEY)", "CREATE TABLE unseen (id int PRIMARY KEY)",
			"CREATE TRIGGER stamp BEFORE INSERT ON items FOR EACH ROW SET NEW.id = NEW.id + 1")
	}
	grant := func(privileges, on string) { source.run(fmt.Sprint("GRANT ", privileges, " ON ", on, " TO ", user)) }
	source.run("CREATE USER " + user)
	grant("SELECT", "items")
	grant("SELECT (id, item)", "orders")
	grant("REPLICATION SLAVE, REPLICATION CLIENT, RELOAD", "*.*")
	grant("SELECT, INSERT, UPDATE, DELETE, CREATE, DROP", target.name()+".*")
	as(user, c, mysql)
	says(t, c.Do("verify"), 1, "may not read all of its columns", "MySQL hides the tables")
	says(t, c.Do("verify", "-t", "items"), 0)
	says(t, c.Do("run"), 1, "may not read all columns of", "MySQL hides the triggers")
	grant("TRIGGER", target.name()+".*")
	says(t, c.Do("run", "-t", "items", "--triggers", "suspend"), 1, "stamp could not be restored")
	target.has("SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = database()", "stamp")
}

func TestPrivilegesAreNamedAtTheStart(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	user := "u" + source.name()
	source.run("CREATE USER "+user+" REPLICATION", "CREATE USER app"+user, "CREATE SEQUENCE numbers",
		"CREATE TABLE t (id int PRIMARY KEY DEFAULT nextval('numbers'), s text)", "ALTER TABLE t OWNER TO app"+user, "INSERT INTO t (s) VALUES ('long')")
	target.run("CREATE TABLE t (id int PRIMARY KEY, s varchar(2))", "CREATE USER w"+user, "ALTER TABLE t OWNER TO w"+user)
	as(user, c, postgres)
	refusal := c.Do("run")
	says(t, refusal, 1, "the target's user may not write its tables")
	// Each statement that it names is run as it is.
	for line := range strings.SplitSeq(refusal.Err, "\n") {
		if m := regexp.MustCompile(`GRANT .* TO "?` + user + `"?`).FindString(line); strings.Contains(line, "Run there") || strings.Contains(line, "ON PARAMETER") {
			target.run(m)
		} else if m != "" {
			source.run(m)
		}
	}
	target.run("GRANT w" + user + " TO " + user) // to widen the column
	const needs = `the source's user needs SELECT on the sequences "public"."numbers"`
	if run := c.Run(); run.Printed(needs) != 1 {
		t.Error("no warning")
	}
	says(t, c.Do("finish"), 1, needs)
	source.run("GRANT SELECT ON numbers TO " + user)
	says(t, c.Do("finish"), 0)
}

func TestAnotherFileIsNotTheCopy(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, nil)
	source.run(orders, "INSERT INTO orders (id) VALUES (1)")
	c.Flags = []string{"--name", source.name()}
	run := c.Run()
	target.await("SELECT count(*) FROM orders", "1")
	run.Stop()
	c.Target = "sqlite:" + filepath.Join(t.TempDir(), target.name())
	says(t, c.Do("run"), 1, "is not the database that copy")
}

func TestSequencesContinueWhereTheSourcesAre(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run("CREATE TABLE t (id serial PRIMARY KEY)", "INSERT INTO t VALUES (DEFAULT), (DEFAULT), (2147483647)")
	c.Run()
	says(t, c.Do("finish"), 0, "has the value 2147483647")
	target.has("INSERT INTO t DEFAULT VALUES RETURNING id", "3")
	if rig.IsMySQL() {
		return // it has no sequences
	}
	source, target, c = pair(t, mysql, mysql)
	source.run(orders, "CREATE SEQUENCE s NOCACHE", "DO SETVAL(s, 50)")
	target.run("CREATE SEQUENCE s", "DO NEXTVAL(s)")
	c.Run()
	says(t, c.Do("finish"), 0)
	target.has("SELECT NEXTVAL(s)", "51")
}

// The source may be an older one then, and the copy the only place that has the missing rows.
func TestLostPositionDeletesNothingUnasked(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run(orders, "INSERT INTO orders (id, item) VALUES (1, 'tea'), (2, 'salt')")
	run := c.Run()
	says(t, c.Do("verify"), 0, "2 rows in 1 table")
	run.Stop()
	const slots = " FROM pg_replication_slots WHERE database = current_database()"
	source.await("SELECT count(*)"+slots+" AND active", "0")
	source.run("SELECT pg_drop_replication_slot(slot_name)"+slots, "DELETE FROM orders WHERE id = 1", "UPDATE orders SET item = 'rice'")

	c.Run()
	target.await("SELECT item FROM orders WHERE id = 2", "rice")
	source.run("INSERT INTO orders (id, item) VALUES (3, 'oil')")
	target.await("SELECT item FROM orders WHERE id = 3", "oil")
	says(t, c.Do("verify"), 1) // it waits for the sink and its sweeps
	target.has("SELECT item FROM orders ORDER BY id", "tea,rice,oil")
	says(t, c.Do("verify", "--repair", "--yes"), 0, "2 rows in 1 table")
	target.has("SELECT item FROM orders ORDER BY id", "rice,oil")
}
