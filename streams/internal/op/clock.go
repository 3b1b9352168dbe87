package op

import (
	"fmt"
	"hash/fnv"

	"github.com/weirstream/weir/streams/internal/watermark"
)

// Clock is the time of an operator: the largest timestamp that it has seen, but no more than its watermark. It decides which
// records are late, so operators that share a store must share a clock. One with a lagging clock of its own would accept
// records for rows that the store has expired, and overwrite the results with new rows.
//
// The time is saved with every commit. The timestamp of the store's newest row cannot replace it after a restart:
// it lags by up to a window, and after a crash under at-least-once it is ahead of the records that are reprocessed.
type Clock struct {
	e         *Env
	gate      *watermark.Gate
	now, seen savedTime
	saveLimit int64 // see [Clock.Tick]; NoEnd if there is none
}

// savedTime is a time in the commit metadata.
type savedTime struct {
	mark      string // empty if it is not saved
	at, saved int64
}

func loadTime(e *Env, mark string) savedTime {
	if at, ok := e.Remembered(mark); ok && mark != "" {
		return savedTime{mark, at, at}
	}
	return savedTime{mark, watermark.None, watermark.None}
}

func (t *savedTime) save(e *Env, limit int64) {
	if at := min(t.at, limit); t.saved != at && t.mark != "" {
		t.saved = at
		e.Remember(t.mark, at)
	}
}

// OpenClock returns the clock of some nodes as of the last commit. The time is saved in the commit metadata under the
// name mark, or not at all if mark is empty. A commit by an older release may lack it. The clock then starts at the
// next record, and the store rejects writes to rows that it has expired.
func OpenClock(e *Env, mark string, nodes ...string) *Clock {
	c := &Clock{e: e, gate: e.timeline.Gate(nodes...), now: loadTime(e, mark), seen: loadTime(e, ""), saveLimit: NoEnd}
	if mark != "" {
		c.seen = loadTime(e, shortMark('s', mark))
	}
	c.seen.at = max(c.seen.at, c.now.at)
	return c
}

// ClockMark returns the name under which the time of a store's operator is saved.
func ClockMark(store string) string { return shortMark('t', store) }

// shortMark returns a short hash of a name, since commit metadata is limited to 4 KiB.
func shortMark(kind byte, name string) string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name))
	return fmt.Sprintf("%c:%08x", kind, h.Sum32())
}

// Now returns the time, or -1 before it has begun.
func (c *Clock) Now() int64 { return c.now.at }

// Seen returns the largest timestamp, which is what Kafka Streams calls stream time.
func (c *Clock) Seen() int64 { return c.seen.at }

// Observe takes note of a record's timestamp, and returns the time.
func (c *Clock) Observe(at int64) int64 {
	c.seen.at = max(c.seen.at, at)
	return c.advanceTo(c.gate.Counted(c.seen.at))
}

// Tick advances the clock without a record, and returns the time. end is the time by which the operator has emitted all that
// it holds, or NoEnd if it never does. A bounded run goes no further, so that a later run can continue. If it has to close the
// windows of a fast clock, it does not save that part of the way, which would make the records of a later run late.
func (c *Clock) Tick(end int64) int64 {
	wanted := c.gate.Floor()
	if wanted == watermark.Max {
		wanted = watermark.None
		if end != NoEnd && c.seen.at >= 0 {
			wanted = end
		}
		if ahead := c.seen.at - c.gate.Counted(c.seen.at); ahead > 0 && c.saveLimit == NoEnd {
			c.saveLimit = max(c.now.at, wanted-ahead)
		}
	}
	c.advanceTo(max(wanted, c.seen.at))
	c.Save()
	return c.now.at
}

func (c *Clock) advanceTo(wanted int64) int64 {
	if wanted > c.now.at {
		c.now.at = max(c.now.at, c.gate.Allow(wanted))
	}
	return c.now.at
}

// Save adds the time to the next commit. Call it after processing a record, so that a record that fails
// before it has any effect can be retried in place.
func (c *Clock) Save() {
	c.now.save(c.e, c.saveLimit)
	if c.seen.at > min(c.now.at, c.saveLimit) {
		c.seen.save(c.e, NoEnd)
	}
}
