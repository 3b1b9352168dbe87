package dbcopy

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// loadDump gives a target the schema of a source, with the usual tools. MariaDB's also work for MySQL.
func loadDump(source, target database) {
	source.t.Helper()
	dump, load := exec.Command(rig.PostgresBin()+"pg_dump", "--schema-only", source.URL), exec.Command(rig.PostgresBin()+"psql", "-v", "ON_ERROR_STOP=1", target.URL)
	if source.IsMySQL() {
		login := []string{"--no-defaults", "-h", "127.0.0.1", "-P", mysql.Port, "-u", mysql.Admin}
		dump = exec.Command("mariadb-dump", append(login, "--no-data", source.name())...)
		load = exec.Command("mariadb", append(login, target.name())...)
	}
	schema, err := dump.Output()
	if err == nil {
		load.Stdin = bytes.NewReader(schema)
		schema, err = load.CombinedOutput()
	}
	if err != nil {
		source.t.Fatalf("%v\n%s", err, schema)
	}
}

// accept returns the flags for what has no counterpart in another kind of database.
func accept(names ...string) (flags []string) {
	for _, name := range names {
		flags = append(flags, "--accept", name)
	}
	return flags
}

func TestLibraryOfPostgres(t *testing.T) {
	t.Parallel()
	for name, server := range map[string]*rig.Server{"mysql": mysql, "dump": postgres, "postgres": postgres, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, server)
			source.run(cdc.Statements(t, "testdata/library_postgres.sql")...)
			if name == "dump" {
				loadDump(source, target)
			}
			var accepted []string
			if server != postgres {
				accepted = accept("titles", "book.touch", "book.note", "book.worth", "branch.branch_manager_fkey", "receipts", "loan.id")
			}
			if server == mysql {
				accepted = append(accepted, accept("key length Empty Shelf.Place", "time zone of "+source.name())...)
			}
			run := c.Run()
			says(t, c.Do("verify"), 0, "2,605 rows in 6 tables")
			if warned := run.Printed("generated column public.book.worth is not copied") > 0; warned != (server != postgres) {
				t.Errorf("the warning of the generated column: %t", warned)
			}
			source.run("UPDATE book SET id = id + 1000, copies = 5 WHERE id < 20", "DELETE FROM book WHERE id > 290 AND id < 1000", "DELETE FROM clerk WHERE id = 3",
				"UPDATE loan SET day = day + 100 WHERE id % 7 = 0", "UPDATE branch SET name = 'x' WHERE id = 1", "UPDATE branch SET name = 'North' WHERE id = 2",
				"ALTER TYPE binding ADD VALUE 'scroll'", "UPDATE book SET binding = 'scroll' WHERE id = 50", "TRUNCATE audit.book",
				"INSERT INTO book (title, price, copies) VALUES ('New', 1, 1)", "SELECT nextval('clerk_id_seq')")
			says(t, c.Do("finish", accepted...), 0, "the copy equals its source", "can take over")

			const totals = "SELECT count(*) FROM loan UNION ALL SELECT sum(book) FROM loan UNION ALL SELECT count(clerk) FROM loan ORDER BY 1"
			target.has(totals, source.value(totals))
			source.has("SELECT count(*) FROM pg_replication_slots WHERE database = current_database() UNION ALL SELECT count(*) FROM pg_publication", "0,0")
			if server != nil {
				target.run("INSERT INTO clerk (name, branch) VALUES ('Di', 1)")
				target.has("SELECT id FROM clerk WHERE name = 'Di'", "5")
			}
			if name == "dump" {
				target.has("SELECT nextval('book_numbers') || ' ' || nextval('receipts') || ' ' || nextval('branch_id_seq') || ' ' || nextval('loan_id_seq')", "302 501 3 2001")
				target.has("SELECT count(*) FROM pg_class WHERE relname LIKE 'weir%'", "0")
			}
			rig.Wait(t, "the end of the run", func() bool {
				_, err := os.Stat(c.Dir)
				return os.IsNotExist(err)
			})
		})
	}
}

func TestLibraryOfMySQL(t *testing.T) {
	t.Parallel()
	for name, server := range map[string]*rig.Server{"postgres": postgres, "dump": mysql, "mysql": mysql, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, mysql, server)
			source.run(cdc.Statements(t, "testdata/library_mysql.sql")...)
			const triggers = "SELECT concat(trigger_name, action_statement) FROM information_schema.triggers WHERE trigger_schema = database() ORDER BY 1"
			if name == "dump" {
				loadDump(source, target)
				says(t, c.Do("run"), 1, "has triggers", "stamp", "--triggers suspend", "nothing was changed")
			}
			var accepted []string
			if server != mysql {
				accepted = accept("titles", "book.stamp", "book.*_title", "book.worth", "book.initial", "branch.name", "Empty Shelf.PRIMARY", "book_text.title", "loan.id")
			}
			c.Run("--triggers", "suspend")
			says(t, c.Do("verify"), 0, "1,507 rows in 7 tables")
			source.run("UPDATE book SET copies = 5, title = 'Other' WHERE id < 20", "UPDATE loan SET day = day + INTERVAL 100 DAY WHERE id % 7 = 0",
				"UPDATE branch SET name = 'x' WHERE id = 1", "UPDATE branch SET name = 'North' WHERE id = 2", "INSERT INTO clerk (name, branch) VALUES ('Gone', 1)",
				"DELETE FROM clerk WHERE name = 'Gone'", "INSERT INTO book (title, price, copies, added) VALUES ('New', 1, 1, now())", "DELETE FROM book WHERE id = 299")
			says(t, c.Do("verify"), 0) // also the review that a cascade has deleted
			target.run("INSERT INTO review (id, book) VALUES (99, 1)")
			says(t, c.Do("finish", accepted...), 1, "id=99: only in the copy", "weir copy verify --repair")
			says(t, c.Do("verify", "--repair"), 1, "review: delete 1 row from the copy", "--yes")
			says(t, c.Do("verify", "--repair", "--yes"), 0)
			says(t, c.Do("finish", accepted...), 0, "can take over")

			if server != nil {
				target.run("INSERT INTO clerk (name, branch, active) VALUES ('Di', 1, true)")
				target.has("SELECT id FROM clerk WHERE name = 'Di'", "5")
			}
			if name == "dump" {
				target.has(triggers, source.value(triggers))
				target.has("SELECT count(*) FROM information_schema.tables WHERE table_schema = database() AND table_name LIKE 'weir%'", "0")
			}
		})
	}
}
