package databases

import (
	"fmt"
	"strings"
	"testing"
)

// errorCase defines a table t in which some value of column n fails the record or stops the task.
type errorCase struct {
	name  string
	setup []string
	bad   string // a value of n that causes the error; 1 and 3 do not
	fix   string // the statement that repairs a system error
}

func postgresErrors() []errorCase {
	const table = "CREATE TABLE t (n int)"
	function := func(body string) string {
		return "CREATE OR REPLACE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ " +
			"BEGIN IF new.n = 2 THEN " + body + "; END IF; RETURN new; END $$"
	}
	before := func(body string) []string {
		return []string{table, function(body), "CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()"}
	}
	atCommit := func(body string) []string {
		return []string{
			table, function(body), "CREATE CONSTRAINT TRIGGER f AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION f()",
		}
	}
	const drop = "DROP TRIGGER f ON t"
	return []errorCase{
		{"deferred key", []string{
			"CREATE TABLE p (n int PRIMARY KEY)", "INSERT INTO p VALUES (1), (3)", "CREATE TABLE t (n int REFERENCES p INITIALLY DEFERRED)",
		}, "2", ""},
		{"deferred unique", []string{"CREATE TABLE t (n int UNIQUE INITIALLY DEFERRED)"}, "1", ""},
		{"raise", before("RAISE 'no'"), "2", ""},
		{"raise with a code", before("RAISE insufficient_privilege"), "2", ""},
		{"assert", before("ASSERT false"), "2", ""},
		{"raise at the commit", atCommit("RAISE SQLSTATE 'U0001'"), "2", ""},
		{"row security", []string{table, "ALTER TABLE t ENABLE ROW LEVEL SECURITY", "CREATE POLICY odd ON t WITH CHECK (n <> 2)"}, "2", ""},
		{"no partition", []string{table + " PARTITION BY LIST (n)", "CREATE TABLE p PARTITION OF t FOR VALUES IN (1, 3)"}, "2", ""},
		{"check option", []string{"CREATE TABLE p (n int)", "CREATE VIEW t AS SELECT * FROM p WHERE n <> 2 WITH CHECK OPTION"}, "2", ""},
		{"large index entry", []string{"CREATE TABLE t (n text PRIMARY KEY)"}, `"` + incompressible(9000) + `"`, ""},
		{"deadlock", before("RAISE deadlock_detected"), "2", drop},
		{"lock timeout", before("RAISE lock_not_available"), "2", drop},
		{"read-only", before("SET transaction_read_only = on; INSERT INTO t VALUES (0)"), "2", drop},
		{"disk full at the commit", atCommit("RAISE disk_full"), "2", drop},
		{"missing table in a trigger", before("INSERT INTO gone VALUES (new.n)"), "2", drop},
		{"missing privilege in a trigger", before("PERFORM FROM pg_authid WHERE oid = new.n"), "2", drop},
		{"end of a sequence", append(before("PERFORM nextval('s'), nextval('s'), nextval('s')"), "CREATE SEQUENCE s MAXVALUE 2"), "2", drop},
	}
}

func mariadbErrors() []errorCase {
	const table = "CREATE TABLE t (n int)"
	before := func(body string) []string {
		return []string{table, "CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW IF new.n = 2 THEN " + body + "; END IF"}
	}
	var wide []string
	for i := range 12 {
		wide = append(wide, fmt.Sprintf("c%d text AS (n) STORED", i))
	}
	return []errorCase{
		{"signal", before("SIGNAL SQLSTATE '45000'"), "2", ""},
		{"signal with a state", before("SIGNAL SQLSTATE 'U0001'"), "2", ""},
		{"signal with a number", before("SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 30001"), "2", ""},
		{"no partition", []string{table + " PARTITION BY LIST (n) (PARTITION p VALUES IN (1, 3))"}, "2", ""},
		{"check option", []string{"CREATE TABLE p (n int)", "CREATE VIEW t AS SELECT * FROM p WHERE n <> 2 WITH CHECK OPTION"}, "2", ""},
		{"large row", []string{
			"SET innodb_strict_mode = off", "CREATE TABLE t (n text, " + strings.Join(wide, ", ") + ") ROW_FORMAT=COMPACT",
		}, `"` + incompressible(2000) + `"`, ""},
		{"deadlock", before("SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213"), "2", "DROP TRIGGER f"},
		{"lock timeout", before("SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205"), "2", "DROP TRIGGER f"},
		{"table full", before("SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1114"), "2", "DROP TRIGGER f"},
		{"missing table in a trigger", before("INSERT INTO gone VALUES (1)"), "2", "DROP TRIGGER f"},
	}
}

func sqliteErrors() []errorCase {
	before := func(body string) []string {
		return []string{"CREATE TABLE t (n int)", "CREATE TRIGGER f BEFORE INSERT ON t WHEN new.n = 2 BEGIN " + body + "; END"}
	}
	return []errorCase{
		{"deferred key", []string{
			"CREATE TABLE p (n int PRIMARY KEY)", "INSERT INTO p VALUES (1), (3)", "CREATE TABLE t (n int REFERENCES p DEFERRABLE INITIALLY DEFERRED)",
		}, "2", ""},
		{"abort", before("SELECT RAISE(ABORT, 'no')"), "2", ""},
		{"rollback", before("SELECT RAISE(ROLLBACK, 'no')"), "2", ""},
		{"strict", []string{"CREATE TABLE t (n int) STRICT"}, `"many"`, ""},
		{"function", []string{"CREATE TABLE t (n text CHECK (json(n) <> ''))"}, `"{"`, ""},
		{"missing table in a trigger", before("INSERT INTO gone VALUES (1)"), "2", "DROP TRIGGER f"},
	}
}

