// Package leveldb is a lightweight alternative storage engine in pure Go. It keeps one goleveldb database per task.
//
// Each apply is one unsynced batch in goleveldb's write-ahead log, so it survives a process crash. After a power failure
// the log may have gaps; delete the state directory so that it is restored from the changelog.
package leveldb

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"syscall"

	"github.com/syndtr/goleveldb/leveldb"
	"github.com/syndtr/goleveldb/leveldb/filter"
	"github.com/syndtr/goleveldb/leveldb/iterator"
	"github.com/syndtr/goleveldb/leveldb/opt"
	"github.com/syndtr/goleveldb/leveldb/storage"
	"github.com/syndtr/goleveldb/leveldb/util"

	"github.com/weirstream/weir/statestore"
)

// Options configures an engine's databases. The zero value selects sensible defaults.
type Options struct {
	// CacheBytes is the block cache size of each DB. The default is 8 MiB.
	CacheBytes int
	// MemTableBytes is how much data a DB buffers in memory before it writes a file. The default is 4 MiB.
	MemTableBytes int
	// MaxOpenFiles limits the open files of each DB. The default is 128.
	MaxOpenFiles int
}

// New returns an engine.
func New(o Options) statestore.Engine {
	if o.CacheBytes == 0 {
		o.CacheBytes = 8 << 20
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = 4 << 20
	}
	if o.MaxOpenFiles == 0 {
		o.MaxOpenFiles = 128
	}
	return engine{o}
}

type engine struct{ options Options }

// Name implements statestore.Engine.
func (engine) Name() string { return "leveldb" }

// Open implements statestore.Engine.
func (e engine) Open(dir string) (statestore.DB, error) {
	inner, err := leveldb.OpenFile(dir, &opt.Options{
		BlockCacheCapacity:     e.options.CacheBytes,
		Filter:                 filter.NewBloomFilter(10),
		OpenFilesCacheCapacity: e.options.MaxOpenFiles,
		WriteBuffer:            e.options.MemTableBytes,
		// A failed transaction keeps goleveldb's write lock, which would block Close forever.
		DisableLargeBatchTransaction: true,
	})
	switch {
	case errors.Is(err, storage.ErrLocked), errors.Is(err, syscall.EAGAIN):
		return nil, fmt.Errorf("%w: %s: %w", statestore.ErrInUse, dir, err)
	case err != nil:
		return nil, fmt.Errorf("open state directory %s: %w", dir, err)
	}
	return &db{leveldb: inner}, nil
}

// source is the read interface common to goleveldb's DB and snapshot.
type source interface {
	Get(key []byte, ro *opt.ReadOptions) ([]byte, error)
	NewIterator(slice *util.Range, ro *opt.ReadOptions) iterator.Iterator
}

// read implements Get for a source.
func read(s source, dst, key []byte) (value []byte, ok bool, err error) {
	v, err := s.Get(key, nil)
	switch {
	case errors.Is(err, leveldb.ErrNotFound):
		return dst, false, nil
	case err != nil:
		return dst, false, closedOr("get", err)
	}
	return append(dst, v...), true, nil
}

// iterate implements Range for a source.
func iterate(s source, from, to []byte, order statestore.Order) iter.Seq2[statestore.Pair, error] {
	return func(yield func(statestore.Pair, error) bool) {
		it := s.NewIterator(&util.Range{Start: from, Limit: to}, nil)
		defer it.Release()
		first, next := it.First, it.Next
		if order == statestore.Descending {
			first, next = it.Last, it.Prev
		}
		for ok := first(); ok; ok = next() {
			if !yield(statestore.Pair{Key: it.Key(), Value: it.Value()}, nil) {
				return
			}
		}
		if err := it.Error(); err != nil {
			yield(statestore.Pair{}, closedOr("range", err))
		}
	}
}

func closedOr(what string, err error) error {
	if errors.Is(err, leveldb.ErrClosed) || errors.Is(err, leveldb.ErrSnapshotReleased) {
		return statestore.ErrClosed
	}
	return fmt.Errorf("leveldb %s: %w", what, err)
}

