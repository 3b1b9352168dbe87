package sink

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

func keyedChange(partition int32, at int64, id any, v string) *plugin.Record {
	kind := plugin.Int32
	if _, wide := id.(int64); wide {
		kind = plugin.Int64
	}
	key := structOf("", "id", plugin.Value{Schema: &plugin.Schema{Kind: kind}, Data: id})
	return &plugin.Record{Topic: eventTopic, Partition: partition, Offset: at, Time: time.UnixMilli(at), Key: key, Value: structOf("", "v", v)}
}

func TestOlderRecordsOfAWidenedKey(t *testing.T) {
	t.Parallel()
	e, state := newEventSink(t), &memoryState{values: map[string]string{}}
	run := func(records ...*plugin.Record) { // as a new task
		t.Helper()
		useState(t, e.start("connector.class=JdbcSinkConnector", "table.name.format=t", "exactly.once=false").Sink, state)
		if err := e.Write(t.Context(), records); err != nil {
			t.Fatal(err)
		}
	}
	run(keyedChange(0, 1, int32(1), "first"))
	run(keyedChange(1, 5, int64(1), "newest"), keyedChange(0, 2, int32(1), "older"), keyedChange(0, 5, int32(2), "other"))
	if got := e.dump(); !strings.Contains(got, "1 newest") || !strings.Contains(got, "2 other") || e.note != "" {
		t.Errorf("got %s with the note %q", got, e.note)
	}
	run(keyedChange(2, 3, int32(3), "after a restart"))
	e.note = ""
	run(keyedChange(1, 6, int64(3), "after another"))
	if !strings.Contains(e.note, "table t may have outdated rows") {
		t.Errorf("the note is %q", e.note)
	}
	if _, err := e.db.Exec("DROP TABLE t"); err != nil {
		t.Fatal(err)
	}
	if run(keyedChange(1, 7, int64(3), "from a snapshot")); e.note != "" {
		t.Errorf("the new table has the note %q", e.note)
	}
}

func TestRejectedRecordSupersedesNothing(t *testing.T) {
	t.Parallel()
	e := newEventSink(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT CHECK (v <> 'no'))")
	useState(t, e.start("connector.class=JdbcSinkConnector", "table.name.format=t", "exactly.once=false").Sink,
		&memoryState{values: map[string]string{}})
	batch := []*plugin.Record{keyedChange(0, 1, int32(1), "good"), keyedChange(1, 2, int64(1), "no")}
	if err := e.Write(t.Context(), batch); plugin.BadRecords(err) == nil {
		t.Fatal(err)
	}
	if err := e.Write(t.Context(), batch[:1]); err != nil || e.dump() != "t(id,v): 1 good" {
		t.Errorf("got %s and %v", e.dump(), err)
	}
}

func TestOlderRecordThatCannotBeSkippedSafely(t *testing.T) {
	t.Parallel()
	short := func(partition int32, at int64, v string) *plugin.Record {
		r := keyedChange(partition, at, int32(1), v)
		r.Key = structOf("", "id", plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int16}, Data: int16(1)})
		return r
	}
	for name, records := range map[string][]*plugin.Record{
		"the newer one lacks a long value": {
			keyedChange(0, 1, int32(1), "a"), keyedChange(1, 3, int64(1), "__debezium_unavailable_value"), keyedChange(0, 2, int32(1), "b"),
		},
		"the key was widened twice": {short(0, 1, "a"), keyedChange(1, 3, int32(1), "c"), keyedChange(2, 4, int64(2), "d"), short(0, 2, "b")},
	} {
		e := newEventSink(t).start("connector.class=JdbcSinkConnector", "table.name.format=t", "exactly.once=false")
		useState(t, e.Sink, &memoryState{values: map[string]string{}})
		if e.mustWrite(records...); !strings.Contains(e.note, "table t may have outdated rows") {
			t.Errorf("%s: the note is %q", name, e.note)
		}
	}
}
