package connect

import (
	"net/http"
	"strings"
	"testing"
)

// A sink of Confluent's class names tables as every class once did, so it stands in for an earlier release.
func TestSinkKeepsItsTableUntilOffsetsAreReset(t *testing.T) {
	b := broker(t)
	db, url := sqlite(t)
	u := work(t, b, nil)
	config := map[string]string{
		"connector.class": "JdbcSinkConnector", "connection.url": url, "topics": "db.main.orders",
		"auto.create": "true", "exactly.once": "false",
	}
	wantRows := func(name, n string) {
		t.Helper()
		u.until(n+" rows in "+name, func() bool { return strings.Contains(table(t, db, "SELECT count(*) FROM "+name), n) })
	}
	whileStopped := func(method string, body any) {
		t.Helper()
		u.ask("PUT", "/connectors/s/stop", nil)
		u.until("new offsets", func() bool { status, _ := u.ask(method, "/connectors/s/offsets", body); return status == http.StatusOK })
	}
	produce(t, b, "db.main.orders", "a")
	u.want(http.StatusCreated, "PUT", "/connectors/s/config", config)
	u.until("offsets", func() bool {
		return strings.Contains(u.want(http.StatusOK, "GET", "/connectors/s/offsets", nil), "kafka_offset")
	})

	rewind := map[string]any{"offsets": []any{map[string]any{
		"partition": map[string]any{"kafka_topic": "db.main.orders", "kafka_partition": 0}, "offset": map[string]any{"kafka_offset": 0},
	}}}
	whileStopped("PATCH", rewind)
	config["connector.class"] = "io.debezium.connector.jdbc.JdbcSinkConnector"
	u.want(http.StatusOK, "PUT", "/connectors/s/config", config)
	u.ask("PUT", "/connectors/s/resume", nil)
	wantRows("orders", "2")

	whileStopped("DELETE", nil)
	whileStopped("PATCH", rewind) // offsets that a user gives are not a history
	u.ask("PUT", "/connectors/s/resume", nil)
	wantRows("db_main_orders", "1")
}
