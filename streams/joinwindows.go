package streams

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
)

// JoinWindows is the maximum time difference between two records in a stream-stream join. A right record matches a left
// record if it is at most Before earlier and at most After later, inclusive. Create one with [Within].
//
//	left record at       t
//	right records[t-before ... t+after]
type JoinWindows struct {
	before, after, grace time.Duration
	eager                bool
}

// Within returns join windows that match records at most d apart, with no grace period. With [Forever], all records with the same key
// match, as in SQL. Both sides are then kept for good, and a left or outer join must be [JoinWindows.Eager].
func Within(d time.Duration) JoinWindows {
	if d == Forever {
		return JoinWindows{before: longestJoin, after: longestJoin, grace: Forever}
	}
	return JoinWindows{before: d, after: d}
}

// longestJoin is the longest distance in a join, about 73 years.
const longestJoin = Forever/4 - Forever/4%time.Millisecond

// Before sets how much earlier than the left record a right record may be. If d is negative, the right record must be later.
func (w JoinWindows) Before(d time.Duration) JoinWindows {
	w.before = d
	return w
}

// After sets how much later than the left record a right record may be. If d is negative, the right record must be earlier.
func (w JoinWindows) After(d time.Duration) JoinWindows {
	w.after = d
	return w
}

// Grace sets the grace period for late records. In a left or outer join, an unmatched record waits that long after its
// window has ended before it is emitted. With [Forever], unmatched records are never emitted.
func (w JoinWindows) Grace(d time.Duration) JoinWindows {
	w.grace = d
	return w
}

// Eager makes a left or outer join emit an unmatched record immediately, and again for each later match. Results arrive
// sooner, but some are spurious. Kafka Streams behaved this way before release 3.1.
func (w JoinWindows) Eager() JoinWindows {
	w.eager = true
	return w
}

// check validates join windows.
func (w JoinWindows) check() error {
	const ms = time.Millisecond
	switch {
	case w.before%ms != 0 || w.after%ms != 0:
		return fmt.Errorf("%w: %v before and %v after are not whole milliseconds", ErrWindow, w.before, w.after)
	case w.before+w.after < 0 || w.before > longestJoin || w.after > longestJoin:
		return fmt.Errorf("%w: %v before and %v after are not a valid window", ErrWindow, w.before, w.after)
	case w.grace < 0:
		return fmt.Errorf("%w: the grace period %v is negative", ErrWindow, w.grace)
	default:
		return nil
	}
}

// size returns the length of the join window.
func (w JoinWindows) size() time.Duration { return w.before + w.after }

// millis returns the window bounds and the grace period in milliseconds.
func (w JoinWindows) millis() (before, after, grace int64) {
	if w.grace > Forever-w.size() {
		return w.before.Milliseconds(), w.after.Milliseconds(), op.NoEnd
	}
	return w.before.Milliseconds(), w.after.Milliseconds(), w.grace.Milliseconds()
}

// configureStore configures s as the window store of one join side.
func (w JoinWindows) configureStore(s *graph.Store) {
	s.Kind, s.RetainDuplicates, s.Timestamped, s.Cached = graph.Window, true, false, false
	s.WindowSizeMs, s.RetentionMs = w.size().Milliseconds(), w.retention()
	if before, after, grace := w.millis(); grace != op.NoEnd {
		build.ExtendRetention(s, max(s.RetentionMs, before+grace, after+grace)+1)
	}
}

// retention returns how long late records can still match records of the other side, in milliseconds.
func (w JoinWindows) retention() int64 {
	if _, _, grace := w.millis(); grace != op.NoEnd {
		return max(1, w.size().Milliseconds()+grace)
	}
	return graph.Forever
}
