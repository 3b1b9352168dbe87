package commitlog

import (
	"sync"

	"github.com/weirstream/weir/internal/env"
)

// commitQueue lets concurrent callers share one expensive operation, such as the sync of a file system. It collects items into
// groups. While one group is being committed, further items join the next.
type commitQueue[T any] struct {
	lock env.DiskLock // held by the group that is being committed
	mu   sync.Mutex
	next *commitGroup[T] // nil when no item is waiting
}

type commitGroup[T any] struct {
	items []T
	done  chan struct{}
	err   error
}

// newCommitQueue returns an empty queue.
func newCommitQueue[T any]() *commitQueue[T] { return &commitQueue[T]{lock: env.NewDiskLock()} }

// Do adds item to the next group, waits until that group is committed, and returns the result. The first caller of a
// group runs its commit function for all of them.
func (q *commitQueue[T]) Do(item T, commit func([]T) error) error {
	q.mu.Lock()
	g, first := q.next, q.next == nil
	if first {
		g = &commitGroup[T]{done: make(chan struct{})}
		q.next = g
	}
	g.items = append(g.items, item)
	q.mu.Unlock()
	if first {
		q.lock.Lock()
		q.mu.Lock()
		q.next = nil
		q.mu.Unlock()
		g.err = commit(g.items)
		q.lock.Unlock()
		close(g.done)
	}
	<-g.done
	return g.err
}
