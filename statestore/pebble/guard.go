package pebble

import (
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// guard wraps the file system of one DB and turns a disk failure into a DB error.
//
// Pebble cannot report such a failure itself. It retries a flush forever while its callers block, and exits the process
// if it cannot write its WAL or manifest. So guard hides the failure from Pebble and records the first error. From then
// on the DB's files stay unchanged, as after a crash at that moment, and new files are created in memory. That lets
// Pebble finish its in-flight work, and the DB rejects all further writes with the recorded error.
type guard struct {
	vfs.FS
	memory  *vfs.MemFS
	first   atomic.Pointer[error]
	callers atomic.Int32 // number of callers that may be blocked in Pebble
	closing chan struct{}
}

func newGuard(disk vfs.FS) *guard {
	return &guard{FS: disk, memory: vfs.NewMem(), closing: make(chan struct{})}
}

// err returns the first failure, or nil.
func (g *guard) err() error {
	if err := g.first.Load(); err != nil {
		return *err
	}
	return nil
}

// fail records an error, if it is the first, and returns it.
func (g *guard) fail(err error) error {
	if err != nil {
		first := err
		g.first.CompareAndSwap(nil, &first)
	}
	return err
}

// run calls f, which writes to the DB, unless the disk has failed. If the disk fails during the call, run returns that
// failure regardless of f's result.
func (g *guard) run(f func() error) error {
	g.callers.Add(1)
	defer g.callers.Add(-1)
	if err := g.err(); err != nil {
		return err
	}
	err := f()
	if failure := g.err(); failure != nil {
		return failure
	}
	return err
}

// Create implements vfs.FS.
func (g *guard) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return g.create(name, category, func() (vfs.File, error) { return g.FS.Create(name, category) })
}

// ReuseForWrite implements vfs.FS.
func (g *guard) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return g.create(newname, category, func() (vfs.File, error) { return g.FS.ReuseForWrite(oldname, newname, category) })
}

// compactionCategory is how Pebble marks the files that a compaction writes.
const compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

func (g *guard) create(name string, category vfs.DiskWriteCategory, onDisk func() (vfs.File, error)) (vfs.File, error) {
	if g.err() == nil {
		if f, err := onDisk(); g.fail(err) == nil {
			return &guardedFile{File: f, guard: g, table: strings.HasSuffix(name, ".sst")}, nil
		}
	}
	if category == compactionCategory && g.callers.Load() == 0 {
		// No caller is waiting. The output could be too large for memory, and an error would be retried immediately.
		<-g.closing
		return nil, g.err()
	}
	return g.memory.Create(g.PathBase(name), category)
}

// inMemory reports whether a file was created after the failure.
func (g *guard) inMemory(name string) bool {
	if g.err() == nil {
		return false
	}
	_, err := g.memory.Stat(g.PathBase(name))
	return err == nil
}

// Open implements vfs.FS.
func (g *guard) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if g.inMemory(name) {
		return g.memory.Open(g.PathBase(name), opts...)
	}
	return g.FS.Open(name, opts...)
}

// Stat implements vfs.FS.
func (g *guard) Stat(name string) (vfs.FileInfo, error) {
	if g.inMemory(name) {
		return g.memory.Stat(g.PathBase(name))
	}
	return g.FS.Stat(name)
}

// OpenDir implements vfs.FS.
func (g *guard) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &guardedFile{File: f, guard: g}, nil
}

// Remove implements vfs.FS. After a failure it keeps files on disk, because the on-disk manifest may still need them.
func (g *guard) Remove(name string) error {
	switch {
	case g.err() == nil:
		return g.FS.Remove(name)
	case g.inMemory(name):
		return g.memory.Remove(g.PathBase(name))
	}
	return nil
}

// Rename implements vfs.FS.
func (g *guard) Rename(oldname, newname string) error {
	if g.inMemory(oldname) {
		return g.memory.Rename(g.PathBase(oldname), g.PathBase(newname))
	}
	if g.err() == nil {
		_ = g.fail(g.FS.Rename(oldname, newname)) // the DB reports it
	}
	return nil
}

// Unwrap implements vfs.FS.
func (g *guard) Unwrap() vfs.FS { return g.FS }

// guardedFile is a writable file on disk. Pebble reads tables back, so table errors are passed on to Pebble, which then
// rewrites the table in memory. Other files discard writes after a failure.
type guardedFile struct {
	vfs.File
	guard *guard
	table bool
}

// skip reports whether writes to the file are discarded.
func (f *guardedFile) skip() bool { return !f.table && f.guard.err() != nil }

// result records an operation's error and returns the error to pass to Pebble.
func (f *guardedFile) result(err error) error {
	if f.guard.fail(err) != nil && f.table {
		return err
	}
	return nil
}

// Write implements vfs.File.
func (f *guardedFile) Write(p []byte) (int, error) {
	if f.skip() {
		return len(p), nil
	}
	n, err := f.File.Write(p)
	if err = f.result(err); err != nil {
		return n, err
	}
	return len(p), nil
}

// Sync implements vfs.File.
func (f *guardedFile) Sync() error {
	if f.skip() {
		return nil
	}
	return f.result(f.File.Sync())
}

// SyncData implements vfs.File.
func (f *guardedFile) SyncData() error {
	if f.skip() {
		return nil
	}
	return f.result(f.File.SyncData())
}

// SyncTo implements vfs.File.
func (f *guardedFile) SyncTo(length int64) (fullSync bool, err error) {
	if f.skip() {
		return false, nil
	}
	fullSync, err = f.File.SyncTo(length)
	return fullSync, f.result(err)
}

// Close implements vfs.File.
func (f *guardedFile) Close() error { return f.result(f.File.Close()) }
