package sink

import (
	"errors"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
)

func TestTextInAColumnOfNumbers(t *testing.T) {
	t.Parallel()
	number := plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int32}, Data: int32(7)}
	for first, stops := range map[*plugin.Value]bool{&number: true, {Schema: &plugin.Schema{Kind: plugin.String}, Data: "7"}: false} {
		e, state := newEventSink(t, "CREATE TABLE t (id TEXT PRIMARY KEY, v INTEGER)"), &memoryState{values: map[string]string{}}
		write := func(v any) error {
			useState(t, e.start("connector.class=JdbcSinkConnector", "table.name.format=t", "exactly.once=false", "round.values=true").Sink, state)
			return e.Write(t.Context(), []*plugin.Record{{Topic: eventTopic, Key: structOf("", "id", "1"), Value: structOf("", "v", v)}})
		}
		if err := write(*first); err != nil || e.note != "" {
			t.Fatal(err, e.note)
		}
		switch err := write("007"); {
		case stops && (err == nil || !strings.Contains(err.Error(), "column v (INTEGER) would round or alter")):
			t.Errorf("a field that became text: got %v", err)
		case !stops && (err != nil || !strings.Contains(e.note, "stores text such as 007 as a number")):
			t.Errorf("a field that was always text: got %v and the note %q", err, e.note)
		}
	}
}

func TestTwoTopicsShareATableOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ second, settings, err, note string }{
		{second: "db.a_b.c", err: "table db_a_b_c is the table of both db.a.b_c and db.a_b.c"},
		{second: "db.a.B_c", err: "of both db.a.b_c and db.a.B_c"},
		{second: "db.a.b_c"},
		{second: "db.a_b.c", settings: "topics.to.tables.mapping=db.a_b.c:db_a_b_c"},
		{second: "db.a_b.c", settings: "topics.regex=db.a_b.c"},
		{second: "db.a_b.c", settings: "insert.mode=insert delete.enabled=false", note: "of both"},
	} {
		e, state := newEventSink(t), &memoryState{values: map[string]string{}}
		write := func(topic, key, settings string) error {
			useState(t, e.start(strings.Fields(settings+" exactly.once=false")...).Sink, state)
			r := schemaless(t, key, key)
			r.Topic, r.Origin.SourceTopic = topic, topic
			return e.Write(t.Context(), []*plugin.Record{r})
		}
		err := errors.Join(write("db.a.b_c", `{"id":1}`, ""), write(c.second, `{"id":2}`, c.settings))
		if (err == nil) != (c.err == "") || err != nil && (plugin.BadRecords(err) != nil || !strings.Contains(err.Error(), c.err)) ||
			(e.note == "") != (c.note == "") {
			t.Errorf("%+v: got %v and the note %q", c, err, e.note)
		}
	}
}

func TestDatabaseLosesTheFirstOffset(t *testing.T) {
	t.Parallel()
	p := plugin.Place{Topic: eventTopic}
	for _, c := range []struct {
		mode               string
		committed, rewound bool
		err                string
	}{{dbtable.Upsert, true, true, ""}, {dbtable.Upsert, false, false, ""}, {dbtable.Insert, true, false, "reset its offsets"}, {dbtable.Insert, false, false, ""}} {
		e, state := newEventSink(t), &memoryState{values: map[string]string{}}
		start := func() task.LossDetector {
			useState(t, e.start("insert.mode="+c.mode).Sink, state)
			return e.Sink.(task.LossDetector)
		}
		write := func(from int64) error {
			return e.Sink.(plugin.Keeper).WriteKept(t.Context(), nil, []plugin.Span{{Place: p, From: from, Next: from + 1}})
		}
		if rewound, err := start().ResolveMissing(t.Context(), p, true); rewound || errors.Join(err, write(5)) != nil {
			t.Fatalf("a new partition: %v, %v", rewound, err)
		}
		if _, err := e.db.Exec("DELETE FROM weir_offsets"); err != nil {
			t.Fatal(err)
		}
		if err := write(6); !errors.Is(err, plugin.ErrMoved) {
			t.Errorf("%+v: the next write gave %v", c, err)
		}
		rewound, err := start().ResolveMissing(t.Context(), p, c.committed)
		if err == nil {
			err = write(0)
		}
		if rewound != c.rewound || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%+v: got %v, %v", c, rewound, err)
		}
	}
}
