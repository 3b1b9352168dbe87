package dbcopy

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// otherPostgres has roles and settings of its own.
var otherPostgres = rig.PostgreSQL("timezone=Asia/Tokyo", "datestyle=ISO,DMY", "default_text_search_config=simple")

// asUser returns a database as another user has it. Its statements still run as the administrator.
func (d database) asUser(user string) database {
	d.Database = &copycmd.Database{DB: d.DB, Server: d.Server, URL: strings.Replace(d.URL, d.Server.Admin+"@", user+"@", 1)}
	return d
}

// ownedByUser gives a database to a new user without superuser rights.
func (d database) ownedByUser() database {
	user := "owner_of_" + d.name()
	d.run("CREATE USER "+user, "ALTER DATABASE "+d.name()+" OWNER TO "+user)
	return d.asUser(user)
}

// freshValue runs a query in a new session of a user, and returns its value or its error.
func (d database) freshValue(user, query string) (value string) {
	d.t.Helper()
	db, err := sql.Open(d.Server.Driver, d.Server.DSN(user, d.name()))
	if err != nil {
		d.t.Fatal(err)
	}
	defer db.Close()
	if err := db.QueryRowContext(d.t.Context(), query).Scan(&value); err != nil {
		return err.Error()
	}
	return value
}

// sameFor requires that a query has a result for a user in both databases.
func (s *pgSchemas) sameFor(user, query, want string) {
	s.t.Helper()
	if ours, theirs := s.source.freshValue(user, query), s.target.freshValue(user, query); !strings.Contains(ours, want) || theirs != ours {
		s.t.Errorf("%s as %s: got %q in the source and %q in the target, want %q", query, user, ours, theirs, want)
	}
}

func TestPostgresSessionsBeginWithTheSameSettings(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres)
	app, report, stranger := "app"+source.name(), "report"+source.name(), "stranger"+source.name()
	source.run("CREATE USER "+app, "CREATE USER "+report, "CREATE USER "+stranger, "ALTER ROLE "+stranger+" SET timezone = 'Europe/Oslo'",
		"ALTER ROLE "+app+" IN DATABASE "+source.name()+` SET search_path = "A, b", public`, "ALTER ROLE "+app+" SET timezone = 'europe/paris'",
		"ALTER ROLE "+app+" SET app.tenant = 'one'", "ALTER DATABASE "+source.name()+" SET intervalstyle = ISO_8601")
	target.run("CREATE USER "+report, "ALTER ROLE "+report+" SET default_transaction_isolation = serializable",
		"ALTER DATABASE "+target.name()+" SET session_replication_role = replica")
	s := newPGSchemas(t, source, target)
	const settings = "SELECT concat_ws(' ', '2020-01-01 12:00Z'::timestamptz, '01/02/03'::date, '1 day'::interval, to_tsvector('cats'), " +
		"current_setting('search_path'), current_setting('transaction_isolation'), current_setting('session_replication_role'), current_setting('app.tenant', true))"
	before := target.freshValue(report, settings)
	hasParts(t, s.cutOver(), "role setting "+app+".search_path: the target's server lacks a role")
	s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
	if after := target.freshValue(report, settings); after != before {
		t.Errorf("taken back to %s, want %s", after, before)
	}
	target.run("CREATE USER " + app)
	s.finish()
	s.sameFor(app, settings, `13:00:00+01 2003-01-02 P1D 'cat':1 "A, b", public read committed origin one`)
	s.sameFor(report, settings, "07:00:00-05")
}

func TestPostgresSettingNeedsTheOwnerOfTheDatabase(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres)
	guest := "guest" + target.name()
	target.run("CREATE USER "+guest, "GRANT CREATE ON SCHEMA public TO "+guest)
	source.run("CREATE USER "+guest, "ALTER ROLE "+guest+" SET bytea_output = escape") // it has nothing to do with this database
	hasParts(t, newPGSchemas(t, source, target.asUser(guest)).reach(ddl.Cutover), "database setting TimeZone: the target has another value", "must be owner")
	newPGSchemas(t, source, create(t, otherPostgres).ownedByUser()).finish()
}

func TestPostgresEncodingAndLibraryAreCompared(t *testing.T) {
	t.Parallel()
	admin := create(t, postgres)
	created := func(suffix, options string) database {
		admin.run("CREATE DATABASE " + admin.name() + suffix + " TEMPLATE template0 " + options)
		d := admin
		d.Database = &copycmd.Database{URL: admin.URL + suffix}
		return d
	}
	hasParts(t, newPGSchemas(t, created("a", "LOCALE 'C' ENCODING LATIN1"), created("b", "LOCALE 'C'")).cutOver(), "database encoding LATIN1: the target has UTF8")
	newPGSchemas(t, created("c", "LOCALE 'C.utf8'"), admin).finish()
	newPGSchemas(t, created("d", "LOCALE_PROVIDER icu ICU_LOCALE 'en-US'"), created("e", "LOCALE_PROVIDER icu ICU_LOCALE 'und'")).finish()
}

func TestPostgresExtensionIsNotOlder(t *testing.T) {
	t.Parallel()
	s := newPGSchemas(t, create(t, postgres), create(t, postgres))
	s.source.run("CREATE EXTENSION pg_trgm VERSION '1.4'", "CREATE EXTENSION hstore", "CREATE EXTENSION tcn", "UPDATE pg_extension SET extversion = '99.0' WHERE extname = 'tcn'")
	s.target.run("CREATE EXTENSION hstore VERSION '1.4'")
	if got, want := s.cutOver(), "extension version tcn: the source has 99.0, and the target's server only 1.0; install a newer package there\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	s.same("SELECT ('a=>1'::hstore)['a']")
}
