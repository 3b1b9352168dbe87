package httpsource

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// maxBatchBytes limits the weight of the requests that share a commit. A heavier request has one of its own.
const maxBatchBytes = 2 << 20

// request is a valid request, on its way to a commit.
type request struct {
	events  []event
	headers []plugin.Header // for each of its records, apart from the time
	key     *entry          // nil for none
	weight  int64           // an estimate of the memory of its records

	received time.Time
	done     chan struct{} // closed once err is set
	err      error         // nil if it is committed
}

// queue passes requests from the handlers to the task.
//
// A key is in pending from the time its request is queued until that is finished, and a commit moves it to memory under the same lock.
// So no retry can come in between, and be stored again.
type queue struct {
	clock   env.Clock // for the times that are stored
	opened  time.Time
	maxKeys int64
	wake    chan struct{} // signaled while there are waiting requests

	mu      sync.Mutex
	memory  *memory
	waiting []*request          // not yet read by the task
	pending map[digest]*request // waiting, or in the task's batch
	wasFull bool                // a key was refused since the last call of expire
	closed  bool

	expected int           // the requests that were in progress at the last commit; 0 once as many wait again
	gathered chan struct{} // closed then
}

func newQueue(clock env.Clock, m *memory, maxKeys int64) *queue {
	return &queue{clock: clock, opened: time.Now(), memory: m, maxKeys: maxKeys, wake: make(chan struct{}, 1), pending: map[digest]*request{}}
}

// steadyTime returns the time by which the memory keeps its keys. It follows the monotonic clock, since a forward step of the wall clock
// would forget keys early, and their retries would be stored again.
func (q *queue) steadyTime() time.Time { return q.opened.Add(time.Since(q.opened)) }

// retryLater returns an error that asks the sender to try again after some time.
func retryLater(status int, after time.Duration, text string) error {
	return &rest.Error{Status: status, Text: text, Header: http.Header{"Retry-After": {fmt.Sprint(after.Seconds())}}}
}

// unconfirmed returns the error for a request that may have been committed, or may still be.
func unconfirmed(cause string) error {
	return retryLater(http.StatusServiceUnavailable, time.Second, cause+"; the events may be stored or not, so retry with the same idempotency key")
}

// add queues a request, and returns the request whose outcome counts for it: r itself, an earlier one with its key, or nil if that is
// committed.
func (q *queue) add(r *request) (*request, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return nil, unconfirmed("the connector is stopping")
	}
	r.received, r.done = q.clock.Now(), make(chan struct{}) // under the lock, so that times follow the order of the records
	if r.key != nil {
		earlier, isKnown := q.memory.find(r.key.key, q.steadyTime())
		first := q.pending[r.key.key]
		if first != nil {
			earlier, isKnown = *first.key, true
		}
		switch {
		case isKnown && earlier.body != r.key.body:
			return nil, rest.Errorf(http.StatusUnprocessableEntity, "the idempotency key was already used with another body; use a new key for new events")
		case isKnown:
			return first, nil
		case q.memory.size+int64(len(q.pending)) >= q.maxKeys: // forgetting a key early would store its retry twice
			q.wasFull = true
			return nil, retryLater(http.StatusTooManyRequests, sweepInterval, "the connector remembers no more idempotency keys until some expire; retry later")
		}
		r.key.at, q.pending[r.key.key] = secondsOf(r.received), r
	}
	if q.waiting = append(q.waiting, r); len(q.waiting) == q.expected {
		q.expected = 0
		close(q.gathered)
	}
	env.Notify(q.wake)
	return r, nil
}

// abandon fails a request if the task has not read it yet, so that requests whose handlers have ended do not pile up.
func (q *queue) abandon(r *request, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiting, r); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
		q.finish(r, err)
	}
}

// batchLength returns how many of the waiting requests fit into a commit. The caller holds the lock.
func (q *queue) batchLength() (n int) {
	for weight := int64(0); n < len(q.waiting); n++ {
		if weight += q.waiting[n].weight; weight > maxBatchBytes && n > 0 {
			break
		}
	}
	return n
}

// take returns the requests for the next commit.
func (q *queue) take() []*request {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.batchLength()
	if n < len(q.waiting) {
		env.Notify(q.wake)
	}
	batch := slices.Clone(q.waiting[:n])
	q.waiting = slices.Delete(q.waiting, 0, n)
	return batch
}

// commit reports that a batch and its keys are committed. The result is closed once there is a new request for each of the
// batch, or at once if the next batch is full.
func (q *queue) commit(batch []*request) (gathered <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := secondsOf(q.steadyTime())
	for _, r := range batch {
		if r.key != nil {
			q.memory.put(entry{key: r.key.key, body: r.key.body, at: at})
		}
		q.finish(r, nil)
	}
	q.expected, q.gathered = len(q.waiting)+len(batch), make(chan struct{})
	if q.batchLength() < len(q.waiting) {
		q.expected = 0
		close(q.gathered)
	}
	return q.gathered
}

// fail ends a request that the task has read. Its key may be used again.
func (q *queue) fail(r *request, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.finish(r, err)
}

// expire forgets old keys, and reports whether a key was refused since the last call.
func (q *queue) expire() (wasFull bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.memory.expire(q.steadyTime())
	wasFull, q.wasFull = q.wasFull, false
	return wasFull
}

// close fails the task's batch and all other requests, including later ones. The batch may have been committed: the next task finds
// that out when it loads the keys.
func (q *queue) close(batch []*request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range slices.Concat(batch, q.waiting) {
		q.finish(r, unconfirmed("the connector is stopping"))
	}
	q.closed, q.waiting = true, nil
}

// finish wakes the handlers of a request. The caller holds the lock.
func (q *queue) finish(r *request, err error) {
	if r.key != nil {
		delete(q.pending, r.key.key)
	}
	r.err = err
	close(r.done)
}
