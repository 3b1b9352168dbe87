package databases

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

func TestQueriesGiveEachRowOnce(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		queries := []string{
			"SELECT id, at FROM a WHERE id = 1 UNION ALL SELECT id, at FROM a WHERE id > 1; -- both",
			"SELECT row_number() OVER (ORDER BY id) AS n, id, at FROM a",
			"SELECT id AS n, id * 10 AS id, at FROM a",
			"SELECT id, at FROM a WHERE id = 1 OR '?' <> '??' ORDER BY id DESC",
			"WITH c AS (SELECT * FROM a) SELECT id, max(at) AS at FROM c GROUP BY id HAVING count(*) = 1",
		}
		if db.kind == "postgresql" {
			queries = append(queries, `SELECT id, at FROM a WHERE '{"??": 1}'::jsonb ?? '??'`)
		}
		db.run("CREATE TABLE a (id int PRIMARY KEY, at timestamp NOT NULL)")
		var all []*poller
		for i, query := range queries {
			for j, mode := range []string{"timestamp", "incrementing", "timestamp+incrementing"} {
				if testkit.Full() || i%3 == j {
					all = append(all, db.poller("mode="+mode, "query="+query, "incrementing.column.name=id", "transaction.fence=false"))
				}
			}
		}
		for id := 1; id <= 3; id++ {
			db.run(fmt.Sprintf("INSERT INTO a VALUES (%d, '2020-01-0%[1]d 00:00:00')", id))
			for _, p := range all {
				if p.want(false, fmt.Sprint(id)); id == 3 || testkit.Full() {
					p.stop()
				}
			}
		}
		p := db.poller("mode=incrementing", "query=SELECT * FROM (SELECT * FROM a ORDER BY id LIMIT 1) q", "incrementing.column.name=id")
		p.want(false, "1")
		p.wantNote("move the limit to query.suffix")
	})
}

// The query is filtered by one table's time and returns the other's.
func TestRowsOutsideTheRangeAreRefused(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE o AS SELECT '2020-01-02'::timestamp AS at", "CREATE TABLE i AS SELECT 1 AS id, '2020-01-01'::timestamp AS at")
	p := db.poller("mode=timestamp", "query=SELECT i.* FROM o, i", "timestamp.column.name=o.at", "transaction.fence=false")
	p.want(false, "1")
	for range 2 { // it would be repeated; it would move the offset past new rows
		if _, _, err := p.batch(30 * time.Second); err == nil || !strings.Contains(err.Error(), "outside the range") {
			t.Error(err)
		}
		db.run("UPDATE i SET at = '2999-01-01'")
	}
}

func TestTimeColumnsWithAndWithoutAZone(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (id int PRIMARY KEY, zoned timestamptz, at timestamp)",
		`INSERT INTO t VALUES (1, '2020-11-01 05:45Z', NULL), (2, NULL, '2020-11-01 01:30'), (3, '2020-11-01 06:45Z', NULL),
			(4, NULL, '2020-11-01 02:00')`)
	for columns, from := range map[string]string{"zoned,at": "table.whitelist=t", "t.at,t.zoned": "query=SELECT * FROM t"} {
		db.poller("mode=timestamp", from, "timestamp.column.name="+columns, "db.timezone=America/New_York", "batch.max.rows=1",
			"validate.non.null=false", "transaction.fence=false").want(true, "1", "2", "3", "4")
	}

	my := open(t, "mariadb")
	my.run("CREATE TABLE t (id int PRIMARY KEY, zoned timestamp NULL, at datetime NOT NULL)",
		"INSERT INTO t VALUES (1, NULL, '2020-01-01 12:00'), (2, '2020-01-01 10:00', '2019-01-01')")
	p := my.poller("mode=timestamp", "timestamp.column.name=zoned,at", "db.timezone=Etc/GMT-14", "batch.max.rows=1",
		"transaction.fence=false")
	if _, _, err := p.batch(30 * time.Second); err == nil || !strings.Contains(err.Error(), "time zone tables") {
		t.Error(err)
	}
	my.run("INSERT INTO mysql.time_zone VALUES (9999, 'N')", "INSERT INTO mysql.time_zone_name VALUES ('Etc/GMT-14', 9999)",
		"INSERT INTO mysql.time_zone_transition_type VALUES (9999, 0, 14 * 3600, 0, '+14')")
	p.want(true, "1", "2")
}

