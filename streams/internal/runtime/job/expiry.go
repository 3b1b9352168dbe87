package job

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/weirstream/weir/streams/internal/watermark"
)

// Expiry is the job that deletes the rows whose TTL has passed. It is never done.
//
// Its clock is the task's stream time, except that it never passes the wall clock. Stream time itself would not do: one
// record from the far future would empty the stores, and keep them empty. Rows are deleted when both that clock and the
// store's watermark have passed them.
type Expiry struct {
	env    *Env
	stores []*expiringStore // upstream first
	now    int64            // -1 before the first record
	warned bool
	more   bool // rows may be due
}

// expiringStore is a store with a TTL.
type expiringStore struct {
	*Store

	time    int64                             // rows have expired up to this time
	handler func(key []byte, now int64) error // nil unless the store is that of a table
}

const (
	// ExpiryMark is the name of the clock in the commit metadata.
	ExpiryMark = "ttl"
	// maxClockSkew is how far ahead of the wall clock a timestamp is still taken to mean "now". A later one says nothing about
	// the progress of the input, which may be a replay of old records.
	maxClockSkew = time.Hour
)

// AddExpiry adds the expiry of rows as the last job, with the clock of the last commit. It returns nil if no store has a TTL.
func (l *List) AddExpiry(streamTime int64) *Expiry {
	e, marks := &Expiry{env: l.env, now: -1}, l.env.Commit.Marks
	for _, s := range l.env.Stores {
		if s.Desc.TTLMs > 0 {
			e.stores = append(e.stores, &expiringStore{Store: s, time: watermark.None})
		}
	}
	if len(e.stores) == 0 {
		return nil
	}
	if now, ok := marks[ExpiryMark]; ok {
		e.now = now
	}
	if e.now = max(e.now, e.clockAt(streamTime)); e.now >= 0 { // stream time is ahead if the task has run without a TTL
		marks[ExpiryMark] = e.now
		e.setTime(e.now)
	} else {
		e.setTime(l.env.Now().UnixMilli()) // for rows that are put before the first record
	}
	l.jobs = append(l.jobs, e)
	return e
}

func (e *Expiry) setTime(now int64) {
	for _, s := range e.stores {
		s.Rows.SetTime(now)
	}
}

// Enter lets the operators see the stores as of a record's time, whether the watermark is behind it or other records were ahead.
// Tables do that themselves, since they also need the rows that they have yet to retract. e may be nil.
func (e *Expiry) Enter(timestamp int64) {
	if e == nil || e.now < 0 {
		return
	}
	for _, s := range e.stores {
		now := max(s.time, min(timestamp, e.now))
		if s.Rows.SetTime(now); s.handler == nil && now > s.time {
			s.Rows.HideExpired(now)
		}
	}
}

// Leave undoes Enter. e may be nil.
func (e *Expiry) Leave() {
	if e == nil || e.now < 0 {
		return
	}
	for _, s := range e.stores {
		s.Rows.SetTime(max(e.now, s.time))
		s.Rows.HideExpired(0)
	}
}

// Time returns the clock.
func (e *Expiry) Time() int64 { return e.now }

// Due reports whether rows may have expired that are not deleted yet. e may be nil.
func (e *Expiry) Due() bool { return e != nil && e.more }

// OnExpire registers the function with which a table deletes an expired row from its store and forwards the deletion.
func (e *Expiry) OnExpire(store string, f func(key []byte, now int64) error) {
	for _, s := range e.stores {
		if s.Desc.Name == store {
			s.handler = f
		}
	}
}

// Observe advances the clock to the timestamp of a record, and reports whether it has moved.
func (e *Expiry) Observe(timestamp int64) (moved bool) {
	now := e.clockAt(timestamp)
	if moved = now > e.now; moved {
		e.now, e.env.Commit.Marks[ExpiryMark] = now, now
		e.setTime(now)
	}
	return moved
}

// clockAt returns the time to which a record's timestamp advances the clock.
func (e *Expiry) clockAt(timestamp int64) int64 {
	if timestamp <= e.now || e.env.AllowFuture {
		return timestamp
	}
	wall := e.env.Now().UnixMilli()
	if timestamp-wall <= maxClockSkew.Milliseconds() {
		return min(timestamp, wall)
	}
	if !e.warned {
		e.warned = true
		e.env.Log.Warn("a record is more than an hour ahead of the wall clock, so it does not expire any rows: "+
			"check that timestamps are in milliseconds", slog.Int64("timestamp", timestamp))
	}
	return -1
}

// Advance moves the time of each store as far as its watermark allows, and reports whether any has moved. e may be nil.
func (e *Expiry) Advance() (moved bool) {
	if e == nil {
		return false
	}
	for _, s := range e.stores {
		now := e.now
		if s.Gate != nil {
			if idle := s.Gate.Floor(); idle != watermark.Max {
				now = max(now, idle)
			}
			if now > s.time {
				now = s.Gate.Allow(now)
			}
		}
		if now > s.time {
			s.time, moved = now, true
		}
	}
	e.more = e.more || moved
	return moved
}

// Step implements Job. It deletes at most one row.
func (e *Expiry) Step() (Status, error) {
	if e.env.Paused() {
		return Idle, nil
	}
	for _, s := range e.stores {
		more, err := s.Rows.ExpireNext(s.time, s.handler)
		if err != nil {
			return Waiting, fmt.Errorf("task %s: expire a row of store %s: %w", e.env.ID, s.Desc.Name, err)
		}
		if more {
			e.env.Commit.Dirty = true
			return Worked, nil
		}
	}
	if e.more {
		e.more = false
		e.env.Wake() // for the progress
	}
	return Idle, nil
}
