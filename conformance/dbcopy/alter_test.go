package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// MariaDB leaves a table out of a list while ALTER TABLE replaces its files.
func TestTableKeepsItsKeyWhileItIsAltered(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, nil)
	r.source.run("CREATE TABLE t (id int PRIMARY KEY)")
	source, altered := r.open(r.sourceURL, sqldb.Read), make(chan error, 1)
	source.Expect("t")
	go func() {
		var err error
		for i := 0; i < 200 && err == nil; i++ {
			_, err = r.source.ExecContext(t.Context(), "ALTER TABLE t FORCE, ALGORITHM = COPY")
		}
		altered <- err
	}()
	for len(altered) == 0 {
		catalog, err := source.Catalog(t.Context())
		r.must(err)
		if len(catalog.Tables) != 1 || catalog.Tables[0].Key() == nil {
			t.Fatalf("got the tables %+v", catalog.Tables)
		}
	}
	r.must(<-altered)
}

func TestTableIsGoneOnlyIfItsNameIsUnknown(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, nil)
	r.source.run("CREATE TABLE a (id int)", "CREATE TABLE b (id int)")
	source := r.open(r.sourceURL, sqldb.Read)
	finds := func(want string) {
		t.Helper()
		rows, err := source.ListTables(t.Context(), "SHOW FULL TABLES LIKE 'a'") // hides the others
		r.must(err)
		var got string
		for _, row := range rows {
			got += row[0]
		}
		if got != want {
			t.Errorf("got the tables %s, want %s", got, want)
		}
	}
	finds("ab")
	r.source.run("CREATE TABLE c (id int)")
	for _, name := range []string{"c", "A", "never", "😀"} {
		source.Expect(name)
	}
	finds("abc")
	r.source.run("DROP TABLE b")
	finds("ac")
}

// The sink fails on the text, so it never gets to the row with which it would add the column.
func TestSQLiteFollowsANewTypeBeforeANewColumn(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, nil)
	r.source.run("CREATE TABLE t (id int PRIMARY KEY, code int)")
	r.converge(ddl.Current)
	r.target.run("INSERT INTO t VALUES (1, 7)")
	r.source.run("ALTER TABLE t MODIFY code varchar(9), ADD note text")
	r.converge(ddl.Loaded)
	r.target.run("INSERT INTO t VALUES (2, '007')")
	r.converge(ddl.Current)
	r.target.has("SELECT code FROM t WHERE note IS NULL ORDER BY id", "7,007")
}

func TestTwoMigrationsWhileStoppedSetNoTableAside(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, nil)
	source.run("CREATE TABLE t (id int PRIMARY KEY, code int)", "INSERT INTO t VALUES (1, 7)")
	run := c.Run()
	says(t, c.Do("verify"), 0)
	run.Stop()
	source.run("ALTER TABLE t MODIFY code varchar(9)", "INSERT INTO t VALUES (2, '007')", "ALTER TABLE t ADD n int DEFAULT 3")
	run = c.Run()
	target.await("SELECT code FROM t WHERE id = 2", "007")
	if says(t, c.Do("finish"), 0); run.Printed("set aside") > 0 {
		t.Error("the table was set aside")
	}
	target.has("SELECT sum(n) FROM t", "6")
}
