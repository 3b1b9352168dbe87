package env

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// OpKind is the type of a MemFS operation.
type OpKind int

// The file system operations.
const (
	OpOpen OpKind = iota // without creating
	OpCreate
	OpRead
	OpWrite
	OpTruncate
	OpSync // of a file
	OpSyncDir
	OpSyncFS
	OpRename
	OpRemove
	OpMkdir
	OpList // ReadDir and Stat
)

// String returns the name of the kind.
func (k OpKind) String() string {
	return [...]string{
		"open", "create", "read", "write", "truncate", "sync", "syncdir", "syncfs", "rename", "remove", "mkdir", "list",
	}[k]
}

// Changes reports whether operations of this kind can affect the state after a crash.
func (k OpKind) Changes() bool { return k != OpOpen && k != OpRead && k != OpList }

// Op is one operation on a MemFS.
type Op struct {
	Index int // 1-based count of modifying operations; 0 for reads
	Kind  OpKind
	Name  string
	Bytes int // of a read or write
}

// MemFS is an in-memory file system that, like a disk, loses unsynced state in a power failure: data without File.Sync,
// and directory entries without SyncDir. Crash returns the resulting state as a copy, so a test can simulate a crash at
// every operation of a single run. It is safe for concurrent use.
type MemFS struct {
	mu    sync.Mutex
	root  *inode
	locks map[string]bool
	ops   int
	hook  func(Op) error
	used  int64
	limit int64 // limit on used; 0 means unlimited
}

// NewMemFS returns an empty file system.
func NewMemFS() *MemFS {
	return &MemFS{root: newDir(), locks: map[string]bool{}}
}

// OnOp sets a hook that is called before every operation. A nil f removes it. The hook runs on the operation's goroutine
// with no lock held, so it may call Crash.
//
// If the hook returns an error, the operation fails with it. A failed write still writes its first half. A failed Sync
// of a file or Volume marks the dirty data clean without persisting it: the data stays readable until the file's cache
// is dropped, and the next Sync succeeds but covers only later writes.
func (m *MemFS) OnOp(f func(Op) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = f
}

// Ops returns the number of modifying operations so far.
func (m *MemFS) Ops() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ops
}

// SetCapacity limits the total size of all files, including preallocated space. A write beyond the limit writes what
// fits and fails with ENOSPC. 0 means unlimited.
func (m *MemFS) SetCapacity(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit = bytes
}

// Used returns the total size of all files, including preallocated space.
func (m *MemFS) Used() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used
}

// FailNth returns a hook for OnOp that fails only the nth operation of a kind, counting from 1.
func FailNth(kind OpKind, nth int, err error) func(Op) error {
	var mu sync.Mutex
	return func(op Op) error {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind != kind {
			return nil
		}
		nth--
		if nth == 0 {
			return &fs.PathError{Op: kind.String(), Path: op.Name, Err: err}
		}
		return nil
	}
}

// runHook counts an operation and calls the hook.
func (m *MemFS) runHook(kind OpKind, name string, bytes int) error {
	m.mu.Lock()
	op := Op{Kind: kind, Name: name, Bytes: bytes}
	if kind.Changes() {
		m.ops++
		op.Index = m.ops
	}
	hook := m.hook
	m.mu.Unlock()
	if hook == nil {
		return nil
	}
	return hook(op)
}

// inode is a file or directory, with both its current and its durable state.
type inode struct {
	modified time.Time
	// a directory
	entries map[string]*inode // nil for a file
	durable map[string]*inode
	pending []dirChange // changes since the last SyncDir, in order
	// a file
	data     []byte
	synced   []byte
	dirty    map[int]struct{} // blocks that differ from synced
	reserved int64            // preallocated size, up to which the file can grow even if the disk is full
}

// usage returns the capacity that a file uses.
func (n *inode) usage() int64 { return max(int64(len(n.data)), n.reserved) }

// dirChange removes the entry del and adds the entry add. Either may be empty.
type dirChange struct {
	del, add string
	node     *inode
}

func (c dirChange) apply(entries map[string]*inode) {
	if c.del != "" {
		delete(entries, c.del)
	}
	if c.add != "" {
		entries[c.add] = c.node
	}
}

