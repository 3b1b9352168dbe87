package trial

import (
	"sync"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
)

// sessionEnds knows how long the sessions of a run have lasted. One that has lost its first records can end at any time.
type sessionEnds struct {
	mu   sync.Mutex
	ends map[sessionStart]int64 // the highest
}

type sessionStart struct {
	store  string
	second int64
}

// endOfThoseBefore returns a time after the end of each session that has started before another, or 0 if the store was not watched.
func (s *sessionEnds) endOfThoseBefore(store string, start int64) (until int64) {
	for at, end := range s.ends {
		if at.store == store && at.second*1000 < start {
			until = max(until, end+1)
		} else if at.store == store {
			until = max(until, 1)
		}
	}
	return until
}

// Store implements host.Task. A store has one watcher, which a history needs for itself.
func (t *watchingTask) Store(name string) (statestore.Store, error) {
	raw, err := t.Task.Store(name)
	desc, _ := t.r.Graph().Subtopologies[t.TaskID().Subtopology].Store(name)
	if w, ok := raw.(host.Watchable); ok && desc.Kind == graph.Session && t.r.journal == nil {
		w.Watch(sessionWatcher{&t.r.sessions, name})
	}
	return raw, err
}

// sessionWatcher implements host.StoreWatcher.
type sessionWatcher struct {
	*sessionEnds
	store string
}

func (sessionWatcher) Read(storedRow, bool)                             {}
func (sessionWatcher) Flushing(_ storedRow, send, _ func() error) error { return send() }

func (w sessionWatcher) Wrote(r storedRow) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ends == nil {
		w.ends = map[sessionStart]int64{}
	}
	at := sessionStart{w.store, r.Start / 1000}
	w.ends[at] = max(w.ends[at], r.End)
}
