package task

import "github.com/weirstream/weir/streams/processor"

// A record's own timestamp says what the wall clock was when it was written. A time from its value that is ahead of that stems from a fast
// clock, so it advances time only as far as a right clock would have. Unlike the wall clock, that also shows in a replay.
//
// In some topics the values are ahead by design, or the timestamps are not those of a clock. A time is therefore capped only among records that are
// not ahead. And it counts after all if no record follows it, so time never stalls: a live producer's next record is beyond it by then.

const (
	maxValueLead = 1000            // how many milliseconds a value may be ahead, as it is of a timestamp in whole seconds
	maxCapped    = 1000            // how many records in a row are capped
	minClockTime = 100_000_000_000 // in 1973; a lower timestamp is absent, a counter, or in seconds
)

// valueClock is what a queue knows of the times from its values.
type valueClock struct {
	trusted  bool  // its times are those of the wall clock
	compared bool  // a record has been compared with its timestamp
	caps     int   // how many more records may be capped
	lag      int64 // how far the last value that was not ahead was behind its timestamp
	excess   int64 // the part of the head's time that does not count
	last     int64 // the time of the last record if that was capped, or 0
}

// headAt returns the time to which the head of a queue advances it.
func (q *queue) headAt() int64 { return q.first().Timestamp - q.clock.excess }

// capHead sets the excess of the head, which still has its own timestamp.
func (t *Task) capHead(q *queue, at int64) {
	c, m := &q.clock, q.first()
	if c.excess = 0; q.input == nil || c.trusted || m.Value == nil || m.Timestamp < minClockTime || c.accepts(m, at) {
		return
	}
	for i := 1; !c.compared && i < min(q.len, maxFastRecords+1); i++ { // there is no earlier record to go by
		if next, err := t.operators.SortTime(q.at(i)); err == nil {
			c.accepts(q.at(i), next)
		}
	}
	if c.compared = true; c.caps > 0 {
		c.caps, c.excess = c.caps-1, at-(m.Timestamp-c.lag)
	}
}

// accepts reports whether the time of a message is not ahead of its timestamp, and takes note of that.
func (c *valueClock) accepts(m *processor.Message, at int64) bool {
	if at-m.Timestamp > maxValueLead {
		return false
	}
	c.compared, c.caps, c.lag = true, maxCapped, max(0, m.Timestamp-at)
	return true
}

// countLast lets the last record of a partition advance time in full.
func (t *Task) countLast(q *queue) {
	if at := q.clock.last; at > 0 {
		if q.input.Count(at); t.expiry != nil {
			t.expiry.Observe(at)
		}
		q.clock.last = 0
	}
}
