package databases

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// The server compares these values as equal although it prints them differently, so no offset may fall between them.
func TestEqualValuesAreNotSplitByAnOffset(t *testing.T) {
	t.Parallel()
	my := open(t, "mariadb")
	my.run("CREATE TABLE t (id INT PRIMARY KEY, changed DATETIME(3), at DATETIME NOT NULL)",
		"INSERT INTO t VALUES (1, NULL, '2020-01-01'), (2, '2020-01-01', '2019-01-01'), (3, NULL, '2020-01-01'), (4, NULL, '2020-01-02')")
	my.poller("mode=timestamp", "timestamp.column.name=changed,at", "batch.max.rows=1", "transaction.fence=false").
		want(true, "1", "2", "3", "4")

	pg := open(t, "postgresql")
	pg.run("CREATE TABLE t (name text, n numeric NOT NULL)", "INSERT INTO t VALUES ('a', 1), ('a', 1.0), ('b', 2)")
	pg.poller("mode=incrementing", "incrementing.column.name=n", "batch.max.rows=1").want(true, "a", "a", "b")
}

// A source reads the catalog while its statement holds a lock on the table. If the catalog read waited for an ALTER
// TABLE, which waits for the statement, they would deadlock.
func TestCatalogIsReadWithoutLockingTheTable(t *testing.T) {
	testkit.Soak(t, "it takes about a second")
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (code text DEFAULT 'a', id serial PRIMARY KEY)",
		// The statement continues only once the ALTER is waiting, and returns more rows than the sockets can buffer.
		`CREATE FUNCTION await_alter() RETURNS bool LANGUAGE plpgsql STABLE AS $$ BEGIN
			WHILE NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND relation = 'v'::regclass) LOOP PERFORM pg_sleep(0.01); END LOOP;
			RETURN true; END $$`,
		"CREATE VIEW v AS SELECT n, repeat('x', 100000) AS filler FROM generate_series(1, 1000) n WHERE (SELECT await_alter())",
		"ALTER VIEW v ALTER n SET DEFAULT 1", "INSERT INTO t DEFAULT VALUES")
	db.poller("mode=incrementing", "table.whitelist=t").want(false, "a") // the source detects the serial column

	ctx, cancel := context.WithCancel(t.Context())
	altered := make(chan error, 1)
	go func() {
		_, err := db.ExecContext(ctx, `DO $$ BEGIN
			WHILE NOT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()) LOOP
				PERFORM pg_sleep(0.01), pg_stat_clear_snapshot(); END LOOP;
			ALTER VIEW v ALTER n SET DEFAULT 2; END $$`)
		altered <- err
	}()
	p := db.poller("mode=bulk", "table.whitelist=v", "table.types=VIEW", "batch.max.rows=1")
	_, _, err := p.batch(20 * time.Second)
	if p.stop(); err != nil {
		t.Error(err)
		cancel()
	}
	if err := <-altered; err != nil {
		t.Error(err)
	}
	cancel()
}

func TestKeyWithNullsIsNotUsed(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (name text, id int UNIQUE, at timestamp NOT NULL DEFAULT '2020-01-01')",
		"INSERT INTO t VALUES ('a', 1), ('a', 2), ('a', NULL)", "INSERT INTO t VALUES ('b', 3, '2020-01-02')",
		`DO $$ BEGIN IF current_setting('server_version_num')::int >= 180000 THEN
			EXECUTE 'ALTER TABLE t ADD NOT NULL id NOT VALID'; END IF; END $$`)
	db.poller("mode=timestamp", "batch.max.rows=1").want(true, "a", "a", "a", "b")
	if _, _, err := db.poller("mode=incrementing", "incrementing.column.name=id").batch(time.Minute); err == nil ||
		!strings.Contains(err.Error(), "allows null") {
		t.Errorf("a nullable incrementing column was not rejected: %v", err)
	}
}

func TestColumnsThatMaySkipRowsAreReported(t *testing.T) {
	testkit.Soak(t, "it takes more than a second")
	t.Parallel()
	pg := open(t, "postgresql")
	pg.run("CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY (CACHE 20))")
	p := pg.poller("mode=incrementing", "table.poll.interval.ms=1")
	p.wantNote("CACHE 1")
	pg.run("ALTER SEQUENCE t_id_seq CACHE 1")
	p.wantNote("")

	my := open(t, "mariadb")
	my.run("CREATE TABLE t (id INT PRIMARY KEY, at BIGINT NOT NULL)", "INSERT INTO t VALUES (1, 1600000000)")
	my.poller("mode=timestamp", "transaction.fence=false").wantNote("FROM_UNIXTIME")
	my.poller("mode=timestamp", "transaction.fence=false", "query=SELECT * FROM (SELECT id, FROM_UNIXTIME(at) AS at FROM t) AS q").
		want(false, "1")
}

func TestOnlyPlainSequenceColumnsAreIncrementing(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"serial", "bigserial", "smallserial", "whole DEFAULT nextval('s')", "numeric(10,0) DEFAULT nextval('s')"} {
		db := open(t, "postgresql")
		db.run("CREATE SEQUENCE s", "CREATE SEQUENCE other", "CREATE DOMAIN whole AS int",
			"CREATE TABLE t (scrambled bigint NOT NULL DEFAULT int8um(nextval('other')), id "+kind+" NOT NULL)",
			"INSERT INTO t DEFAULT VALUES", "INSERT INTO t DEFAULT VALUES")
		db.poller("mode=incrementing", "transaction.fence=false").want(false, "-1", "-2") // in id order
	}
}
