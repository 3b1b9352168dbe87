package sink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

// memoryState is an in-memory sinkstate.Store.
type memoryState struct {
	values map[string]string
	topics []string
	others []string // the topics of other connectors
}

func (m *memoryState) OtherTopics(context.Context, string) ([]string, error) { return m.others, nil }

func (m *memoryState) Keys(_ context.Context, prefix string) ([]string, error) {
	return slices.DeleteFunc(slices.Collect(maps.Keys(m.values)), func(key string) bool { return !strings.HasPrefix(key, prefix) }), nil
}

func (m *memoryState) Get(_ context.Context, key string) (string, error) { return m.values[key], nil }

func (m *memoryState) Set(_ context.Context, key, value string) error {
	m.values[key] = value
	return nil
}

func (m *memoryState) GroupTopics(context.Context) ([]string, error) { return m.topics, nil }

// TestTableNamesAcrossUpgrade replays connector histories. The legacy table name for its topic is orders, and the
// current one is db_main_orders.
func TestTableNamesAcrossUpgrade(t *testing.T) {
	t.Parallel()
	const legacy, current = "orders", "db_main_orders"
	for name, steps := range map[string]string{
		"new":                        "+legacy start =current offsets start =current",
		"new, its table is dropped":  "+legacy start =current offsets -current start =current",
		"new, nothing written yet":   "+legacy start offsets start =current",
		"new, offsets of a user":     "+legacy user offsets start =current",
		"old":                        "+legacy offsets start =legacy start =legacy",
		"old, another sink is added": "+legacy offsets start =legacy +current start =legacy",
		"old, its table is dropped":  "+legacy offsets start =legacy -legacy start =legacy",
		"old, its table is renamed":  "+legacy offsets start =legacy -legacy +current start =current +legacy start =current",
		"old, never wrote the table": "offsets start =current +legacy start =current",
		"old, a new topic":           "+legacy other start =current offsets -current start =current",
		"old, a renamed topic":       "+legacy other start-renamed =legacy",
		"old, only dead letters":     "+legacy offsets start =envelope start =current",
		"old, with another format":   "+legacy offsets start-copy start =current",
		"old, weir_offsets is empty": "+legacy offsets start =legacy lost start =legacy",
		"old, offsets are gone":      "+legacy offsets start =legacy reset start =current offsets start =current",
	} {
		for _, once := range []string{"true", "false"} {
			t.Run(name+"/"+once, func(t *testing.T) {
				t.Parallel()
				e, state := newEventSink(t), &memoryState{values: map[string]string{}}
				e.createOffsets()
				exec := func(statement string, args ...any) {
					if _, err := e.db.Exec(statement, args...); err != nil {
						t.Fatal(err)
					}
				}
				for i, step := range strings.Fields(steps) {
					table := map[string]string{"legacy": legacy, "current": current, "envelope": current}[step[1:]]
					switch step[0] {
					case '+':
						exec("CREATE TABLE " + table + " (id PRIMARY KEY)")
					case '-':
						exec("DROP TABLE " + table)
					case '=':
						row := fmt.Sprintf(`{"id":%d}`, i)
						r := schemaless(t, row, row)
						if step == "=envelope" {
							r = schemaless(t, row, `{"op":"c","after":`+row+`}`)
						}
						e.mustWrite(r)
						if err := e.db.QueryRow("SELECT id FROM "+table+" WHERE id = ?", i).Scan(new(int)); err != nil {
							t.Fatalf("step %d, %s: %v; the tables are %s", i, step, err, e.dump())
						}
						if table == legacy && !strings.Contains(e.log.String(), "configured="+current) {
							t.Errorf("no warning: %s", &e.log)
						}
					case 'o':
						topic := map[string]string{"offsets": eventTopic, "other": "db.main.other"}[step]
						state.topics = append(state.topics, topic)
						exec("INSERT INTO weir_offsets (connector, topic, topic_partition, next_offset) VALUES ('c', ?, ?, 1)", topic, i)
					case 'u':
						state.values[sinkstate.UserOffsets] = "true"
					case 'r':
						state.topics = nil
						fallthrough
					case 'l':
						exec("DELETE FROM weir_offsets")
					case 's':
						more := map[string]string{"start-copy": "table.name.format=copy", "start-renamed": "topics.regex=db.main.other"}[step]
						useState(t, e.start("exactly.once="+once, more).Sink, state)
					}
				}
			})
		}
	}
}

