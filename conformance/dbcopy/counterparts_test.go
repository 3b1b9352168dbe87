package dbcopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"

	"github.com/weirstream/weir/conformance/rig"
)

func TestGeneratedValuesReachAnotherKind(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]*rig.Server{"mysql": mysql, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, to)
			const twice, hint = "twice int NOT NULL GENERATED ALWAYS AS (2 * n) STORED", " text GENERATED ALWAYS AS (left(`Secret`, 3)) STORED"
			source.run("CREATE TABLE users (id int PRIMARY KEY, n int, `Secret` text, "+twice+", hint"+hint+")", "INSERT INTO users VALUES (1, 1, 'abc'), (2, 2, 'abc')",
				"CREATE TABLE keyless (n int, `Secret` text, "+twice+", hint"+hint+")", "INSERT INTO keyless VALUES (4, 'abc')")
			c.Run("--exclude-column", "*.Secret")
			target.await("SELECT sum(twice) FROM users", "6")
			says(t, c.Do("verify"), 1, "the tables that are followed are equal")
			source.run("BEGIN", "INSERT INTO users VALUES (3, 3, 'abc')", "DELETE FROM users WHERE id = 3", "UPDATE users SET n = 5 WHERE id = 2", "COMMIT")
			target.await("SELECT sum(twice) FROM users", "12")
			source.run("ALTER TABLE users ADD thrice int GENERATED ALWAYS AS (3 * n) STORED, ADD later" + hint)
			target.await("SELECT sum(thrice) FROM users", "18")
			says(t, c.Do("finish"), 1, "users.twice: the target gets its values, but not its expression", "users.later: its values could reveal")
			says(t, c.Do("finish", accept("*.twice", "*.thrice", "*.hint", "*.later")...), 0, "3 rows in 2 tables")
			target.has("SELECT twice FROM keyless", "8")
			for _, query := range []string{"SELECT t.hint FROM users t", "SELECT t.later FROM users t", "SELECT t.hint FROM keyless t"} {
				if values, err := target.outcome(query); err == nil {
					t.Errorf("%s: got %s", query, values)
				}
			}
		})
	}
}

func TestGeneratedValuesRevealNoMaskedColumn(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run("CREATE TABLE users (id int PRIMARY KEY, secret text, hint text GENERATED ALWAYS AS (left(secret, 3)) STORED, twice int GENERATED ALWAYS AS (2 * id) STORED)",
		"INSERT INTO users VALUES (1, 'abcd')")
	c.Run("--source-config", "column.mask.with.2.chars=public.users.secret")
	target.await("SELECT count(*) FROM users", "1")
	source.run("INSERT INTO users VALUES (2, 'abcd')")
	target.await("SELECT sum(twice) || max(secret) || count(hint) FROM users", "6**0")
}

func TestUpgradedCopyGetsGeneratedValues(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run("CREATE TABLE t (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED)", "INSERT INTO t VALUES (1), (2)")
	run := c.Spawn("status", func() bool { return true }) // its process is used again, with another program
	run.Kill()
	run.Program, run.Args[1] = rig.ReleasedBinary(t, rig.LastRelease), "run"
	run.Start()
	rig.Wait(t, "the copy to follow", func() bool { return run.Printed("following the changes") > 0 })
	run.Kill()
	c.Run()
	target.await("SELECT sum(t.twice) FROM t", "6")
	says(t, c.Do("finish", "--accept", "t.twice"), 0, "2 rows in 1 table")
}

