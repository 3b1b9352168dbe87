package runtime

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/runtime/global"
)

// globalDB is the database of the global tables, and a global.Reloader. During a reload, workers start no new records.
// Lookups that cannot wait, from a record in progress or from a flush, read a snapshot taken before the reload.
type globalDB struct {
	statestore.DB
	phase  atomic.Uint64 // odd during a reload
	writes atomic.Uint64 // odd during a write

	mu     sync.RWMutex
	before statestore.Snapshot // nil outside of a reload
}

var (
	_ global.Reloader  = (*globalDB)(nil)
	_ global.Versioner = (*globalDB)(nil)
)

// NewGlobalDB wraps db for [global.New]. Closing the result closes db.
func NewGlobalDB(db statestore.DB) statestore.DB { return &globalDB{DB: db} }

// Get implements statestore.Reader. It takes a lock only around a reload.
func (d *globalDB) Get(dst, key []byte) (value []byte, ok bool, err error) {
	if phase := d.phase.Load(); phase%2 == 0 {
		if value, ok, err = d.DB.Get(dst, key); d.phase.Load() == phase {
			return value, ok, err
		}
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.before != nil {
		return d.before.Get(dst, key)
	}
	return d.DB.Get(dst, key)
}

// Apply implements statestore.DB.
func (d *globalDB) Apply(b *statestore.Batch, positions map[string]int64) error {
	d.writes.Add(1)
	defer d.writes.Add(1)
	return d.DB.Apply(b, positions)
}

// Load implements statestore.DB.
func (d *globalDB) Load(b *statestore.Batch, positions map[string]int64) error {
	d.writes.Add(1)
	defer d.writes.Add(1)
	return d.DB.Load(b, positions)
}

// Version implements global.Versioner.
func (d *globalDB) Version() uint64 {
	if phase, writes := d.phase.Load(), d.writes.Load(); (phase|writes)%2 == 0 {
		return 1 + phase + writes
	}
	return 0
}

// Reloading implements global.Reloader.
func (d *globalDB) Reloading() bool { return d.phase.Load()%2 == 1 }

// BeginReload implements global.Reloader.
func (d *globalDB) BeginReload() error {
	before, err := d.Snapshot()
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.before = before
	d.phase.Add(1)
	return nil
}

// EndReload implements global.Reloader.
func (d *globalDB) EndReload() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.before
	if before == nil {
		return nil
	}
	d.before = nil
	d.phase.Add(1)
	return before.Close()
}

// Close implements statestore.DB.
func (d *globalDB) Close() error { return errors.Join(d.EndReload(), d.DB.Close()) }
