package copies

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// database is the source database, and the database that has its copy.
type database struct {
	route
	t      *testing.T
	rand   *rand.Rand
	server *rig.Server
	name   string

	session      *sql.Conn // of the applications and the administrator; its settings change
	source, copy *sql.Conn // for comparisons
	script       []string  // all that has happened

	tables  []*table
	names   int // counts the tables, columns and indexes
	lastID  int
	queries int
}

func newDatabase(t *testing.T, server *rig.Server, seed uint64, r route) *database {
	t.Helper()
	d := &database{t: t, rand: rand.New(rand.NewPCG(seed, 0)), server: server, name: fmt.Sprint("shop", seed), route: r}
	if r.documents {
		d.name += "_mongodb" // both sinks may run a seed at the same time
	}
	server.Use(t)
	admin := cdc.Connect(t, server, "")
	for _, name := range []string{d.name, d.name + "_copy"} {
		_, err := admin.ExecContext(t.Context(), "CREATE DATABASE "+name)
		d.must(err)
	}
	d.session, d.source, d.copy = d.connect(d.name), d.connect(d.name), d.connect(d.name+"_copy")
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%+v\n%s", d.route, strings.Join(d.script, ";\n"))
		}
	})
	d.run("CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32) NOT NULL, data varchar(2048))")
	return d
}

func (d *database) connect(name string) *sql.Conn {
	conn, err := cdc.Connect(d.t, d.server, name).Conn(d.t.Context())
	d.must(err)
	d.t.Cleanup(func() { _ = conn.Close() }) // the test has ended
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
	_, err := conn.ExecContext(d.t.Context(), statement)
	d.must(err)
}

func (d *database) sql(format string, args ...any) string {
	return strings.ReplaceAll(fmt.Sprintf(format, args...), "`", d.either(`"`, "`"))
}

// changeSettings changes a setting of the applications' session, or the default for the connectors' next sessions. MySQL has no
// defaults for a database, so there the servers differ.
func (d *database) changeSettings() bool {
	if !d.isPostgres() {
		d.run("SET %s", pick(d.rand, []string{
			"time_zone = '+09:30'", "time_zone = '-08:00'", "NAMES latin1", "NAMES utf8mb4", "sql_mode = 'ANSI,STRICT_ALL_TABLES'",
			"sql_mode = 'NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES'", "sql_mode = DEFAULT",
		}))
		return true
	}
	setting := pick(d.rand, []string{
		"TimeZone = 'Asia/Kathmandu'", "TimeZone = 'America/Los_Angeles'", "DateStyle = 'SQL, DMY'", "DateStyle = 'German'",
		"bytea_output = 'escape'", "extra_float_digits = -3", "client_encoding = 'LATIN1'",
	})
	if !strings.HasPrefix(setting, "client_encoding") { // the session's statements are UTF-8
		d.run("SET %s", setting)
	}
	d.run("ALTER DATABASE %s SET %s", pick(d.rand, []string{d.name, d.name + "_copy"}), setting)
	return true
}

// difference describes how the copy differs from the source in the source's present columns, or returns "".
func (d *database) difference() string {
	if d.documents {
		return d.documentDifference()
	}
	for _, t := range d.tables {
		query := fmt.Sprintf("SELECT %s FROM `%s`", names(t.columns), t.name)
		want, err := d.rows(d.source, query)
		d.must(err)
		got, err := d.rows(d.copy, query)
		if err != nil {
			return fmt.Sprintf("table %s: %v", t.name, err)
		}
		if !slices.Equal(got, want) {
			return fmt.Sprintf("%s\nonly in the copy:\n%s\nonly in the source:\n%s", query, without(got, want), without(want, got))
		}
	}
	return ""
}

func without(lines, others []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) }), "\n")
}

// The copy's columns may have more digits after the point, and its JSON may have no spaces.
var (
	trailingZeros = regexp.MustCompile(`(\.\d*[1-9])0+$|\.0+$`)
	jsonSpaces    = strings.NewReplacer(`": `, `":`, ", null", ",null")
)

// rows returns the rows of a query as text, sorted.
func (d *database) rows(conn *sql.Conn, query string) (lines []string, err error) {
	return d.formatRows(conn, query, func(_ int, value string) string {
		return fmt.Sprintf("%q", trailingZeros.ReplaceAllString(jsonSpaces.Replace(value), "$1"))
	})
}

// formatRows is like rows, with a function for the values that are not null.
func (d *database) formatRows(conn *sql.Conn, query string, format func(column int, value string) string) (lines []string, err error) {
	return d.formatQuery(conn, d.sql("%s", query), format)
}

// formatQuery is like formatRows, for a query in the dialect of its server.
func (d *database) formatQuery(conn *sql.Conn, query string, format func(column int, value string) string) (lines []string, err error) {
	d.queries++ // pgx would reuse a statement that has the former types
	rows, err := conn.QueryContext(d.t.Context(), fmt.Sprintf("%s /* %d */", query, d.queries))
	if err != nil {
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
		var line []string
		for i, v := range values {
			text := "NULL"
			if v.Valid {
				text = format(i, v.String)
			}
			line = append(line, text)
		}
		lines = append(lines, strings.Join(line, " "))
	}
	slices.Sort(lines)
	return lines, rows.Err()
}

// copyHas reports whether a table's copy exists and has a row.
func (d *database) copyHas(t *table, row int) bool {
	if d.documents {
		return d.collection(t.name).FindOne(d.t.Context(), bson.M{"_id.id": row}).Err() == nil
	}
	rows, _ := d.rows(d.copy, fmt.Sprintf("SELECT id FROM `%s` WHERE id = %d", t.name, row))
	return len(rows) > 0
}

func (d *database) dropCopy(t *table) {
	d.t.Helper()
	if d.documents {
		d.must(d.collection(t.name).Drop(d.t.Context()))
		return
	}
	d.runOn(d.copy, "DROP TABLE `%s`", t.name)
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }
