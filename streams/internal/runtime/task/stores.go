package task

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// storeState is one store of a task.
type storeState struct {
	desc     graph.Store
	store    statestore.Store
	log      *changelog // remembers what the topic accepts
	topic    string     // its changelog
	key      string     // position key in the database
	position int64      // offset of the next changelog record to restore; -1 for none
	saved    int64      // position last checkpointed in the database
	version  rowVersion
	relog    *relog // nil unless the store has rows that its changelog lacks

	retention int64 // changelog retention in milliseconds; 0 if no warning is needed

	expiring   expiringStore   // nil unless the store has a TTL and the task has started
	gate       *watermark.Gate // limits the expiry of rows; nil if they do not expire, or the task has no timeline
	limited    limitedStore    // nil unless gate limits the store's segments
	restoredAt int64           // the limit for the record that is being restored
	purgeAfter int64           // see the function
	ttlTime    int64           // rows have expired by their TTL up to this time
	held       heldChanges
}

// Changelog is one changelog that a task restores a store from.
type Changelog struct {
	Store string
	TopicPartition
	Position int64 // offset of the first record that the store lacks; -1 for all
	Unlogged bool  // the store has rows that the changelog lacks
}

func (t *Task) openStores() error {
	for _, desc := range append(flushOrder(t.sub), retiredStores(t.o.Plan)...) {
		s := &storeState{desc: desc, topic: graph.ChangelogTopic(t.o.ApplicationID, desc.Name), position: -1, saved: -1, restoredAt: watermark.None, ttlTime: watermark.None}
		s.key = PositionKey(s.topic, t.o.TopicIDs)
		s.retention = changelogRetention(&desc, t.o.ChangelogConfig)
		db := t.o.Memory
		if desc.Persistent {
			db = t.o.Disk
		}
		if db == nil {
			return fmt.Errorf("no database for store %s", desc.Name)
		}
		err := cmp.Or(s.loadPosition(db), s.version.load(db, desc.Name), s.checkVersion())
		if err != nil {
			return err
		}
		t.relogging = t.relogging || s.relog != nil
		s.log = newChangelog(t, s)
		if s.store, err = statestore.Open(watchedDB{db, t}, spec(&desc), s.log); err != nil {
			return fmt.Errorf("open store %s: %w", desc.Name, err)
		}
		if windows, ok := s.store.(interface{ SetWindowEnd(func(int64) int64) }); ok && desc.Grid != nil {
			windows.SetWindowEnd(desc.Grid.End)
		}
		t.limitExpiry(s)
		t.stores = append(t.stores, s)
	}
	t.downstreamFirst = sortDownstreamFirst(t.sub, t.stores)
	return nil
}

// spec converts a topology store to a statestore.Spec.
func spec(desc *graph.Store) statestore.Spec {
	kind := statestore.KindKeyValue
	switch desc.Kind {
	case graph.Window:
		kind = statestore.KindWindow
	case graph.Session:
		kind = statestore.KindSession
	case graph.Versioned:
		kind = statestore.KindVersioned
	case graph.KeyValue:
	}
	return statestore.Spec{
		Name: desc.Name, Kind: kind, RetentionMs: desc.RetentionMs, WindowSizeMs: desc.WindowSizeMs,
		RetainDuplicates: desc.RetainDuplicates, Timestamped: desc.Timestamped,
		Logged: desc.Logged, Cached: desc.Cached, Held: desc.Held, SegmentMs: desc.SegmentMs, TTLMs: desc.TTLMs,
	}
}

// PositionKey returns the database key for a changelog's position.
func PositionKey(topic string, ids map[string]string) string {
	if id := ids[topic]; id != "" {
		return topic + "@" + id
	}
	return topic
}

// OffsetSum returns the sum of the task's changelog positions. If durable is set, it counts only positions that are
// checkpointed on disk.
func (t *Task) OffsetSum(durable bool) (sum int64) {
	for _, s := range t.stores {
		switch {
		case !s.desc.Logged:
		case !durable:
			sum += max(0, s.position)
		case s.desc.Persistent:
			sum += max(0, s.saved)
		}
	}
	return sum
}

// loadPosition reads the store's changelog position from its database. A position in a topic with the same name but a
// different ID means that [Reconcile] was not called.
func (s *storeState) loadPosition(db statestore.DB) error {
	if !s.desc.Logged {
		return nil
	}
	p, err := ReadPositions(db)
	if err != nil {
		return err
	}
	if p.has(unloggedKey + s.desc.Name) {
		s.relog = &relog{deleted: map[string]struct{}{}}
	}
	if at, ok := p[s.key]; ok {
		s.position, s.saved = at, at
	} else if len(p.changelogKeys(s.topic)) > 0 {
		return fmt.Errorf("%w: %s was recreated", ErrStale, s.topic)
	}
	return nil
}

// Changelogs returns the changelogs of the logged stores, with the offsets to restore from.
func (t *Task) Changelogs() []Changelog {
	var logs []Changelog
	for _, s := range t.stores {
		if !s.desc.Logged {
			continue
		}
		c := Changelog{Store: s.desc.Name, TopicPartition: TopicPartition{Topic: s.topic, Partition: t.id.Partition}, Position: s.position}
		if s.relog != nil { // the backfill needs every key in the changelog
			c.Position, c.Unlogged = -1, true
		}
		logs = append(logs, c)
	}
	return logs
}

// Restore writes changelog records to their store. next is the offset after them, including transaction markers. Call
// [Task.Load] at the end to checkpoint the restored data, and periodically so that a crash does not lose all progress.
func (t *Task) Restore(topic string, records []processor.Message, next int64) error {
	i := slices.IndexFunc(t.stores, func(s *storeState) bool { return s.topic == topic && s.desc.Logged })
	if i < 0 {
		return fmt.Errorf("task %s has no changelog %s", t.id, topic)
	}
	s := t.stores[i]
	for j := range records {
		r := &records[j]
		if graph.IsProbe(r.Key, r.Value) {
			continue
		}
		if r.Offset < s.position {
			if s.relog != nil && s.desc.Kind != graph.Versioned && r.Value != nil {
				s.relog.deleted[string(r.Key)] = struct{}{}
			}
			continue
		}
		if s.limited != nil {
			s.restoredAt = expiryTimeOf(r)
		}
		var err error
		if len(r.Headers) > 0 || s.version.number > 0 {
			err = cmp.Or(s.version.restore(r), s.checkVersion())
		}
		if err == nil {
			err = s.store.Restore(r.Key, r.Value, r.Timestamp)
		}
		if err != nil {
			return fmt.Errorf("task %s: restore %s from offset %d of %s: %w", t.id, s.desc.Name, r.Offset, topic, err)
		}
	}
	s.position = max(s.position, next)
	return nil
}

// Load writes the data restored since the last call to the databases.
func (t *Task) Load() error { return t.apply(statestore.DB.Load) }

func (t *Task) closeStores() error {
	var errs []error
	for _, s := range t.stores {
		s.store.Discard()
		errs = append(errs, s.store.Close())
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
