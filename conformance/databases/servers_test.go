package databases

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	_ "modernc.org/sqlite"

	"github.com/weirstream/weir/conformance/rig"
)

// database is a database that belongs to one test.
type database struct {
	*sql.DB
	t      *testing.T
	kind   string
	url    string
	server *rig.Server // nil for SQLite
	name   string
}

// forEachDatabase runs a test on a new database of each of the given kinds.
func forEachDatabase(t *testing.T, kinds []string, test func(t *testing.T, db *database)) {
	t.Helper()
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) { test(t, open(t, kind)) })
	}
}

var databases struct {
	sync.Mutex
	n int
}

func open(t *testing.T, kind string) *database {
	t.Helper()
	if kind == "sqlite" {
		path := filepath.Join(testkit.Dir(t), "test.db")
		return connect(t, &database{t: t, kind: kind, url: "jdbc:sqlite:" + path}, "sqlite", "file:"+path+"?_pragma=busy_timeout(20000)&_pragma=journal_mode(wal)")
	}
	s := servers[kind]
	s.Use(t)
	databases.Lock()
	databases.n++
	name := fmt.Sprintf("test%d", databases.n)
	databases.Unlock()
	all := connect(t, &database{t: t, kind: kind}, s.Driver, s.DSN(s.Admin, ""))
	all.run("CREATE DATABASE " + name)
	d := &database{t: t, kind: kind, url: fmt.Sprintf("jdbc:%s://127.0.0.1:%s/%s?user=%s", s.Scheme, s.Port, name, s.Admin), server: s, name: name}
	return connect(t, d, s.Driver, s.DSN(s.Admin, name))
}

func connect(t *testing.T, d *database, driver, dsn string) *database {
	t.Helper()
	var err error
	if d.DB, err = sql.Open(driver, dsn); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func (d *database) run(statements ...string) {
	d.t.Helper()
	for _, s := range statements {
		if _, err := d.Exec(s); err != nil {
			d.t.Fatalf("%.300s: %v", s, err)
		}
	}
}

// rows returns the result of a query, one string for each row. Numbers are exact, because a prepared statement receives
// them in binary.
func (d *database) rows(query string) []string {
	d.t.Helper()
	all, err := d.query(query)
	if err != nil {
		d.t.Fatalf("%s: %v", query, err)
	}
	return all
}

func (d *database) query(query string) ([]string, error) {
	prepared, err := d.Prepare(query)
	if err != nil {
		return nil, err
	}
	defer prepared.Close()
	rows, err := prepared.Query()
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var all []string
	for rows.Next() {
		values, to := make([]any, len(names)), make([]any, len(names))
		for i := range values {
			to[i] = &values[i]
		}
		if err := rows.Scan(to...); err != nil {
			return nil, err
		}
		text := make([]string, len(names))
		for i, v := range values {
			if raw, ok := v.([]byte); ok {
				v = string(raw)
			}
			text[i] = fmt.Sprintf("%s=%v", names[i], v)
		}
		all = append(all, strings.Join(text, " "))
	}
	return all, rows.Err()
}
