package mysql

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connecttext"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// mirror rebuilds tables from a task's records, as a consumer would. The tables have a column v.
type mirror struct {
	*cdc.Task
	d      *database
	tables map[string]map[string]string // v by table and key
	exact  bool                         // each record must continue the state of its row
	ops    []string                     // the table, operation and new v of each record
	count  int
	marks  int
}

// mirror creates a signal table, and returns a task that has not been started and reads two rows at a time.
func (d *database) mirror(more config) *mirror {
	d.run("CREATE TABLE IF NOT EXISTS signals (id varchar(40) PRIMARY KEY, type varchar(40), data text)")
	c := config{
		"max.batch.size": 2, "incremental.snapshot.chunk.size": 2, "tombstones.on.delete": false, "skipped.operations": "none",
		"signal.data.collection": d.name + ".signals", "table.exclude.list": `.*\.signals,.*\._.*`,
	}
	maps.Copy(c, more)
	return &mirror{Task: d.task(c), d: d, tables: map[string]map[string]string{}, exact: true}
}

// createTens creates tables with the keys and values 10, 20 and so on up to 60.
func (d *database) createTens(tables ...string) {
	d.t.Helper()
	for _, name := range tables {
		d.run("CREATE TABLE "+name+" (id int PRIMARY KEY, v int)", "INSERT INTO "+name+" VALUES (10,10),(20,20),(30,30),(40,40),(50,50),(60,60)")
	}
}

func (m *mirror) apply(r *plugin.Record) {
	m.d.t.Helper()
	name, key, op := cdc.Field(r, "source.table"), connecttext.Print(r.Key), cdc.Field(r, "op")
	if m.count++; m.tables[name] == nil || op == "t" {
		m.tables[name] = map[string]string{}
	}
	old, exists := m.tables[name][key]
	if r.Failed != nil || m.exact && (exists != (op == "u" || op == "d") || exists && old != cdc.Field(r, "before.v")) {
		m.d.t.Errorf("%s: got %s, but the row was %q", name, cdc.Summarize(r), old)
	}
	if delete(m.tables[name], key); op != "d" && op != "t" {
		m.tables[name][key] = cdc.Field(r, "after.v")
	}
	m.ops = append(m.ops, name+op+m.tables[name][key])
}

// until starts the task if it is stopped, and reads until a condition holds.
func (m *mirror) until(done func() bool) {
	m.d.t.Helper()
	if m.Source == nil {
		m.MustStart()
	}
	ctx, stop := context.WithTimeout(m.d.t.Context(), 2*time.Minute)
	defer stop()
	for !done() {
		records, err := m.Batch(ctx)
		if err != nil {
			m.d.t.Fatalf("%v\nat %v\n%s", err, m.Offset, m.Log)
		}
		for _, r := range records {
			m.apply(r)
		}
	}
}

func (m *mirror) read(n int) {
	m.d.t.Helper()
	end := m.count + n
	m.until(func() bool { return m.count >= end })
}

func (m *mirror) snapshotsDone() bool {
	return m.Offset != nil && m.Offset["snapshot"] == nil && m.Offset["incremental_snapshot"] == nil
}

// signal sends a signal. DB in its data stands for the database.
func (m *mirror) signal(kind, data string) {
	m.d.t.Helper()
	m.d.run(fmt.Sprintf("INSERT INTO signals VALUES (UUID(), '%s', '%s')", kind, strings.ReplaceAll(data, "DB", m.d.name)))
}

// readChanges reads all that has been committed.
func (m *mirror) readChanges() {
	m.d.t.Helper()
	m.until(func() bool { return true }) // a new task would skip an earlier signal
	m.marks++
	mark := fmt.Sprintf("mark-%p-%d.", m, m.marks)
	m.signal("log", `{"message": "`+mark+`"}`)
	m.until(func() bool { return strings.Contains(m.Log.String(), mark) })
}

// wantEqual reads to the end, and compares tables with the database.
func (m *mirror) wantEqual(tables ...string) {
	m.d.t.Helper()
	if m.Values["snapshot.mode"] != "initial_only" {
		m.readChanges()
	}
	m.until(m.snapshotsDone)
	for _, name := range tables {
		m.wantValues(name, m.d.column("SELECT v FROM "+name)...)
	}
}

func (m *mirror) wantValues(table string, want ...string) {
	m.d.t.Helper()
	slices.Sort(want)
	if got := slices.Sorted(maps.Values(m.tables[table])); !slices.Equal(got, want) {
		m.d.t.Errorf("%s: got %v, want %v\n%s", table, got, want, m.Log)
	}
}

func (m *mirror) wantLog(text string) {
	m.d.t.Helper()
	if !strings.Contains(m.Log.String(), text) {
		m.d.t.Errorf("the log lacks %q:\n%s", text, m.Log)
	}
}

// churn inserts, updates, moves and deletes random rows, with one writer for each table, until stop is called.
func (d *database) churn(pause time.Duration, tables ...string) (stop func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var writers sync.WaitGroup
	for _, name := range tables {
		writers.Go(func() {
			for v := 1000; ctx.Err() == nil; v++ {
				statement := []string{
					"REPLACE INTO %[1]s (id, v) VALUES (%[2]d, %[4]d)", "UPDATE %[1]s SET v = %[4]d WHERE id = %[2]d",
					"UPDATE IGNORE %[1]s SET id = %[3]d WHERE id = %[2]d", "DELETE FROM %[1]s WHERE id = %[2]d",
				}[rand.N(4)]
				if _, err := d.Exec(fmt.Sprintf(statement, name, 5*rand.N(14), 5*rand.N(14), v)); err != nil {
					d.t.Error(err)
					return
				}
				time.Sleep(pause)
			}
		})
	}
	stop = func() { cancel(); writers.Wait() }
	d.t.Cleanup(stop)
	return stop
}
