package trial

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/processor"
)

// A busy app is always working on its frequent keys. The run that finishes those rows has the new code, so it agrees with the trial on any
// change between a store and its output. Before it first changes a row, it therefore echoes it: it sends the row as production had it
// through the new code. That must give production's last record.

// echoHeader marks such a record.
const echoHeader = "__streams.echo"

func isEcho(r *kgo.Record) bool {
	return len(r.Headers) > 0 && slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == echoHeader })
}

// echoingTask echoes the rows of the stores whose changes meet no other state.
type echoingTask struct {
	host.Task
	index     *graph.Index
	watched   map[string]bool
	isEchoing bool
}

// Store implements processor.Host.
func (t *echoingTask) Store(name string) (statestore.Store, error) {
	raw, err := t.Task.Store(name)
	if w, ok := raw.(host.Watchable); ok && !t.watched[name] && isLastState(t.index, name) {
		t.watched[name] = true
		w.Watch(&echoingStore{t, map[string]bool{}})
	}
	return raw, err
}

func isLastState(x *graph.Index, store string) (isLast bool) {
	for _, table := range x.Nodes {
		if table.Rows != store {
			continue
		}
		isLast = true
		x.Walk(table.Name, x.Downstream, func(n *graph.Node) bool {
			hasOther := slices.ContainsFunc(n.Stores, func(name string) bool { return name != store })
			isLast = isLast && (n == table || !hasOther && len(n.Parents) <= 1 && !n.Combines && !x.IsRepartitionSink(n))
			return isLast
		})
		if !isLast {
			return false
		}
	}
	return isLast
}

// Send implements processor.Host.
func (t *echoingTask) Send(o processor.Outgoing) error {
	if t.isEchoing {
		o.Headers = append(slices.Clip(o.Headers), processor.Header{Key: echoHeader})
	}
	return t.Task.Send(o)
}

// echoingStore implements host.StoreWatcher.
type echoingStore struct {
	t       *echoingTask
	changed map[string]bool
}

type storedRow = statestore.Row[[]byte, []byte]

func (*echoingStore) Read(storedRow, bool) {}
func (*echoingStore) Wrote(storedRow)      {}

func (s *echoingStore) Flushing(r storedRow, repeat func() error) error {
	id := fmt.Sprint(r.Start, r.End, " ", string(r.Key))
	if s.changed[id] {
		return nil
	}
	s.changed[id], s.t.isEchoing = true, true
	defer func() { s.t.isEchoing = false }()
	return repeat()
}
