package search

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

func TestTimestampOfADataStreamIsInMilliseconds(t *testing.T) {
	const millis = 20513 * 86_400_000
	for name, value := range map[string]any{
		"io.debezium.time.MicroTimestamp": int64(millis * 1000), "io.debezium.time.NanoTimestamp": int64(millis * 1_000_000),
		"io.debezium.time.Date": int32(20513), plugin.DateName: time.UnixMilli(millis).UTC(), "": int64(millis),
	} {
		for _, field := range []string{"at", "@timestamp"} {
			column := &plugin.Schema{Kind: plugin.Int64, Name: name}
			if strings.HasSuffix(name, "Date") {
				column.Kind = plugin.Int32
			}
			row := plugin.Value{Schema: &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: field, Schema: column}}}, Data: plugin.Struct{value}}
			s := &settings{dataStream: true, timestampFields: []string{"missing", "at"}}
			if got, err := s.appendDocument(nil, &plugin.Record{Value: row}, &target{}); err != nil || !strings.Contains(string(got), `"@timestamp":1772323200000`) {
				t.Errorf("field %s of type %q: got %s, %v", field, name, got, err)
			}
		}
	}
}