func TestAliasesOfMySQLGetTheirTypesInPostgres(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, postgres)
	source.run(`CREATE TABLE users (id int PRIMARY KEY, active boolean NOT NULL DEFAULT true, staff boolean, level boolean, mode boolean DEFAULT 2, doc json DEFAULT ('{"b":1,"a":[]}'),
		CONSTRAINT staff_is_active CHECK (staff <= active))`, `INSERT INTO users VALUES (1, 1, NULL, 2, 0, '{"b":"é",  "a":1}'), (2, 0, 0, 1, 0, 'null')`,
		"CREATE TABLE kinds (id boolean PRIMARY KEY)", "CREATE TABLE grows (id int PRIMARY KEY, flag boolean DEFAULT 1, kind tinyint, FOREIGN KEY (kind) REFERENCES kinds (id))",
		"CREATE TABLE keyless (flag boolean, doc json, grows boolean)", "INSERT INTO keyless VALUES (1, '[1]', 0)", "INSERT INTO grows (id) VALUES (1)",
		"CREATE TABLE given (id int PRIMARY KEY, flag boolean)", "CREATE TABLE widened (id int PRIMARY KEY, flag boolean)", "INSERT INTO widened VALUES (1, 1)")
	target.run("CREATE TABLE given (id int PRIMARY KEY, flag smallint)")
	c.Run()
	target.await("SELECT count(*) FROM users, grows, widened WHERE active AND grows.flag AND widened.flag AND doc->>'b' = 'é'", "1")
	source.run("ALTER TABLE users ADD late boolean NOT NULL DEFAULT true, ADD notes json", "UPDATE users SET late = false, notes = '{}' WHERE id = 1",
		"INSERT INTO grows (id, flag) VALUES (2, 7)", "UPDATE keyless SET grows = -1", "ALTER TABLE widened MODIFY flag int", "INSERT INTO widened VALUES (2, 300)")
	says(t, c.Do("finish"), 0)
	const columns = `SELECT table_name || '.' || column_name FROM information_schema.columns WHERE table_schema = 'public' AND data_type = '%s' ORDER BY 1`
	target.has(fmt.Sprintf(columns, "boolean"), "keyless.flag,users.active,users.late,users.staff")
	target.has(fmt.Sprintf(columns, "jsonb"), "keyless.doc,users.doc,users.notes")
	agree(source, target, "INSERT INTO users (id, staff) VALUES (3, true)", "INSERT INTO users (id, active, staff) VALUES (4, false, true)", "UPDATE users SET active = NULL",
		"SELECT id FROM users WHERE active AND late = true", "SELECT level FROM users ORDER BY id", "SELECT mode FROM users ORDER BY id", "UPDATE users SET doc = '{'",
		"INSERT INTO grows (id) VALUES (3)", "SELECT flag FROM grows ORDER BY id", "SELECT grows FROM keyless", "SELECT flag FROM widened ORDER BY id")
}

// An earlier release has created such columns.
func TestAliasesThatTheTargetHasAsNumbersOrTextStay(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, postgres)
	r.source.run("CREATE TABLE t (id int PRIMARY KEY, flag boolean, doc longtext CHECK (json_valid(doc)))")
	r.converge(ddl.Current)
	r.target.run("ALTER TABLE t ALTER flag TYPE smallint USING flag::int, ALTER doc TYPE text")
	r.lacks()
	agree(r.source, r.target, "INSERT INTO t VALUES (1, 5, '[ 1]')", "SELECT doc FROM t WHERE flag = 5", "UPDATE t SET doc = '{'")
}

