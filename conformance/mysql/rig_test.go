package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"flag"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstream/weir/connect/connectors/mysql"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

var (
	changeCount  = flag.Int("changes", 5000, "number of changes to make during the kills")
	killCount    = flag.Int("kills", 3, "number of times to kill the worker")
	restartCount = flag.Int("restarts", 1, "number of times to restart the database server")
)

// server is shared. A test that changes global variables or the binlog, or restarts the server, calls startServer.
var server = rig.BinlogServer()

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"changes": "2000", "kills": "1"})
	os.Exit(rig.Main(m, server))
}

// byFlavor returns the text for the kind of server under test.
func byFlavor(onMySQL, onMariaDB string) string {
	if rig.IsMySQL() {
		return onMySQL
	}
	return onMariaDB
}

// startServer starts a server that belongs to the test.
func startServer(t *testing.T, settings ...string) *rig.Server {
	t.Helper()
	return rig.BinlogServer(settings...).Start(t)
}

// startReplica starts a server that replicates the primary's whole binlog by GTID.
func startReplica(t *testing.T, primary *rig.Server, settings ...string) *rig.Server {
	t.Helper()
	if !rig.IsMySQL() {
		settings = append([]string{"--gtid-strict-mode"}, settings...)
	}
	replica := startServer(t, settings...)
	connectTo(t, replica, "").run(fmt.Sprintf(byFlavor(
		"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = %s, SOURCE_USER = '%s', SOURCE_AUTO_POSITION = 1",
		"CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = %s, MASTER_USER = '%s', MASTER_USE_GTID = slave_pos",
	), primary.Port, primary.Admin), "START REPLICA")
	return replica
}

// catchUp waits until a replica has applied all of its primary's transactions.
func catchUp(t *testing.T, replica, primary *rig.Server) {
	t.Helper()
	end := primary.QueryValue(t, byFlavor("SELECT @@global.gtid_executed", "SELECT @@gtid_binlog_pos"))
	if replica.QueryValue(t, "SELECT "+byFlavor("WAIT_FOR_EXECUTED_GTID_SET", "MASTER_GTID_WAIT")+"('"+end+"', 120)") != "0" {
		t.Fatalf("the replica has not reached %s after two minutes", end)
	}
}

// promote makes a replica a primary.
func promote(t *testing.T, replica *rig.Server) {
	t.Helper()
	connectTo(t, replica, "").run("STOP REPLICA", "RESET REPLICA ALL")
}

// database is a database that belongs to one test.
type database struct {
	*sql.DB
	t      *testing.T
	name   string
	server *rig.Server
}

var databases, connectorIDs atomic.Int64

// open creates a database on the shared server.
func open(t *testing.T) *database {
	t.Helper()
	server.Use(t)
	name := fmt.Sprintf("test%d", databases.Add(1))
	connectTo(t, server, "").run("CREATE DATABASE " + name)
	return connectTo(t, server, name)
}

// openOn creates a database on a server that belongs to the test.
func openOn(t *testing.T, server *rig.Server) *database {
	t.Helper()
	connectTo(t, server, "").run("CREATE DATABASE own")
	return connectTo(t, server, "own")
}

func connectTo(t *testing.T, server *rig.Server, name string) *database {
	t.Helper()
	return &database{DB: cdc.Connect(t, server, name), t: t, name: name, server: server}
}

// run runs statements in a session of their own.
func (d *database) run(statements ...string) {
	d.t.Helper()
	run, end := d.openSession()
	defer end()
	run(statements...)
}

// session returns a function that runs statements in one session, which lasts until the test ends.
func (d *database) session() func(statements ...string) {
	d.t.Helper()
	run, end := d.openSession()
	d.t.Cleanup(end)
	return run
}

func (d *database) openSession() (run func(statements ...string), end func()) {
	d.t.Helper()
	ctx := context.WithoutCancel(d.t.Context()) // cleanups run statements too
	conn, err := d.Conn(ctx)
	if err != nil {
		d.t.Fatal(err)
	}
	run = func(statements ...string) {
		d.t.Helper()
		for _, s := range statements {
			if _, err := conn.ExecContext(ctx, s); err != nil {
				d.t.Fatalf("%.300s: %v", s, err)
			}
		}
	}
	return run, func() { _ = conn.Raw(func(any) error { return driver.ErrBadConn }) } // keeps it out of the pool
}

// script runs the statements of a file in one session.
func (d *database) script(file string) {
	d.t.Helper()
	d.run(cdc.Statements(d.t, file)...)
}

func (d *database) column(query string) []string {
	d.t.Helper()
	return cdc.Column(d.t, d.DB, query)
}

func (d *database) value(query string) string {
	d.t.Helper()
	return strings.Join(d.column(query), "\n")
}

type config = map[string]any

// source returns the configuration of a connector that reads the database.
func (d *database) source(more config) config {
	c := config{
		"connector.class": "io.debezium.connector.mysql.MySqlConnector", "database.hostname": "127.0.0.1", "database.port": d.server.Port,
		"database.user": d.server.Admin, "database.server.id": 5000 + connectorIDs.Add(1), "database.include.list": d.name, "topic.prefix": d.name,
		"key.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter": "org.apache.kafka.connect.json.JsonConverter",
		"key.converter.schemas.enable": false, "value.converter.schemas.enable": false, "decimal.format": "BASE64",
	}
	maps.Copy(c, more)
	return c
}

// task returns a task that has not been started.
func (d *database) task(more config) *cdc.Task {
	return cdc.NewTask(d.t, mysql.Source(), d.name, d.source(more))
}
