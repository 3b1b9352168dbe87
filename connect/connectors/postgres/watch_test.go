package postgres

import (
	"testing"
	"time"
)

// TestNothingIsDueWhileIdle guards against a busy loop: a due time that stays in the past wakes the task repeatedly.
func TestNothingIsDueWhileIdle(t *testing.T) {
	t.Parallel()
	s := &source{settings: configured(t), lastCheck: time.Now()}
	if due := s.nextDeadline(); !due.After(s.lastCheck) {
		t.Errorf("without a new position: due at %v", due)
	}
	if s.at.commit = 8; s.nextDeadline().After(s.lastCheck) {
		t.Error("a new position is not saved, so the slot retains WAL")
	}
	if s.tx.open = true; !s.nextDeadline().After(s.lastCheck) {
		t.Error("due within a transaction, when nothing can be saved")
	}
}

func TestChecksOfManyTablesLeaveTimeForTheStream(t *testing.T) {
	t.Parallel()
	s := &source{settings: configured(t), lastCheck: time.Now()}
	for cost, want := range map[time.Duration]time.Duration{time.Millisecond: s.watchInterval(), 3 * time.Second: 30 * time.Second, time.Hour: time.Minute} {
		if s.checkCost = cost; s.nextCheck().Sub(s.lastCheck) != want {
			t.Errorf("after a check of %v, the next is due in %v", cost, s.nextCheck().Sub(s.lastCheck))
		}
	}
}
