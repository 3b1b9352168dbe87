package postgres

import (
	"testing"
	"time"
)

// TestNothingIsDueWhileIdle would spin: a time that stays in the past wakes the task again and again.
func TestNothingIsDueWhileIdle(t *testing.T) {
	t.Parallel()
	s := &source{settings: configured(t), looked: time.Now()}
	if due := s.due(); !due.After(s.looked) {
		t.Errorf("without a new position: due at %v", due)
	}
	if s.at.commit = 8; s.due().After(s.looked) {
		t.Error("a new position is not saved, so the slot holds the log")
	}
	if s.tx.open = true; !s.due().After(s.looked) {
		t.Error("due within a transaction, when nothing can be saved")
	}
}
