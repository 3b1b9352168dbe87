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

// worker handles records, a few at a time: to take one and to report it costs more than a quick handler. If one
// of them takes long, the watcher gives those behind it to others.
type worker struct {
	items     []*flow.Item // changed only by the worker, under the lock
	from, end int          // of the items, those that are not reported; under the lock
	at        atomic.Int32 // how many it has begun
	most      int          // that it takes
	out       Output

	taken     flow.Tick // when it took the items; under the lock
	began     flow.Tick // of its current attempt
	succeeded flow.Tick // when its last successful attempt began

	seen  int32     // at, when the watcher looked last
	run   uint64    // counts what it took
	last  uint64    // run, when the watcher looked last
	since time.Time // it is at the same record
	told  time.Duration
}

// closed is more than any worker takes: it begins nothing more.
const closed = math.MaxInt32 / 2

// The work that a worker takes at once is about as long as this.
const (
	turn     = 200 * time.Microsecond
	mostWork = 1024
)

// serve handles records until the session stops.
func (s *session) serve(w *worker) {
	returned := false
	defer func() {
		if returned {
			return
		}
		if fault := recover(); fault != nil { // ours, not of the handler, and the lock may be held: nothing can go on
			panic(fault)
		}
		s.exited(w)
	}()
	for s.take(w) {
		began := time.Now()
		s.handleAll(w)
		switch took := time.Since(began); {
		case took > 2*turn:
			w.most = max(1, w.most/4)
		case took < turn && len(w.items) == w.most:
			w.most = min(mostWork, 2*w.most)
		}
	}
	returned = true
}

// take reports what the worker has done, and waits for more. It returns false at the end. Both are one visit to the
// flow, as quick handlers keep it busy.
func (s *session) take(w *worker) bool {
	s.mu.Lock()
	s.flow.Succeeded(w.succeeded)
	s.flow.Finish(w.items[w.from:w.end])
	w.items, w.from, w.end = w.items[:0], 0, 0
	for told := false; !s.stopped; told = !told {
		if !s.paused {
			w.items = s.flow.Take(w.items, w.most)
		}
		switch {
		case len(w.items) > 0:
			w.taken = s.advance(time.Now())
			if w.items[0].Part().Topic == s.topics.retry {
				s.unwrapAll(w.items, w.taken)
			}
			w.end = len(w.items)
			w.run++
			w.at.Store(0)
			s.after() // each wakes the next one, while there is work
			return true
		case !told: // others hear of what is done before the worker sleeps
			s.after()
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

// handleAll handles what the worker took.
func (s *session) handleAll(w *worker) {
	ctx := ownerOf(w.items[0].Part()).ctx
	for {
		i := int(w.at.Add(1)) - 1
		if i >= len(w.items) {
			break
		}
		w.began = flow.Tick(s.clock.Load())
		err := s.call(ctx, w.items[i], &w.out)
		if err == nil {
			w.succeeded = w.began
		}
		if (err != nil || len(w.out.records) > 0) && !s.report(ctx, w, i, err) {
			return
		}
	}
}

// call calls the handler. A panic is an error of the record.
func (s *session) call(ctx context.Context, it *flow.Item, out *Output) (err error) {
	came, returned := *it.Record, false
	defer func() {
		if !returned {
			if p := recover(); p != nil {
				err = &panicError{p, debug.Stack()}
			}
		}
		if !returned || err != nil || len(out.records) > 0 {
			s.restore(it, came)
		}
	}()
	if it.Past != nil && it.Past.Failures > 0 {
		ctx = context.WithValue(ctx, attemptKey{}, it.Past.Failures+1)
	}
	err = s.handle(ctx, it.Record, out)
	if err != nil {
		_ = err.Error() // a nil pointer that was returned as an error may panic, and does it here
	}
	returned = true
	return err
}

// restore gives an item its record as it came: it may be handled again, or become a dead letter, and the handler may have
// changed the one that it got.
func (s *session) restore(it *flow.Item, came Record) {
	s.mu.Lock() // the watcher names the records of handlers that hang
	defer s.mu.Unlock()
	it.Record = &came
}

type panicError struct {
	value any
	stack []byte
}

// Error returns what the handler panicked with.
func (p *panicError) Error() string { return fmt.Sprintf("panic: %v", p.value) }

// Unwrap returns it if it is an error.
func (p *panicError) Unwrap() error {
	err, _ := p.value.(error)
	return err
}

var errExited = errors.New("the handler ended its goroutine; it has to return (in a test, Fatal and FailNow may be called only by the test itself)")

// exited deals with a handler that called runtime.Goexit, as FailNow of a test does. Its record failed, and another
// goroutine takes the place of this one.
func (s *session) exited(w *worker) {
	if i := int(w.at.Load()) - 1; i >= 0 && i < closed {
		s.exitedAt(w, i)
	} else {
		s.mu.Lock()
		i = w.end - 1
		s.mu.Unlock()
		s.exitedAt(w, i)
	}
	go s.serve(w)
}

func (s *session) exitedAt(w *worker, i int) {
	if !s.report(ownerOf(w.items[i].Part()).ctx, w, i, errExited) {
		return
	}
	s.mu.Lock()
	s.flow.Return(w.items[w.from:w.end])
	w.from = w.end
	s.after()
}

// report tells the flow of a record that failed or that leads to something, and returns false if the worker has to
// leave the rest to others.
func (s *session) report(ctx context.Context, w *worker, i int, err error) bool {
	it, results := w.items[i], w.out.take()
	v := verdict{results: results}
	if err != nil {
		v = s.judge(ctx, w, it, err)
	}
	if v.again {
		s.mu.Lock()
		s.flow.Finish(w.items[w.from:i])
		s.flow.Wait(it, v.due)
		s.flow.Return(w.items[i+1 : w.end])
		w.from = w.end
		s.after()
		return false
	}
	if it.Past == nil {
		it.Past = &flow.Past{}
	}
	it.Past.Outcome, it.Past.Results = v.outcome, v.results
	if s.c.ExactlyOnce {
		s.mu.Lock()
		s.flow.Succeeded(w.succeeded)
		s.flow.Finish(w.items[w.from : i+1])
		w.from = i + 1
		s.count(v.outcome)
		s.after()
		return true
	}
	// Outputs are on their way before the next record of the key begins, so they keep the order.
	p := s.send(it)
	s.mu.Lock()
	s.flow.Succeeded(w.succeeded)
	s.flow.Finish(w.items[w.from:i])
	s.flow.Sent(it)
	w.from = i + 1
	s.count(v.outcome)
	s.after()
	p.arrived(nil, nil)
	return true
}

// count counts an outcome, under the lock.
func (s *session) count(o flow.Outcome) {
	switch o {
	case flow.Retried:
		s.retried++
	case flow.Buried:
		s.buried++
	case flow.Handled:
	}
}
