package postgres

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestWorkerUpgrade runs a source and a Debezium-style sink on a worker of the previous release, stops it, and resumes
// with the current worker. That release named tables and chose column types as Confluent's sink does, so a sink that has
// offsets must keep its table and its columns. Only a column that is added later gets the type that Debezium chooses.
func TestWorkerUpgrade(t *testing.T) {
	testkit.Soak(t, "it builds the previous release")
	from, to := open(t), open(t)
	w := cdc.WrapWorker(t, rig.StartWorkerWithBinary(t, rig.ReleasedBinary(t, "21819a6"), rig.StartWeir(t), "upgrade"))
	from.run("CREATE TABLE orders (id int PRIMARY KEY, price numeric(9,2), day date, at timestamp, zoned timestamptz, tag uuid)")
	rows := 0
	add := func() {
		from.run(fmt.Sprintf(`INSERT INTO orders SELECT n, n + 0.25, '2026-03-04', '2026-03-04 05:06:07.123456', '2026-03-04 05:06:07Z',
			'00000000-0000-0000-0000-000000000001' FROM generate_series(%d, %d) n`, rows+1, rows+50))
		rows += 50
	}
	add()
	w.Create("cdc", from.source(config{"key.converter.schemas.enable": true, "value.converter.schemas.enable": true}))
	w.Create("copy", config{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": from.name + ".public.orders",
		"connection.url": "jdbc:postgresql://127.0.0.1:" + server.Port + "/" + to.name, "connection.username": server.Admin,
		"schema.evolution": "basic", "transforms": "unwrap", "transforms.unwrap.type": "io.debezium.transforms.ExtractNewRecordState",
	})
	awaitRows := func() {
		t.Helper()
		for end, n := time.Now().Add(2*time.Minute), 0; n < rows; time.Sleep(50 * time.Millisecond) {
			_ = to.QueryRow("SELECT count(DISTINCT id) FROM orders").Scan(&n) // the sink creates the table
			if time.Now().After(end) {
				t.Fatalf("%d of %d rows; %s; %s", n, rows, w.Status("cdc"), w.Status("copy"))
			}
		}
	}
	const columns = `SELECT table_name || '.' || column_name || ' ' || data_type FROM information_schema.columns
		WHERE table_schema = 'public' AND table_name <> 'weir_offsets' ORDER BY table_name, ordinal_position`
	awaitRows()
	before := to.list(columns)
	add() // these are in flight when the worker stops
	w.Stop()
	add()
	w.Program = ""
	w.Start()
	awaitRows()
	cdc.Equal(t, to.list(columns), before...)

	from.run("ALTER TABLE orders ADD due date DEFAULT '2026-03-04'")
	add()
	awaitRows()
	cdc.Equal(t, to.list(columns), append(slices.Clone(before), "orders.due date")...)
	cdc.Equal(t, to.list("SELECT DISTINCT day || ' ' || due FROM orders WHERE due IS NOT NULL"), "20516 2026-03-04")
	cdc.Equal(t, to.list("SELECT count(*) || ' rows, ' || count(DISTINCT (price - id, day, at, zoned, tag)) || ' form' FROM orders"),
		fmt.Sprint(rows, " rows, 1 form"))
}
