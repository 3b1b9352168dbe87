package taskdb

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
)

// Cleaner removes stores from a database that no longer holds them after a topology change.
type Cleaner struct {
	ApplicationID string
	Topology      *graph.Topology
	Now           time.Time // used as a unique token for moves
	Log           *slog.Logger
	// With calls f with the database of the same partition of another sub-topology.
	With func(subtopology int, f func(statestore.DB) error) error
}

// Run cleans the database of a sub-topology, or an unused database if subtopology is -1. It deletes rows that can be
// restored from a changelog. Other rows move to the task that now owns their store, or stay. It returns the number of
// remaining stores, and how many of those have unlogged rows.
func (c *Cleaner) Run(db statestore.DB, subtopology int) (left, unlogged int, err error) {
	p, err := ReadPositions(db)
	if err != nil {
		return 0, 0, err
	}
	names, err := listStores(db)
	if err != nil {
		return 0, 0, err
	}
	for _, name := range names {
		kept, err := c.cleanStore(db, p, subtopology, name)
		if err == nil && !kept {
			err = p.drop(db, c.ApplicationID, name)
		}
		if err != nil {
			return 0, 0, err
		}
		if kept {
			left++
		}
		if kept && !p.Restorable(c.ApplicationID, name) {
			unlogged++
		}
	}
	return left, unlogged, nil
}

func (c *Cleaner) cleanStore(db statestore.DB, p Positions, subtopology int, name string) (kept bool, err error) {
	owner, logged := c.owner(name)
	store := slog.String("store", name)
	switch {
	case owner >= 0 && owner == subtopology && p.has(spareKey+name):
		return true, db.Apply(&statestore.Batch{}, Positions{spareKey + name: None})
	case owner >= 0 && owner == subtopology:
		return true, nil
	case p.Restorable(c.ApplicationID, name) && (owner < 0 || logged):
		c.Log.Info("deleting local rows: the store is no longer kept here, and its changelog has them", store)
		return false, nil
	case owner >= 0 && !p.has(spareKey+name):
		moved := false
		err := c.With(owner, func(to statestore.DB) (err error) {
			moved, err = c.move(to, db, p, name)
			return err
		})
		if moved || err != nil {
			return false, err
		}
	}
	c.Log.Warn("rows of a store without a changelog are not in use, and are kept for a rollback; "+
		"App.CleanUp deletes them together with all other local state", store)
	return true, nil
}

// owner returns the sub-topology that keeps a store on disk, or -1.
func (c *Cleaner) owner(name string) (subtopology int, logged bool) {
	for i := range c.Topology.Subtopologies {
		if s, ok := c.Topology.Subtopologies[i].Store(name); ok && s.Persistent {
			return i, s.Logged
		}
	}
	return -1, false
}

// move copies a store with its positions, and reports whether the target database now has these rows. If the target
// already has the store, that is a different copy, unless an earlier move was interrupted just before it finished.
func (c *Cleaner) move(to, from statestore.DB, p Positions, name string) (moved bool, err error) {
	names, err := listStores(to)
	if err != nil {
		return false, err
	}
	key := moveKey + name
	if slices.Contains(names, name) {
		target, err := ReadPositions(to)
		if err != nil || p.has(key) && target[key] == p[key] {
			return err == nil, err
		}
		return false, from.Apply(&statestore.Batch{}, Positions{spareKey + name: 1})
	}
	c.Log.Info("moving a store without a changelog to another task or engine", slog.String("store", name))
	p[key] = c.Now.UnixNano()
	if err := from.Apply(&statestore.Batch{}, Positions{key: p[key]}); err != nil {
		return false, err
	}
	own := p.forStore(c.ApplicationID, name)
	own[unloggedKey+name] = 1
	for key, at := range p {
		if strings.HasPrefix(key, sourceKey) || strings.HasPrefix(key, inputKey) {
			own[key] = at
		}
	}
	if err := copyStore(to, from, name, own); err != nil {
		return false, fmt.Errorf("move store %s: %w", name, err)
	}
	return true, nil
}
