package task

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/processor"
)

func TestStoresFlushUpstreamFirst(t *testing.T) {
	b := graph.NewBuilder()
	must(t, b.AddSource("source", "in"))
	must(t, b.AddProcessor("z", "source"))
	must(t, b.AddProcessor("y", "z"))
	must(t, b.AddProcessor("x", "y"))
	for _, s := range []struct{ node, store string }{{"x", "first-by-name"}, {"y", "second"}, {"z", "third"}} {
		must(t, b.AddStore(graph.Store{Name: s.store}))
		must(t, b.Connect(s.node, s.store))
	}
	must(t, b.Connect("x", "third"))
	var order []string
	for _, s := range flushOrder(&b.Build().Subtopologies[0]) {
		order = append(order, s.Name)
	}
	if diff := cmp.Diff([]string{"third", "second", "first-by-name"}, order); diff != "" {
		t.Error(diff)
	}
}

// The changelog has a and b. While logging was disabled, b was deleted and a was changed.
func TestRowsWrittenWithoutAChangelogAreLogged(t *testing.T) {
	t.Parallel()
	const topic = "app-counts-changelog"
	r := newFixture(t, func(*fixture) {})
	must(t, r.Restore(topic, []processor.Message{{Offset: 1, Key: []byte("a"), Value: []byte{7: 7}}}, 2))
	must(t, r.Load())
	must(t, r.Close())
	must(t, r.db.Apply(&statestore.Batch{}, taskdb.Positions{"unlogged/counts": 1}))
	r.open(t)
	if from := r.Changelogs()[0].Position; from != -1 {
		t.Errorf("the changelog is read from %d", from)
	}
	must(t, r.Restore(topic, []processor.Message{{Key: []byte("b"), Value: []byte{7: 1}}, {Offset: 1, Key: []byte("a"), Value: []byte{7: 1}}}, 2))
	r.drain(t)
	if !slices.Equal(r.out.out, []string{topic + ":a=#", topic + ":b=#"}) {
		t.Errorf("sent %q", r.out.out)
	}
	must(t, r.Applied(map[string]int64{topic: 3}))
	if p, err := taskdb.ReadPositions(r.db); err != nil || !p.Restorable("app", "counts") {
		t.Errorf("positions %v, %v", p, err)
	}
}