func incompressible(size int) string {
	var text strings.Builder
	for n := uint64(1); text.Len() < size; n = n*6364136223846793005 + 1442695040888963407 {
		fmt.Fprintf(&text, "%x", n>>16)
	}
	return text.String()
}

// TestRecordErrorsAndSystemErrors writes a record that causes an error between two valid ones.
func TestRecordErrorsAndSystemErrors(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		config := map[string]string{}
		if db.kind == "postgresql" { // row security and privileges do not apply to the administrator
			db.run("CREATE USER "+db.name, "GRANT ALL ON SCHEMA public TO "+db.name, "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO "+db.name,
				"ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO "+db.name)
			config["connection.url"] = strings.Replace(db.url, "user="+db.server.Admin, "user="+db.name, 1)
		}
		s := db.sink(config)
		for _, c := range map[string][]errorCase{"postgresql": postgresErrors(), "mariadb": mariadbErrors(), "sqlite": sqliteErrors()}[db.kind] {
			t.Log(c.name)
			db.run(c.setup...)
			bad, want := `{"n": `+c.bad+`}`, []string{"n=1", "n=3"}
			if c.fix != "" {
				s.wantSystemError(bad, "")
				db.run(c.fix)
				want = []string{"n=1", "n=2", "n=3"}
			}
			s.deliver(plainJSON(t, `{"n": 1}`, bad, `{"n": 3}`)...)
			equal(t, db.rows("SELECT n FROM t ORDER BY n"), want...)
			if c.name == "check option" {
				db.run("DROP VIEW t")
			}
			db.run("DROP TABLE IF EXISTS t", "DROP TABLE IF EXISTS p")
		}
	})
}

// TestTextThatOnlyTheServerParses uses types whose invalid input has the same error code as a SQL syntax error.
func TestTextThatOnlyTheServerParses(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (words tsvector, path jsonpath, prices numeric(9,2)[], id uuid)")
	s := db.sink(nil)
	s.wantRecordError(`{"words": "'open"}`, "tsvector")
	s.wantRecordError(`{"path": "$.["}`, "jsonpath")
	s.wantRecordError(`{"id": "none"}`, "uuid")
	s.wantRecordError(`{"prices": "{1.005}"}`, "would round")
	s.mustWriteJSON(`{"words": "a b", "prices": "[0:1]={ 1.5 , null}"}`)
	equal(t, db.rows("SELECT words, prices FROM t"), "words='a' 'b' prices=[0:1]={1.50,NULL}")
}

// TestDeferredKeyWithinOneRecord uses a trigger that relies on a constraint being checked only at commit.
func TestDeferredKeyWithinOneRecord(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE p (n int PRIMARY KEY)", "CREATE TABLE c (n int REFERENCES p INITIALLY DEFERRED)", "CREATE TABLE t (n int)",
		`CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO c VALUES (new.n); INSERT INTO p VALUES (new.n); RETURN new; END $$`,
		"CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()")
	db.sink(nil).deliver(plainJSON(t, `{"n": 1}`, `{"n": 2}`)...)
	equal(t, db.rows("SELECT n FROM c ORDER BY n"), "n=1", "n=2")
}

// TestValueLargerThanAPacket changes a setting of the whole server, so it is not parallel.
func TestValueLargerThanAPacket(t *testing.T) {
	db := open(t, "mariadb")
	db.run("CREATE TABLE t (a longtext, b longtext)")
	restore := "SET GLOBAL max_allowed_packet = " + strings.TrimPrefix(db.rows("SELECT @@global.max_allowed_packet AS n")[0], "n=")
	defer db.run(restore)
	db.run("SET GLOBAL max_allowed_packet = 65536")
	s, fits, large := db.sink(nil), strings.Repeat("x", 65536), `{"a": "`+strings.Repeat("x", 65537)+`"}`
	s.wantRecordError(large, "raise max_allowed_packet")
	row := `{"a": "` + fits + `", "b": "` + fits + `"}`
	s.mustWriteJSON(row, row, row)
	db.run(restore)
	db.sink(nil).deliver(plainJSON(t, large)...)
	equal(t, db.rows("SELECT count(*) AS n, max(length(a)) AS most FROM t"), "n=4 most=65537")
}

func TestSinkWarnsOfHiddenRows(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE USER "+db.name, "CREATE TABLE t (id int, n int)", "GRANT ALL ON t TO "+db.name, "ALTER TABLE t ENABLE ROW LEVEL SECURITY")
	url := strings.Replace(db.url, "user="+db.server.Admin, "user="+db.name, 1)
	s, log := db.loggingSink(upserts("insert.mode", "update", "exactly.once", "false", "connection.url", url))
	s.deliver(plainJSON(t, `{"id": 1, "n": 1}`)...)
	if !strings.Contains(log.String(), "rows that a policy hides") {
		t.Errorf("the log has no warning:\n%s", log)
	}
}

// TestUpsertNeedsAKey follows the advice for tables in which an upsert cannot find its row.
func TestUpsertNeedsAKey(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, []string{"postgresql", "sqlite"}, func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (id int)")
		s := db.sink(upserts())
		s.wantSystemError(`{"id": 1}`, "unique index")
		if db.kind == "postgresql" {
			db.run("ALTER TABLE t ADD CONSTRAINT k UNIQUE (id) DEFERRABLE")
			s.wantSystemError(`{"id": 1}`, "without DEFERRABLE")
			db.run("ALTER TABLE t DROP CONSTRAINT k")
		}
		db.run("CREATE UNIQUE INDEX k ON t (id)")
		s.mustWriteJSON(`{"id": 1}`, `{"id": 1}`)
		equal(t, db.rows("SELECT * FROM t"), "id=1")
	})
}
