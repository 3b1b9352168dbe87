package trial

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/processor"
)

// globalLag is how long an instance of production may have had the old version of a global table's row.
const globalLag = 5 * time.Second

// globalTable finds the lookups for which production may have had another row than the last. It has processed no record before its timestamp.
type globalTable struct {
	topic   string
	changed map[uint64]int64 // when each row became what it is, by the hash of its key
	lost    int64            // the same for the rows of which no record is left

	mu         sync.Mutex
	staleUntil int64 // later than the records of all such lookups
}

func (r *replay) readGlobal(ctx context.Context, table graph.Global) error {
	in, err := recompute.Inspect(ctx, r.broker.Client, recompute.Topic{Name: table.Topic})
	if err != nil {
		return err
	}
	g := &globalTable{topic: table.Topic, changed: map[uint64]int64{}, lost: in.Compacted}
	if r.globals[table.Store] = g; in.Expired > 0 {
		g.lost = never
	}
	log, err := r.broker.Open(ctx, table.Topic)
	if err != nil {
		return err
	}
	return log.Each(ctx, func(r *kgo.Record) error {
		key, at := r.Key, r.Timestamp
		if table.Keys != nil {
			key, _ = table.Keys.Normalize(nil, key, func(name string) []byte { return header(r, name) }) // the table drops such a record too
		}
		id := xxhash.Sum64(key)
		if _, isReplaced := g.changed[id]; isReplaced {
			at = at.Add(globalLag)
		}
		g.changed[id] = max(g.changed[id], at.UnixMilli())
		return nil
	})
}

// watchingTask notes what its operators use besides their input.
type watchingTask struct {
	host.Task
	r  *replay
	at int64 // the timestamp of the last record
}

// Schedule implements host.Task.
func (t *watchingTask) Schedule(every time.Duration, clock processor.PunctuationType, f func(int64) error) (cancel func()) {
	sub := t.TaskID().Subtopology
	if clock == processor.WallClock && !slices.ContainsFunc(t.r.Graph().Subtopologies[sub].Nodes, func(n graph.Node) bool { return n.Combines }) {
		t.r.punctuating.Store(sub, nil)
	}
	return t.Task.Schedule(every, clock, f)
}

// DropAt implements host.Task.
func (t *watchingTask) DropAt(operator, reason, advice string) {
	if reason == "late" { // the label of the metric
		t.r.droppedLate.Store(operator, nil)
	}
	t.Task.DropAt(operator, reason, advice)
}

// Global implements host.Task.
func (t *watchingTask) Global(store string) (host.GlobalRows, error) {
	rows, err := t.Task.Global(store)
	headers, _ := rows.(host.GlobalHeaders)
	return watchedRows{rows, headers, t, t.r.globals[store]}, err
}

type watchedRows struct {
	host.GlobalRows
	host.GlobalHeaders
	t *watchingTask
	g *globalTable
}

// Get implements host.GlobalRows.
func (w watchedRows) Get(dst, key []byte) (value []byte, at int64, ok bool, err error) {
	changed, isKnown := w.g.changed[xxhash.Sum64(key)]
	if changed > w.t.at || !isKnown && w.g.lost > w.t.at {
		w.g.mu.Lock()
		w.g.staleUntil = max(w.g.staleUntil, w.t.at+1)
		w.g.mu.Unlock()
	}
	return w.GlobalRows.Get(dst, key)
}

// timedOperators sets [watchingTask.at].
type timedOperators struct {
	host.Operators
	t *watchingTask
}

// Process implements host.Operators.
func (o timedOperators) Process(m *processor.Message) error {
	o.t.at = m.Timestamp
	return o.Operators.Process(m)
}
