// Package query provides interactive queries: typed reads of a running app's state stores, from any goroutine. Results
// include uncommitted changes.
//
// [Distributed] reads a store from all instances of the application. The other readers stay in this process.
//
// Such a query sees the active tasks of this instance. Through App.Stale it also sees standby tasks, which hold recently
// committed state. Each task is read between two records and is paused during the read; rows are collected before they are
// returned, so a slow caller does not block it. If a task is not ready, the query returns an error instead of incomplete
// results; see [KeyValue.Get].
package query

import (
	"errors"
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// App is a source of queryable stores: a streams.App, a streams.Stale, or a streamstest.Driver.
type App interface {
	// Query calls f for every running local task that has the store. It returns an error if another task with the store is
	// not running yet.
	Query(store string, f func(id processor.TaskID, s processor.Stores) error) error
}

// ErrNoStore means that no task in this instance has the store: the name is wrong, or its tasks run on other instances.
var ErrNoStore = errors.New("no local task has the store")

// Row is a row of a store. Start and End are the bounds of a window or session, or the validity interval of a version, in
// milliseconds. See [statestore.Row] for its fields.
type Row[K, V any] = statestore.Row[K, V]

// store identifies a store of an app. S is its typed interface.
type store[K, V, S any] struct {
	app   App
	name  string
	key   serde.Serde[K]
	value serde.Serde[V]
	open  func(s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V]) (S, error)
}

var errFound = errors.New("found")

// each calls read with each task's store until read reports done.
func (q *store[K, V, S]) each(read func(s S, app string) (done bool, err error)) error {
	seen := false
	err := q.app.Query(q.name, func(_ processor.TaskID, s processor.Stores) error {
		seen = true
		typed, err := q.open(s, q.name, q.key, q.value)
		if err != nil {
			return err
		}
		done, err := read(typed, s.ApplicationID())
		if err == nil && done {
			err = errFound
		}
		return err
	})
	switch {
	case errors.Is(err, errFound):
		return nil
	case err != nil:
		return fmt.Errorf("query store %s: %w", q.name, err)
	case !seen:
		return fmt.Errorf("query store %s: %w", q.name, ErrNoStore)
	default:
		return nil
	}
}

// one returns the row that get finds in some task.
func (q *store[K, V, S]) one(get func(s S) (Row[K, V], bool, error)) (row Row[K, V], ok bool, err error) {
	err = q.each(func(s S, _ string) (bool, error) {
		row, ok, err = get(s)
		return ok, err
	})
	return row, ok && err == nil, err
}

// all returns the rows of all tasks. Those of several tasks are ordered by key.
func (q *store[K, V, S]) all(order statestore.Order, walk func(s S) walk[K, V]) (rows []Row[K, V], err error) {
	several, topic := false, ""
	err = q.each(func(s S, app string) (bool, error) {
		before := len(rows)
		topic = graph.ChangelogTopic(app, q.name)
		for r, err := range walk(s) {
			if err != nil {
				return false, err
			}
			rows, several = append(rows, r), before > 0
		}
		return false, nil
	})
	if err == nil && several {
		err = adapt.SortRows(rows, q.key, topic, order)
	}
	if err != nil {
		return nil, err
	}
	return rows, nil
}

type walk[K, V any] func(yield func(Row[K, V], error) bool)
