package global

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/processor"
)

func globalsOf(t *testing.T, db statestore.DB, tables ...graph.Global) *Tables {
	t.Helper()
	b := graph.NewBuilder()
	for _, g := range tables {
		must(t, b.AddGlobal("source-"+g.Topic, "table-"+g.Topic, g))
	}
	return New(b.Build(), db)
}

func globalRow(t *testing.T, tables *Tables, store, key string) string {
	t.Helper()
	rows, err := tables.Rows(store)
	must(t, err)
	value, _, _, err := rows.Get(nil, []byte(key))
	must(t, err)
	return string(value)
}

// A table holds exactly the rows of its topic, whichever store names, topics and clusters the database was used with.
func TestGlobalTablesHaveTheRowsOfTheirTopics(t *testing.T) {
	t.Parallel()
	db, err := statestore.Memory().Open("")
	must(t, err)
	random := rand.New(rand.NewPCG(1, 2))
	topics, stores := []string{"a", "b", "c"}, []string{"x", "y", "z"}
	for range 200 {
		id := []string{"1", "2"}[random.IntN(2)]
		var wanted []graph.Global
		starts, ends, ids := map[graph.TopicPartition]int64{}, map[graph.TopicPartition]int64{}, map[string]string{}
		names := random.Perm(3)
		for i, topic := range random.Perm(3)[:1+random.IntN(3)] {
			wanted = append(wanted, graph.Global{Topic: topics[topic], Store: stores[names[i]]})
			starts[graph.TopicPartition{Topic: topics[topic], Partition: 0}], ends[graph.TopicPartition{Topic: topics[topic], Partition: 0}], ids[topics[topic]] = 0, 1, id
		}
		tables := globalsOf(t, db, wanted...)
		next, _, err := tables.Reconcile(ids, starts, ends)
		must(t, err)
		for tp, at := range next {
			if at == 0 {
				must(t, tables.Apply(tp, []processor.Message{{Key: []byte(tp.Topic + id), Value: []byte("v")}}, 1))
			}
		}
		for _, g := range wanted {
			for _, key := range []string{"a1", "a2", "b1", "b2", "c1", "c2"} {
				if got := globalRow(t, tables, g.Store, key); (got == "v") != (key == g.Topic+id) {
					t.Fatalf("table of %s on cluster %s has %q for %s", g.Topic, id, got, key)
				}
			}
		}
		rows := 0
		for range db.Range(nil, nil, statestore.Ascending) {
			rows++
		}
		if rows != len(wanted) {
			t.Fatalf("%d rows are kept for %d tables", rows, len(wanted))
		}
	}
}

func TestGlobalTablesOfEarlierReleases(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		store     string
		start     int64
		positions map[string]int64
		want      string
	}{
		"emptied by a new name":    {"former", 0, map[string]int64{"a/0/1": 5}, ""},
		"read again":               {"x", 0, map[string]int64{"a/0/1": 5}, ""},
		"topic has lost records":   {"x", 3, map[string]int64{"a/0/1": 5}, "v"},
		"perhaps of another topic": {"x", 3, map[string]int64{"a/0/1": 5, "b/0/1": 5}, ""},
	} {
		db, err := statestore.Memory().Open("")
		must(t, err)
		var b statestore.Batch
		b.Put([]byte(c.store+"\x00k"), []byte("12345678v"))
		must(t, db.Apply(&b, c.positions))
		tables, tp := globalsOf(t, db, graph.Global{Topic: "a", Store: "x"}), graph.TopicPartition{Topic: "a", Partition: 0}
		next, _, err := tables.Reconcile(map[string]string{"a": "1"}, map[graph.TopicPartition]int64{tp: c.start}, map[graph.TopicPartition]int64{tp: 5})
		must(t, err)
		if got := globalRow(t, tables, "x", "k"); got != c.want || next[tp] != c.start {
			t.Errorf("%s: row %q, read from %d", name, got, next[tp])
		}
		positions, err := db.Position()
		must(t, err)
		if _, left, _ := db.Get(nil, []byte(c.store+"\x00k")); left || positions["a/0/1"] >= 0 {
			t.Errorf("%s: a rollback would not read the topic again: %v", name, positions)
		}
	}
}

// digitKeys rejects keys that are not in it.
type digitKeys string

func (digitKeys) Version() string { return "1" }

func (d digitKeys) Normalize(dst, key []byte, _ func(string) []byte) ([]byte, error) {
	if !strings.Contains(string(d), string(key)) {
		return dst, errors.New("unknown key")
	}
	return append(dst, key...), nil
}

func TestGlobalTableRetriesInvalidKeysAtTheNextStart(t *testing.T) {
	t.Parallel()
	db, err := statestore.Memory().Open("")
	must(t, err)
	tp, records := graph.TopicPartition{Topic: "a", Partition: 0}, make([]processor.Message, 4)
	for i := range records {
		records[i] = processor.Message{Key: []byte{'0' + byte(i)}, Value: []byte("v"), Offset: int64(i)}
	}
	for _, run := range []struct {
		keys digitKeys
		from int64
	}{{"02", 0}, {"012", 1}, {"0123", 3}, {"0123", 4}} {
		tables := globalsOf(t, db, graph.Global{Topic: "a", Store: "x", Keys: run.keys})
		for _, want := range []int64{run.from, 4} { // the reader may begin again within a run
			next, dropped, err := tables.Reconcile(map[string]string{"a": "1"}, map[graph.TopicPartition]int64{tp: 0}, map[graph.TopicPartition]int64{tp: 4})
			if err != nil || next[tp] != want || len(dropped) > 0 {
				t.Fatalf("%s: reads from %d, want %d; dropped %v, %v", run.keys, next[tp], want, dropped, err)
			}
			must(t, tables.Apply(tp, records[want:], 4))
		}
		for _, key := range run.keys {
			if globalRow(t, tables, "x", string(key)) != "v" {
				t.Errorf("%s: no row for %c", run.keys, key)
			}
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
