package databases

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
)

func TestSourceReportsValuesThatChange(t *testing.T) {
	t.Parallel()
	for kind, timestamp := range map[string]string{"postgresql": "timestamp", "mariadb": "datetime(6)"} {
		db := open(t, kind)
		db.run("CREATE TABLE t (id int NOT NULL, taken "+timestamp+" NOT NULL, amount decimal(20,2), PRIMARY KEY (id, taken))",
			"INSERT INTO t VALUES (1, '2026-11-01 01:30:00.001', 0.1)")
		p := db.poller("mode=incrementing", "incrementing.column.name=id", "numeric.mapping=best_fit", "db.timezone=America/New_York")
		p.want(false, "1")
		p.wantNote("")
		db.run("INSERT INTO t VALUES (2, '2026-03-08 02:30:00', 9007199254740993)")
		p.want(false, "2")
		if want := map[string]string{"amount": "9007199254740993.00", "taken": "2026-03-08 02:30:00"}; !maps.Equal(p.exact, want) {
			t.Errorf("the exact values are %v", p.exact)
		}
		p.wantNote("db.timezone skip, which is sent as another. It is in the key")
	}
}

func TestSourceReportsInvisibleColumns(t *testing.T) {
	t.Parallel()
	db := open(t, "mariadb")
	db.run("CREATE TABLE t (id int PRIMARY KEY, secret int INVISIBLE)")
	db.poller("mode=bulk").wantNote("Column secret of t is invisible")
}

// wantError polls until the task fails or its configuration is refused, and expects no row before that.
func (p *poller) wantError(part string) {
	p.db.t.Helper()
	for {
		rows, _, err := p.batch(30 * time.Second)
		if len(rows) > 0 || err != nil && !strings.Contains(err.Error(), part) {
			p.db.t.Fatalf("got %q and %v, want an error with %q", rows, err, part)
		}
		if err != nil {
			p.stop()
			return
		}
	}
}

func TestReloadBetweenTwoPolls(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		serial, truncate, rewrite := "serial", "TRUNCATE t RESTART IDENTITY", "VACUUM FULL t"
		widen := "ALTER TABLE t ALTER n TYPE numeric(9, 3)"
		if db.kind == "mariadb" {
			serial, truncate, rewrite, widen = "int AUTO_INCREMENT", "TRUNCATE t", "ALTER TABLE t FORCE", "ALTER TABLE t MODIFY n numeric(9, 3)"
		}
		db.run("CREATE TABLE t (id "+serial+" PRIMARY KEY, n numeric(5, 1))", "INSERT INTO t (n) VALUES (1), (2)")
		p := db.poller("mode=incrementing", "transaction.fence=false")
		p.want(true, "1", "2")
		for _, harmless := range []string{"SELECT 1", rewrite, "UPDATE t SET n = n + 1"} { // within one table.poll.interval.ms
			db.run(harmless)
			p.idle()
		}
		for _, harmless := range []string{"UPDATE t SET n = n + 1", rewrite, "UPDATE t SET n = n + 1", widen} {
			db.run(harmless)
			p.idle()
			p.stop()
		}
		db.run(truncate, "INSERT INTO t (n) VALUES (7), (8), (9)")
		p.wantError("reuses numbers")
		p.wantError("reuses numbers")
		p.set("missed.rows.action=resend").want(false, "1", "2", "3")
		db.run(truncate, "INSERT INTO t (n) VALUES (0), (0), (0), (0)")
		p.want(false, "1", "2", "3", "4")
		p.stop()
		p.idle()
	})
}

func TestReloadThatKeepsTheTimes(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		const load = "INSERT INTO t VALUES (1, %d, '2026-01-01 10:00:00'), (2, %[1]d, '2026-01-02 10:00:00')"
		db.run("CREATE TABLE t (id int PRIMARY KEY, n int, at timestamp NOT NULL)", fmt.Sprintf(load, 1))
		p := db.poller("mode=timestamp", "transaction.fence=false")
		p.want(true, "1", "2")
		p.stop()
		db.run("TRUNCATE t", fmt.Sprintf(load, 1))
		p.idle()
		p.stop()
		db.run("TRUNCATE t", fmt.Sprintf(load, 2))
		p.wantError("other rows with times up to its offset")
		p.set("missed.rows.action=resend").want(false, "1", "2")
	})
}

func TestServerOutsideUTCNeedsTheZoneOfItsRows(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("ALTER DATABASE "+db.name+" SET timezone = 'Europe/London'",
		"CREATE TABLE t (id serial, at timestamp NOT NULL, zoned timestamptz NOT NULL)", "INSERT INTO t (at, zoned) VALUES ('2020-01-01', '2020-01-01')")
	db.poller("mode=timestamp", "db.timezone=").wantError("db.timezone: ")
	for _, right := range [][]string{{"mode=timestamp", "db.timezone=UTC"}, {"mode=timestamp", "timestamp.column.name=zoned"}, {"mode=incrementing"}} {
		db.poller("db.timezone=", "transaction.fence=false").set(right...).want(false, "1")
	}
}
