package joins

import (
	"fmt"
	"maps"

	"github.com/weirstream/weir/streams/internal/op"
)

// A response whose hash differs from that of the left row does not prove that a newer response is due:
//
//   - The row may be the same, with another encoding: its struct has gained a field, or its schema has a new id.
//   - In an inner join, an update without a match gets no response. If the right row is deleted while its left row is updated,
//     the deletion's response is the only one that can retract the result.
//
// So [Resolve] drops such a response only if the task knows of a subscription that makes up for it. Otherwise it subscribes again
// and requires a response, which also stores the current hash. That needs no stored state, and holds across restarts and releases.
// Accepting the response instead could overwrite a newer result from another partition.

// maxRequests limits the memory of [Requests].
const maxRequests = 1 << 16

// rowHash identifies the version of a left row, or its absence, that a subscription or a response belongs to.
type rowHash struct {
	hash   hash128
	exists bool
}

// request is the last subscription of a left row, until it has a response.
type request struct {
	rowHash

	required bool // it gets a response even without a right row
	quiet    bool // the row has no result, so a response without a right row has nothing to retract
	pinned   bool // it is kept when the table is full

	// deletedAt is the time of a response without a right row that has caused this request. If there is still no row, the result
	// gets that time.
	deletedAt int64
}

// Requests holds the unanswered subscriptions of one task. A request that is forgotten, as in a restart, costs at most a repeated
// subscription and result.
//
// A row whose encoding differs each time would subscribe forever, since only its request shows that a response is current. Repeated
// subscriptions are therefore pinned, as long as they fill at most half of the table.
type Requests struct {
	key    *op.Codec
	buf    []byte
	byRow  map[hash128]request
	pinned int
	// overtaken is set if the response to a row's deletion may come before one to the row: the task has changed some row's foreign key,
	// or an earlier run may have.
	overtaken bool
}

// NewRequests returns the state that [Subscribe] and [Resolve] share in a task.
func (f *Foreign) NewRequests(e *op.Env) *Requests {
	return &Requests{
		key: e.StoreCodec(apart(f.Key, "pk"), f.Store), byRow: map[hash128]request{},
		overtaken: e.HasCommitted(),
	}
}

// rowID returns the hash of a row's key.
func (t *Requests) rowID(key op.Value) (id hash128, err error) {
	if t.buf, err = t.key.Append(t.buf[:0], key); err != nil {
		return id, fmt.Errorf("subscription key: %w", err)
	}
	return murmur3(t.buf), nil
}

// remove forgets the request of a row and returns it, or the zero value.
func (t *Requests) remove(row hash128) request {
	r, ok := t.byRow[row]
	if ok {
		delete(t.byRow, row)
	}
	if r.pinned {
		t.pinned--
	}
	return r
}

// add records the request of a row that has none.
func (t *Requests) add(row hash128, s *Subscription, repeated, quiet bool) {
	if len(t.byRow) >= maxRequests {
		maps.DeleteFunc(t.byRow, isUnpinned)
	}
	r := request{
		rowHash: rowHash{s.hash, s.hasHash}, required: s.instruction != respondIfPresent, quiet: quiet,
		pinned: repeated && t.pinned < maxRequests/2,
	}
	if t.byRow[row] = r; r.pinned {
		t.pinned++
	}
}

func (t *Requests) setDeletedAt(row hash128, at int64) {
	r := t.byRow[row]
	r.deletedAt = at
	t.byRow[row] = r
}

// noteResult takes account of a result for an earlier version of a row, which a response without a right row has to retract.
func (t *Requests) noteResult(row hash128) {
	if r, ok := t.byRow[row]; ok {
		r.quiet = false
		t.byRow[row] = r
	}
}

// noteChange takes account of a row that may have left its foreign key, and may have another.
func (t *Requests) noteChange(moved, hasKey bool) { t.overtaken = t.overtaken || moved && hasKey }

// isQuiet reports whether a row without a result requires a response, only to ignore it if it has no right row.
//
// A new row of an inner join needs no such response for itself. But if it was deleted a moment ago with the same bytes, a response to
// that row may still come, and would give a result that nothing retracts. In a backlog of new rows the table fills up, and each row
// without a match causes a tombstone once its request is forgotten. So those do without, as long as no such response can be on its way.
func (t *Requests) isQuiet(last request, isNew bool) bool {
	return last.quiet || isNew && !last.required && (t.overtaken || len(t.byRow) < maxRequests/2)
}

func isUnpinned(_ hash128, r request) bool { return !r.pinned }

// verdict is what [Resolve] does with a response.
type verdict int

const (
	current    verdict = iota // it is for the row as it is now
	superseded                // a later response decides the result
	doubtful                  // neither is known
	redundant                 // it is current, and would delete a result that does not exist
)

// isCurrent reports whether a response is for a row as it is now.
func (t *Requests) isCurrent(id hash128, row, response rowHash) bool {
	last, awaited := t.byRow[id]
	return row == response || awaited && last.rowHash == response && row.exists == response.exists
}

// classify compares a response with its row and the row's request, which it removes if the response answers it.
func (t *Requests) classify(id hash128, row, response rowHash, matched bool) verdict {
	last, awaited := t.byRow[id]
	answers, isCurrent := awaited && last.rowHash == response, t.isCurrent(id, row, response)
	if answers {
		t.remove(id)
	}
	switch {
	case answers && last.quiet && !matched:
		return redundant
	case isCurrent:
		return current
	case awaited && !answers && (last.required || matched): // if the right row goes away, another response says so
		last.quiet = last.quiet && matched // it may have been the retraction of an earlier row
		t.byRow[id] = last
		return superseded
	default:
		return doubtful
	}
}
