package dbcopy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

// The key is that of WordPress and Laravel, and the counter is ahead of the rows.
func TestTargetOfAnotherKindTakesOver(t *testing.T) {
	t.Parallel()
	eachOtherPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		source.exactTables()
		source.run("CREATE TABLE users (id "+source.either("bigserial", "bigint unsigned AUTO_INCREMENT")+" PRIMARY KEY, email varchar(50) NOT NULL UNIQUE, "+
			"role varchar(9) DEFAULT 'guest', rate decimal(5,2), code varchar(5))",
			"CREATE TABLE posts (id int PRIMARY KEY, author "+source.either("bigint", "bigint unsigned")+", FOREIGN KEY (author) REFERENCES users (id) ON DELETE CASCADE)",
			"CREATE TABLE vacant (id int PRIMARY KEY)", "CREATE TABLE visits (page varchar(9) DEFAULT '/', n int)", "CREATE VIEW emails AS SELECT email FROM users",
			"INSERT INTO users (email) VALUES ('a'), ('b'), ('c')", "DELETE FROM users WHERE id = 3", "INSERT INTO posts VALUES (1, 1), (2, 2)", "INSERT INTO visits (n) VALUES (1)")
		if run := c.Run(); run.Printed(".emails is not copied") != 1 {
			t.Error("the view was not listed before the start")
		}
		target.await("SELECT count(*) FROM posts", "2")

		// The sink adds the column of users, posts stays quiet, and no value needs the wider types.
		for _, table := range []string{"users", "posts", "vacant"} {
			source.run("ALTER TABLE "+table+" ADD verified int NOT NULL DEFAULT 1", "ALTER TABLE "+table+" ALTER verified SET DEFAULT 0")
		}
		source.run("ALTER TABLE users "+source.either("ALTER rate TYPE decimal(12,4), ALTER code TYPE varchar(50)", "MODIFY rate decimal(12,4), MODIFY code varchar(50)"),
			"UPDATE users SET code = 'x' WHERE id = 1")
		says(t, c.Do("finish"), 1, "view ", ".emails", "--accept")
		says(t, c.Do("finish", "--accept", "emails"), 0, "can take over")

		if to == nil {
			target.run("PRAGMA foreign_keys = ON")
		}
		agree(source, target, "INSERT INTO users (email, rate, code) VALUES ('d', 1.2345, 'longer code')", "SELECT id FROM users ORDER BY id", "SELECT role FROM users",
			"SELECT verified FROM users ORDER BY id", usersWith("rate = 1.2345"), "INSERT INTO users (email) VALUES ('a')", "UPDATE users SET verified = NULL",
			"INSERT INTO posts (id, author) VALUES (3, 77)", "INSERT INTO posts (id, author) VALUES (3, 2)", "DELETE FROM users WHERE id = 1",
			"SELECT verified FROM posts ORDER BY id", "INSERT INTO vacant (id) VALUES (1)", "SELECT verified FROM vacant", "INSERT INTO visits (n) VALUES (2)", "SELECT page FROM visits")
	})
}

// The same unquoted names are folded by PostgreSQL, but not by MySQL.
func TestRowsGoToTheApplicationsTableWhateverItsCase(t *testing.T) {
	t.Parallel()
	for name, kinds := range map[string][2]*rig.Server{"mysql-postgres": {mysql, postgres}, "postgres-mysql": {postgres, mysql}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, kinds[0], kinds[1])
			const table = "CREATE TABLE USER_ENTITY (ID int PRIMARY KEY, EMAIL varchar(50))"
			source.run(table, "INSERT INTO USER_ENTITY VALUES (1, 'a')")
			target.run(table)
			c.Run()
			source.run("INSERT INTO USER_ENTITY VALUES (2, 'b')")
			says(t, c.Do("finish"), 0, "2 rows in 1 table")
			target.has("SELECT EMAIL FROM USER_ENTITY ORDER BY ID", "a,b")
			target.has("SELECT count(*) FROM information_schema.tables WHERE table_schema = "+target.either("'public'", "database()"), "1")
		})
	}
}

