package postgres

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/weirstream/weir/registry/registrytest"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestAvro copies a table through Avro, from both sources, with a dash in topic.prefix and with default settings. A new
// column without a default then stops the source with an error that names it.
func TestAvro(t *testing.T) {
	db, w := open(t), cdc.StartWorker(t)
	registry := httptest.NewServer(registrytest.New())
	t.Cleanup(registry.Close)
	withAvro := func(c config) config {
		for _, part := range []string{"key", "value"} {
			c[part+".converter"], c[part+".converter.schema.registry.url"] = "io.confluent.connect.avro.AvroConverter", registry.URL
		}
		return c
	}
	db.run(`CREATE TABLE a (id int PRIMARY KEY, s smallint DEFAULT 3, price numeric(10,2) NOT NULL DEFAULT 1.5, n numeric, day date,
		at timestamp(3) DEFAULT now(), f real DEFAULT 0.1, b bytea, note text, ok bool NOT NULL)`,
		`INSERT INTO a VALUES (1, 2, -12.80, 5, '1969-12-31', '2026-01-02 03:04:05.678', 0.5, '\x00ff', NULL, true)`,
		"CREATE TABLE from_log (LIKE a INCLUDING INDEXES)", "CREATE TABLE from_query (LIKE a INCLUDING INDEXES)")
	url := "jdbc:postgresql://127.0.0.1:" + db.server.Port + "/" + db.name + "?user=" + db.server.Admin
	w.Create("cdc", withAvro(db.source(config{"topic.prefix": "my-shop", "table.include.list": "public.a"})))
	w.Create("query", withAvro(config{
		"connector.class": "JdbcSourceConnector", "connection.url": url, "mode": "incrementing", "incrementing.column.name": "id",
		"table.whitelist": "a", "topic.prefix": "my-shop-",
	}))
	w.Create("log-out", withAvro(config{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "connection.url": url, "topics": "my-shop.public.a",
		"collection.name.format": "from_log", "insert.mode": "upsert", "primary.key.mode": "record_key",
	}))
	w.Create("query-out", withAvro(config{
		"connector.class": "JdbcSinkConnector", "connection.url": url, "topics": "my-shop-a", "table.name.format": "from_query",
	}))
	for _, table := range []string{"from_log", "from_query"} {
		rig.Wait(t, "row in "+table, func() bool { return len(db.list("SELECT id FROM "+table)) > 0 })
		cdc.Equal(t, db.list("SELECT t::text FROM "+table+" t"), db.list("SELECT a::text FROM a")...)
	}

	db.run("ALTER TABLE a ADD region text; UPDATE a SET region = 'x'; ALTER TABLE a ALTER region SET NOT NULL",
		"INSERT INTO a (id, ok, region) VALUES (2, true, 'y')")
	rig.Wait(t, "error that names the column", func() bool {
		status := w.Status("cdc")
		return strings.Contains(status, "before.region") && strings.Contains(status, "--set NONE")
	})
}
