// Package writebuffer keeps what tasks commit in memory until it is much: sorted tables of
// many rows cost a database a fraction of what the same rows cost one commit at a time.
//
// What is gathered dies with the process, and the changelogs bring it back. So it is for
// databases whose stores all have one.
package writebuffer

import (
	"errors"
	"iter"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/statestore"
)

// mostChanges is how many changes all databases of a pool gather at most: what a process
// that is killed has to read back, in about a second.
const mostChanges = 1 << 20

// Pool is the memory that databases share for what they gather.
type Pool struct {
	limit   int64
	open    atomic.Int64
	bytes   atomic.Int64
	changes atomic.Int64
}

// over tells whether there is too much, and a database has its share of that.
func (p *Pool) over(bytes, changes int64) bool {
	return p.bytes.Load() > p.limit && bytes >= p.limit/p.open.Load() ||
		p.changes.Load() > mostChanges && changes >= mostChanges/p.open.Load()
}

// NewPool returns a pool of so many bytes. The databases of one whose limit is below 1
// gather nothing.
func NewPool(limit int) *Pool { return &Pool{limit: int64(limit)} }

// Gather returns a database that gathers changes for another one, and closes it.
func (p *Pool) Gather(to statestore.DB) statestore.DB {
	p.open.Add(1)
	return &db{DB: to, pool: p, positions: map[string]int64{}}
}

// db is a database with rows that it has not written yet. Only reads of single rows look
// at those; a walk has them written first.
type db struct {
	statestore.DB
	pool *Pool

	mu        sync.RWMutex
	rows      table
	bytes     int64 // of the pool's
	changes   int64 // of the pool's
	positions map[string]int64
	walked    bool // since the last apply
	many      bool // a commit had more than few changes
	closed    bool
}

// Get implements statestore.Reader.
func (d *db) Get(dst, key []byte) (value []byte, ok bool, err error) {
	d.mu.RLock()
	value, live, found := d.rows.get(dst, key)
	d.mu.RUnlock()
	if found {
		return value, live, nil
	}
	return d.DB.Get(dst, key)
}

// Range implements statestore.Reader.
func (d *db) Range(from, to []byte, order statestore.Order) iter.Seq2[statestore.Pair, error] {
	return func(yield func(statestore.Pair, error) bool) {
		if err := d.write(); err != nil {
			yield(statestore.Pair{}, err)
			return
		}
		d.DB.Range(from, to, order)(yield)
	}
}

// few is how many changes the commits have that are written at once, for as long as none has
// more: they cost little, and a process that is killed has less to read back.
const few = 64

// Apply implements statestore.DB. Where walks come between applies, to gather would be
// work for nothing.
func (d *db) Apply(b *statestore.Batch, positions map[string]int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	walked := d.walked
	d.walked = false
	if d.closed {
		return statestore.ErrClosed
	}
	if walked || d.pool.limit < 1 || !d.many && b.Len() <= few || !d.rows.takes(b) {
		if err := d.save(); err != nil {
			return err
		}
		return d.DB.Apply(b, positions)
	}
	d.many = true
	for op := range b.Ops() {
		d.rows.set(op.Key, op.Value, op.Kind == statestore.OpPut)
	}
	maps.Copy(d.positions, positions)
	d.count(d.changes + int64(b.Len()))
	if d.pool.over(d.bytes, d.changes) {
		return d.save()
	}
	return nil
}

// Load implements statestore.DB.
func (d *db) Load(b *statestore.Batch, positions map[string]int64) error {
	if b.Size() < largeLoad {
		return d.Apply(b, positions)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.save(); err != nil {
		return err
	}
	return d.DB.Load(b, positions)
}

// largeLoad is from how many bytes on a load needs no company.
const largeLoad = 1 << 20

// Position implements statestore.DB.
func (d *db) Position() (map[string]int64, error) {
	if err := d.write(); err != nil {
		return nil, err
	}
	return d.DB.Position()
}

// Snapshot implements statestore.DB.
func (d *db) Snapshot() (statestore.Snapshot, error) {
	if err := d.write(); err != nil {
		return nil, err
	}
	return d.DB.Snapshot()
}

// Close implements statestore.DB.
func (d *db) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil
	}
	err := errors.Join(d.save(), d.DB.Close())
	d.closed, d.rows = true, table{}
	d.count(0)
	d.pool.open.Add(-1)
	return err
}

// write has the database hold everything that was applied, for somebody who walks it.
func (d *db) write() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.walked = true
	return d.save()
}

// save writes what was gathered. What cannot be written stays. The caller holds mu.
func (d *db) save() error {
	if d.rows.count == 0 && len(d.positions) == 0 {
		return nil
	}
	var b statestore.Batch
	d.rows.each(func(key, value []byte, live bool) {
		if live {
			b.Put(key, value)
		} else {
			b.Delete(key)
		}
	})
	if err := d.DB.Load(&b, d.positions); err != nil {
		return err
	}
	d.rows = table{}
	clear(d.positions)
	d.count(0)
	return nil
}

// count tells the pool what the rows take, and how many changes there were. The caller
// holds mu.
func (d *db) count(changes int64) {
	bytes := d.rows.bytes()
	d.pool.bytes.Add(bytes - d.bytes)
	d.pool.changes.Add(changes - d.changes)
	d.bytes, d.changes = bytes, changes
}
