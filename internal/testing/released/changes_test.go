//go:build integration

package released

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const changesTopic = "db.public.orders"

// TestDataOfChangeSinks starts a worker on what two JDBC sinks of an earlier version stored about the change events of a topic with
// two partitions. The sink "copy" has the positions of its rows and of a truncation, and so skips older changes that arrive later.
// The sink "lossy" has a condition that lasts, and one that was dismissed. Both keep their tables.
//
// It does not run in parallel, since it changes the working directory.
func TestDataOfChangeSinks(t *testing.T) {
	recordArchive(t, "changes", recordChanges)
	eachArchive(t, "changes", func(t *testing.T, _, dir string) {
		p := openPipeline(t, dir)
		p.sendChange(1, 10, "c", 4, "before the truncation")
		p.sendChange(1, 25, "u", 2, "before the update")
		p.sendChange(1, 26, "u", 3, "before the deletion")
		p.sendChange(1, 60, "c", 5, "last")
		p.awaitItem("db_public_orders", "last")
		p.expect("copied rows", p.query(p.copies, "SELECT item FROM db_public_orders"), "updated", "marker", "last")
		p.awaitItem("lossy", "last")
		p.expect("conditions of the copy", p.conditions("copy"))
		p.expect("conditions of the lossy sink", p.conditions("lossy"), "rows_not_deleted")
	})
}

func recordChanges(t *testing.T, _, dir string) {
	p := openPipeline(t, dir)
	p.createTopic(changesTopic, 2)
	for name, more := range map[string]object{
		"copy":  {"delete.enabled": true, "truncate.enabled": true},
		"lossy": {"collection.name.format": "lossy"},
	} {
		config := object{
			"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "connection.url": "jdbc:sqlite:copies.db", "topics": changesTopic,
			"insert.mode": "upsert", "primary.key.mode": "record_key", "schema.evolution": "basic",
			"key.converter.schemas.enable": false, "value.converter.schemas.enable": false,
			"key.converter": jsonConverter, "value.converter": jsonConverter,
		}
		maps.Copy(config, more)
		p.call(p.api, http.MethodPost, "/connectors", object{"name": name, "config": config}, nil)
	}
	p.sendChange(0, 1, "c", 1, "truncated")
	p.sendChange(0, 20, "t", 0, "")
	p.sendChange(0, 30, "u", 2, "updated")
	p.sendChange(0, 40, "d", 3, "")
	p.sendChange(0, 50, "c", 6, "marker")
	p.awaitItem("db_public_orders", "marker")
	p.awaitItem("lossy", "marker")
	p.await("both conditions", func() bool { return len(p.conditions("lossy")) == 2 })
	p.call(p.api, http.MethodDelete, "/connectors/lossy/conditions?code=rows_not_deleted", nil, nil)
	p.await("the dismissal", func() bool { return len(p.conditions("lossy")) == 1 })
	p.stop()
	p.expect("stored positions", p.query(p.copies, "SELECT min(count(*), 4) FROM weir_positions WHERE connector = 'copy'"), "4")
	p.expectPortableRecords()
}

// sendChange writes a change event, which its source has sent so many seconds after epoch.
func (p *pipeline) sendChange(partition int32, at int64, op string, id int, item string) {
	p.t.Helper()
	r := &kgo.Record{Topic: changesTopic, Partition: partition, Timestamp: time.Unix(epoch+at, 0)}
	row := "null"
	if op != "t" {
		r.Key = fmt.Appendf(nil, `{"id":%d}`, id)
	}
	if item != "" {
		row = fmt.Sprintf(`{"id":%d,"item":%q}`, id, item)
	}
	r.Value = fmt.Appendf(nil, `{"op":%q,"after":%s,"source":{"schema":"public","table":"orders"},"ts_ms":%d}`, op, row, r.Timestamp.UnixMilli())
	p.check(p.ProduceSync(p.t.Context(), r).FirstErr())
}

// awaitItem waits until a table of the second database exists, and has a row with an item.
func (p *pipeline) awaitItem(table, item string) {
	p.t.Helper()
	p.await(item+" in "+table, func() bool {
		created := slices.Contains(p.query(p.copies, "SELECT name FROM sqlite_master"), table)
		return created && slices.Contains(p.query(p.copies, "SELECT item FROM "+table), item)
	})
}

// conditions returns the codes of a connector's conditions.
func (p *pipeline) conditions(connector string) (codes []string) {
	p.t.Helper()
	var status struct{ Conditions []struct{ Code string } }
	p.call(p.api, http.MethodGet, "/connectors/"+connector+"/status", nil, &status)
	for _, c := range status.Conditions {
		codes = append(codes, c.Code)
	}
	return codes
}
