package repair

import (
	"encoding/binary"
	"math"

	"github.com/weirstream/weir/connect/internal/repair/keyindex"
)

const (
	// maxRecent bounds the memory for streamed changes, to about 40 MB. A row whose change is not remembered is sent again.
	maxRecent  = 550_000
	changeSize = 24
)

// comparison follows the last record of each key during a repair: it is in the plan's index, unless the stream has sent a later one.
// A digest of 0 is equal to no row.
type comparison struct {
	backlog *keyindex.Spool // changes that wait for the index
	applied int64           // bytes of the backlog
	ready   bool            // the backlog is applied; until then, the plan belongs to its job

	recent   map[keyindex.Hash]change // streamed changes
	changes  int64                    // how many there were
	absences absences                 // among them, with their numbers for times
	void     bool                     // the index proves no row
}

// change is a streamed record.
type change struct {
	digest uint64
	number int64
}

// noteChange notes a streamed record.
func (c *comparison) noteChange(p *plan, key keyID, r row) error {
	c.changes++
	c.absences.note(r.fields.Schema, c.changes)
	if _, known := c.recent[key.exact]; known || len(c.recent) < maxRecent {
		c.recent[key.exact] = change{r.digest, c.changes}
	}
	if c.ready {
		_, err := p.see(key)
		return err
	}
	var data [changeSize]byte
	binary.LittleEndian.PutUint64(data[:], key.exact[0])
	binary.LittleEndian.PutUint64(data[8:], key.exact[1])
	binary.LittleEndian.PutUint64(data[16:], key.group)
	return c.backlog.Append(data[:])
}

// catchUp applies a part of the backlog, and reports whether that was the last.
func (c *comparison) catchUp(p *plan) (bool, error) {
	data := make([]byte, min(c.backlog.Size()-c.applied, maxStepKeys*changeSize))
	if _, err := c.backlog.ReadAt(data, c.applied); err != nil {
		return false, err
	}
	for c.applied += int64(len(data)); len(data) > 0; data = data[changeSize:] {
		word := binary.LittleEndian.Uint64
		if _, err := p.see(keyID{keyindex.Hash{word(data), word(data[8:])}, word(data[16:])}); err != nil {
			return false, err
		}
	}
	if c.ready = c.applied == c.backlog.Size(); c.ready {
		c.backlog.Close()
	}
	return c.ready, nil
}

// forgetAll says that no record so far proves that copies have a row.
func (c *comparison) forgetAll() {
	if c.void = true; len(c.recent) > 0 {
		c.recent = map[keyindex.Hash]change{} // clear would take as long as the map was ever large
	}
}

// has notes a row of a chunk, and reports whether the last record of its key is equal to it.
func (c *comparison) has(p *plan, key keyID, r row) (bool, error) {
	last, err := p.see(key)
	lacked := c.absences.last(r.fields)
	if streamed, known := c.recent[key.exact]; known {
		if streamed.digest != r.digest {
			delete(c.recent, key.exact)
		}
		return streamed.digest == r.digest && r.digest != 0 && streamed.number > lacked, err
	}
	// The delete of a stale key or a twin may have removed this row from a copy. The topic remembers that across a restart.
	undone := c.void || p.index.twins.isUndone(last.Ordinal)
	return !undone && lacked == 0 && r.digest != 0 && last.Row == r.digest && last.Time > max(p.staleDeletedAt, p.index.absences.last(r.fields)), err
}

// lastOf returns the last of a key's entries, of which it has several if partitions were added. Those of the same millisecond have
// no order, and then the result has no row and no scope.
func lastOf(entries []keyindex.Entry) keyindex.Entry {
	last := keyindex.Entry{Time: math.MinInt64}
	for _, e := range entries {
		switch {
		case e.Time > last.Time:
			last = e
		case e.Time == last.Time && e.Row != last.Row:
			last.Row, last.Scope, last.Deleted = 0, 0, false
		}
	}
	return last
}