// The sink knows only the types of records. Its columns end up as those that were there from the start, and keep their rows meanwhile.
func TestAddedColumnsGetTheTypesOfTheFirst(t *testing.T) {
	t.Parallel()
	eachOtherPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		if source.IsPostgres() {
			source.run("CREATE TYPE mood AS ENUM ('sad', 'ok')", "CREATE DOMAIN code AS varchar(10)", "CREATE TYPE pair AS (n int, s text)")
		}
		var columns, values []string
		for i, typ := range map[*rig.Server][]typeCase{postgres: postgresTypes, mysql: mysqlTypes}[from] {
			if typ.only == "" {
				columns, values = append(columns, fmt.Sprintf("c%d %s NULL", i, typ.declared)), append(values, strings.Replace(typ.pairs[0][0], "900000", "9", 1))
			}
		}
		source.run("CREATE TABLE early (id int PRIMARY KEY, "+strings.Join(columns, ", ")+")", "CREATE TABLE late (id int PRIMARY KEY)", "INSERT INTO late VALUES (0)")
		run := c.Run()
		target.await("SELECT count(*) FROM late", "1")
		source.run("BEGIN", "ALTER TABLE late ADD "+strings.Join(columns, ", ADD "), "INSERT INTO late VALUES (1, "+strings.Join(values, ", ")+")", "COMMIT")
		result := c.Do("finish", acceptZone(source, target)...)
		if says(t, result, 0); run.Printed("creating its copy again") > 0 || strings.Contains(result.Err, "creating its copy again") {
			t.Error("the rows were copied again")
		}
		types := func(table string) []string {
			return strings.Split(target.value(fmt.Sprintf(map[*rig.Server]string{
				postgres: "SELECT attname || ' ' || replace(format_type(atttypid, atttypmod), ',', ';') FROM pg_attribute WHERE attrelid = '%s'::regclass AND attnum > 0 ORDER BY attnum",
				mysql: "SELECT concat(column_name, ' ', replace(column_type, ',', ';')) FROM information_schema.columns " +
					"WHERE table_schema = database() AND table_name = '%s' ORDER BY ordinal_position",
				nil: "SELECT name || ' ' || type FROM pragma_table_info('%s')",
			}[to], table)), ",")
		}
		early := types("early")
		for i, late := range types("late") {
			if !slices.Contains(early, late) && !strings.HasSuffix(late, " interval") { // it holds all of MySQL's times
				t.Errorf("got %s, want %s", late, early[i])
			}
		}
	})
}

func TestSequencesKeepTheirStepsInAnotherKind(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("only MariaDB has sequences")
	}
	for name, kinds := range map[string][2]*rig.Server{"mysql-postgres": {mysql, postgres}, "postgres-mysql": {postgres, mysql}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, kinds[0], kinds[1])
			next := func(d database, sequence string) string {
				return d.either("nextval('"+sequence+"')", "nextval("+sequence+")")
			}
			options := source.either("", " NOCACHE")
			source.run("CREATE SEQUENCE documents INCREMENT BY 10"+options, "CREATE SEQUENCE tickets INCREMENT BY 7"+options, "ALTER SEQUENCE tickets RESTART WITH 3")
			for _, table := range []string{"invoices", "refunds"} {
				source.run("CREATE TABLE "+table+" (id bigint PRIMARY KEY DEFAULT "+next(source, "documents")+", n int)", "INSERT INTO "+table+" (n) VALUES (1)")
			}
			c.Run()
			says(t, c.Do("finish"), 0)
			agree(source, target, "INSERT INTO refunds (n) VALUES (2)", "INSERT INTO invoices (n) VALUES (2)", "SELECT id FROM refunds UNION SELECT -id FROM invoices ORDER BY 1")
			target.has("SELECT "+next(target, "tickets"), source.value("SELECT "+next(source, "tickets")))
		})
	}
}
