package op

import (
	"fmt"
	"hash/fnv"
	"math"
	"strings"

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
	Gate      *watermark.Gate
	now, seen SavedTime
	sources   sourceTimes
	limit     int64 // see [restamp.limit]; of the last record
	SaveLimit int64 // see [Clock.Tick]; NoEnd if there is none
}

// SavedTime is a time in the commit metadata.
type SavedTime struct {
	mark      string // empty if it is not saved
	At, saved int64
}

// LoadTime returns the time that was last committed under a name.
func LoadTime(e *Env, mark string) SavedTime {
	if at, ok := e.Remembered(mark); ok && mark != "" {
		return SavedTime{mark, at, at}
	}
	return SavedTime{mark, watermark.None, watermark.None}
}

// Save adds the time, up to a limit, to the next commit.
func (t *SavedTime) Save(e *Env, limit int64) {
	if at := min(t.At, limit); t.saved != at && t.mark != "" {
		t.saved = at
		e.Remember(t.mark, at)
	}
}

// OpenClock returns the clock of some nodes as of the last commit. The time is saved in the commit metadata under the
// name mark, or not at all if mark is empty. A commit by an older release may lack it. The clock then starts at the
// next record, and the store rejects writes to rows that it has expired.
func OpenClock(e *Env, mark string, nodes ...string) *Clock {
	c := &Clock{e: e, Gate: e.timeline.Gate(nodes...), now: LoadTime(e, mark), seen: LoadTime(e, ""), sources: sourceTimes{mark: mark}, SaveLimit: NoEnd}
	if mark != "" {
		c.seen = LoadTime(e, SeenMark(mark))
	}
	c.seen.At, e.clocks = max(c.seen.At, c.now.At), append(e.clocks, c)
	return c
}

// ClockMark returns the name under which the time of a store's operator is saved.
func ClockMark(store string) string { return ShortMark('t', store) }

// IsClockMark reports whether a name is a [ClockMark].
func IsClockMark(name string) bool { return strings.HasPrefix(name, "t:") }

// SeenMark returns the name under which a [Clock] with this mark saves the largest timestamp.
func SeenMark(mark string) string { return ShortMark('s', mark) }

// ShortMark returns a short hash of a name, since commit metadata is limited to 4 KiB.
func ShortMark(kind byte, name string) string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name))
	return fmt.Sprintf("%c:%08x", kind, h.Sum32())
}

// Now returns the time, or -1 before it has begun.
func (c *Clock) Now() int64 { return c.now.At }

// Seen returns the largest timestamp, which is what Kafka Streams calls stream time.
func (c *Clock) Seen() int64 { return c.seen.At }

// Observe takes note of a record's timestamp, and returns the time.
func (c *Clock) Observe(at int64) int64 {
	c.seen.At, c.limit = max(c.seen.At, at), c.sources.observe(c.e, at)
	c.e.NoteClock()
	c.e.observed = c
	return c.advanceTo(c.Gate.Counted(c.seen.At))
}

// ForRecord returns the time that decides whether the current record is late. It is that of the record's own source partition, whatever the
// watermark, unless the record was overtaken. It must follow [Clock.Observe].
func (c *Clock) ForRecord() int64 {
	if c.e.restamped.limit > 0 {
		return max(c.now.At, min(c.seen.At, c.limit))
	}
	return max(c.now.At, watermark.OwnTime(c.e.OrderTime()))
}

// Tick advances the clock without a record, and returns the time. end is the time by which the operator has emitted all that
// it holds, or NoEnd if it never does. A bounded run goes no further, so that a later run can continue. If it has to close the
// windows of a fast clock, it does not save that part of the way, which would make the records of a later run late.
func (c *Clock) Tick(end int64) int64 {
	wanted := c.Gate.Floor()
	if wanted == watermark.Max {
		wanted = watermark.None
		if end != NoEnd && c.seen.At >= 0 {
			wanted = end
		}
		if ahead := c.seen.At - c.Gate.Counted(c.seen.At); ahead > 0 && c.SaveLimit == NoEnd {
			c.SaveLimit = max(c.now.At, wanted-ahead)
		}
	}
	c.advanceTo(max(wanted, c.seen.At))
	c.Save()
	return c.now.At
}

func (c *Clock) advanceTo(wanted int64) int64 {
	if wanted > c.now.At {
		c.now.At = max(c.now.At, c.Gate.Allow(wanted))
	}
	return c.now.At
}

// Save adds the time to the next commit. Call it after processing a record, so that a record that fails
// before it has any effect can be retried in place.
func (c *Clock) Save() {
	c.now.Save(c.e, c.SaveLimit)
	c.sources.save(c.e)
	if c.seen.At > min(c.now.At, c.SaveLimit) {
		c.seen.Save(c.e, NoEnd)
	}
}

// NoEnd is an infinite grace period or window size, in milliseconds.
const NoEnd int64 = math.MaxInt64

// SubTime returns at-by, saturating at MinInt64.
func SubTime(at, by int64) int64 {
	if by == NoEnd || at < math.MinInt64+by {
		return math.MinInt64
	}
	return at - by
}

// AddTime returns at+by, saturating at NoEnd.
func AddTime(at, by int64) int64 {
	if at > NoEnd-by {
		return NoEnd
	}
	return at + by
}
