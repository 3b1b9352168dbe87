package dbcopy

import (
	"fmt"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

func TestRequiredEnumOfMySQLDefaultsToItsFirstValue(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]*rig.Server{"postgres": postgres, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newTranslator(t, mysql, to)
			r.source.run("CREATE TABLE t (id int PRIMARY KEY, state enum('new', 'paid') NOT NULL, named enum('a', 'b') NOT NULL DEFAULT 'b', optional enum('a', 'b'))")
			r.lacks()
			agree(r.source, r.target, "INSERT INTO t (id) VALUES (1)", "SELECT state FROM t", "SELECT named FROM t", "SELECT optional FROM t")
		})
	}
}

// MySQL cuts the current time, and PostgreSQL rounds it, also into the future.
func TestCurrentTimeOfMySQLIsCutInPostgres(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, postgres)
	r.source.run("CREATE TABLE jobs (id int PRIMARY KEY, n int, due timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP, fine timestamp(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3), "+
		"changed timestamp(3) NULL ON UPDATE CURRENT_TIMESTAMP(3))", "CREATE TABLE stamps (at timestamp NULL DEFAULT CURRENT_TIMESTAMP)")
	r.lacks()
	for id := range 40 { // each has an even chance to be rounded up
		agree(r.source, r.target, "BEGIN", fmt.Sprintf("INSERT INTO jobs (id) VALUES (%d)", id), "UPDATE jobs SET n = id",
			"SELECT count(*) FROM jobs WHERE due <= CURRENT_TIMESTAMP(6) AND fine <= CURRENT_TIMESTAMP(6) AND changed <= CURRENT_TIMESTAMP(6)", "ROLLBACK")
	}
	r.source.run("ALTER TABLE stamps MODIFY at timestamp NULL")
	r.lacks()
	agree(r.source, r.target, "INSERT INTO stamps VALUES (DEFAULT)", "SELECT at FROM stamps")
}

// otherZone is listed for a column with the local time, and for an instant in a DATETIME: the servers are in New York and at -05:00, and SQLite has UTC.
const otherZone = "time zone of db"

func TestLocalTimeNeedsTheZoneOfTheSource(t *testing.T) {
	t.Parallel()
	eachOtherPair(t, func(t *testing.T, from, to *rig.Server) {
		r := newTranslator(t, from, to)
		r.source.run("CREATE TABLE instants (id int PRIMARY KEY, " + r.source.either(
			"at timestamptz DEFAULT now(), utc timestamp DEFAULT (now() AT TIME ZONE 'utc'), plain date)",
			"at timestamp NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP, utc datetime DEFAULT (utc_timestamp()), plain date)"))
		if to == mysql { // see TestInstantsInMySQLNeedSessionsInUTC
			r.source.run("ALTER TABLE instants DROP at")
		}
		r.lacks()
		for _, column := range []string{
			"date DEFAULT (CURRENT_DATE)", r.source.either("time DEFAULT LOCALTIME", "datetime ON UPDATE CURRENT_TIMESTAMP"),
			r.source.either("timestamp", "datetime") + " DEFAULT CURRENT_TIMESTAMP",
		} {
			r.source.run("DROP TABLE IF EXISTS t", "CREATE TABLE t (id int PRIMARY KEY, at "+column+")")
			r.takeBack()
			r.target.run("DROP TABLE IF EXISTS t")
			r.lacks(otherZone)
		}
		switch {
		case r.source.IsPostgres():
			r.source.run("ALTER DATABASE " + r.source.name() + " SET timezone = " + map[bool]string{false: "'Etc/GMT+5'", true: "UTC"}[to == nil])
		case to != nil:
			r.target.run("ALTER DATABASE " + r.target.name() + " SET timezone = 'Etc/GMT+5'")
			r.ledger.DB.Close(t.Context()) // its next statement begins a session
		default:
			return
		}
		r.lacks()
	})
}

func TestInstantsInMySQLNeedSessionsInUTC(t *testing.T) {
	t.Parallel()
	inUTC := rig.BinlogServer("--default-time-zone=+00:00")
	t.Cleanup(func() { _ = inUTC.Stop() })
	for to, fromUTC := range map[*rig.Server][]string{mysql: {otherZone}, inUTC: nil} {
		r := newTranslator(t, postgres, to)
		r.source.run("CREATE TABLE t (id int PRIMARY KEY, at timestamptz)")
		r.lacks(otherZone)
		r.source.run("ALTER DATABASE " + r.source.name() + " SET timezone = UTC")
		r.lacks(fromUTC...)
	}
}

// A DATETIME and a timestamp are both without a zone, so no session converts them.
func TestDatetimeOfMySQLNeedsNoZone(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, postgres)
	r.source.run("CREATE TABLE t (id int PRIMARY KEY, at datetime)")
	r.lacks()
	agree(r.source, r.target, "INSERT INTO t VALUES (1, '2026-03-08 02:30:00')")
	r.source.run("SET time_zone = '+09:00'")
	r.target.run("SET timezone = 'Europe/Berlin'")
	agree(r.source, r.target, "SELECT concat(at) FROM t WHERE at = '2026-03-08 02:30:00'")
}

// acceptZone returns the flags for a source with a timestamptz.
func acceptZone(source, target database) []string {
	if source.IsPostgres() && target.IsMySQL() {
		return accept("time zone of " + source.name())
	}
	return nil
}
