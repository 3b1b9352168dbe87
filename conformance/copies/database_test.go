package copies

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// database is the source database.
type database struct {
	route
	t      *testing.T
	seed   uint64
	rand   *rand.Rand
	count  func(step string)
	server *rig.Server
	name   string

	session   *sql.Conn // of the applications and the administrator; its settings change
	source    *sql.Conn // for comparisons
	script    []string  // all that has happened
	unchecked []string  // the steps since the last comparison
	differing *table    // the last one that was not equal

	tables  []*table
	family  []string        // the names of the tables that cascades change
	stops   map[string]stop // what the migrations allow, by the names of the tables in lower case
	freed   string          // the last name that a renamed table has given up
	label   string          // of the enum
	names   int             // counts the tables, columns and indexes
	lastID  int
	queries int
}

func newDatabase(t *testing.T, server *rig.Server, seed uint64, r route, count func(step string)) *database {
	t.Helper()
	d := &database{
		route: r, t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), count: count, server: server, name: fmt.Sprint("shop", seed),
		stops: map[string]stop{}, label: "sad",
	}
	if r.documents {
		d.name += "_mongodb" // both sinks may run a seed at the same time
	}
	d.createDatabase(server, d.name)
	d.connectSource()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s\n%+v\nsince the last comparison: %s", strings.Join(d.script, ";\n"), d.route, strings.Join(d.unchecked, " "))
		}
	})
	if d.isPostgres() {
		d.run("CREATE TYPE mood AS ENUM ('ok', '$label')")
	}
	return d
}

func (d *database) addFirstRows() {
	d.addTable()
	d.changeSettings()
	d.write()
}

// note counts a step that has been taken.
func (d *database) note(step string) {
	d.count(step)
	d.script, d.unchecked = append(d.script, "-- "+step), append(d.unchecked, step)
}

func (d *database) createDatabase(server *rig.Server, name string) *sql.Conn {
	server.Use(d.t)
	admin := cdc.Connect(d.t, server, "")
	_, err := admin.ExecContext(d.t.Context(), "CREATE DATABASE "+name)
	d.must(err)
	d.must(admin.Close())
	return d.connect(server, name)
}

func (d *database) connectSource() {
	d.session, d.source = d.connect(d.server, d.name), d.connect(d.server, d.name)
}

// connect returns a session that does not depend on the database's defaults, and that allows zero dates.
func (d *database) connect(server *rig.Server, name string) *sql.Conn {
	conn, err := cdc.Connect(d.t, server, name).Conn(d.t.Context())
	d.must(err)
	d.t.Cleanup(func() { _ = conn.Close() }) // the test has ended
	settings := "SET client_encoding = 'UTF8'; SET DateStyle = 'ISO'; SET IntervalStyle = 'iso_8601'"
	if server.Scheme == "mysql" {
		settings = "SET sql_mode = replace(replace(@@sql_mode, 'NO_ZERO_DATE', ''), 'NO_ZERO_IN_DATE', '')"
	}
	_, err = conn.ExecContext(d.t.Context(), settings)
	d.must(err)
	return conn
}

func (d *database) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *database) isPostgres() bool { return d.server.Scheme == "postgresql" }

// either returns the text for this server.
func (d *database) either(postgres, mysql string) string {
	if d.isPostgres() {
		return postgres
	}
	return mysql
}

// run executes a statement in the source. Names are quoted with backticks.
func (d *database) run(format string, args ...any) {
	d.t.Helper()
	d.runOn(d.session, format, args...)
}

func (d *database) runOn(conn *sql.Conn, format string, args ...any) {
	d.t.Helper()
	statement := d.sql(format, args...)
	d.script = append(d.script, statement)
	_, err := conn.ExecContext(d.t.Context(), strings.ReplaceAll(statement, "$long", longText))
	d.must(err)
}

func (d *database) sql(format string, args ...any) string {
	return strings.NewReplacer("`", d.either(`"`, "`"), "$label", d.label).Replace(fmt.Sprintf(format, args...))
}

// changeSettings changes a setting of the applications' session, or the default for the connectors' next sessions. MySQL has no
// defaults for a database, so there the servers differ.
func (d *database) changeSettings() bool {
	if !d.isPostgres() {
		d.run("SET %s", pick(d.rand, []string{
			"time_zone = '+09:30'", "time_zone = '-08:00'", "NAMES latin1", "NAMES utf8mb4", "sql_mode = 'ANSI,STRICT_ALL_TABLES'",
			"sql_mode = 'NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES'", "sql_mode = 'STRICT_TRANS_TABLES'",
		}))
		return true
	}
	if setting := d.changeDefaults(d.session, d.name); !strings.HasPrefix(setting, "client_encoding") { // the statements are UTF-8
		d.run("SET %s", setting)
	}
	return true
}

// changeDefaults changes a setting for the next sessions in a database of PostgreSQL, and returns it.
func (d *database) changeDefaults(conn *sql.Conn, name string) string {
	setting := pick(d.rand, []string{
		"TimeZone = 'Asia/Kathmandu'", "TimeZone = 'America/Los_Angeles'", "DateStyle = 'SQL, DMY'", "DateStyle = 'German'",
		"bytea_output = 'escape'", "extra_float_digits = -3", "client_encoding = 'LATIN1'",
	})
	if d.isPostgres() {
		d.runOn(conn, "ALTER DATABASE %s SET %s", name, setting)
	}
	return setting
}

var missingTable = regexp.MustCompile(`42P01|42S02|no such table`)

// query returns the rows of a query in the dialect of its server. A table that does not exist has none.
func (d *database) query(conn *sql.Conn, query string) (all []row, err error) {
	d.queries++ // pgx would reuse a statement that has the former types
	rows, err := conn.QueryContext(d.t.Context(), fmt.Sprintf("%s /* %d */", query, d.queries))
	if err != nil && conn != d.source && missingTable.MatchString(err.Error()) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	values, targets := make([]sql.NullString, len(columns)), []any{}
	for i := range values {
		targets = append(targets, &values[i])
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		r := row{}
		for i, v := range values {
			if v.Valid {
				r[columns[i]] = v.String
			}
		}
		all = append(all, r)
	}
	return all, rows.Err()
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }
