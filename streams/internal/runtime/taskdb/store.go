package taskdb

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/staleness"
	"github.com/weirstream/weir/streams/processor"
)

// ErrStale means that a task's database does not match the current changelog topics. It is wiped and restored.
var ErrStale = errors.New("state does not belong to its changelog")

// Rows is an open store with the methods that package statestore has only for the runtime. They are documented there.
type Rows interface {
	statestore.Store

	Scan(first, last []byte, since, until int64, start []byte, order statestore.Order, f func([]byte, *fill.Row) bool) error
	LogKey(dst, position []byte) ([]byte, error)
	Position(logKey []byte) ([]byte, error)
	Relog(from []byte, limit int) (next []byte, err error)
	SkipOldValues(skip bool)
	TrackLastKey()

	SetWindowEnd(end func(start int64) int64)
	LimitExpiry(limit func(newest int64) int64)
	AdvanceExpiry()
	FollowTime(sibling statestore.Store)
	ExpiryTime() (at int64, lags bool)

	SetTime(now int64)
	HideExpired(now int64)
	ExpireNext(now int64, f func(key []byte, now int64) error) (bool, error)
}

// Store is one store of a task. Set Desc and Topic, and call [Store.Open].
type Store struct {
	Desc  graph.Store
	Topic string // its changelog

	Rows     Rows
	Position int64 // offset of the next changelog record to restore; None if there is none
	Saved    int64 // the last Position that was written to the database
	Version  Version
	Tracker  staleness.Tracker
	Backfill *Backfill // nil unless the store has rows that its changelog lacks

	key      string        // of Position in the database
	savedAge staleness.Age // the last that was written to the database
}

// Backfill is the state of writing a store to its changelog, after it was used with logging disabled.
type Backfill struct {
	Deleted map[string]struct{} // changelog keys that have not been found in the store yet
	Done    bool                // the next commit completes the backfill
}

// Open opens the store in db. ids has the IDs of the changelog topics. A position in a topic with the same name but a different ID
// means that [Reconcile] was not called.
func (s *Store) Open(db statestore.DB, ids map[string]string, log statestore.Changelog) error {
	p, err := ReadPositions(db)
	if err != nil {
		return err
	}
	s.key, s.Position = PositionKey(s.Topic, ids), None
	switch {
	case !s.Desc.Logged:
	case p.has(s.key):
		s.Position, s.savedAge = p[s.key], p.Age(s.Topic)
		s.Tracker.Age = s.savedAge
	case len(p.changelogKeys(s.Topic)) > 0:
		return fmt.Errorf("%w: %s was recreated", ErrStale, s.Topic)
	}
	if s.Saved = s.Position; s.Desc.Logged && p.has(unloggedKey+s.Desc.Name) {
		s.Backfill = &Backfill{Deleted: map[string]struct{}{}}
	}
	if err := cmp.Or(s.Version.load(db, p, s.Desc.Name), s.checkVersion()); err != nil {
		return err
	}
	opened, err := statestore.Open(db, spec(&s.Desc), log)
	if err != nil {
		return fmt.Errorf("open store %s: %w", s.Desc.Name, err)
	}
	s.Rows = opened.(Rows) //nolint:errcheck // statestore has one implementation, and every test of a task fails if it lacks a method
	s.Rows.TrackLastKey()
	if s.Desc.Grid != nil {
		s.Rows.SetWindowEnd(s.Desc.Grid.End)
	}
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

// checkVersion returns an error if the store's rows are newer than the program.
func (s *Store) checkVersion() error {
	if declared := s.Desc.Version(); s.Version.Number > declared {
		return fmt.Errorf("store %s has rows of version %d, and this program reads version %d: deploy a program that has the store's "+
			"latest streams.Migrate", s.Desc.Name, s.Version.Number, declared)
	}
	return nil
}

// Migrating reports whether the store has rows that its serde cannot read yet.
func (s *Store) Migrating() bool { return s.Version.Migrating || s.Version.Number != s.Desc.Version() }

// Restore applies a changelog record, unless it is a probe or the store already has it.
func (s *Store) Restore(r *processor.Message) error {
	if graph.IsProbe(r.Key, r.Value) {
		return nil
	}
	if r.Offset < s.Position {
		if s.Backfill != nil && s.Desc.Kind != graph.Versioned && r.Value != nil {
			s.Backfill.Deleted[string(r.Key)] = struct{}{}
		}
		return nil
	}
	if len(r.Headers) > 0 || s.Version.Number > 0 {
		if err := cmp.Or(s.Version.restore(r), s.checkVersion()); err != nil {
			return err
		}
	}
	return s.Rows.Restore(r.Key, r.Value, r.Timestamp)
}

// Save moves the store's flushed changes into a batch, and adds the positions that describe them. It reports whether the store then
// has rows on disk that no changelog has.
func (s *Store) Save(b *statestore.Batch, p Positions) (unlogged bool) {
	s.Rows.Pending(b)
	s.Version.save(s.Desc.Name, b, p)
	if s.Desc.Logged && s.Position >= 0 {
		p[s.key] = s.Position
	}
	s.SaveAge(p)
	if s.Backfill != nil && s.Backfill.Done {
		p[unloggedKey+s.Desc.Name], s.Backfill = None, nil
	}
	return s.Backfill != nil || s.Desc.Persistent && !s.Desc.Logged
}

// SaveAge adds the age of the store to the positions that are about to be written, if it has changed.
func (s *Store) SaveAge(p Positions) {
	if age := s.Tracker.Age; s.Desc.Logged && s.Position >= 0 && age != s.savedAge {
		p[completeKey+s.Topic], p[retentionKey+s.Topic], s.savedAge = age.Complete, age.Retention, age
	}
}

// UnloggedStore returns the name of a persistent store without a changelog, or "".
func UnloggedStore(sub *graph.Subtopology) string {
	for i := range sub.Stores {
		if s := &sub.Stores[i]; s.Persistent && !s.Logged {
			return s.Name
		}
	}
	return ""
}