func TestKeysOfMySQLIgnoreTheSameInPostgres(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, postgres)
	collations := []string{"utf8mb4_general_ci", "utf8mb4_unicode_ci", "utf8mb4_unicode_520_ci", "utf8mb3_general_ci", "latin1_swedish_ci", "utf8mb4_uca1400_ai_ci"}
	if rig.IsMySQL() {
		collations[len(collations)-1] = "utf8mb4_0900_ai_ci"
	}
	var statements []string
	for i, collation := range collations {
		r.source.run(fmt.Sprintf("CREATE TABLE t%d (word varchar(20) COLLATE %s PRIMARY KEY)", i, collation))
		words := []string{"", " ", "a", "A", "a ", " a", "ä", "å", "ae", "æ", "o", "ø", "Ø", "s", "ss", "ß", "e", "É", "a b", "ab", "a-b", "a\u00a0b", "a\u00adb", "y", "ü", "it''s", "\"", "?"}
		if strings.HasPrefix(collation, "utf8mb4") {
			words = append(words, "e\u0301", "и", "й", "Й", "は", "ば", "ハ", "订", "单", "ı", "I", "ł", "l", "ǆ", "dz", "한", "하", "😀", "😁")
		}
		for _, word := range words {
			statements = append(statements, fmt.Sprintf("INSERT INTO t%d VALUES ('%s')", i, word))
		}
	}
	r.source.run("CREATE TABLE pairs (n int, word varchar(20) COLLATE utf8mb4_general_ci, UNIQUE KEY (n, word(3)))",
		"CREATE TABLE turkish (word varchar(20) COLLATE utf8mb4_turkish_ci UNIQUE)")
	r.lacks("case-insensitive key turkish.word")
	r.takeBack()
	r.target.run("INSERT INTO t0 VALUES ('a'), ('A')", "DELETE FROM t0") // the sink may write old rows beside new ones
	r.lacks("case-insensitive key turkish.word")
	agree(r.source, r.target, append(statements, "SELECT word FROM t0 WHERE word LIKE 'it%'", "INSERT INTO pairs VALUES (1, 'abcd'), (2, 'ABC'), (1, NULL), (1, NULL)",
		"INSERT INTO pairs VALUES (1, 'ÄBCe')")...)
}

func TestSinkNarrowsNothingAfterARestore(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]*rig.Server{"mysql": mysql, "postgres": postgres} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, to)
			source.run("CREATE TABLE orders (id int PRIMARY KEY, at timestamp, rate numeric(9,4), code varchar(9))", "INSERT INTO orders VALUES (1, '2026-01-01 10:30', 1.25, 'x')")
			run := c.Run()
			says(t, c.Do("verify"), 0)
			run.Stop()
			const slots = " FROM pg_replication_slots WHERE database = current_database()"
			source.await("SELECT count(*)"+slots+" AND active", "0")
			source.run("SELECT pg_drop_replication_slot(slot_name)"+slots, "UPDATE orders SET id = 2",
				"ALTER TABLE orders ALTER at TYPE date, ALTER rate TYPE int, ALTER code TYPE int USING 7")
			c.Run()
			target.await("SELECT count(*) FROM orders", "2")
			says(t, c.Do("finish"), 1, "as after a restore")
			target.has("SELECT id FROM orders WHERE at = '2026-01-01 10:30' AND rate = 1.25 AND code = 'x'", "1")
			says(t, c.Do("verify", "--repair", "--yes"), 0)
			says(t, c.Do("finish"), 0)
			agree(source, target, "UPDATE orders SET code = 'x'", "UPDATE orders SET rate = 1.25", "SELECT rate + code FROM orders WHERE at = '2026-01-01'")
		})
	}
}

// The tables have a key that loses its zeros, text that is not a UUID, and a timestamp that loses its date.
var (
	beforeConversions = []string{
		"CREATE TABLE codes (id varchar(9) PRIMARY KEY)", "CREATE TABLE tokens (id int PRIMARY KEY, token text)", "CREATE TABLE visits (id int PRIMARY KEY, at timestamp)",
		"INSERT INTO codes VALUES ('007')", "INSERT INTO tokens VALUES (1, 'x')", "INSERT INTO visits VALUES (1, '2026-01-01 10:30')",
	}
	conversions = []string{
		"ALTER TABLE codes ALTER id TYPE int USING id::int + 1", "ALTER TABLE tokens ALTER token TYPE uuid USING md5(token)::uuid", "ALTER TABLE visits ALTER at TYPE time",
		"UPDATE tokens SET id = 2", "UPDATE visits SET id = 2",
	}
)

