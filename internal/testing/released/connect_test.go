//go:build integration

package released

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/connect/plugin"
)

// TestDataOfConnect starts a worker on the topics and SQLite databases of an earlier version. The worker knows the
// connectors and their states, and both go on where they were: each row is copied once.
//
// It does not run in parallel, since it changes the working directory.
func TestDataOfConnect(t *testing.T) {
	recordArchive(t, "connect", recordConnect)
	eachArchive(t, "connect", func(t *testing.T, _, dir string) {
		p := openPipeline(t, dir)
		var names []string
		p.call(p.api, http.MethodGet, "/connectors", nil, &names)
		p.expect("connectors", names, "source", "sink")
		var topics map[string]struct{ Topics []string } // from the status topic
		p.call(p.api, http.MethodGet, "/connectors/sink/topics", nil, &topics)
		p.expect("topics of the sink", topics["sink"].Topics, "shop-orders")
		p.awaitState("source", "RUNNING")
		p.awaitState("sink", "PAUSED")
		p.awaitRecords(30)
		p.expectCopies(10)

		p.call(p.api, http.MethodPut, "/connectors/sink/resume", nil, nil)
		p.insert(31, 40)
		p.awaitRecords(40)
		p.expectCopies(40)
		p.expect("weir_offsets", p.query(p.copies, "SELECT connector || ' ' || topic FROM weir_offsets"), "sink shop-orders")
		p.expectFormerDefaults()
	})
}

// expectFormerDefaults creates the source again, and backfills a column. That would stop a new source, whose records have no key.
func (p *pipeline) expectFormerDefaults() {
	var config object
	p.call(p.api, http.MethodGet, "/connectors/source/config", nil, &config)
	p.call(p.api, http.MethodDelete, "/connectors/source", nil, nil)
	p.query(p.shop, "ALTER TABLE orders ADD twice INTEGER")
	p.query(p.shop, "UPDATE orders SET twice = 2 * id")
	p.query(p.shop, "INSERT INTO orders VALUES (41, 'item 41', 82)")
	p.call(p.api, http.MethodPut, "/connectors/source/config", config, nil)
	var status struct {
		Former     map[string]string `json:"former_defaults"`
		Conditions []struct{ Code string }
	}
	p.await("the condition", func() bool {
		p.call(p.api, http.MethodGet, "/connectors/source/status", nil, &status)
		return len(status.Conditions) > 0
	})
	p.expect("status", []string{status.Former["missed.rows.action"], status.Conditions[0].Code}, "report", "column_values_not_sent")
}

// recordConnect leaves rows at each stage: 1 to 10 are copied, 11 to 20 are in the topic while the sink is paused, and
// the source has not read 21 to 30.
func recordConnect(t *testing.T, _, dir string) {
	p := openPipeline(t, dir)
	p.query(p.shop, "CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT NOT NULL)")
	p.insert(1, 10)
	source := object{
		"connector.class": "JdbcSourceConnector", "connection.url": "jdbc:sqlite:shop.db", "mode": "incrementing",
		"topic.prefix": "shop-", "poll.interval.ms": 100,
	}
	sink := object{ // without a primary key, so that a repeated row shows
		"connector.class": "JdbcSinkConnector", "connection.url": "jdbc:sqlite:copies.db", "topics": "shop-orders",
		"auto.create": true, "table.name.format": "orders", "insert.mode": "insert",
	}
	p.call(p.api, http.MethodPost, "/connectors", object{"name": "deleted", "config": source, "initial_state": "STOPPED"}, nil)
	p.call(p.api, http.MethodDelete, "/connectors/deleted", nil, nil)
	p.call(p.api, http.MethodPost, "/connectors", object{"name": "source", "config": source}, nil)
	p.awaitRecords(10)
	p.call(p.api, http.MethodPost, "/connectors", object{"name": "sink", "config": sink}, nil)
	p.expectCopies(10)
	p.call(p.api, http.MethodPut, "/connectors/sink/pause", nil, nil)
	p.awaitState("sink", "PAUSED")
	p.insert(11, 20)
	p.awaitRecords(20)
	p.stop()
	p.insert(21, 30)
	p.expectCopies(10)

	// As after a crash between the two commits, the group is behind the database: only weir_offsets prevents repeats.
	behind := kadm.Offsets{}
	behind.AddOffset("shop-orders", 0, 0, -1)
	p.check(p.adm.CommitAllOffsets(t.Context(), "connect-sink", behind))
	p.expectPortableRecords()
}