type db struct {
	leveldb *leveldb.DB
	closed  atomic.Bool
	failed  atomic.Pointer[error] // first write error; the log may end in a partial record, so nothing may be appended
}

// Get implements statestore.Reader.
func (d *db) Get(dst, key []byte) (value []byte, ok bool, err error) {
	return read(d.leveldb, dst, key)
}

// Range implements statestore.Reader.
func (d *db) Range(from, to []byte, order statestore.Order) iter.Seq2[statestore.Pair, error] {
	return iterate(d.leveldb, from, to, order)
}

// Apply implements statestore.DB.
func (d *db) Apply(b *statestore.Batch, positions map[string]int64) error {
	if err := d.failed.Load(); err != nil {
		return *err
	}
	batch := leveldb.MakeBatch(b.Size() + 24*b.Len())
	var earlier [][]byte // keys that the batch has set so far
	for op := range b.Ops() {
		switch op.Kind {
		case statestore.OpPut:
			batch.Put(op.Key, op.Value)
			earlier = append(earlier, op.Key)
		case statestore.OpDelete:
			batch.Delete(op.Key)
		case statestore.OpDeleteRange:
			if err := d.deleteRange(batch, op.Key, op.Value, earlier); err != nil {
				return err
			}
		}
	}
	put := func(k, v []byte) error { batch.Put(k, v); return nil }
	if err := statestore.AppendPositions(put, positions); err != nil {
		return err
	}
	if err := d.leveldb.Write(batch, &opt.WriteOptions{}); err != nil {
		failure := closedOr("apply", err)
		d.failed.Store(&failure)
		return failure
	}
	return nil
}

// Load implements statestore.DB.
func (d *db) Load(b *statestore.Batch, positions map[string]int64) error {
	return d.Apply(b, positions)
}

// deleteRange deletes the keys of a range one by one, because goleveldb has no range deletion.
func (d *db) deleteRange(batch *leveldb.Batch, from, to []byte, earlier [][]byte) error {
	for p, err := range d.Range(from, to, statestore.Ascending) {
		if err != nil {
			return err
		}
		batch.Delete(p.Key)
	}
	for _, key := range earlier {
		if bytes.Compare(key, from) >= 0 && bytes.Compare(key, to) < 0 {
			batch.Delete(key)
		}
	}
	return nil
}

// Position implements statestore.DB.
func (d *db) Position() (map[string]int64, error) { return statestore.ReadPositions(d) }

// Snapshot implements statestore.DB.
func (d *db) Snapshot() (statestore.Snapshot, error) {
	inner, err := d.leveldb.GetSnapshot()
	if err != nil {
		return nil, closedOr("snapshot", err)
	}
	return snapshot{inner}, nil
}

// syncedKey belongs to no store. A synced write to it makes all earlier log writes durable.
const syncedKey = "\xffc"

// Close implements statestore.DB.
func (d *db) Close() error {
	if d.closed.Swap(true) {
		return nil
	}
	if err := d.failed.Load(); err != nil {
		_ = d.leveldb.Close() // it can only repeat the failure
		return *err
	}
	err := errors.Join(
		d.leveldb.Put([]byte(syncedKey), nil, &opt.WriteOptions{Sync: true}),
		d.leveldb.Close(),
	)
	if err != nil {
		return fmt.Errorf("leveldb close: %w", err)
	}
	return nil
}

type snapshot struct{ inner *leveldb.Snapshot }

// Get implements statestore.Reader.
func (s snapshot) Get(dst, key []byte) (value []byte, ok bool, err error) {
	return read(s.inner, dst, key)
}

// Range implements statestore.Reader.
func (s snapshot) Range(from, to []byte, order statestore.Order) iter.Seq2[statestore.Pair, error] {
	return iterate(s.inner, from, to, order)
}

// Close implements statestore.Snapshot.
func (s snapshot) Close() error {
	s.inner.Release()
	return nil
}
