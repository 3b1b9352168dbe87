package streams

import (
	"time"

	"github.com/weirstream/weir/streams/internal/window"
)

// JoinWindows is the maximum time difference between two records in a stream-stream join. A right record matches a left
// record if it is at most Before earlier and at most After later, inclusive. Create one with [Within].
//
//	left record at       t
//	right records[t-before ... t+after]
type JoinWindows window.JoinWindows

// Within returns join windows that match records at most d apart, with no grace period.
func Within(d time.Duration) JoinWindows { return JoinWindows(window.Within(d)) }

// Before sets how much earlier than the left record a right record may be. If d is negative, the right record must be later.
func (w JoinWindows) Before(d time.Duration) JoinWindows {
	return JoinWindows(window.JoinWindows(w).Before(d))
}

// After sets how much later than the left record a right record may be. If d is negative, the right record must be earlier.
func (w JoinWindows) After(d time.Duration) JoinWindows {
	return JoinWindows(window.JoinWindows(w).After(d))
}

// Grace sets the grace period for late records. In a left or outer join, an unmatched record waits that long after its
// window has ended before it is emitted. With [Forever], unmatched records are never emitted.
func (w JoinWindows) Grace(d time.Duration) JoinWindows {
	return JoinWindows(window.JoinWindows(w).Grace(d))
}

// Eager makes a left or outer join emit an unmatched record immediately, and again for each later match. Results arrive
// sooner, but some are spurious. Kafka Streams behaved this way before release 3.1.
func (w JoinWindows) Eager() JoinWindows { return JoinWindows(window.JoinWindows(w).Eager()) }
