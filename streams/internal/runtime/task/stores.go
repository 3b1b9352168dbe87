package task

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/job"
	"github.com/weirstream/weir/streams/internal/runtime/staleness"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// storeState is one store of a task.
type storeState struct {
	job.Store

	log  *changelog // remembers what the topic accepts
	held heldChanges

	limited    bool  // Gate limits the store's segments
	restoredAt int64 // the limit for the record that is being restored
	retention  int64 // changelog retention in milliseconds; 0 if no warning is needed
	purgeAfter int64 // see the function
}

// Changelog is one changelog that a task restores a store from.
type Changelog struct {
	Store string
	TopicPartition
	Position int64 // offset of the first record that the store lacks; -1 for all
	Unlogged bool  // the store has rows that the changelog lacks
	OnDisk   int64 // the position that outlasts the task, or 0
	Tracker  *staleness.Tracker
}

func (t *Task) openStores() error {
	for _, desc := range append(flushOrder(t.sub), retiredStores(t.o.Plan)...) {
		s := &storeState{restoredAt: watermark.None, retention: changelogRetention(&desc, t.o.ChangelogConfig)}
		s.Desc, s.Topic = desc, graph.ChangelogTopic(t.o.ApplicationID, desc.Name)
		db := t.o.Memory
		if desc.Persistent {
			db = t.o.Disk
		}
		if db == nil {
			return fmt.Errorf("no database for store %s", desc.Name)
		}
		s.log = newChangelog(t, s)
		s.Log = s.log
		if err := s.Open(watchedDB{db, t}, t.o.TopicIDs, s.log); err != nil {
			return err
		}
		t.limitExpiry(s)
		t.stores = append(t.stores, s)
	}
	t.downstreamFirst = sortDownstreamFirst(t.sub, t.stores)
	return nil
}

// OffsetSum returns the sum of the task's changelog positions.
func (t *Task) OffsetSum() (sum int64) {
	for _, s := range t.stores {
		if s.Desc.Logged {
			sum += max(0, s.Position)
		}
	}
	return sum
}

// Changelogs returns the changelogs of the logged stores, with the offsets to restore from.
func (t *Task) Changelogs() []Changelog {
	var logs []Changelog
	for _, s := range t.stores {
		if !s.Desc.Logged {
			continue
		}
		c := Changelog{Store: s.Desc.Name, TopicPartition: TopicPartition{Topic: s.Topic, Partition: t.id.Partition}, Position: s.Position}
		if c.Tracker = &s.Tracker; s.Desc.Persistent {
			c.OnDisk = max(0, s.Saved)
		}
		if s.Backfill != nil { // the backfill needs every key in the changelog
			c.Position, c.Unlogged = -1, true
		}
		logs = append(logs, c)
	}
	return logs
}

// Restore writes changelog records to their store. next is the offset after them, including transaction markers. Call
// [Task.Load] periodically, so that a crash does not lose all progress.
func (t *Task) Restore(topic string, records []processor.Message, next int64) error {
	i := slices.IndexFunc(t.stores, func(s *storeState) bool { return s.Topic == topic && s.Desc.Logged })
	if i < 0 {
		return fmt.Errorf("task %s has no changelog %s", t.id, topic)
	}
	s := t.stores[i]
	for j := range records {
		r := &records[j]
		if s.limited && r.Offset >= s.Position && !graph.IsProbe(r.Key, r.Value) {
			s.restoredAt = expiryTimeOf(r)
		}
		if err := s.Restore(r); err != nil {
			return fmt.Errorf("task %s: restore %s from offset %d of %s: %w", t.id, s.Desc.Name, r.Offset, topic, err)
		}
	}
	s.Position = max(s.Position, next)
	return nil
}

// Load writes the data restored since the last call to the databases.
func (t *Task) Load() error { return t.apply(statestore.DB.Load) }

// SaveAges writes the ages that have changed to the task's disk, and nothing else. It may be called at any time.
func (t *Task) SaveAges() error {
	positions := taskdb.Positions{}
	for _, s := range t.stores {
		if s.Desc.Persistent && s.Saved == s.Position { // otherwise the age is not that of the rows on disk
			s.SaveAge(positions)
		}
	}
	if len(positions) == 0 {
		return nil
	}
	if err := t.o.Disk.Apply(&statestore.Batch{}, positions); err != nil {
		return fmt.Errorf("task %s: save the age of its stores: %w", t.id, err)
	}
	return nil
}

func (t *Task) closeStores() error {
	var errs []error
	for _, s := range t.stores {
		s.Rows.Discard()
		errs = append(errs, s.Rows.Close())
	}
	t.stores, t.downstreamFirst = nil, nil
	return errors.Join(errs...)
}

// flushOrder returns the stores of a sub-topology so that a store comes after
// those whose flush can write to it: by the depth of the table whose rows it has,
// or else of the first node that uses it, then by name.
func flushOrder(sub *graph.Subtopology) []graph.Store {
	depth := sub.Depths()
	first := map[string]int{}
	for i := range sub.Nodes {
		n := &sub.Nodes[i]
		for _, s := range n.Stores {
			if d, ok := first[s]; !ok || depth[n.Name] < d {
				first[s] = depth[n.Name]
			}
		}
	}
	for i := range sub.Nodes {
		if n := &sub.Nodes[i]; n.Role == graph.Derivation && n.Rows != "" { // a join that only reads the store may be less deep
			first[n.Rows] = depth[n.Name]
		}
	}
	return slices.SortedFunc(slices.Values(sub.Stores), func(a, b graph.Store) int {
		return cmp.Or(cmp.Compare(first[a.Name], first[b.Name]), strings.Compare(a.Name, b.Name))
	})
}

// watchedDB reports database errors to the task, so that an error handler cannot skip them.
type watchedDB struct {
	statestore.DB
	t *Task
}

// Get implements statestore.Reader.
func (w watchedDB) Get(dst, key []byte) (value []byte, ok bool, err error) {
	value, ok, err = w.DB.Get(dst, key)
	return value, ok, w.t.fail(err)
}

// Apply implements statestore.DB.
func (w watchedDB) Apply(b *statestore.Batch, positions map[string]int64) error {
	return w.t.fail(w.DB.Apply(b, positions))
}

// Range implements statestore.Reader.
func (w watchedDB) Range(from, to []byte, order statestore.Order) iter.Seq2[statestore.Pair, error] {
	return func(yield func(statestore.Pair, error) bool) {
		for p, err := range w.DB.Range(from, to, order) {
			if !yield(p, w.t.fail(err)) {
				return
			}
		}
	}
}

func (t *Task) storeState(name string) *storeState {
	for _, s := range t.stores {
		if s.Desc.Name == name {
			return s
		}
	}
	return nil
}

// retiredStores returns the buffers of removed operators, whose rows the task hands over.
func retiredStores(p *fill.Plan) (stores []graph.Store) {
	if p != nil {
		for _, h := range p.Handovers {
			stores = append(stores, graph.Store{Name: h.Store, Logged: true})
		}
	}
	return stores
}
