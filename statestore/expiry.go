package statestore

import "fmt"

// The rows of window, session and versioned stores expire by segment. By default they follow the time of the newest row. The
// streams runtime limits that time to a watermark, since older records may still be on their way. It finds the methods for
// that by a type assertion.

// oldest returns the earliest time that has not expired at the given progress.
func (s *store) oldest(now progress) int64 {
	if s.spec.Held || s.limit != nil {
		return now.floor
	}
	return min(s.retainedAt(now.time), s.deferred.from)
}

// retainedAt returns the earliest time that the retention covers at a given time.
func (s *store) retainedAt(now int64) int64 {
	switch {
	case now < 0:
		return minTime
	case s.spec.Kind == KindVersioned:
		return now - s.spec.RetentionMs
	default:
		return now - s.spec.RetentionMs + 1
	}
}

func (s *store) expired(at int64) bool { return at < s.oldest(s.now) }

// expiredAtApply reports whether a row had expired at the last apply. A row that has expired since then still exists,
// and so do its unflushed changes.
func (s *store) expiredAtApply(at int64) bool { return at < s.oldest(s.applied) }

// firstLive returns the first segment that may hold unexpired rows at the given progress.
func (s *store) firstLive(now progress) uint32 { return s.layout.segment(s.oldest(now)) }

// advanceTime advances stream time to a row's time. It returns false if the row has expired.
func (s *store) advanceTime(at int64) (live bool) {
	if s.spec.RetainDuplicates && at < s.retainedAt(s.now.time) { // a join learns only from this that a record is late
		s.AdvanceExpiry()
	}
	if s.expired(at) {
		return false
	}
	if at > s.now.time {
		s.now.time = at
		s.AdvanceExpiry()
	}
	return true
}

// restored records the time of a row from the changelog, which needs no flush.
func (s *store) restored(at int64) {
	s.now.time, s.flushed.time = max(s.now.time, at), max(s.flushed.time, at)
	if !s.spec.Held {
		s.AdvanceExpiry()
		s.flushed.floor = s.now.floor
	}
}

// Expire implements Window and Session.
func (s *store) Expire(before int64) error {
	if !s.spec.Held {
		return s.fail(fmt.Errorf("manual expiry requires Spec.Held: %w", ErrKind))
	}
	if s.limit == nil {
		s.now.floor = max(s.now.floor, min(before, s.deferred.from))
	} else if before > s.released {
		s.released = before
		s.AdvanceExpiry()
	}
	return nil
}

// LimitExpiry makes rows expire by the time that limit returns for the time of the newest row. Call it before any other method.
func (s *store) LimitExpiry(limit func(newest int64) int64) {
	if !s.spec.Held && s.applied.floor == minTime { // the store is new, or was written without a limit
		s.applied.floor = max(minTime+1, s.retainedAt(s.applied.time))
		s.now, s.flushed = s.applied, s.applied
	}
	s.limit, s.released = limit, minTime
}

// AdvanceExpiry expires the rows that the limit now allows.
func (s *store) AdvanceExpiry() {
	if s.limit == nil {
		return
	}
	wanted := s.retainedAt(s.now.time)
	if s.spec.Held {
		wanted = s.released
	}
	if wanted > s.now.floor {
		s.now.floor = max(s.now.floor, min(wanted, s.deferred.from, s.retainedAt(s.limit(s.now.time))))
	}
}

// FollowTime advances stream time to that of the same store in another task.
func (s *store) FollowTime(sibling Store) {
	if other, ok := sibling.(*store); ok {
		s.now.time = max(s.now.time, other.now.time)
	}
}

// ExpiryTime returns the time by which rows had expired at the last apply, or -1. lags reports whether the last change
// that was logged is newer, so that a restore without a limit would expire too much.
func (s *store) ExpiryTime() (at int64, lags bool) {
	at = NoTimestamp
	if floor := s.applied.floor; floor > minTime+1 {
		at = max(at, floor-s.retainedAt(0))
	}
	return at, !s.spec.Held && s.spec.RetentionMs != Forever && s.retainedAt(s.now.time) > s.applied.floor
}
