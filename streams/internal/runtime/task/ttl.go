package task

import (
	"fmt"
	"log/slog"
	"time"
)

// expiringStore is the part of a store with a TTL that is not in statestore.Store.
type expiringStore interface {
	SetTime(now int64)
	ExpireNext(now int64, f func(key []byte, now int64) error) (bool, error)
}

// expiry is the state of a task that has stores with a TTL.
//
// Its clock is the task's stream time, except that it never passes the wall clock. Stream time itself would not do: one
// record from the far future would empty the stores, and keep them empty.
type expiry struct {
	stores   []*storeState // upstream first
	now      int64         // -1 before the first record
	warned   bool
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
		if s.desc.TTLMs > 0 {
			s.expiring, _ = s.store.(expiringStore)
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
		s.expiring.SetTime(now)
	}
}

// OnExpire registers the function with which a table deletes an expired row from its store and forwards the deletion.
func (t *Task) OnExpire(store string, f func(key []byte, now int64) error) { t.ttl.handlers[store] = f }

// beforeRecord does one step that must precede the processing of a queue's head, and reports whether there was one.
func (t *Task) beforeRecord(q *queue) (bool, error) {
	if gone, err := t.applySkip(q); gone || err != nil || t.ttl == nil {
		return gone, err
	}
	if now := t.expiryTime(q.first().Timestamp); now > t.ttl.now {
		t.ttl.now, t.marks[expiryMark], t.time = now, now, max(t.time, now)
		t.ttl.setTime(now)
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
		more, err := s.expiring.ExpireNext(t.ttl.now, t.ttl.handlers[s.desc.Name])
		if err != nil {
			return false, fmt.Errorf("task %s: expire a row of store %s: %w", t.id, s.desc.Name, err)
		}
		if more {
			t.dirty = true
			return true, nil
		}
	}
	return false, nil
}
