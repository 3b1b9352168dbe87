// Package writebuffer buffers committed task state in memory and writes it in bulk. Loading a large sorted table costs a
// database a fraction of what writing the same rows commit by commit does.
//
// Buffered data is lost if the process dies, and is then restored from the changelogs. So the buffer is only for
// databases whose stores all have a changelog.
package writebuffer

import (
	"errors"
	"iter"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/statestore"
)

// maxChanges limits the changes buffered across a pool, so that a killed process can restore them in about a second.
const maxChanges = 1 << 20

// Pool is the buffer memory that several databases share.
type Pool struct {
	limit   int64
	open    atomic.Int64
	bytes   atomic.Int64
	changes atomic.Int64
}

// shouldFlush reports whether the pool exceeds a limit and a database with this usage holds at least its fair share.
func (p *Pool) shouldFlush(bytes, changes int64) bool {
	return p.bytes.Load() > p.limit && bytes >= p.limit/p.open.Load() ||
		p.changes.Load() > maxChanges && changes >= maxChanges/p.open.Load()
}

// NewPool returns a pool of limit bytes. A limit below 1 disables buffering.
func NewPool(limit int) *Pool { return &Pool{limit: int64(limit)} }

// Wrap returns a database that buffers writes to another. Closing it closes the underlying database.
func (p *Pool) Wrap(to statestore.DB) statestore.DB {
	p.open.Add(1)
	return &db{DB: to, pool: p, positions: map[string]int64{}}
}

// db is a database with a write buffer. Only point reads consult the buffer; a scan flushes it first.
type db struct {
	statestore.DB
	pool *Pool

	mu        sync.RWMutex
	rows      table
	bytes     int64 // its share of pool.bytes
	changes   int64 // its share of pool.changes
	positions map[string]int64
	scanned   bool // since the last apply
	buffering bool // a commit had more than smallCommit changes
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
		if err := d.flushForScan(); err != nil {
			yield(statestore.Pair{}, err)
			return
		}
		d.DB.Range(from, to, order)(yield)
	}
}

// smallCommit is the number of changes up to which commits are written through, until a larger one occurs. Such commits
// are cheap, and a killed process then has less to restore.
const smallCommit = 64

// Apply implements statestore.DB. It writes through if there was a scan since the last Apply, because the next scan would
// flush the buffer anyway.
func (d *db) Apply(b *statestore.Batch, positions map[string]int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	scanned := d.scanned
	d.scanned = false
	if d.closed {
		return statestore.ErrClosed
	}
	if scanned || d.pool.limit < 1 || !d.buffering && b.Len() <= smallCommit || !d.rows.accepts(b) {
		if err := d.flush(); err != nil {
			return err
		}
		return d.DB.Apply(b, positions)
	}
	d.buffering = true
	for op := range b.Ops() {
		d.rows.set(op.Key, op.Value, op.Kind == statestore.OpPut)
	}
	maps.Copy(d.positions, positions)
	d.account(d.changes + int64(b.Len()))
	switch {
	case !d.pool.shouldFlush(d.bytes, d.changes):
		return nil
	case d.pool.bytes.Load() <= d.pool.limit && d.changes >= hotChanges*int64(d.rows.count):
		return d.write()
	default:
		return d.flush()
	}
}

// hotChanges is the average number of changes per row from which rows stay in the buffer after they were written, memory
// permitting. They are likely to be read again, and writing all of them once more costs little compared with their changes.
const hotChanges = 4

// Load implements statestore.DB.
func (d *db) Load(b *statestore.Batch, positions map[string]int64) error {
	if b.Size() < largeLoad {
		return d.Apply(b, positions)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.flush(); err != nil {
		return err
	}
	return d.DB.Load(b, positions)
}

// largeLoad is the size from which a load bypasses the buffer.
const largeLoad = 1 << 20

// Position implements statestore.DB.
func (d *db) Position() (map[string]int64, error) {
	if err := d.flushForScan(); err != nil {
		return nil, err
	}
	return d.DB.Position()
}

// Snapshot implements statestore.DB.
func (d *db) Snapshot() (statestore.Snapshot, error) {
	if err := d.flushForScan(); err != nil {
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
	err := errors.Join(d.flush(), d.DB.Close())
	d.closed, d.rows = true, table{}
	d.account(0)
	d.pool.open.Add(-1)
	return err
}

// flushForScan flushes the buffer, so that a scan sees everything that was applied.
func (d *db) flushForScan() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.scanned = true
	return d.flush()
}

// flush writes the buffer to the database and empties it. On failure the buffer is kept. The caller holds mu.
func (d *db) flush() error {
	if err := d.write(); err != nil || d.rows.count == 0 {
		return err
	}
	d.rows = table{}
	d.account(0)
	return nil
}

// write writes the buffer to the database, and keeps the rows for reads. The caller holds mu.
func (d *db) write() error {
	if d.changes == 0 && len(d.positions) == 0 {
		return nil
	}
	var b statestore.Batch
	b.Grow(d.rows.count, d.rows.size)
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
	clear(d.positions)
	d.account(0)
	return nil
}

// account updates the pool with the buffer's memory usage and number of changes. The caller holds mu.
func (d *db) account(changes int64) {
	bytes := d.rows.bytes()
	d.pool.bytes.Add(bytes - d.bytes)
	d.pool.changes.Add(changes - d.changes)
	d.bytes, d.changes = bytes, changes
}