func newDir() *inode {
	return &inode{entries: map[string]*inode{}, durable: map[string]*inode{}, modified: time.Now()}
}

func newFile() *inode { return &inode{dirty: map[int]struct{}{}, modified: time.Now()} }

func (n *inode) isDir() bool { return n.entries != nil }

func (n *inode) change(c dirChange) {
	c.apply(n.entries)
	n.pending = append(n.pending, c)
	n.modified = time.Now()
}

func (n *inode) syncDir() {
	n.durable = maps.Clone(n.entries)
	n.pending = nil
}

func split(name string) []string {
	clean := strings.Trim(path.Clean("/"+filepath.ToSlash(name)), "/")
	if clean == "" {
		return nil
	}
	return strings.Split(clean, "/")
}

func (m *MemFS) find(name string) (*inode, error) {
	n := m.root
	for _, part := range split(name) {
		if !n.isDir() {
			return nil, syscall.ENOTDIR
		}
		next, ok := n.entries[part]
		if !ok {
			return nil, fs.ErrNotExist
		}
		n = next
	}
	return n, nil
}

// parent returns the directory that holds name, and name's last element.
func (m *MemFS) parent(name string) (*inode, string, error) {
	parts := split(name)
	if len(parts) == 0 {
		return nil, "", fs.ErrInvalid
	}
	dir, err := m.find(strings.Join(parts[:len(parts)-1], "/"))
	if err == nil && !dir.isDir() {
		err = syscall.ENOTDIR
	}
	return dir, parts[len(parts)-1], err
}

