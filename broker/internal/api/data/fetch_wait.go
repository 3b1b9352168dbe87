package data

import (
	"slices"
	"sync/atomic"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/internal/env"
)

// fetchWatch watches one partition of a delayed fetch. Its fields are guarded by the fetch's mutex.
type fetchWatch struct {
	partition.Watch
	fetch *fetch
	wait  uint64 // the wait that this watch belongs to
	on    *partition.Partition
	at    int // index into the fetch's partitions
	bytes int // readable bytes at the last notification
}

// delay turns the request into a delayed fetch. There is no shared purgatory: the fetch registers a watch with each
// partition and then counts the bytes available, so a concurrent append is either counted here or reported to Advanced.
func (f *fetch) begin() *route.Pending {
	f.mu.Lock()
	f.pending.Reset()
	f.wait++
	f.waiting, f.joining, f.due, f.sum = true, true, false, 0
	if f.alarm == nil {
		f.alarm = new(alarm)
		f.alarm.fetch.Store(f)
		f.alarm.timer = f.deps.Clock.AfterFunc(f.request.maxWait, f.alarm.ring)
	} else {
		f.alarm.timer.Reset(f.request.maxWait)
	}
	f.mu.Unlock()
	all := f.register()
	f.mu.Lock()
	f.joining = false
	due := f.due || !all
	f.mu.Unlock()
	if due {
		f.Hurry()
	}
	return &f.pending
}

// register watches each partition. It stops and returns false at the first one that cannot be found.
func (f *fetch) register() bool {
	n := len(f.within.Partitions)
	f.watches = slices.Grow(f.watches[:0], n)[:n]
	finder := f.finder()
	for i := range f.watches {
		p, err := finder.find(&f.within.Partitions[i].Key)
		if err != nil {
			f.watches = f.watches[:i]
			return false
		}
		w := &f.watches[i]
		if w.fetch == nil { // a new watch, not yet shared with any partition
			w.fetch = f
		}
		f.mu.Lock()
		w.wait, w.on, w.at, w.bytes, w.Watcher = f.wait, p, i, 0, w
		f.mu.Unlock()
		p.Watch(&w.Watch)
		w.Advanced(p)
	}
	return true
}

// Advanced recounts the partition's readable bytes, and completes the fetch if the total reaches min bytes or the read
// fails. Its cost does not depend on the number of partitions in the fetch.
func (w *fetchWatch) Advanced(p *partition.Partition) {
	f := w.fetch
	f.mu.Lock()
	if !f.waiting || w.wait != f.wait || w.on != p {
		f.mu.Unlock()
		return
	}
	wait := f.wait
	n, err := f.readable(p, f.readRequest(w.at))
	f.sum += n - w.bytes
	w.bytes = n
	due := err != nil || f.sum >= f.request.minBytes || n == 0 && p.Doubtful()
	f.mu.Unlock()
	if due {
		f.end(wait, false)
	}
}

// waitTimer is the max wait timer of a fetch. It is detached from the fetch if it could not be stopped in time, so that
// it cannot complete a later wait. It is also detached from a large fetch, whose memory a stopped timer would otherwise
// retain until its deadline.
type alarm struct {
	fetch atomic.Pointer[fetch] // nil once detached
	timer env.Timer
}

// fire completes the wait when max wait expires.
func (a *alarm) ring() {
	f := a.fetch.Load()
	if f == nil {
		return
	}
	f.mu.Lock()
	wait, due := f.wait, f.alarm == a
	f.mu.Unlock()
	if due {
		f.end(wait, true)
	}
}

var _ route.Poll = (*fetch)(nil)

// Hurry completes the fetch with the data available. Because fetches are pooled, a closing connection may call it when
// the fetch already serves another connection, which then merely gets its response early.
func (f *fetch) Hurry() {
	f.mu.Lock()
	wait := f.wait
	f.mu.Unlock()
	f.end(wait, false)
}

// maxInlineCancels is how many watches are canceled on the goroutine that completes a wait, which may be the one that
// syncs logs. With more watches, a new goroutine cancels them.
const few = 64

// tryComplete completes a wait unless it has already ended. expired is true if the timer is the caller.
func (f *fetch) end(wait uint64, rung bool) {
	switch {
	case !f.over(wait, rung):
	case len(f.watches) > few:
		go f.complete()
	default:
		f.complete()
	}
}

// claim reports whether the caller must complete the wait. It returns true at most once per wait.
func (f *fetch) over(wait uint64, rung bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.waiting || f.wait != wait {
		return false
	}
	if f.joining {
		f.due = true
		return false
	}
	f.waiting = false
	if !rung && (!f.alarm.timer.Stop() || f.large()) {
		f.alarm.fetch.Store(nil)
		f.alarm = nil
	}
	return true
}

// complete cancels the watches and completes the response.
func (f *fetch) complete() {
	for i := range f.watches {
		f.watches[i].Cancel()
	}
	f.pending.Complete()
}
