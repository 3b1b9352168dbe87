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

func (s *watchers) add(w *Watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.in = s
	s.list = append(s.list, w)
	w.at = len(s.list)
	s.count.Store(int32(len(s.list)))
}

func (s *watchers) remove(w *Watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.at == 0 {
		return
	}
	last := len(s.list) - 1
	s.list[w.at-1] = s.list[last]
	s.list[w.at-1].at = w.at
	s.list[last] = nil
	s.list = s.list[:last]
	w.at = 0
	s.count.Store(int32(last))
}

// markChanged records a change. takeChanged reports it once.
func (s *watchers) markChanged() {
	if s.count.Load() > 0 {
		s.changed.Store(true)
	}
}

func (s *watchers) takeChanged() bool { return s.changed.Load() && s.changed.Swap(false) }

// notify calls every watcher. A change made before a watcher was added is visible to that watcher's first check. For a
// later change, the watcher is already in the list.
func (s *watchers) notify(p *Partition) {
	if s.count.Load() == 0 {
		return
	}
	called, ok := s.spare.Get().(*[]Watcher)
	if !ok {
		called = new([]Watcher)
	}
	s.mu.Lock()
	for _, entry := range s.list {
		*called = append(*called, entry.Watcher)
	}
	s.mu.Unlock()
	for _, w := range *called {
		w.Advanced(p)
	}
	clear(*called)
	*called = (*called)[:0]
	s.spare.Put(called)
}
