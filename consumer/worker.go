package consumer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/consumer/internal/flow"
)

// worker handles records in small batches, because taking and reporting a record costs more than a fast handler. If
// one record is slow, the watchdog returns the rest of the batch to the other workers.
type worker struct {
	items     []*flow.Item // changed only by the worker, under the lock
	from, end int          // range of unreported items; guarded by session.mu
	cursor    atomic.Int32 // number of items started
	batchSize int          // adapts to the handler's speed
	out       Output

	taken     flow.Tick // when the batch was taken; guarded by session.mu
	started   flow.Tick // start of the current attempt
	succeeded flow.Tick // start of the last successful attempt

	seenCursor  int32     // cursor at the watchdog's last check
	batches     uint64    // number of batches taken
	seenBatches uint64    // batches at the watchdog's last check
	since       time.Time // when the watchdog first saw the current record
	warnedAfter time.Duration
}

// cursorClosed is a cursor beyond any batch. It stops the worker from starting more items.
const cursorClosed = math.MaxInt32 / 2

// A worker sizes its batches to take about targetBatchTime, up to maxBatchSize records.
const (
	targetBatchTime = 200 * time.Microsecond
	maxBatchSize    = 1024
)

// runWorker handles records until the session stops.
func (s *session) runWorker(w *worker) {
	returned := false
	defer func() {
		if returned {
			return
		}
		if p := recover(); p != nil { // a bug in the consumer, not the handler; the lock may be held, so crash
			panic(p)
		}
		s.handleGoexit(w)
	}()
	for s.nextBatch(w) {
		start := time.Now()
		s.handleBatch(w)
		switch took := time.Since(start); {
		case took > 2*targetBatchTime:
			w.batchSize = max(1, w.batchSize/4)
		case took < targetBatchTime && len(w.items) == w.batchSize:
			w.batchSize = min(maxBatchSize, 2*w.batchSize)
		}
	}
	returned = true
}

// nextBatch reports the worker's finished records and waits for more. It returns false on shutdown. Both steps share
// one lock acquisition, because fast handlers contend for the lock.
func (s *session) nextBatch(w *worker) bool {
	s.mu.Lock()
	s.flow.Succeeded(w.succeeded)
	s.flow.Finish(w.items[w.from:w.end])
	w.items, w.from, w.end = w.items[:0], 0, 0
	for notified := false; !s.stopped; notified = !notified {
		if !s.paused {
			w.items = s.flow.Take(w.items, w.batchSize)
		}
		switch {
		case len(w.items) > 0:
			w.taken = s.advance(time.Now())
			if w.items[0].Partition().Topic == s.topics.retry {
				s.unwrapAll(w.items, w.taken)
			}
			w.end = len(w.items)
			w.batches++
			w.cursor.Store(0)
			s.unlockAndNotify() // each worker wakes the next while there is work
			return true
		case !notified: // announce the finished records before sleeping
			s.unlockAndNotify()
			s.mu.Lock()
		default:
			s.idle++
			s.work.Wait()
			s.idle--
		}
	}
	s.mu.Unlock()
	return false
}

// handleBatch handles the worker's current batch.
func (s *session) handleBatch(w *worker) {
	ctx := assignmentOf(w.items[0].Partition()).ctx
	for {
		i := int(w.cursor.Add(1)) - 1
		if i >= len(w.items) {
			break
		}
		w.started = flow.Tick(s.clock.Load())
		err := s.call(ctx, w.items[i], &w.out)
		if err == nil {
			w.succeeded = w.started
		}
		if (err != nil || len(w.out.records) > 0) && !s.report(ctx, w, i, err) {
			return
		}
	}
}

// call calls the handler, and converts a panic into an error.
func (s *session) call(ctx context.Context, it *flow.Item, out *Output) (err error) {
	original, returned := *it.Record, false
	defer func() {
		if !returned {
			if p := recover(); p != nil {
				err = &panicError{p, debug.Stack()}
			}
		}
		if !returned || err != nil || len(out.records) > 0 {
			s.restore(it, original)
		}
	}()
	if it.History != nil && it.History.Failures > 0 {
		ctx = context.WithValue(ctx, attemptKey{}, it.History.Failures+1)
	}
	err = s.handle(ctx, it.Record, out)
	if err != nil {
		_ = err.Error() // a typed nil error may panic; trigger that here, where it is recovered
	}
	returned = true
	return err
}

// restore resets an item to its original record. The handler may have modified its copy, and the record may still be
// retried or dead-lettered.
func (s *session) restore(it *flow.Item, original Record) {
	s.mu.Lock() // the watchdog reads the records of stuck handlers
	defer s.mu.Unlock()
	it.Record = &original
}

type panicError struct {
	value any
	stack []byte
}

// Error formats the panic value.
func (p *panicError) Error() string { return fmt.Sprintf("panic: %v", p.value) }

// Unwrap returns the panic value if it is an error.
func (p *panicError) Unwrap() error {
	err, _ := p.value.(error)
	return err
}

var errExited = errors.New("the handler called runtime.Goexit; it must return (only the test goroutine may call Fatal or FailNow)")

// handleGoexit recovers from a handler that called runtime.Goexit, as testing's FailNow does. The attempt fails, and a
// new goroutine replaces this one.
func (s *session) handleGoexit(w *worker) {
	if i := int(w.cursor.Load()) - 1; i >= 0 && i < cursorClosed {
		s.reportGoexit(w, i)
	} else {
		s.mu.Lock()
		i = w.end - 1
		s.mu.Unlock()
		s.reportGoexit(w, i)
	}
	go s.runWorker(w)
}

func (s *session) reportGoexit(w *worker, i int) {
	if !s.report(assignmentOf(w.items[i].Partition()).ctx, w, i, errExited) {
		return
	}
	s.mu.Lock()
	s.flow.Return(w.items[w.from:w.end])
	w.from = w.end
	s.unlockAndNotify()
}

// report passes a record that failed or has outputs to the flow. It returns false if the worker must abandon the rest
// of its batch.
func (s *session) report(ctx context.Context, w *worker, i int, err error) bool {
	it, outputs := w.items[i], w.out.take()
	v := disposition{outputs: outputs}
	if err != nil {
		v = s.handleFailure(ctx, w, it, err)
	}
	if v.retry {
		s.mu.Lock()
		s.flow.Finish(w.items[w.from:i])
		s.flow.Wait(it, v.due)
		s.flow.Return(w.items[i+1 : w.end])
		w.from = w.end
		s.unlockAndNotify()
		return false
	}
	if it.History == nil {
		it.History = &flow.History{}
	}
	it.History.Outcome, it.History.Outputs = v.outcome, v.outputs
	if s.c.ExactlyOnce {
		s.mu.Lock()
		s.flow.Succeeded(w.succeeded)
		s.flow.Finish(w.items[w.from : i+1])
		w.from = i + 1
		s.countOutcome(v.outcome)
		s.unlockAndNotify()
		return true
	}
	// Outputs are produced before the next record with the key starts, which keeps them in order.
	p := s.send(it)
	s.mu.Lock()
	s.flow.Succeeded(w.succeeded)
	s.flow.Finish(w.items[w.from:i])
	s.flow.Sent(it)
	w.from = i + 1
	s.countOutcome(v.outcome)
	s.unlockAndNotify()
	p.ack(nil, nil)
	return true
}

// countOutcome updates the statistics. The caller must hold s.mu.
func (s *session) countOutcome(o flow.Outcome) {
	switch o {
	case flow.Retried:
		s.retried++
	case flow.DeadLettered:
		s.deadLettered++
	case flow.Handled:
	}
}
