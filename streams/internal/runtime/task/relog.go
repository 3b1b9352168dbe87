package task

import (
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
)

// relog backfills the changelog of a store that was written while its logging was disabled. It runs before the task
// processes any record, in small steps so that commits can happen in between.
type relog struct {
	next     []byte // row at which to continue
	rowsDone bool
}

// relogStep is how many records one step sends.
const relogStep = 64

// relogNext does one step, and reports whether there was one to do.
func (t *Task) relogNext() (bool, error) {
	for _, s := range t.stores {
		if s.Backfill == nil || s.Backfill.Done {
			continue
		}
		t.dirty = true
		if err := t.relogStore(s); err != nil {
			return false, fmt.Errorf("task %s: write store %s to its changelog: %w", t.id, s.Desc.Name, err)
		}
		return true, nil
	}
	t.relogging = false
	return false, nil
}

func (t *Task) relogStore(s *storeState) (err error) {
	r := &s.relogged
	if !r.rowsDone {
		r.next, err = taskdb.RelogRows(s.Rows, r.next, relogStep)
		r.rowsDone = err == nil && r.next == nil
		return err
	}
	sent := 0
	for key := range s.Backfill.Deleted {
		if sent++; sent > relogStep {
			return nil
		}
		if err := s.log.Log(s.Desc.Name, []byte(key), nil, statestore.NoTimestamp); err != nil {
			return err
		}
	}
	s.Backfill.Done = true
	return nil
}
