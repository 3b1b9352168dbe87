package dbcopy

import "testing"

// Without a primary key, the binlog identifies rows by the first unique index, whatever its name.
func TestCopyHasTheKeyThatTheBinlogUses(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, postgres)
	source.run("CREATE TABLE t (a int NOT NULL, b int NOT NULL, UNIQUE KEY z (a, b), UNIQUE KEY y (a))", "INSERT INTO t VALUES (1, 1), (2, 1)")
	c.Run()
	says(t, c.Do("finish"), 0, "2 rows in 1 table")
	target.has("SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 't'::regclass AND contype = 'p'", "PRIMARY KEY (a, b)")
}

// Since PostgreSQL 18, a column can be NOT NULL and still have nulls. Its unique index is then not a key.
func TestColumnWithOldNullsIsNotTheKey(t *testing.T) {
	t.Parallel()
	source, _, c := pair(t, postgres, postgres)
	source.run("CREATE TABLE t (n int UNIQUE, z int NOT NULL UNIQUE)", "ALTER TABLE t REPLICA IDENTITY FULL", "INSERT INTO t VALUES (NULL, 1), (NULL, 2)",
		`DO $$ BEGIN IF current_setting('server_version_num')::int >= 180000 THEN EXECUTE 'ALTER TABLE t ADD NOT NULL n NOT VALID'; END IF; END $$`)
	c.Run()
	says(t, c.Do("finish"), 0, "2 rows in 1 table")
}

// The table has more rows than one page of the verification.
func TestVerifyOfAKeyWithACompositeType(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	for _, db := range []database{source, target} {
		db.run("CREATE TYPE pair AS (a int, b int)", "CREATE TABLE t (k pair PRIMARY KEY)", "INSERT INTO t SELECT (n, n)::pair FROM generate_series(1, 25000) n")
	}
	says(t, copyOf(t, source, target).Do("verify"), 0)
}
