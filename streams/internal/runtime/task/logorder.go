package task

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// Without transactions, a failure can leave the changelog with only the first records of a flush. A new sliding window is computed
// from the one before it, so a replay is right only if no window is newer than those that start after it. Such a store therefore
// logs its windows by descending start. The windows that the changelog has are then complete, and the others are built as before.

// windowLog collects the changelog records of a flush of sliding windows.
type windowLog struct {
	active  bool
	bytes   []byte
	changes []windowChange
}

type windowChange struct {
	start, timestamp int64
	key, value       []byte
}

// windowKeyTail is the length of the window's start and the sequence number, with which a changelog key ends.
const windowKeyTail = 12

// add copies a change, and reports whether a flush is collecting them.
func (l *windowLog) add(key, value []byte, timestamp int64) bool {
	if l.active {
		start := int64(binary.BigEndian.Uint64(key[len(key)-windowKeyTail:]))
		l.changes = append(l.changes, windowChange{start, timestamp, l.clone(key), l.clone(value)})
	}
	return l.active
}

func (l *windowLog) clone(b []byte) []byte {
	if len(b) == 0 {
		return b
	}
	l.bytes = append(l.bytes, b...)
	return l.bytes[len(l.bytes)-len(b):]
}

// flush flushes the store, and sends its changes in an order that a failure may interrupt.
func (c *changelog) flush() error {
	if !c.s.desc.Sliding || c.t.o.Transactional {
		return c.s.store.Flush()
	}
	c.windows.active = true
	defer func() { c.windows = windowLog{} }()
	if err := c.s.store.Flush(); err != nil {
		return err
	}
	slices.SortStableFunc(c.windows.changes, func(a, b windowChange) int { return cmp.Compare(b.start, a.start) })
	for _, w := range c.windows.changes {
		if err := c.logNow(w.key, w.value, w.timestamp); err != nil {
			return err
		}
	}
	return nil
}