// TestSinkObeysTheStateOfEachRelease starts with the state that a release has stored for a connector with offsets. The rows show three
// choices: the table, whether the key column comes from the value (2) or the key (1), and whether a missing field is kept (x).
func TestSinkObeysTheStateOfEachRelease(t *testing.T) {
	t.Parallel()
	const (
		names, table, missing = "topics with former table names", `keeps former table "main"."orders"`, "topics that kept missing fields"
		none, listed          = `{"format":"${topic}","topics":null}`, `{"format":"${topic}","topics":["` + eventTopic + `"]}`
		oldest, today         = "orders(id,_id,a,b): 2 m x y", "db_main_orders(id,_id,a,b): 1 m - y"
	)
	for name, c := range map[string]struct {
		state map[string]string
		want  string
	}{
		"21819a6":                           {map[string]string{}, oldest},
		"21819a6, then d5443dbe":            {map[string]string{names: listed, table: "true"}, oldest},
		"21819a6, then d5443dbe while idle": {map[string]string{names: listed}, oldest},
		"21819a6, then a50876c4 or later":   {map[string]string{names: listed, table: "true", missing: `["` + eventTopic + `"]`}, oldest},
		"21819a6, with the table renamed":   {map[string]string{names: listed, table: "false"}, "db_main_orders(id,_id,a,b): 2 m x y"},
		"d5443dbe":                          {map[string]string{names: none}, "db_main_orders(id,_id,a,b): 1 m x y"},
		"a50876c4 or e07592e2":              {map[string]string{names: none, missing: "[]"}, today},
		"a new connector":                   {nil, today},
		"a new one with a user's offsets":   {map[string]string{sinkstate.UserOffsets: "true"}, today},
	} {
		for _, once := range []string{"true", "false"} {
			t.Run(name+"/"+once, func(t *testing.T) {
				t.Parallel()
				const columns = " (id INTEGER PRIMARY KEY, _id TEXT, a TEXT, b TEXT)"
				target, _, _ := strings.Cut(c.want, "(")
				e := newEventSink(t, "CREATE TABLE orders"+columns, "CREATE TABLE IF NOT EXISTS "+target+columns)
				state := &memoryState{values: map[string]string{}}
				if maps.Copy(state.values, c.state); c.state != nil {
					e.commit(state, eventTopic)
				}
				for _, field := range []string{`"a":"x"`, `"b":"y"`, `"b":"y"`} {
					useState(t, e.start("exactly.once="+once).Sink, state)
					r := schemaless(t, `{"id":1}`, `{"id":2,"_id":"m",`+field+`}`)
					r.Origin.SourceTopic = eventTopic
					e.mustWrite(r)
					e.commit(state, eventTopic)
				}
				if got := e.dump(); got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
			})
		}
	}
}

