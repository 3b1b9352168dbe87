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

// holdsTombstones reports whether the store's tombstones wait for [Task.logTombstones].
func (c *changelog) holdsTombstones() bool {
	return !c.t.o.Transactional && c.t.sync != nil && (c.s.desc.Kind == graph.KeyValue || c.s.desc.Kind == graph.Session)
}

// holdBack keeps a tombstone for [Task.logTombstones], and reports whether it did.
func (c *changelog) holdBack(key, value []byte, timestamp int64) bool {
	if !c.holdsTombstones() {
		return false
	}
	if value != nil {
		delete(c.s.tombstones, string(key))
		return false
	}
	if c.s.tombstones == nil {
		c.s.tombstones = map[string]int64{}
	}
	c.s.tombstones[string(key)], c.t.dirty = timestamp, true
	return true
}

// mayBeExpiry reports whether a change is a tombstone that must wait, and that no input record would repeat.
func (c *changelog) mayBeExpiry(value []byte) bool {
	return value == nil && c.t.ttl != nil && c.t.current == nil && c.holdsTombstones()
}

// logTombstones sends the tombstones of each store once everything downstream of it is acknowledged.
func (t *Task) logTombstones() error {
	for _, s := range t.downstreamFirst {
		if len(s.tombstones) == 0 {
			continue
		}
		if err := t.sync.AwaitAcks(); err != nil {
			return fmt.Errorf("task %s: %w", t.id, err)
		}
		for key, timestamp := range s.tombstones {
			if err := s.log.logNow([]byte(key), nil, timestamp); err != nil {
				return fmt.Errorf("task %s: flush store %s: %w", t.id, s.desc.Name, err)
			}
		}
		s.tombstones = nil
	}
	return nil
}

// sortDownstreamFirst returns the stores by the depth of the node that owns them, deepest first. The reverse of [flushOrder]
// would not do: there, a join that only reads a table can put it before the tables that it is computed from.
func sortDownstreamFirst(sub *graph.Subtopology, stores []*storeState) []*storeState {
	depth := sub.Depths()
	return slices.SortedStableFunc(slices.Values(stores), func(a, b *storeState) int {
		return cmp.Compare(depth[b.desc.Origin.Node], depth[a.desc.Origin.Node])
	})
}
