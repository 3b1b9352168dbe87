package job

import (
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
)

// relog backfills the changelog of a store that was written while its logging was disabled.
type relog struct {
	*Env

	s        *Store
	next     []byte // row at which to continue
	rowsDone bool
}

// Step implements Job.
func (r *relog) Step() (Status, error) {
	if b := r.s.Backfill; b == nil || b.Done {
		return Done, nil
	}
	r.Commit.Dirty = true
	if err := r.send(); err != nil {
		return Waiting, fmt.Errorf("task %s: write store %s to its changelog: %w", r.ID, r.s.Desc.Name, err)
	}
	return Worked, nil
}

// send sends some rows or, after the last row, some tombstones.
func (r *relog) send() (err error) {
	if !r.rowsDone {
		r.next, err = taskdb.RelogRows(r.s.Rows, r.next, rowsPerStep)
		r.rowsDone = err == nil && r.next == nil
		return err
	}
	sent := 0
	for key := range r.s.Backfill.Deleted {
		if sent++; sent > rowsPerStep {
			return nil
		}
		if err := r.s.Log.Log(r.s.Desc.Name, []byte(key), nil, statestore.NoTimestamp); err != nil {
			return err
		}
	}
	r.s.Backfill.Done = true
	return nil
}
