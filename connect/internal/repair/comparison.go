package repair

import (
	"encoding/binary"
	"math"

	"github.com/weirstream/weir/connect/internal/repair/keyindex"
)

const (
	// maxRecent bounds the memory for streamed changes, to about 40 MB. A row whose change is not remembered is sent again.
	maxRecent  = 550_000
	changeSize = 16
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
	exposed  exposedKeys              // among them
}

// change is a streamed record.
type change struct {
	digest uint64
	number int64
}

// noteChange notes a streamed record.
func (c *comparison) noteChange(p *plan, key keyindex.Hash, r row) error {
	c.changes++
	c.absences.note(r.fields.Schema, c.changes)
	if _, known := c.recent[key]; known || len(c.recent) < maxRecent {
		c.recent[key] = change{r.digest, c.changes}
	}
	if c.ready {
		_, err := p.see(key, true)
		return err
	}
	var data [changeSize]byte
	binary.LittleEndian.PutUint64(data[:], key[0])
	binary.LittleEndian.PutUint64(data[8:], key[1])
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
		if _, err := p.see(keyindex.Hash{word(data), word(data[8:])}, true); err != nil {
			return false, err
		}
	}
	if c.ready = c.applied == c.backlog.Size(); c.ready {
		c.backlog.Close()
	}
	return c.ready, nil
}

// forgetRecent says that no streamed record so far proves that copies have a row.
func (c *comparison) forgetRecent() {
	if len(c.recent) > 0 {
		c.recent = map[keyindex.Hash]change{} // clear would take as long as the map was ever large
	}
}

// has notes that a row of a chunk exists, and reports whether the last record of its key is equal to it.
func (c *comparison) has(p *plan, key keyindex.Hash, r row) (bool, error) {
	last, err := p.see(key, false)
	lacked := c.absences.last(r.fields)
	if streamed, known := c.recent[key]; known {
		return streamed.digest == r.digest && r.digest != 0 && streamed.number > lacked, err
	}
	undone := c.void || p.exposure.mayHaveUndone(last.Time)
	return !undone && lacked == 0 && r.digest != 0 && last.Row == r.digest && last.Time > p.index.absences.last(r.fields), err
}

// noteRow notes that a row of a chunk is sent.
func (c *comparison) noteRow(p *plan, key keyindex.Hash) error {
	delete(c.recent, key)
	_, err := p.see(key, true)
	return err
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