const jsonConverter = "org.apache.kafka.connect.json.JsonConverter"

// pipeline is a worker that copies the table orders from one SQLite database to another, through a topic.
type pipeline struct {
	*world
	shop, copies *sql.DB
	api          http.Handler
	stop         func() // ends the worker
}

func openPipeline(t *testing.T, dir string, plugins ...plugin.Connector) *pipeline {
	t.Helper()
	t.Chdir(dir) // the configs name the databases by relative paths, which are right on any machine
	p := &pipeline{world: open(t, dir)}
	p.shop, p.copies = p.database("shop.db"), p.database("copies.db")
	settings := p.clientProperties()
	maps.Copy(settings, map[string]string{
		"listeners": "http://127.0.0.1:0", "key.converter": jsonConverter, "value.converter": jsonConverter,
		"config.storage.topic": "connect-configs", "offset.storage.topic": "connect-offsets", "status.storage.topic": "connect-status",
		"offset.storage.partitions": "2", "status.storage.partitions": "2",
		"config.providers": "file", "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
	})
	worker, err := connect.New(connect.Config{Properties: settings, Plugins: plugins, Logger: logger(t)})
	p.check(err)
	p.api, p.stop = worker.Handler(), background(t, worker.Run)
	p.await("the worker to start", func() bool {
		status, _ := p.request(p.api, http.MethodGet, "/health", nil)
		return status == http.StatusOK
	})
	return p
}

func (p *pipeline) database(file string) *sql.DB {
	db, err := sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)")
	p.check(err)
	p.t.Cleanup(func() { _ = db.Close() })
	return db
}

// query runs a statement and returns its only column.
func (p *pipeline) query(db *sql.DB, statement string) (column []string) {
	p.t.Helper()
	rows, err := db.QueryContext(p.t.Context(), statement)
	p.check(err)
	defer rows.Close()
	for rows.Next() {
		var value string
		p.check(rows.Scan(&value))
		column = append(column, value)
	}
	p.check(rows.Err())
	return column
}

func (p *pipeline) insert(first, last int) {
	p.t.Helper()
	for id := first; id <= last; id++ {
		p.query(p.shop, fmt.Sprintf("INSERT INTO orders VALUES (%d, 'item %[1]d')", id))
	}
}

// items returns the items of the first n rows.
func items(n int) (all []string) {
	for id := 1; id <= n; id++ {
		all = append(all, fmt.Sprint("item ", id))
	}
	return all
}

// awaitRecords waits for row n in the topic, and expects each row up to it once.
func (p *pipeline) awaitRecords(n int) {
	p.t.Helper()
	var got []string
	p.await("the source", func() bool {
		got = nil
		for _, text := range p.values("shop-orders") {
			var value struct{ Payload struct{ Item string } }
			p.check(json.Unmarshal([]byte(text), &value))
			got = append(got, value.Payload.Item)
		}
		return slices.Contains(got, items(n)[n-1])
	})
	p.expect("records in the topic", got, items(n)...)
}

// expectCopies waits for row n in the second database, and expects each row up to it once.
func (p *pipeline) expectCopies(n int) {
	p.t.Helper()
	const all = "SELECT item FROM orders"
	p.await("the sink", func() bool {
		created := p.query(p.copies, "SELECT name FROM sqlite_master WHERE name = 'orders'") != nil
		return created && slices.Contains(p.query(p.copies, all), items(n)[n-1])
	})
	p.expect("copied rows", p.query(p.copies, all), items(n)...)
}

// awaitState waits until a connector and its task are in a state.
func (p *pipeline) awaitState(connector, state string) {
	p.t.Helper()
	p.await(connector+" to be "+state, func() bool {
		var status struct {
			Connector struct{ State string }
			Tasks     []struct{ State string }
		}
		_, text := p.request(p.api, http.MethodGet, "/connectors/"+connector+"/status", nil)
		p.check(json.Unmarshal(text, &status))
		return status.Connector.State == state && len(status.Tasks) == 1 && status.Tasks[0].State == state
	})
}