// Offsets that a connector has got from a user, or since its first start, do not let it merge tables.
func TestSharingATableIsChosenOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		state           map[string]string
		offsets, merges bool
	}{
		{map[string]string{}, true, true},
		{map[string]string{}, false, false},
		{map[string]string{sinkstate.UserOffsets: "true"}, true, false},
		{map[string]string{sinkstate.UserOffsets: "true", plainKey: "{}"}, true, true}, // it has run since
	} {
		l, e := newChangeLog(), newEventSink(t)
		e.state, e.conditions = &memoryState{values: maps.Clone(c.state)}, &conditiontest.Set{}
		if c.offsets {
			e.commit(e.state, "db.auth")
		}
		var err error
		for id, schema := range []string{"public", "auth"} {
			r := setSource(l.add(schema, 0, "c", id, "x"), "schema", schema, "table", "users")
			e.resume(l, "table.name.format=${source.table}")
			err = e.Write(t.Context(), []*plugin.Record{r})
			e.commit(e.state, "db.auth")
		}
		if (err == nil) != c.merges || err != nil && !strings.Contains(err.Error(), "topics.to.tables.mapping") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestNoRowIsWrittenBeforeTheChoicesAreStored(t *testing.T) {
	t.Parallel()
	for _, key := range []string{plainKey, sinkstate.UserOffsets, mergeKey, plainTableKey} {
		for _, state := range []*failingState{{get: key}, {set: key}} {
			state.values, state.topics = map[string]string{}, []string{eventTopic}
			e := newEventSink(t).start("exactly.once=false")
			err := e.Sink.(*sink).UseState(t.Context(), state)
			if err == nil {
				err = e.Write(t.Context(), []*plugin.Record{schemaless(t, `{"id":1}`, `{"id":1}`)})
			}
			if state.set != sinkstate.UserOffsets && (!errors.Is(err, errState) || e.dump() != "") { // only the worker sets that
				t.Errorf("%+v: got %v and the rows %q", state, err, e.dump())
			}
		}
	}
}

// commit gives the connector an offset for a topic, in the database and in its group.
func (e *eventSink) commit(state *memoryState, topic string) {
	e.t.Helper()
	e.createOffsets()
	const offset = "INSERT OR IGNORE INTO weir_offsets (connector, topic, topic_partition, next_offset) VALUES ('c', ?, 0, 0)"
	if _, err := e.db.Exec(offset, topic); err != nil {
		e.t.Fatal(err)
	}
	state.topics = []string{topic}
}

func TestNewSinkUsesMappingAddedLater(t *testing.T) {
	t.Parallel()
	e, state := newEventSink(t), &memoryState{values: map[string]string{}}
	plainSink := []string{
		"connector.class=JdbcSinkConnector", "exactly.once=false", "pk.mode=record_value", "pk.fields=id", "delete.enabled=false",
	}
	useState(t, e.start(plainSink...).Sink, state)
	e.mustWrite(schemaless(t, `{"id":1}`, `{"id":1}`))
	state.topics = []string{eventTopic}
	useState(t, e.start(append(plainSink, "topics.to.tables.mapping="+eventTopic+":mapped")...).Sink, state)
	e.mustWrite(schemaless(t, `{"id":2}`, `{"id":2}`))
	if err := e.db.QueryRow("SELECT id FROM mapped WHERE id = 2").Scan(new(int)); err != nil {
		t.Errorf("%v; the tables are %s", err, e.dump())
	}
}

// createOffsets creates the offsets table as an earlier task has.
func (e *eventSink) createOffsets() {
	e.t.Helper()
	if err := moveOffsets(e.t.Context(), "c", e.config(), map[plugin.Place]int64{}); err != nil {
		e.t.Fatal(err)
	}
}

func useState(t *testing.T, s plugin.Sink, state sinkstate.Store) {
	t.Helper()
	if err := s.(sinkstate.User).UseState(t.Context(), state); err != nil {
		t.Fatal(err)
	}
}

// If both tables exist, offsets in the database prove that Weir wrote the legacy one. Group offsets may be Debezium's.
func TestBothTablesAtUpgrade(t *testing.T) {
	t.Parallel()
	for once, want := range map[string]string{"true": "orders(id): 1", "false": "db_main_orders(id): 1"} {
		e := newEventSink(t, "CREATE TABLE orders (id PRIMARY KEY)", "CREATE TABLE db_main_orders (id PRIMARY KEY)")
		e.createOffsets()
		const offset = "INSERT INTO weir_offsets (connector, topic, topic_partition, next_offset) VALUES ('c', ?, 0, 1)"
		if _, err := e.db.Exec(offset, eventTopic); err != nil {
			t.Fatal(err)
		}
		useState(t, e.start("exactly.once="+once).Sink, &memoryState{values: map[string]string{}, topics: []string{eventTopic}})
		if e.mustWrite(schemaless(t, `{"id":1}`, `{"id":1}`)); e.dump() != want {
			t.Errorf("exactly.once=%s: got %s, want %s", once, e.dump(), want)
		}
	}
}
