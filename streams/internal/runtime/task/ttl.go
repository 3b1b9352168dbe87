package task

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/weirstream/weir/streams/internal/watermark"
)

// expiry is the state of a task that has stores with a TTL.
//
// Its clock is the task's stream time, except that it never passes the wall clock. Stream time itself would not do: one
// record from the far future would empty the stores, and keep them empty. Rows are deleted when both that clock and the
// store's watermark have passed them.
type expiry struct {
	stores   []*storeState // upstream first
	now      int64         // -1 before the first record
	warned   bool
	more     bool                                         // rows may be due
	handlers map[string]func(key []byte, now int64) error // by store
}

const (
	// expiryMark is the name of the clock in the commit metadata.
	expiryMark = "ttl"
	// maxClockSkew is how far ahead of the wall clock a timestamp is still taken to mean "now". A later one says nothing about
	// the progress of the input, which may be a replay of old records.
	maxClockSkew = time.Hour
)

// startExpiry resumes the clock from the last commit, if the task has stores with a TTL.
func (t *Task) startExpiry() {
	e := &expiry{now: -1, handlers: map[string]func([]byte, int64) error{}}
	for _, s := range t.stores {
		if s.Desc.TTLMs > 0 {
			e.stores = append(e.stores, s)
		}
	}
	if len(e.stores) == 0 {
		return
	}
	t.ttl = e
	if now, ok := t.marks[expiryMark]; ok {
		e.now = now
	}
	if e.now = max(e.now, t.expiryTime(t.time)); e.now >= 0 { // stream time is ahead if the task has run without a TTL
		t.marks[expiryMark] = e.now
		e.setTime(e.now)
	} else {
		e.setTime(t.Now().UnixMilli()) // for rows that are put before the first record
	}
}

func (e *expiry) setTime(now int64) {
	for _, s := range e.stores {
		s.Rows.SetTime(now)
	}
}

// enter lets the operators see the stores as of a record's time, whether the watermark is behind it or other records were ahead.
// Tables do that themselves, since they also need the rows that they have yet to retract. e may be nil.
func (e *expiry) enter(timestamp int64) {
	if e == nil || e.now < 0 {
		return
	}
	for _, s := range e.stores {
		now := max(s.ttlTime, min(timestamp, e.now))
		if s.Rows.SetTime(now); e.handlers[s.Desc.Name] == nil && now > s.ttlTime {
			s.Rows.HideExpired(now)
		}
	}
}

func (e *expiry) leave() {
	if e == nil || e.now < 0 {
		return
	}
	for _, s := range e.stores {
		s.Rows.SetTime(max(e.now, s.ttlTime))
		s.Rows.HideExpired(0)
	}
}

// TTLTime returns the clock for TTLs.
func (t *Task) TTLTime() int64 { return t.ttl.now }

// advanceTTL moves the time of each store with a TTL as far as its watermark allows, and reports whether any has moved.
func (t *Task) advanceTTL() (moved bool) {
	if t.ttl == nil {
		return false
	}
	for _, s := range t.ttl.stores {
		now := t.ttl.now
		if s.gate != nil {
			if idle := s.gate.Floor(); idle != watermark.Max {
				now = max(now, idle)
			}
			if now > s.ttlTime {
				now = s.gate.Allow(now)
			}
		}
		if now > s.ttlTime {
			s.ttlTime, moved = now, true
		}
	}
	t.ttl.more = t.ttl.more || moved
	return moved
}

// OnExpire registers the function with which a table deletes an expired row from its store and forwards the deletion.
func (t *Task) OnExpire(store string, f func(key []byte, now int64) error) { t.ttl.handlers[store] = f }

// beforeRecord does one step that must precede the processing of a queue's head, and reports whether there was one.
func (t *Task) beforeRecord(q *queue) (bool, error) {
	if gone, err := t.applySkip(q); gone || err != nil {
		return gone, err
	}
	if t.beginRecord(q, q.first()); t.ttl == nil {
		return false, nil
	}
	if now := t.expiryTime(q.first().Timestamp); now > t.ttl.now {
		t.ttl.now, t.marks[expiryMark], t.time = now, now, max(t.time, now)
		t.ttl.setTime(now)
	}
	if t.advanceTTL() {
		return t.expireNext()
	}
	return false, nil
}

// expiryTime returns the time to which a record's timestamp advances the clock.
func (t *Task) expiryTime(timestamp int64) int64 {
	if timestamp <= t.ttl.now || t.o.AllowFuture {
		return timestamp
	}
	wall := t.Now().UnixMilli()
	if timestamp-wall <= maxClockSkew.Milliseconds() {
		return min(timestamp, wall)
	}
	if !t.ttl.warned {
		t.ttl.warned = true
		t.log.Warn("a record is more than an hour ahead of the wall clock, so it does not expire any rows: "+
			"check that timestamps are in milliseconds", slog.Int64("timestamp", timestamp))
	}
	return -1
}

// expireNext deletes at most one row, and reports whether there may be more. With steps this small, the driver can commit
// and poll while many rows expire at once.
func (t *Task) expireNext() (bool, error) {
	if _, waits := t.RetryAt(); waits {
		return false, nil
	}
	for _, s := range t.ttl.stores {
		more, err := s.Rows.ExpireNext(s.ttlTime, t.ttl.handlers[s.Desc.Name])
		if err != nil {
			return false, fmt.Errorf("task %s: expire a row of store %s: %w", t.id, s.Desc.Name, err)
		}
		if more {
			t.dirty = true
			return true, nil
		}
	}
	if t.ttl.more {
		t.ttl.more = false
		t.Wake() // for the progress
	}
	return false, nil
}
