package op

import (
	"fmt"
	"hash/fnv"
)

// Clock is the stream time of a store: the largest record timestamp seen by any operator that shares the store. It
// decides which records are late, so the operators must share one clock. An operator with a lagging clock of its own
// would accept records for rows that the store has expired, and overwrite the results with new rows.
//
// Stream time is saved with every commit. The timestamp of the store's newest row cannot replace it after a restart:
// it lags by up to a window, and after a crash under at-least-once it is ahead of the records that are reprocessed.
type Clock struct {
	e          *Env
	mark       string
	now, saved int64
}

// OpenClock returns the clock of a store as of the last commit. The time is saved in the commit metadata under the
// name mark, or not at all if mark is empty. A commit by an older release may lack it. The clock then starts at the
// next record, and the store rejects writes to rows that it has expired.
func OpenClock(e *Env, mark string) *Clock {
	c := &Clock{e: e, mark: mark, now: -1}
	if now, ok := e.Remembered(mark); ok && mark != "" {
		c.now = now
	}
	c.saved = c.now
	return c
}

// clockMark returns the name under which a store's stream time is saved. Commit metadata is limited to 4 KiB, so the
// name is a short hash of the store name.
func clockMark(store string) string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(store))
	return fmt.Sprintf("t:%08x", h.Sum32())
}

// Now returns the stream time, or -1 before the first record.
func (c *Clock) Now() int64 { return c.now }

// Observe advances the clock to a record's timestamp, if that is later, and returns the stream time.
func (c *Clock) Observe(at int64) int64 {
	c.now = max(c.now, at)
	return c.now
}

// Save adds the stream time to the next commit. Call it after processing a record, so that a record that fails
// before it has any effect can be retried in place.
func (c *Clock) Save() {
	if c.saved == c.now || c.mark == "" {
		return
	}
	c.saved = c.now
	c.e.Remember(c.mark, c.now)
}
