package task

import (
	"bytes"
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

// heldChanges are the changes of a store that wait for [Task.logHeldChanges].
type heldChanges struct {
	rows       changeList
	tombstones map[string]int64 // their timestamps, by key
}

// holdBack keeps a change for [Task.logHeldChanges] if it has to wait, and reports whether it did.
func (c *changelog) holdBack(key, value []byte, timestamp int64) bool {
	if c.t.o.Transactional || c.t.sync == nil {
		return false
	}
	held := &c.s.held
	if kind := c.s.Desc.Kind; value == nil && (kind == graph.KeyValue || kind == graph.Session) { // the tombstones of windows and versions keep their place among the rows
		if held.tombstones == nil {
			held.tombstones = map[string]int64{}
		}
		held.tombstones[string(key)], c.t.commit.Dirty = timestamp, true
		return true
	}
	delete(held.tombstones, string(key))
	if !c.s.Desc.WaitsForOutput(key) {
		return false
	}
	held.rows.add(key, value, timestamp)
	c.t.commit.Dirty = true
	return true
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
			return fmt.Errorf("task %s: flush store %s: %w", t.id, s.Desc.Name, err)
		}
		s.held = heldChanges{}
	}
	return nil
}

// logHeld sends the changes that the store has held back. Operators rely on their order, which docs/internals/streams.md states.
func (c *changelog) logHeld() error {
	held := &c.s.held
	if d := &c.s.Desc; d.Kind == graph.KeyValue && d.Keys.Layout == graph.GroupKeys { // the row without a name describes the rest of its group
		slices.SortStableFunc(held.rows.changes, func(a, b change) int { return bytes.Compare(b.key, a.key) })
	}
	if err := logAll(held.rows.changes, c.LogNow); err != nil {
		return err
	}
	var last []string
	for key, timestamp := range held.tombstones {
		if c.s.Desc.WaitsForOutput([]byte(key)) {
			last = append(last, key)
		} else if err := c.LogNow([]byte(key), nil, timestamp); err != nil {
			return err
		}
	}
	slices.Sort(last)
	for _, key := range last {
		if err := c.LogNow([]byte(key), nil, held.tombstones[key]); err != nil {
			return err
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
		case a.Desc.Seen && !b.Desc.Seen:
			return 1
		case b.Desc.Seen && !a.Desc.Seen:
			return -1
		}
		return cmp.Compare(depth[b.Desc.Origin.Node], depth[a.Desc.Origin.Node])
	})
}
