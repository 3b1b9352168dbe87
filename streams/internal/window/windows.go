// Package window defines the time settings of the DSL: time, session and join windows, emit strategies and suppression.
// Package streams exposes the types to users; the functions are for its operators.
package window

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
)

// ErrWindow means that a window definition is invalid.
var ErrWindow = errors.New("bad windows")

// Forever is an infinite grace period or window size.
const Forever time.Duration = math.MaxInt64

// Millis converts a duration to milliseconds, and Forever to op.NoEnd.
func Millis(d time.Duration) int64 {
	if d == Forever {
		return op.NoEnd
	}
	return d.Milliseconds()
}

// Sum adds two durations, saturating at Forever.
func Sum(a, b time.Duration) time.Duration {
	if a > math.MaxInt64-b {
		return Forever
	}
	return a + b
}

// Windows defines time windows: Tumbling, Hopping, Sliding or Unlimited.
type Windows struct {
	shape                shape
	start                int64 // unlimited windows only
	size, advance, grace time.Duration
}

type shape int

const (
	aligned   shape = iota // [start, start+size), at multiples of advance since the epoch
	sliding                // [start, start+size], aligned to record timestamps
	unlimited              // [start, infinity)
)

// Aligned returns windows that start every advance.
func Aligned(size, advance time.Duration) Windows { return Windows{size: size, advance: advance} }

// Sliding returns windows that are aligned to record timestamps.
func Sliding(diff time.Duration) Windows { return Windows{shape: sliding, size: diff} }

// Unlimited returns a single window that never ends.
func Unlimited(start time.Time) Windows {
	return Windows{shape: unlimited, start: start.UnixMilli(), size: Forever, grace: Forever}
}

// Grace implements streams.Windows.Grace.
func (w Windows) Grace(d time.Duration) Windows {
	w.grace = d
	return w
}

// Size implements streams.Windows.Size.
func (w Windows) Size() time.Duration { return w.size }

// Check validates time windows.
func Check(w Windows) error {
	minimum := time.Millisecond
	if w.shape == sliding {
		minimum = 0
	}
	switch {
	case w.shape == unlimited && w.start < 0:
		return fmt.Errorf("%w: they start before the epoch", ErrWindow)
	case w.shape != unlimited && (w.size < minimum || w.size%time.Millisecond != 0):
		return fmt.Errorf("%w: the size %v is not a positive number of milliseconds", ErrWindow, w.size)
	case w.shape == aligned && (w.advance < time.Millisecond || w.advance%time.Millisecond != 0 || w.advance > w.size):
		return fmt.Errorf("%w: the advance %v is not a number of milliseconds between 1 and the size", ErrWindow, w.advance)
	case w.grace < 0:
		return fmt.Errorf("%w: the grace period %v is negative", ErrWindow, w.grace)
	default:
		return nil
	}
}

// OpenAfterEnd returns how long after its end a window can still change. A sliding window includes its end, and the
// last millisecond of its grace period.
func OpenAfterEnd(w Windows) time.Duration {
	if w.shape == sliding {
		return Sum(w.grace, time.Millisecond)
	}
	return w.grace
}

// IsSliding reports whether w defines sliding windows.
func IsSliding(w Windows) bool { return w.shape == sliding }

// Store configures s as the store of a windowed aggregation, and returns the minimum retention.
func Store(w Windows, s *graph.Store, emit EmitStrategy) (minimum time.Duration) {
	s.Kind, s.WindowSizeMs, s.Sliding = graph.Window, Millis(w.size), w.shape == sliding
	minimum = w.size
	if w.shape == sliding {
		minimum = Sum(w.size, w.size)
	}
	if emit == OnWindowClose {
		s.Held, s.Cached = true, false
		if w.shape == aligned {
			s.SegmentMs = max(w.advance, time.Second).Milliseconds()
		}
	}
	return Sum(minimum, w.grace)
}

// SetRetention sets the retention of a store. If inclusive is set, rows that are exactly that old are retained too.
// They are needed for a session that ends exactly one gap before a record, and for the oldest record that the last
// millisecond of a one-sided join window can match.
func SetRetention(s *graph.Store, retention time.Duration, inclusive bool) {
	s.RetentionMs = graph.Forever
	if retention == Forever {
		return
	}
	s.RetentionMs = max(1, retention.Milliseconds())
	if inclusive {
		extendRetention(s, s.RetentionMs+1)
	}
}

// extendRetention increases a store's retention without changing its segment interval, because an existing state
// directory can only be opened with the interval that it was created with.
func extendRetention(s *graph.Store, retention int64) {
	const minSegmentMs = 60_000 // lower bound of the default segment interval, in milliseconds
	if s.SegmentMs == 0 {
		s.SegmentMs = max(s.RetentionMs/2, minSegmentMs)
	}
	s.RetentionMs = retention
}

// Fold returns the processor that folds records into windows.
func Fold[K, V, A any](w Windows, e *op.Env, name string, rows *op.WindowRows[K, A], fold op.Fold[K, V, A]) op.Next[K, V] {
	if w.shape == sliding {
		return op.Slide(e, name, rows, Millis(w.size), Millis(w.grace), fold)
	}
	return op.Window(e, name, rows, op.Windows{
		Start: w.start, Size: Millis(w.size), Advance: w.advance.Milliseconds(), Grace: Millis(w.grace),
	}, fold)
}
