package sink

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/fill"
)

func TestSubstitutesForComputedDefaultsAreLeftOut(t *testing.T) {
	for _, c := range []struct {
		name     string
		value    any
		constant bool
	}{
		{"", nil, false},
		{"", int64(0), true},
		{"", "1970-01-01", true},
		{"io.debezium.time.MicroTime", int64(0), true},
		{"io.debezium.time.MicroTimestamp", int64(0), false},
		{"io.debezium.time.Date", int64(-1), true},
		{"io.debezium.time.ZonedTimestamp", "1970-01-01T00:00:00.000000Z", false},
		{"io.debezium.time.ZonedTimestamp", "1970-01-01T00:00:01Z", true},
		{"io.debezium.data.Uuid", "00000000-0000-0000-0000-000000000000", false},
		{plugin.TimestampName, time.Unix(0, 0), false},
	} {
		if got := fill.Value(&plugin.Schema{Name: c.name, Default: c.value}) != nil; got != c.constant {
			t.Errorf("%v: got %t", c, got)
		}
	}
}

func TestDefaultsOfFields(t *testing.T) {
	t.Parallel()
	seven := func(data any) plugin.Value {
		return plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int32, Optional: true, Default: int32(7)}, Data: data}
	}
	row := func(id string, fields ...any) *plugin.Record {
		return &plugin.Record{Topic: eventTopic, Key: structOf("", "id", id), Value: structOf("", append([]any{"a", "x"}, fields...)...)}
	}
	for want, tt := range map[string]struct {
		ddl     []string
		records []*plugin.Record
	}{
		"older x 7": {records: []*plugin.Record{row("newer", "n", seven(int32(1))), row("older")}},
		"null x 7": {
			ddl:     []string{"CREATE TABLE t (id TEXT PRIMARY KEY, a TEXT, n INTEGER NOT NULL)"},
			records: []*plugin.Record{row("null", "n", seven(nil))},
		},
	} {
		e := newEventSink(t, tt.ddl...)
		e.start("connector.class=JdbcSinkConnector", "table.name.format=t", "exactly.once=false")
		if err := e.Write(t.Context(), tt.records); err != nil || !strings.Contains(e.dump(), want) {
			t.Errorf("got %s and %v, want %s", e.dump(), err, want)
		}
	}
}

func TestColumnWithoutASchemaGetsANote(t *testing.T) {
	t.Parallel()
	for first, noted := range map[string]bool{`{"id":1}`: true, `{"id":1,"b":null}`: false} {
		for _, batchSize := range []int{1, 2} {
			e := newEventSink(t).start("connector.class=JdbcSinkConnector", "table.name.format=t")
			records := []*plugin.Record{schemaless(t, `{"id":1}`, first), schemaless(t, `{"id":2}`, `{"id":2,"b":7}`)}
			for batch := range slices.Chunk(records, batchSize) {
				e.mustWrite(batch...)
			}
			if strings.HasPrefix(e.note, "The column b of table t was added without a default") != noted {
				t.Errorf("after %s, in batches of %d, the note is %q", first, batchSize, e.note)
			}
		}
	}
}

func TestDeleteBringsANewColumn(t *testing.T) {
	t.Parallel()
	e := newEventSink(t, "CREATE TABLE t (id TEXT PRIMARY KEY)", "INSERT INTO t VALUES ('a'), ('b')")
	before := structOf("t.Value", "id", "a", "n", plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int32, Default: int32(7)}, Data: int32(7)})
	e.start("table.name.format=t").mustWrite(&plugin.Record{
		Topic: eventTopic, Key: structOf("t.Key", "id", "a"), Value: structOf("t.Envelope", "op", "d", "before", before),
	})
	if got := e.dump(); got != "t(id,n): b 7" {
		t.Error(got)
	}
}
