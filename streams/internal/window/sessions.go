package window

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
)

// SessionWindows defines session windows by their inactivity gap and grace period.
type SessionWindows struct{ gap, grace time.Duration }

// Sessions returns sessions that end after a gap without records.
func Sessions(gap time.Duration) SessionWindows { return SessionWindows{gap: gap} }

// Grace implements streams.SessionWindows.Grace.
func (w SessionWindows) Grace(d time.Duration) SessionWindows {
	w.grace = d
	return w
}

// CheckSessions validates session windows.
func CheckSessions(w SessionWindows) error {
	switch {
	case w.gap < time.Millisecond || w.gap%time.Millisecond != 0:
		return fmt.Errorf("%w: the gap %v is not a positive number of milliseconds", ErrWindow, w.gap)
	case w.grace < 0:
		return fmt.Errorf("%w: the grace period %v is negative", ErrWindow, w.grace)
	default:
		return nil
	}
}

// SessionGrace returns the grace period of session windows.
func SessionGrace(w SessionWindows) time.Duration { return w.grace }

// OpenFor returns how long after its last record a session may still grow.
func OpenFor(w SessionWindows) time.Duration { return Sum(w.gap, w.grace) }

// SessionMillis returns the gap and the grace period in milliseconds.
func SessionMillis(w SessionWindows) op.Sessions {
	return op.Sessions{Gap: Millis(w.gap), Grace: Millis(w.grace)}
}

// SessionStore configures s as the store of a session aggregation.
func SessionStore(s *graph.Store, emit EmitStrategy) {
	s.Kind, s.Timestamped = graph.Session, false
	if emit == OnWindowClose {
		s.Held, s.Cached = true, false
	}
}
