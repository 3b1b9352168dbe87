package sink

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
)

// randomRecords returns records that mostly repeat their topic and schema. Unless shared is set, each has a copy of the schema, so that
// none continues a run.
func randomRecords(seed uint64, shared bool) (records []*plugin.Record) {
	random := rand.New(rand.NewPCG(seed, 0))
	fields := []plugin.Field{
		{Name: "v", Schema: &plugin.Schema{Kind: plugin.String, Optional: true, Default: "default"}},
		{Name: "id", Schema: &plugin.Schema{Kind: plugin.Int64}},
		{Name: "w", Schema: &plugin.Schema{Kind: plugin.String, Optional: true}},
	}
	schemas := []*plugin.Schema{
		{Kind: plugin.Object, Fields: fields},
		{Kind: plugin.Object, Fields: fields[:2]},
		{Kind: plugin.Object, Name: "default", Fields: fields},
		{Kind: plugin.Object, Fields: []plugin.Field{fields[0], fields[1], fields[0]}},
	}
	schema, topic := schemas[0], "a"
	for i := range 60 {
		if random.IntN(6) == 0 {
			schema, topic = schemas[random.IntN(len(schemas))], []string{"a", "b"}[random.IntN(2)]
		}
		text := func() any {
			return []any{nil, toast.DefaultPlaceholder, uint8(1), fmt.Sprint(i)}[min(random.IntN(20), 3)]
		}
		r := &plugin.Record{Topic: topic, Offset: int64(i), Origin: plugin.Origin{SourceTopic: topic}}
		values := plugin.Struct{text(), random.Int64N(20), text()}
		if random.IntN(20) == 0 {
			values[1] = nil
		}
		if r.Value = (plugin.Value{Schema: schema, Data: values[:len(schema.Fields)]}); !shared {
			r.Value.Schema = new(*schema)
		}
		records = append(records, r)
	}
	return records
}

func TestRunsAreWrittenLikeSingleRecords(t *testing.T) {
	t.Parallel()
	for seed, settings := range []string{
		"insert.mode=upsert", "insert.mode=update", "insert.mode=insert primary.key.mode=none", "replace.null.with.default=false",
		"fields.whitelist=id,w", "table.name.format=a", "primary.key.mode=kafka primary.key.fields=", "primary.key.fields=id,v",
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			write := func(shared bool) (outcome string) {
				e := newEventSink(t)
				if strings.Contains(settings, "update") {
					e = newEventSink(t, "CREATE TABLE a (id INTEGER PRIMARY KEY, v, w)", "INSERT INTO a (id) VALUES (1), (2), (3), (4), (5)")
				}
				e.start(append([]string{
					"connector.class=JdbcSinkConnector", "delete.enabled=false", "primary.key.mode=record_value", "primary.key.fields=id",
				}, strings.Fields(settings)...)...)
				for batch := range slices.Chunk(randomRecords(uint64(seed), shared), 15) {
					bad := plugin.BadRecords(e.Write(t.Context(), batch))
					var good []*plugin.Record
					for i, r := range batch {
						if bad != nil && bad[i] == nil {
							good = append(good, r)
						}
					}
					outcome += fmt.Sprintln(bad, e.Write(t.Context(), good), e.dump())
				}
				return outcome
			}
			if got, want := write(true), write(false); got != want {
				t.Errorf("got %s\nwant %s", got, want)
			}
		})
	}
}

// randomEvents is like randomRecords for change events. Some have another source table, a key that differs from the row's, or an exact value.
func randomEvents(seed uint64, shared bool) (records []*plugin.Record) {
	random := rand.New(rand.NewPCG(seed, 0))
	day := &plugin.Schema{Kind: plugin.Int32, Name: "io.debezium.time.Date", Optional: true}
	var keySchema, valueSchema *plugin.Schema
	for i := range 120 {
		rarely := func(usual, other string) string {
			return map[bool]string{true: other, false: usual}[random.IntN(12) == 0]
		}
		id := fmt.Sprint(random.IntN(30))
		v := plugin.Value{Schema: &plugin.Schema{Kind: plugin.String, Optional: true}, Data: rarely(fmt.Sprint(i), toast.DefaultPlaceholder)}
		row := structOf("x.Value", "id", id, "v", v, "day", plugin.Value{Schema: day, Data: int32(i)})
		r := &plugin.Record{
			Topic: "db.a", Offset: int64(i), Time: time.UnixMilli(1), Origin: plugin.Origin{SourceTopic: "db.a"}, Key: structOf("x.Key", "id", rarely(id, "99")),
			Value: structOf("x.Envelope", "op", rarely("u", "d"), "before", row, "after", row, "source", structOf("", "table", rarely("a", "b"))),
		}
		if random.IntN(12) == 0 {
			r.SetExact(map[string]string{"day": "0000-00-00"}, nil)
		}
		if shared && i > 0 {
			r.Key.Schema, r.Value.Schema = keySchema, valueSchema
		}
		keySchema, valueSchema, records = r.Key.Schema, r.Value.Schema, append(records, r)
	}
	return records
}

func TestRunsOfEventsAreWrittenLikeSingleRecords(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		write := func(shared bool) string {
			e := newEventSink(t).start("table.name.format=${source.table}", "exactly.once=false")
			e.bisect(randomEvents(seed, shared))
			return e.dump()
		}
		if got, want := write(true), write(false); got != want {
			t.Errorf("seed %d: got %s\nwant %s", seed, got, want)
		}
	}
}

func TestTargetOfATableThatTheSourceNames(t *testing.T) {
	t.Parallel()
	s := newEventSink(t).start("table.name.format=${source.table}", "exactly.once=false").Sink.(*sink)
	target := func(topic string) string {
		name, _ := s.TargetOf(topic)
		return name
	}
	if a := target("db.s.a"); a == "" || a == target("db.s.b") || a != target("other.t.a") || target("a") != "" {
		t.Errorf("got %q, %q and %q", a, target("db.s.b"), target("a"))
	}
}
