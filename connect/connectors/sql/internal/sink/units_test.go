package sink

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

func TestNumbersInAColumnHaveOneUnit(t *testing.T) {
	t.Parallel()
	e, state := newEventSink(t), &memoryState{values: map[string]string{}}
	write := func(units ...string) error {
		e.start("connector.class=JdbcSinkConnector", "table.name.format=t", "exactly.once=false")
		if err := e.Sink.(sinkstate.User).UseState(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		var records []*plugin.Record
		for _, unit := range units {
			at := plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int64, Name: "io.debezium.time." + unit}, Data: int64(5)}
			records = append(records, &plugin.Record{Topic: eventTopic, Key: structOf("", "id", unit), Value: structOf("", "at", at)})
		}
		return e.Write(t.Context(), records)
	}
	const create = "CREATE TABLE t (id TEXT PRIMARY KEY, at INTEGER)"
	if _, err := e.db.Exec(create); err != nil {
		t.Fatal(err)
	}
	if err := write("Timestamp", "MicroTimestamp"); plugin.BadRecords(err)[-1] == nil {
		t.Errorf("got %v, want the batch to be bisected", err)
	}
	if err := write("Timestamp"); err != nil {
		t.Fatal(err)
	}
	if err := write("MicroTimestamp"); err == nil || plugin.BadRecords(err) != nil || !strings.Contains(err.Error(), "drop the table") {
		t.Errorf("got %v, want the task to stop", err)
	}
	if _, err := e.db.Exec("DROP TABLE t; " + create); err != nil {
		t.Fatal(err)
	}
	if err := write("MicroTimestamp"); err != nil || e.dump() != "t(id,at): MicroTimestamp 5" {
		t.Errorf("got %v and %s", err, e.dump())
	}
}
