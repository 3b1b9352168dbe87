package dbcopy

import (
	"database/sql"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

var (
	postgres = rig.PostgreSQL("wal_level=logical", "max_replication_slots=100", "max_wal_senders=30", "max_connections=200")
	mysql    = rig.BinlogServer()
	crowded  = rig.BinlogServer() // for thousands of tables, whose statements every copy of that server would have to read
	servers  = map[string]*rig.Server{"postgres": postgres, "mysql": mysql, "sqlite": nil}

	// An open transaction in any database holds up the creation of a slot. These are for tests with a long one, and with a slow start.
	blockedPostgres, crowdedPostgres = rig.PostgreSQL("wal_level=logical"), rig.PostgreSQL("wal_level=logical")
)

func TestMain(m *testing.M) {
	cleanUp := copycmd.Isolate()
	code := rig.Main(m, postgres, oldPostgres, otherPostgres, mysql, crowded, speedPostgres[0], speedPostgres[1], speedMySQL[0], speedMySQL[1], releasedSource, cutoverServer,
		blockedPostgres, crowdedPostgres)
	cleanUp()
	os.Exit(code)
}

var databases atomic.Int64

type database struct {
	*copycmd.Database
	t *testing.T
	// session is opened on first use. The pool would discard it in a transaction.
	session func() *sql.Conn
}

func create(t *testing.T, server *rig.Server) database {
	t.Helper()
	return createNamed(t, server, fmt.Sprint("db", databases.Add(1)))
}

func createNamed(t *testing.T, server *rig.Server, name string) database {
	t.Helper()
	d := copycmd.Create(t, server, name)
	return database{d, t, sync.OnceValue(func() *sql.Conn {
		conn, err := d.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	})}
}

func (d database) name() string { return d.URL[strings.LastIndexByte(d.URL, '/')+1:] }

// run executes statements, whose names are quoted with backticks.
func (d database) run(statements ...string) {
	d.t.Helper()
	for _, statement := range statements {
		if !d.IsMySQL() {
			statement = strings.ReplaceAll(statement, "`", `"`)
		}
		if _, err := d.session().ExecContext(d.t.Context(), statement); err != nil {
			d.t.Fatalf("%s: %v", statement, err)
		}
	}
}

// value returns the first column of a query, with commas between its rows.
func (d database) value(query string) string {
	d.t.Helper()
	return strings.Join(cdc.Column(d.t, d.DB, query), ",")
}

func (d database) has(query, want string) {
	d.t.Helper()
	if got := d.value(query); got != want {
		d.t.Errorf("%s: got %s, want %s", query, got, want)
	}
}

func (d database) await(query, want string) {
	d.t.Helper()
	rig.Wait(d.t, query+" = "+want, func() bool {
		var got string
		return d.QueryRowContext(d.t.Context(), query).Scan(&got) == nil && got == want
	})
}

// pair creates a source and a target, and returns their copy, which has not been started.
func pair(t *testing.T, from, to *rig.Server) (source, target database, c *copycmd.Copy) {
	t.Helper()
	source, target = create(t, from), create(t, to)
	return source, target, copycmd.New(t, source.URL, target.URL)
}

// says checks the exit code of a command, and that its output has some texts.
func says(t *testing.T, r copycmd.Result, code int, texts ...string) {
	t.Helper()
	for _, text := range append(texts, "") {
		if r.Code != code || !strings.Contains(r.Out+r.Err, text) {
			t.Fatalf("want exit code %d and %q, got %d:\n%s%s", code, text, r.Code, r.Out, r.Err)
		}
	}
}

func eachPair(t *testing.T, test func(t *testing.T, from, to *rig.Server)) {
	t.Helper()
	for _, from := range []string{"postgres", "mysql"} {
		for to, server := range servers {
			t.Run(from+"-"+to, func(t *testing.T) {
				t.Parallel()
				test(t, servers[from], server)
			})
		}
	}
}

// copyOf returns a pair of databases that no copy connects.
func copyOf(t *testing.T, source, target database) *copycmd.Copy {
	t.Helper()
	c := copycmd.New(t, source.URL, target.URL)
	c.Flags = nil
	return c
}
