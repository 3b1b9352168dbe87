package trial

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/processor"
)

// A busy app is always working on its frequent keys. The run that finishes those rows has the new code, so it agrees with the trial on any
// change between a store and its output. When it first changes a row, it therefore echoes it: it sends the row as production had it
// through the new code. That must give production's last record.

// echoHeader marks such a record.
const echoHeader = "__streams.echo"

// echoingTask echoes the rows of cached stores, through the operators that have no state.
type echoingTask struct {
	host.Task
	index   *graph.Index
	watched map[string]bool
	echoing string // the store, or empty
	repeats bool   // it echoes each change of a row, and not only the first

	sent   map[string][]string // the keys that the last change of a row has caused, by topic
	moving *sync.Map           // see [replay.moving]
}

// Store implements host.Task.
func (t *echoingTask) Store(name string) (statestore.Store, error) {
	raw, err := t.Task.Store(name)
	if w, ok := raw.(host.Watchable); ok && !t.watched[name] {
		t.watched[name] = true
		w.Watch(&echoingStore{t, name, map[string]bool{}})
	}
	return raw, err
}

// Forward implements host.Causes.
func (t *echoingTask) Forward(_, child string, f func() error) error {
	if n := t.index.Nodes[child]; t.echoing != "" && (n == nil || n.Async || n.Custom || n.Combines || t.index.IsRepartitionSink(n) ||
		n.Role == graph.Derivation && len(n.Parents) > 1 || slices.ContainsFunc(n.Stores, func(name string) bool { return name != t.echoing })) {
		return nil
	}
	return f()
}

func (*echoingTask) Hold(string, host.Cause) host.Cause { return 0 }
func (*echoingTask) TakeRow() host.Cause                { return 0 }
func (*echoingTask) Emit(host.Cause) (end func())       { return func() {} }

// Send implements host.Task.
func (t *echoingTask) Send(o host.Outgoing) error {
	if keys := t.sent[o.Topic]; t.echoing != "" {
		if len(keys) > 0 && !slices.Contains(keys, string(o.Key)) {
			t.moving.Store(o.Topic, nil)
		}
		o.Headers = append(slices.Clip(o.Headers), processor.Header{Key: echoHeader, Value: []byte{1}})
	} else if t.sent != nil && o.Value != nil {
		t.sent[o.Topic] = append(keys, string(o.Key))
	}
	return t.Task.Send(o)
}

// echoingStore implements host.StoreWatcher.
type echoingStore struct {
	t       *echoingTask
	name    string
	changed map[string]bool
}

type storedRow = statestore.Row[[]byte, []byte]

func (*echoingStore) Read(storedRow, bool) {}
func (*echoingStore) Wrote(storedRow)      {}

func (s *echoingStore) Flushing(r storedRow, send, repeat func() error) error {
	id := fmt.Sprint(r.Start, r.End, " ", string(r.Key))
	s.t.sent = map[string][]string{}
	defer func() { s.t.echoing, s.t.sent = "", nil }()
	if err := send(); err != nil || s.changed[id] && !s.t.repeats {
		return err
	}
	s.changed[id], s.t.echoing = true, s.name
	return repeat()
}

// sampleOffsets is how much of each partition [trial.hasMovingKeys] reads.
const sampleOffsets = 500

// hasMovingKeys reports whether two versions of a row get different keys in an output. Its keys then depend on when commits fall. To find
// out, it runs the start of the input without room in the caches, and echoes every change.
func (t *trial) hasMovingKeys(ctx context.Context, topic string) bool {
	if t.sample == nil && refuseEffects(t.graph) == nil {
		var err error
		if t.sample, err = t.newReplay(ctx, "sample", ""); err == nil && t.sample.prepare(ctx, nil, nil) == nil {
			_ = t.sample.run(ctx, "checking the keys") // what it has seen until a failure counts
		}
	}
	if t.sample == nil {
		return false
	}
	_, isMoving := t.sample.moving.Load(topic)
	return isMoving
}
