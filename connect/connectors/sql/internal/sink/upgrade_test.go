package sink

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// memoryState is what a worker keeps for a sink.
type memoryState struct {
	values map[string]string
	topics []string
}

func (m *memoryState) Get(_ context.Context, key string) (string, error) { return m.values[key], nil }

func (m *memoryState) Set(_ context.Context, key, value string) error {
	m.values[key] = value
	return nil
}

func (m *memoryState) GroupTopics(context.Context) ([]string, error) { return m.topics, nil }

// TestTableNamesAcrossUpgrade plays histories of a connector. The table orders is the former name for its topic, and
// db_main_orders is today's.
func TestTableNamesAcrossUpgrade(t *testing.T) {
	t.Parallel()
	const former, today = "orders", "db_main_orders"
	for name, steps := range map[string]string{
		"new":                        "+former start =today offsets start =today",
		"new, its table is dropped":  "+former start =today offsets -today start =today",
		"new, nothing written yet":   "+former start offsets start =today",
		"new, offsets of a user":     "+former user offsets start =today",
		"old":                        "+former offsets start =former start =former",
		"old, another sink is added": "+former offsets start =former +today start =former",
		"old, its table is dropped":  "+former offsets start =former -former start =former",
		"old, its table is renamed":  "+former offsets start =former -former +today start =today +former start =today",
		"old, never wrote the table": "offsets start =today +former start =today",
		"old, a new topic":           "+former other start =today offsets -today start =today",
		"old, a renamed topic":       "+former other start-renamed =former",
		"old, only dead letters":     "+former offsets start =envelope start =today",
		"old, with another format":   "+former offsets start-copy start =today",
		"old, weir_offsets is empty": "+former offsets start =former lost start =former",
		"old, offsets are gone":      "+former offsets start =former reset start =today offsets start =today",
	} {
		for _, once := range []string{"true", "false"} {
			t.Run(name+"/"+once, func(t *testing.T) {
				t.Parallel()
				e, state := newEventSink(t), &memoryState{values: map[string]string{}}
				checkSink(t.Context(), e.config()) // creates the table of offsets
				exec := func(statement string, args ...any) {
					if _, err := e.db.Exec(statement, args...); err != nil {
						t.Fatal(err)
					}
				}
				for i, step := range strings.Fields(steps) {
					table := map[string]string{"former": former, "today": today, "envelope": today}[step[1:]]
					switch step[0] {
					case '+':
						exec("CREATE TABLE " + table + " (id PRIMARY KEY)")
					case '-':
						exec("DROP TABLE " + table)
					case '=':
						row := fmt.Sprintf(`{"id":%d}`, i)
						r := plain(t, row, row)
						if step == "=envelope" {
							r = plain(t, row, `{"op":"c","after":`+row+`}`)
						}
						e.must(r)
						if err := e.db.QueryRow("SELECT id FROM "+table+" WHERE id = ?", i).Scan(new(int)); err != nil {
							t.Fatalf("step %d, %s: %v; the tables are %s", i, step, err, e.dump())
						}
						if table == former && !strings.Contains(e.log.String(), "new_name="+today) {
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

func TestANewSinkObeysAMappingThatIsAddedLater(t *testing.T) {
	t.Parallel()
	e, state := newEventSink(t), &memoryState{values: map[string]string{}}
	plainSink := []string{"connector.class=JdbcSinkConnector", "exactly.once=false", "pk.mode=record_value", "pk.fields=id", "delete.enabled=false"}
	useState(t, e.start(plainSink...).Sink, state)
	e.must(plain(t, `{"id":1}`, `{"id":1}`))
	state.topics = []string{eventTopic}
	useState(t, e.start(append(plainSink, "topics.to.tables.mapping="+eventTopic+":mapped")...).Sink, state)
	e.must(plain(t, `{"id":2}`, `{"id":2}`))
	if err := e.db.QueryRow("SELECT id FROM mapped WHERE id = 2").Scan(new(int)); err != nil {
		t.Errorf("%v; the tables are %s", err, e.dump())
	}
}

func useState(t *testing.T, s plugin.Sink, state sinkstate.Store) {
	t.Helper()
	if err := s.(sinkstate.User).UseState(t.Context(), state); err != nil {
		t.Fatal(err)
	}
}

// With both tables, offsets in the database show that Weir wrote the former one. Those of the group can be Debezium's.
func TestBothTablesAtUpgrade(t *testing.T) {
	t.Parallel()
	for once, want := range map[string]string{"true": "orders(id): 1", "false": "db_main_orders(id): 1"} {
		e := newEventSink(t, "CREATE TABLE orders (id PRIMARY KEY)", "CREATE TABLE db_main_orders (id PRIMARY KEY)")
		checkSink(t.Context(), e.config())
		const offset = "INSERT INTO weir_offsets (connector, topic, topic_partition, next_offset) VALUES ('c', ?, 0, 1)"
		if _, err := e.db.Exec(offset, eventTopic); err != nil {
			t.Fatal(err)
		}
		useState(t, e.start("exactly.once="+once).Sink, &memoryState{values: map[string]string{}, topics: []string{eventTopic}})
		if e.must(plain(t, `{"id":1}`, `{"id":1}`)); e.dump() != want {
			t.Errorf("exactly.once=%s: got %s, want %s", once, e.dump(), want)
		}
	}
}
