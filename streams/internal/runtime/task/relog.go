package task

import (
	"fmt"

	"github.com/weirstream/weir/statestore"
)

// relog backfills the changelog of a store that was written while its logging was disabled. It runs before the task
// processes any record, in small steps so that commits can happen in between.
type relog struct {
	deleted  map[string]struct{} // changelog keys that have not been found in the store yet
	next     []byte              // row at which to continue
	rowsDone bool
	done     bool // the next commit completes the backfill
}

// relogStep is how many records one step sends.
const relogStep = 64

// relogNext does one step, and reports whether there was one to do.
func (t *Task) relogNext() (bool, error) {
	for _, s := range t.stores {
		if s.relog == nil || s.relog.done {
			continue
		}
		t.dirty = true
		if err := t.relogStore(s); err != nil {
			return false, fmt.Errorf("task %s: write store %s to its changelog: %w", t.id, s.desc.Name, err)
		}
		return true, nil
	}
	t.relogging = false
	return false, nil
}

func (t *Task) relogStore(s *storeState) (err error) {
	r := s.relog
	if !r.rowsDone {
		r.next, err = relogRows(s.store, r.next, relogStep)
		r.rowsDone = err == nil && r.next == nil
		return err
	}
	sent := 0
	for key := range r.deleted {
		if sent++; sent > relogStep {
			return nil
		}
		if err := s.log.Log(s.desc.Name, []byte(key), nil, statestore.NoTimestamp); err != nil {
			return err
		}
	}
	r.done = true
	return nil
}

// describeUnlogged adds the markers and source offsets for unlogged rows to the positions of a commit.
func (t *Task) describeUnlogged(positions map[string]int64) {
	unlogged := false
	for _, s := range t.stores {
		if s.relog != nil && s.relog.done {
			positions[unloggedKey+s.desc.Name], s.relog = none, nil
		}
		unlogged = unlogged || s.relog != nil || s.desc.Persistent && !s.desc.Logged
	}
	if !unlogged {
		return
	}
	for _, q := range t.queues {
		if at := q.position(); at >= 0 {
			positions[sourceKey+q.tp.Topic] = at
		}
	}
}