func TestADayIsSentOnceItIsOver(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		now := time.Now().UTC()
		offset := now.Hour() - 12 // a zone in which it is noon
		now = now.Add(time.Duration(-offset) * time.Hour)
		db.run("CREATE TABLE t (ago int PRIMARY KEY, at date NOT NULL)",
			fmt.Sprintf("INSERT INTO t VALUES (0, '%s'), (1, '%s')", now.Format(time.DateOnly), now.AddDate(0, 0, -1).Format(time.DateOnly)))
		db.poller("mode=timestamp", fmt.Sprintf("db.timezone=Etc/GMT%+d", offset), "transaction.fence=false").want(false, "1")
	})
}

// firstNote returns the status note of a new task.
func (d *database) firstNote(pairs ...string) string {
	d.t.Helper()
	p := d.poller("mode=incrementing", "incrementing.column.name=id", "validate.non.null=false", "timestamp.delay.interval.ms=0",
		"table.types=TABLE,VIEW,MATERIALIZED VIEW,FOREIGN TABLE").set(pairs...)
	defer p.stop()
	if _, _, err := p.batch(0); p.source == nil {
		d.t.Fatal(pairs, err)
	}
	return p.note
}

func TestOriginsWithoutTheGuaranteeAreReported(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE SEQUENCE shared CACHE 5", "CREATE TABLE cached (id int DEFAULT nextval('shared'))",
		"CREATE VIEW v AS SELECT * FROM cached",
		"CREATE TABLE plain (id serial, other int DEFAULT nextval('shared'))", "CREATE MATERIALIZED VIEW m AS SELECT id FROM plain",
		"CREATE EXTENSION file_fdw", "CREATE SERVER files FOREIGN DATA WRAPPER file_fdw",
		"CREATE TABLE parts (id int) PARTITION BY RANGE (id)",
		"CREATE FOREIGN TABLE f PARTITION OF parts DEFAULT SERVER files OPTIONS (filename '/dev/null')",
		"CREATE TABLE copied (id int)", "CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p WITH (connect = false, slot_name = NONE)",
		"INSERT INTO pg_subscription_rel SELECT s.oid, 'copied'::regclass, 'r' FROM pg_subscription s, pg_database d "+
			"WHERE d.oid = subdbid AND datname = current_database()",
		"CREATE SCHEMA other", "CREATE TABLE twin (id int)", "CREATE TABLE other.twin (id int)")
	for settings, want := range map[string]string{
		"table.whitelist=plain": "", "table.whitelist=cached": "sequence shared", "table.whitelist=v": "sequence shared",
		"query=SELECT * FROM v": "sequence shared", "table.whitelist=m": "materialized view m", "table.whitelist=parts": "(table f)",
		"query=SELECT * FROM copied": "(table copied)", "table.whitelist=copied|timestamp.delay.interval.ms=1": "",
		"table.whitelist=m|mode=bulk": "", "table.whitelist=twin": "other.twin and public.twin share a topic",
	} {
		if got := db.firstNote(strings.Split(settings, "|")...); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", settings, got, want)
		}
	}
}

func TestFederatedTablesAreReported(t *testing.T) {
	t.Parallel()
	db := open(t, "mariadb")
	if db.isMySQL() {
		t.Skip("MySQL enables the engine only at its start")
	}
	db.run("INSTALL SONAME 'ha_federatedx'", "CREATE SEQUENCE s CACHE 100", "CREATE TABLE t (id int PRIMARY KEY DEFAULT nextval(s))",
		fmt.Sprintf("CREATE TABLE f (id int PRIMARY KEY) ENGINE=FEDERATED CONNECTION='mysql://%s@127.0.0.1:%s/%s/t'",
			db.server.Admin, db.server.Port, db.name),
		"CREATE VIEW v AS SELECT * FROM f", "CREATE VIEW w AS SELECT * FROM v")
	for from, want := range map[string]bool{"table.whitelist=t": false, "table.whitelist=f": true, "query=SELECT * FROM w": true} {
		if got := db.firstNote(from); strings.Contains(got, "another server") != want {
			t.Errorf("%s: %q", from, got)
		}
	}
	// A sequence needs no note, since sessions share its cache.
	equal(t, append(db.rows("SELECT nextval(s) AS n"), db.connectTo(db.server, db.name).rows("SELECT nextval(s) AS n")...), "n=1", "n=2")
}

func TestFloatsInTextAreExact(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("ALTER DATABASE "+db.name+" SET extra_float_digits = 0", "CREATE TABLE t AS SELECT '{0.30000000000000004}'::float8[] AS f")
	equal(t, db.readRows("t", 1), "Struct{f={0.30000000000000004}}")
}
