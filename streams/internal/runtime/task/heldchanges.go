package task

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstream/weir/streams/internal/graph"
)

// Without transactions, a tombstone that reached the changelog before the output would lose the deletion in a failure. The
// restored store would lack the row, so it could not expire again, and a cache would not forward a repeated deletion. A
// key-value store therefore holds its tombstones back until everything downstream of it is acknowledged.
//
// This applies to tasks without a TTL too: they get the deletions of expired rows through topics. It also applies to session stores,
// where a tombstone that came before the merged session would lose all records of the old one.
//
// Some rows are held back for the same reason, such as the id of a record that is not a duplicate: see [graph.Store.WaitsForOutput].
// So are those of a table that is regrouped, except for one that the changelog may reject, which is checked at once.

// heldChanges are the changes of a store that wait for [Task.logHeldChanges].
type heldChanges struct {
	rows       changeList
	tombstones map[string]int64 // their timestamps, by key
}

// holdsChanges reports whether any changes can be held back.
func (c *changelog) holdsChanges() bool { return !c.t.o.Transactional && c.t.sync != nil }

// holdsTombstones reports whether the store's tombstones are held back.
func (c *changelog) holdsTombstones() bool {
	return c.holdsChanges() && (c.s.desc.Kind == graph.KeyValue || c.s.desc.Kind == graph.Session)
}

// holdsRow reports whether the rows with a key are held back.
func (c *changelog) holdsRow(key []byte) bool {
	return c.holdsChanges() && c.s.desc.WaitsForOutput(key)
}

// holdBack keeps a change for [Task.logHeldChanges] if it has to wait, and reports whether it did.
func (c *changelog) holdBack(key, value []byte, timestamp int64) bool {
	switch held := &c.s.held; {
	case value != nil || !c.holdsTombstones(): // the tombstones of windows and versions keep their place among the rows
		if delete(held.tombstones, string(key)); !c.holdsChanges() || !c.s.desc.Regrouped && (value == nil || !c.holdsRow(key)) {
			return false
		}
		held.rows.add(key, value, timestamp)
	case held.tombstones == nil:
		held.tombstones = map[string]int64{string(key): timestamp}
	default:
		held.tombstones[string(key)] = timestamp
	}
	c.t.dirty = true
	return true
}

// mustWait reports whether a change must not be sent ahead of the flush: a row that is held back, or a tombstone that no input record
// would repeat.
func (c *changelog) mustWait(key, value []byte) bool {
	return c.holdsRow(key) || value == nil && c.t.current == nil && c.holdsTombstones() && (c.t.ttl != nil || c.s.desc.Keys.Layout == graph.TimerKeys)
}

// logHeldChanges sends the changes that each store has held back, once everything downstream of it is acknowledged.
func (t *Task) logHeldChanges() error {
	for _, s := range t.downstreamFirst {
		if len(s.held.rows.changes)+len(s.held.tombstones) == 0 {
			continue
		}
		if err := t.sync.AwaitAcks(); err != nil {
			return fmt.Errorf("task %s: %w", t.id, err)
		}
		if err := s.log.logHeld(); err != nil {
			return fmt.Errorf("task %s: flush store %s: %w", t.id, s.desc.Name, err)
		}
		s.held = heldChanges{}
	}
	return nil
}

// logHeld sends the rows, then the tombstones of other keys, and then those of the keys whose rows wait. Timers rely on that order.
func (c *changelog) logHeld() error {
	if err := logAll(c.s.held.rows.changes, c.logNow); err != nil {
		return err
	}
	for _, waits := range [...]bool{false, true} {
		for key, timestamp := range c.s.held.tombstones {
			if c.s.desc.WaitsForOutput([]byte(key)) != waits {
				continue
			}
			if err := c.logNow([]byte(key), nil, timestamp); err != nil {
				return err
			}
		}
	}
	return nil
}

// sortDownstreamFirst returns the stores by the depth of the node that owns them, deepest first. The reverse of [flushOrder]
// would not do: there, a join that only reads a table can put it before the tables that it is computed from.
//
// The ids of a deduplication come last. A processor after it may share a store whose owner is not as deep.
func sortDownstreamFirst(sub *graph.Subtopology, stores []*storeState) []*storeState {
	depth := sub.Depths()
	return slices.SortedStableFunc(slices.Values(stores), func(a, b *storeState) int {
		switch {
		case a.desc.Seen && !b.desc.Seen:
			return 1
		case b.desc.Seen && !a.desc.Seen:
			return -1
		}
		return cmp.Compare(depth[b.desc.Origin.Node], depth[a.desc.Origin.Node])
	})
}