func pathErr(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// OpenFile opens or creates a file.
func (m *MemFS) OpenFile(name string, flag int, _ fs.FileMode) (File, error) {
	m.mu.Lock()
	_, err := m.find(name)
	m.mu.Unlock()
	kind := OpOpen
	if flag&os.O_CREATE != 0 && errors.Is(err, fs.ErrNotExist) {
		kind = OpCreate
	}
	if err := m.runHook(kind, name, 0); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.find(name)
	switch {
	case errors.Is(err, fs.ErrNotExist) && flag&os.O_CREATE != 0:
		dir, base, err := m.parent(name)
		if err != nil {
			return nil, pathErr("open", name, err)
		}
		n = newFile()
		dir.change(dirChange{add: base, node: n})
	case err != nil:
		return nil, pathErr("open", name, err)
	case flag&os.O_EXCL != 0:
		return nil, pathErr("open", name, fs.ErrExist)
	case n.isDir():
		return nil, pathErr("open", name, syscall.EISDIR)
	case flag&os.O_TRUNC != 0:
		m.truncate(n, 0)
	}
	return &memFile{fs: m, node: n, name: name, readOnly: flag&(os.O_RDWR|os.O_WRONLY) == 0}, nil
}

// MkdirAll creates a directory and any missing parents.
func (m *MemFS) MkdirAll(name string, _ fs.FileMode) error {
	if err := m.runHook(OpMkdir, name, 0); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.root
	for _, part := range split(name) {
		next, ok := n.entries[part]
		if !ok {
			next = newDir()
			n.change(dirChange{add: part, node: next})
		}
		if !next.isDir() {
			return pathErr("mkdir", name, syscall.ENOTDIR)
		}
		n = next
	}
	return nil
}

// Rename replaces to with from. Both must be in the same directory.
func (m *MemFS) Rename(from, to string) error {
	if err := m.runHook(OpRename, from, 0); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.parent(from)
	if err != nil {
		return pathErr("rename", from, err)
	}
	target, targetBase, err := m.parent(to)
	if err == nil && target != dir {
		err = syscall.EXDEV
	}
	if err != nil {
		return pathErr("rename", to, err)
	}
	n, ok := dir.entries[base]
	if !ok {
		return pathErr("rename", from, fs.ErrNotExist)
	}
	if old, ok := dir.entries[targetBase]; ok && old != n {
		if old.isDir() {
			return pathErr("rename", to, fs.ErrExist)
		}
		m.used -= old.usage()
	}
	if base != targetBase {
		dir.change(dirChange{del: base, add: targetBase, node: n})
	}
	return nil
}

// Remove deletes a file or an empty directory. Open files stay readable.
func (m *MemFS) Remove(name string) error {
	if err := m.runHook(OpRemove, name, 0); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.parent(name)
	if err != nil {
		return pathErr("remove", name, err)
	}
	n, ok := dir.entries[base]
	switch {
	case !ok:
		return pathErr("remove", name, fs.ErrNotExist)
	case n.isDir() && len(n.entries) > 0:
		return pathErr("remove", name, syscall.ENOTEMPTY)
	}
	m.used -= n.usage()
	dir.change(dirChange{del: base})
	return nil
}

// RemoveAll atomically deletes a file, or a directory with its contents.
func (m *MemFS) RemoveAll(name string) error {
	if err := m.runHook(OpRemove, name, 0); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.parent(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return pathErr("remove", name, err)
	}
	if n, ok := dir.entries[base]; ok {
		n.visit(func(f *inode) { m.used -= f.usage() })
		dir.change(dirChange{del: base})
	}
	return nil
}

// visit calls f for the node and all of its current descendants.
func (n *inode) visit(f func(*inode)) {
	f(n)
	for _, name := range slices.Sorted(maps.Keys(n.entries)) {
		n.entries[name].visit(f)
	}
}

// ReadDir returns a directory's entries, sorted by name.
func (m *MemFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if err := m.runHook(OpList, name, 0); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.find(name)
	if err == nil && !n.isDir() {
		err = syscall.ENOTDIR
	}
	if err != nil {
		return nil, pathErr("readdir", name, err)
	}
	list := make([]fs.DirEntry, 0, len(n.entries))
	for _, base := range slices.Sorted(maps.Keys(n.entries)) {
		list = append(list, fs.FileInfoToDirEntry(n.entries[base].info(base)))
	}
	return list, nil
}

// Stat describes a file or directory.
func (m *MemFS) Stat(name string) (fs.FileInfo, error) {
	if err := m.runHook(OpList, name, 0); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.find(name)
	if err != nil {
		return nil, pathErr("stat", name, err)
	}
	return n.info(path.Base(filepath.ToSlash(name))), nil
}

// SyncDir makes a directory's entries durable.
func (m *MemFS) SyncDir(name string) error {
	if err := m.runHook(OpSyncDir, name, 0); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.find(name)
	if err == nil && !n.isDir() {
		err = syscall.ENOTDIR
	}
	if err != nil {
		return pathErr("sync", name, err)
	}
	n.syncDir()
	return nil
}

// Volume returns the whole MemFS as a volume.
func (m *MemFS) Volume(name string) (Volume, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, err := m.find(name); err != nil {
		return nil, pathErr("open", name, err)
	}
	return memVolume{m, name}, nil
}

type memVolume struct {
	fs   *MemFS
	name string
}

// Close does nothing.
func (memVolume) Close() error { return nil }

// Space reports the capacity and the free space. An unlimited MemFS reports 1 PiB.
func (v memVolume) Space() (total, free int64, err error) {
	v.fs.mu.Lock()
	defer v.fs.mu.Unlock()
	total = v.fs.limit
	if total == 0 {
		total = 1 << 50
	}
	return total, max(0, total-v.fs.used), nil
}

// Sync makes everything durable.
func (v memVolume) Sync() error {
	m := v.fs
	failure := m.runHook(OpSyncFS, v.name, 0)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.visit(func(n *inode) {
		switch {
		case failure != nil && !n.isDir():
			clear(n.dirty)
		case failure != nil:
		case n.isDir():
			n.syncDir()
		default:
			n.syncData()
		}
	})
	return failure
}

// Lock locks a name until the Closer is closed. Locks do not survive Crash.
func (m *MemFS) Lock(name string) (io.Closer, error) {
	f, err := m.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, err
	}
	if err := f.Close(); err != nil {
		return nil, fmt.Errorf("close lock file: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	key := path.Clean(filepath.ToSlash(name))
	if m.locks[key] {
		return nil, fmt.Errorf("lock %s: %w", name, ErrLocked)
	}
	m.locks[key] = true
	return &memLock{fs: m, key: key}, nil
}

type memLock struct {
	fs  *MemFS
	key string
}

// Close releases the lock.
func (l *memLock) Close() error {
	l.fs.mu.Lock()
	defer l.fs.mu.Unlock()
	delete(l.fs.locks, l.key)
	return nil
}
