package task

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
)

// keepUnused is how long rows without a changelog stay after their store has left the
// topology, for a rollback.
const keepUnused = 7 * 24 * time.Hour

// Tidy takes those stores out of a database that a changed topology does not keep there.
type Tidy struct {
	ApplicationID string
	Topology      *graph.Topology
	Now           time.Time
	Log           *slog.Logger
	// With calls f with the database of the same partition of another sub-topology.
	With func(subtopology int, f func(statestore.DB) error) error
}

// Run tidies the database of a sub-topology, or with -1 one that no task uses. Rows
// that a changelog can restore are deleted. Others move to the task that has their store
// now, or stay for keepUnused if there is none. It returns how many stores are left.
func (t *Tidy) Run(db statestore.DB, subtopology int) (left int, err error) {
	p, err := ReadPositions(db)
	if err != nil {
		return 0, err
	}
	names, err := statestore.Stores(db)
	if err != nil {
		return 0, err
	}
	for _, name := range names {
		stays, err := t.store(db, p, subtopology, name)
		if err == nil && !stays {
			err = p.drop(db, t.ApplicationID, name)
		}
		if err != nil {
			return 0, err
		}
		if stays {
			left++
		}
	}
	return left, nil
}

func (t *Tidy) store(db statestore.DB, p Positions, here int, name string) (stays bool, err error) {
	owner, logged := t.owner(name)
	since, unused := p[unusedKey+name]
	store := slog.String("store", name)
	switch {
	case owner >= 0 && owner == here && unused:
		return true, db.Apply(&statestore.Batch{}, Positions{unusedKey + name: none})
	case owner >= 0 && owner == here:
		return true, nil
	case p.restorable(t.ApplicationID, name) && (owner < 0 || logged):
		t.Log.Info("local rows are deleted: the store is no longer kept here, and its changelog has them", store)
		return false, nil
	case owner >= 0:
		t.Log.Info("a store without a changelog moves to another task or engine", store, slog.Int("subtopology", owner))
		return false, t.With(owner, func(to statestore.DB) error { return t.move(to, db, p, name) })
	case !unused:
		t.Log.Warn("a store without a changelog is no longer used; its rows are kept for a rollback, then deleted at a start",
			store, slog.Duration("kept", keepUnused))
		return true, db.Apply(&statestore.Batch{}, Positions{unusedKey + name: t.Now.Unix()})
	case t.Now.Sub(time.Unix(since, 0)) < keepUnused:
		return true, nil
	}
	t.Log.Warn("local rows are deleted: the store has no changelog and is no longer used", store, slog.Time("since", time.Unix(since, 0)))
	return false, nil
}

// owner returns the sub-topology that keeps a store on disk, or -1.
func (t *Tidy) owner(name string) (subtopology int, logged bool) {
	for i := range t.Topology.Subtopologies {
		if s, ok := t.Topology.Subtopologies[i].Store(name); ok && s.Persistent {
			return i, s.Logged
		}
	}
	return -1, false
}

// move copies a store with its positions. One that is there already is the one in use,
// or the result of a move that was interrupted at its end.
func (t *Tidy) move(to, from statestore.DB, p Positions, name string) error {
	names, err := statestore.Stores(to)
	if err != nil || slices.Contains(names, name) {
		return err
	}
	own := p.of(t.ApplicationID, name)
	delete(own, unusedKey+name)
	own[unloggedKey+name] = 1
	for key, at := range p {
		if strings.HasPrefix(key, sourceKey) {
			own[key] = at
		}
	}
	if err := statestore.Copy(to, from, name, own); err != nil {
		return fmt.Errorf("move store %s: %w", name, err)
	}
	return nil
}
