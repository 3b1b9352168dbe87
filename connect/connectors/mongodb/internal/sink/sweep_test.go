package sink

import (
	"fmt"
	"testing"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/plugin"
)

func TestEffectOfAChangeEvent(t *testing.T) {
	t.Parallel()
	config := plugin.NewConfig(mapping.Keys(), map[string]string{
		"database": "d", "change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler",
	})
	m, err := mapping.New("c", config, mapping.Namespace{Database: "d", Collection: "offsets"})
	if err != nil {
		t.Fatal(err)
	}
	const update = `"update","updateDescription":{"updatedFields":{"a.b":1},"removedFields":["c"],"truncatedArrays":[{"field":"list","newSize":1}]}`
	rows := map[string]bool{}
	for event, want := range map[string]string{
		`"insert","fullDocument":{"_id":1,"a":1}`: "false [] []", `"delete"`: "false [] []", update: "true [c a.b] [list]",
	} {
		e := (&sink{mapper: m}).EffectOf(&plugin.Record{Topic: "t", Value: plugin.Value{Data: `{"documentKey":{"_id":1},"operationType":` + event + `}`}})
		if rows[e.Row] = true; e.Row == "" || len(rows) > 1 || fmt.Sprint(e.Partial, e.Sets, e.Edits) != want {
			t.Errorf("%s: got %+v, want %s", event, e, want)
		}
	}
}
