package window

import (
	"fmt"
	"math"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
)

// JoinWindows specifies the maximum time difference between matching records in a stream-stream join.
type JoinWindows struct {
	before, after, grace time.Duration
	eager                bool
}

// Within joins records that are at most d apart.
func Within(d time.Duration) JoinWindows { return JoinWindows{before: d, after: d} }

// Before implements streams.JoinWindows.Before.
func (w JoinWindows) Before(d time.Duration) JoinWindows {
	w.before = d
	return w
}

// After implements streams.JoinWindows.After.
func (w JoinWindows) After(d time.Duration) JoinWindows {
	w.after = d
	return w
}

// Grace implements streams.JoinWindows.Grace.
func (w JoinWindows) Grace(d time.Duration) JoinWindows {
	w.grace = d
	return w
}

// Eager implements streams.JoinWindows.Eager.
func (w JoinWindows) Eager() JoinWindows {
	w.eager = true
	return w
}

// CheckJoin validates join windows.
func CheckJoin(w JoinWindows) error {
	const ms = time.Millisecond
	switch {
	case w.before%ms != 0 || w.after%ms != 0:
		return fmt.Errorf("%w: %v before and %v after are not whole milliseconds", ErrWindow, w.before, w.after)
	case w.before+w.after < 0 || w.before > Forever/4 || w.after > Forever/4:
		return fmt.Errorf("%w: %v before and %v after are not a valid window", ErrWindow, w.before, w.after)
	case w.grace < 0:
		return fmt.Errorf("%w: the grace period %v is negative", ErrWindow, w.grace)
	default:
		return nil
	}
}

// size returns the length of the join window.
func (w JoinWindows) size() time.Duration { return w.before + w.after }

// JoinMillis returns the window bounds and the grace period in milliseconds.
func JoinMillis(w JoinWindows) (before, after, grace int64) {
	if w.grace > math.MaxInt64-w.size() {
		return w.before.Milliseconds(), w.after.Milliseconds(), op.NoEnd
	}
	return w.before.Milliseconds(), w.after.Milliseconds(), w.grace.Milliseconds()
}

// IsEager reports whether outer sides emit unmatched records immediately.
func IsEager(w JoinWindows) bool { return w.eager }

// JoinStore configures s as the window store of one join side.
func JoinStore(w JoinWindows, s *graph.Store) {
	s.Kind, s.RetainDuplicates, s.Timestamped, s.Cached = graph.Window, true, false, false
	s.WindowSizeMs, s.RetentionMs = w.size().Milliseconds(), JoinRetention(w)
	if before, after, grace := JoinMillis(w); grace != op.NoEnd {
		extendRetention(s, max(s.RetentionMs, before+grace, after+grace)+1)
	}
}

// JoinRetention returns how long late records can still match records of the other side, in milliseconds.
func JoinRetention(w JoinWindows) int64 {
	if _, _, grace := JoinMillis(w); grace != op.NoEnd {
		return max(1, w.size().Milliseconds()+grace)
	}
	return graph.Forever
}
