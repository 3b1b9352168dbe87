package postgres

import (
	"database/sql"
	"fmt"
	"maps"
	"os"
	"sync/atomic"
	"testing"

	"github.com/weirstream/weir/connect/connectors/postgres"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

var server = logicalServer()

func logicalServer(settings ...string) *rig.Server {
	common := []string{"wal_level=logical", "max_replication_slots=60", "max_wal_senders=60", "wal_sender_timeout=10s"}
	return rig.PostgreSQL(append(common, settings...)...)
}

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"changes": "2000", "kills": "1"})
	os.Exit(rig.Main(m, server))
}

// database is a database that belongs to one test. Its slot has the same name.
type database struct {
	*sql.DB
	t      *testing.T
	name   string
	server *rig.Server
}

var databases atomic.Int64

func open(t *testing.T) *database {
	t.Helper()
	server.Use(t)
	name := fmt.Sprintf("test%d", databases.Add(1))
	all := connect(t, "")
	all.run("CREATE DATABASE " + name)
	d := connect(t, name)
	t.Cleanup(func() {
		_, _ = all.Exec("SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = $1 AND active", name)
		rig.Wait(t, "slot removal", func() bool {
			_, err := all.Exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = $1", name)
			return err == nil
		})
	})
	return d
}

// openOn creates a database on a server that belongs to the test.
func openOn(t *testing.T, server *rig.Server) *database {
	t.Helper()
	connectTo(t, server, "").run("CREATE DATABASE own")
	return connectTo(t, server, "own")
}

func connect(t *testing.T, name string) *database {
	t.Helper()
	return connectTo(t, server, name)
}

func connectTo(t *testing.T, server *rig.Server, name string) *database {
	t.Helper()
	return &database{DB: cdc.Connect(t, server, name), t: t, name: name, server: server}
}

func (d *database) run(statements ...string) {
	d.t.Helper()
	for _, s := range statements {
		if _, err := d.Exec(s); err != nil {
			d.t.Fatalf("%.300s: %v", s, err)
		}
	}
}

type config = map[string]any

// source returns the configuration of a connector that reads the database.
func (d *database) source(more config) config {
	c := config{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "database.hostname": "127.0.0.1", "database.port": d.server.Port,
		"database.user": server.Admin, "database.dbname": d.name, "topic.prefix": d.name, "slot.name": d.name, "publication.name": d.name,
		"key.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter": "org.apache.kafka.connect.json.JsonConverter",
		"key.converter.schemas.enable": false, "value.converter.schemas.enable": false, "decimal.format": "BASE64",
	}
	maps.Copy(c, more)
	return c
}

// change is the value of a change event.
type change struct {
	Before, After map[string]any
	Op            string
	Source        struct {
		Snapshot, Table string
		LSN             int64 `json:"lsn"`
		TxID            int64 `json:"txId"`
	}
}

// list returns the first column of a query.
func (d *database) list(query string) []string {
	d.t.Helper()
	return cdc.Column(d.t, d.DB, query)
}

// task is a task with its database.
type task struct {
	*cdc.Task
	d *database
}

// task returns a task that has not been started.
func (d *database) task(more config) *task {
	return &task{cdc.NewTask(d.t, postgres.Source(), d.name, d.source(more)), d}
}

func (t *task) mustStart() *task {
	t.d.t.Helper()
	t.MustStart()
	return t
}

// awaitStreams waits until n connectors have finished their snapshots and are streaming changes. A slot is also active for a
// moment while it is created, before the snapshot.
func (d *database) awaitStreams(n int) {
	d.t.Helper()
	rig.Wait(d.t, "stream of each connector", func() bool {
		return len(d.list(`SELECT slot_name FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid
			WHERE database = current_database() AND state <> 'startup'`)) == n
	})
}
