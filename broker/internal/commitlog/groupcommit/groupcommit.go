// Package groupcommit lets concurrent callers share one expensive operation, such as the sync of a file system.
package groupcommit

import (
	"sync"

	"github.com/weirstream/weir/internal/env"
)

// Queue collects items into groups. While one group is being committed, further items join the next.
type Queue[T any] struct {
	lock env.DiskLock // held by the group that is being committed
	mu   sync.Mutex
	next *group[T] // nil when no item is waiting
}

type group[T any] struct {
	items []T
	done  chan struct{}
	err   error
}

// New returns an empty queue.
func New[T any]() *Queue[T] { return &Queue[T]{lock: env.NewDiskLock()} }

// Do adds item to the next group, waits until that group is committed, and returns the result. The first caller of a
// group runs its commit function for all of them.
func (q *Queue[T]) Do(item T, commit func([]T) error) error {
	q.mu.Lock()
	g, first := q.next, q.next == nil
	if first {
		g = &group[T]{done: make(chan struct{})}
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
