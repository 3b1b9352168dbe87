package partition

import (
	"sync"
	"sync/atomic"
)

// Watcher is notified when a fetch on a partition may have more to return.
type Watcher interface {
	// Advanced is called when readable data has grown, the leader or the log start has changed, or the partition was
	// closed. Calls are coalesced, so one may cover many appends. It runs on the goroutine that caused the change, outside
	// the partition's locks, and must not block. One call may still be running when Cancel returns.
	Advanced(p *Partition)
}

// Watch is a Watcher's registration on a partition. The caller allocates it and may reuse it after Cancel.
type Watch struct {
	Watcher Watcher
	in      *watchers // the list that it was last added to
	at      int       // its index in that list plus one; 0 if it is not in the list
}

// Watch notifies w's Watcher of every change until Cancel. A caller that checks the partition after Watch has returned
// misses no change.
func (p *Partition) Watch(w *Watch) { p.watchers.add(w) }

// WatchEnd is Watch for replication. The Watcher is also notified of every append, before it is synced.
func (p *Partition) WatchEnd(w *Watch) { p.replicaWatchers.add(w) }

// Cancel unregisters the watch, if it is registered.
func (w *Watch) Cancel() {
	if w.in != nil {
		w.in.remove(w)
	}
}

// watchers is a set with constant-time removal.
type watchers struct {
	count   atomic.Int32
	changed atomic.Bool // there is a change that the watchers have not been notified of
	mu      sync.Mutex
	list    []*Watch
	spare   sync.Pool // *[]Watcher
}

func (ws *watchers) add(w *Watch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.in = ws
	ws.list = append(ws.list, w)
	w.at = len(ws.list)
	ws.count.Store(int32(len(ws.list)))
}

func (ws *watchers) remove(w *Watch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.at == 0 {
		return
	}
	last := len(ws.list) - 1
	ws.list[w.at-1] = ws.list[last]
	ws.list[w.at-1].at = w.at
	ws.list[last] = nil
	ws.list = ws.list[:last]
	w.at = 0
	ws.count.Store(int32(last))
}

// markChanged records a change. takeChanged reports it once.
func (ws *watchers) markChanged() {
	if ws.count.Load() > 0 {
		ws.changed.Store(true)
	}
}

func (ws *watchers) takeChanged() bool { return ws.changed.Load() && ws.changed.Swap(false) }

// notify calls every watcher. A change made before a watcher was added is visible to that watcher's first check. For a
// later change, the watcher is already in the list.
func (ws *watchers) notify(p *Partition) {
	if ws.count.Load() == 0 {
		return
	}
	called, ok := ws.spare.Get().(*[]Watcher)
	if !ok {
		called = new([]Watcher)
	}
	ws.mu.Lock()
	for _, entry := range ws.list {
		*called = append(*called, entry.Watcher)
	}
	ws.mu.Unlock()
	for _, w := range *called {
		w.Advanced(p)
	}
	clear(*called)
	*called = (*called)[:0]
	ws.spare.Put(called)
}