func TestSinkConvertsNothingAfterARestore(t *testing.T) {
	t.Parallel()
	for name, to := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, to)
			source.run(beforeConversions...)
			run := c.Run()
			says(t, c.Do("verify"), 0)
			run.Stop()
			const slots = " FROM pg_replication_slots WHERE database = current_database()"
			source.await("SELECT count(*)"+slots+" AND active", "0")
			source.run(append([]string{"SELECT pg_drop_replication_slot(slot_name)" + slots}, conversions...)...)
			c.Run()
			target.await("SELECT count(*) FROM codes", "2")
			target.await("SELECT count(*) FROM tokens", "2")
			says(t, c.Do("finish"), 1, "as after a restore")
			target.has("SELECT count(*) FROM codes, tokens, visits WHERE concat(codes.id, token) = '007x' AND concat(at, '') LIKE '2026-01-01%'", "1")
			says(t, c.Do("verify", "--repair", "--yes"), 0)
			says(t, c.Do("finish"), 0)
			agree(source, target, "SELECT id FROM codes", "SELECT id FROM tokens", "SELECT id FROM visits")
		})
	}
}

func TestConversionsFollowAMigration(t *testing.T) {
	t.Parallel()
	for name, to := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, to)
			source.run(beforeConversions...)
			c.Run()
			says(t, c.Do("verify"), 0)
			source.run(conversions...)
			target.await("SELECT sum(visits.id + tokens.id) FROM codes, tokens, visits WHERE concat(at, '') LIKE '10:30%'", "4")
			says(t, c.Do("verify"), 0, "3 rows in 3 tables")
			says(t, c.Do("finish"), 0)
		})
	}
}

func TestNarrowerTypesFollowAMigration(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		source.run("CREATE TABLE orders (id int PRIMARY KEY, at "+source.either("timestamp", "datetime")+", rate numeric(9,4), code varchar(3))",
			"INSERT INTO orders VALUES (1, '2026-01-01 10:30', 1.25, '007')")
		c.Run()
		target.await("SELECT count(*) FROM orders", "1")
		source.run("ALTER TABLE orders "+source.either("ALTER at TYPE date, ALTER rate TYPE int, ALTER code TYPE int USING code::int", "MODIFY at date, MODIFY rate int, MODIFY code int"),
			"INSERT INTO orders VALUES (2, '2026-02-02', 1000000, -2000000000)")
		target.await("SELECT count(*) FROM orders WHERE rate IN (1, 1000000)", "2")
		says(t, c.Do("finish"), 0, "2 rows")
		agree(source, target, "SELECT code FROM orders ORDER BY id", "SELECT rate FROM orders ORDER BY id")
	})
}

func TestAcceptedDefaultWaivesNothingElseOfItsColumn(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, postgres)
	source.run("CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT (id + 1))")
	target.run("CREATE TABLE t (id int PRIMARY KEY, n int)", "INSERT INTO t VALUES (1, NULL)")
	c.Run("--allow-existing-rows")
	says(t, c.Do("finish", accept("rows:t", "t.n")...), 1, "required column "+source.name()+".t.n")
	says(t, c.Do("finish", accept("rows:t", "t.n", "required column t.n")...), 0, "accepted: required column", "accepted: default")
}

func TestUnsignedColumnsRejectNegativeNumbers(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]*rig.Server{"postgres": postgres, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newTranslator(t, mysql, to)
			r.source.run("CREATE TABLE t (id int unsigned AUTO_INCREMENT PRIMARY KEY, big bigint unsigned, padded int(5) zerofill, price decimal(5,2) unsigned, " +
				"ratio double unsigned, flag tinyint(1) unsigned, plain int)")
			r.converge(ddl.Current)
			r.lacks()
			r.takeBack()
			r.target.run("INSERT INTO t (id, big) VALUES (1, -1)", "DELETE FROM t") // a migration may drop UNSIGNED
			r.lacks()
			for column := range strings.FieldsSeq("id big padded price ratio plain") {
				agree(r.source, r.target, "INSERT INTO t ("+column+") VALUES (-1)", "INSERT INTO t ("+column+") VALUES (0)")
			}
		})
	}
}
