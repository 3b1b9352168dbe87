package task

import (
	"context"
	"time"
)

// maxAheadBytes is the size of the largest batch that is held together with the next one.
const maxAheadBytes = 8 << 20

// readAhead is a batch that is read and encoded while the previous one is sent.
type readAhead struct {
	done   chan struct{}
	result result // valid once done is closed
}

// wait returns when the source is no longer in use. a may be nil.
func (a *readAhead) wait() {
	if a != nil {
		<-a.done
	}
}

// read returns the next batch. If the source has a backlog, it starts reading the one after it.
func (s *Source) read(ctx context.Context, a *action) (r result) {
	if s.ahead != nil {
		r = s.takeAhead(a)
	} else {
		r = s.readNow(ctx, a.Deadline)
	}
	if r.Behind = r.Behind && r.Err == nil && ctx.Err() == nil && chunkEnd(r.Records, 0, maxAheadBytes) == len(r.Records); r.Behind {
		s.startAhead(s.readContext(ctx))
	}
	return r
}

func (s *Source) readContext(ctx context.Context) context.Context {
	if s.reading == nil {
		s.reading, s.interrupt = context.WithCancel(ctx)
	}
	return s.reading
}

// readNow reads a batch and encodes its records. It interrupts the source at until, unless that is zero.
func (s *Source) readNow(ctx context.Context, until time.Time) result {
	reading := s.readContext(ctx)
	var timer *time.Timer
	if !until.IsZero() {
		timer = time.AfterFunc(time.Until(until), s.interrupt)
	}
	batch, err := s.source.Read(reading)
	if timer != nil && !timer.Stop() {
		s.reading, err = nil, nil // the error comes from the interruption
	}
	return s.encodeBatch(ctx, batch, err)
}

func (s *Source) startAhead(ctx context.Context) {
	ahead := &readAhead{done: make(chan struct{})}
	s.ahead = ahead
	go func() {
		defer close(ahead.done)
		defer RecoverAs(&ahead.result.Err)
		batch, err := s.source.Read(ctx)
		ahead.result = s.encodeBatch(ctx, batch, err)
	}()
}

// takeAhead returns the batch that was read ahead. If that is late or may not join the transaction, it is left to the next
// call, and the result is empty.
func (s *Source) takeAhead(a *action) result {
	var late <-chan time.Time
	if !a.Deadline.IsZero() {
		timer := time.NewTimer(time.Until(a.Deadline))
		defer timer.Stop()
		late = timer.C
	}
	select {
	case <-late:
		return result{}
	case <-s.ahead.done:
	}
	r := s.ahead.result
	if a.Join && (r.More || r.Err != nil) {
		return result{}
	}
	s.ahead = nil
	return r
}
