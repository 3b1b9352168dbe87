package postgres

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var server = logicalServer()

func logicalServer(settings ...string) *rig.Server {
	common := []string{"wal_level=logical", "max_replication_slots=60", "max_wal_senders=60", "wal_sender_timeout=10s"}
	return rig.PostgreSQL(append(common, settings...)...)
}

func TestMain(m *testing.M) {
	testkit.ShortFlags(map[string]string{"changes": "2000", "kills": "1"})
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
	if err := server.EnsureStarted(); err != nil {
		t.Fatal(err)
	}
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
	db, err := sql.Open(server.Driver, server.DSN(server.Admin, name))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return &database{DB: db, t: t, name: name, server: server}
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
		"key.converter.schemas.enable": false, "value.converter.schemas.enable": false,
	}
	maps.Copy(c, more)
	return c
}

type worker struct {
	*rig.Worker
	t *testing.T
}

func startWorker(t *testing.T) *worker { return &worker{rig.StartWorker(t, "postgres"), t} }

func (w *worker) create(name string, c config) {
	w.t.Helper()
	if status, text := w.Request("PUT", "/connectors/"+name+"/config", c); status != http.StatusCreated && status != http.StatusOK {
		w.t.Fatalf("%s: %d %s", name, status, text)
	}
}

// status returns the states of a connector's tasks, with their errors.
func (w *worker) status(name string) string {
	_, text := w.Request("GET", "/connectors/"+name+"/status", nil)
	return text
}

// reader reads topics from the beginning, with read_committed isolation.
type reader struct {
	*kgo.Client
	t *testing.T
}

func (w *worker) reader(topics ...string) *reader {
	w.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(w.Broker), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond), kgo.UnknownTopicRetries(-1))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(cl.Close)
	return &reader{cl, w.t}
}

// next returns the next n records.
func (r *reader) next(n int) []*kgo.Record {
	r.t.Helper()
	ctx, stop := context.WithTimeout(r.t.Context(), time.Minute)
	defer stop()
	var all []*kgo.Record
	for len(all) < n {
		if ctx.Err() != nil {
			r.t.Fatalf("%d records after a minute, want %d: %v", len(all), n, formatRecords(all))
		}
		all = append(all, r.PollFetches(ctx).Records()...)
	}
	return all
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

func parse(t *testing.T, r *kgo.Record) change {
	t.Helper()
	var c change
	if r.Value == nil {
		return c
	}
	if err := json.Unmarshal(r.Value, &c); err != nil {
		t.Fatalf("%s: %v", r.Value, err)
	}
	return c
}

// formatRecord summarizes a record: its key, operation and rows.
func formatRecord(r *kgo.Record) string {
	if r.Value == nil {
		return string(r.Key) + " tombstone"
	}
	var c struct {
		Before, After json.RawMessage
		Op            string
	}
	if json.Unmarshal(r.Value, &c) != nil {
		return string(r.Key) + " " + string(r.Value)
	}
	return strings.TrimSpace(fmt.Sprintf("%s %s %s>%s", r.Key, c.Op, strings.TrimPrefix(string(c.Before), "null"), strings.TrimPrefix(string(c.After), "null")))
}

func formatRecords(all []*kgo.Record) []string {
	text := make([]string, len(all))
	for i, r := range all {
		text[i] = formatRecord(r)
	}
	return text
}

func equal(t *testing.T, got []string, want ...string) {
	t.Helper()
	if g, w := strings.Join(got, "\n"), strings.Join(want, "\n"); g != w {
		t.Errorf("got\n%s\nwant\n%s", g, w)
	}
}
