package segment

import (
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/internal/env"
)

// Pool limits the number of open files and the memory for write buffers and read-ahead. A file is opened when it is acquired
// and stays open while it is referenced. Unreferenced files are closed in least recently used order.
type Pool struct {
	fs           env.FS
	max          int
	mu           sync.Mutex
	open         int
	scans        sync.Pool // of *Scanner
	buffers      sync.Pool // of *[maxBufferBytes]byte
	buffersInUse atomic.Int32
	idle         File // head of a ring: oldest next, newest prev

	windows windows
}

// NewPool returns a pool that keeps at most limit files open, except for those in use, and uses at most ahead bytes for
// read-ahead.
func NewPool(fsys env.FS, limit int, ahead int64) *Pool {
	p := &Pool{fs: fsys, max: limit, windows: windows{limit: int(ahead / windowSize)}}
	p.idle.prev, p.idle.next = &p.idle, &p.idle
	return p
}

// File is one file by name. It is safe for concurrent use; its fields are guarded by the pool.
type File struct {
	pool       *Pool
	name       string
	handle     env.File
	refs       int
	prev, next *File // in the ring while open and idle
	retired    bool
}

// File returns a file by name. It is not opened until Acquire.
func (p *Pool) File(name string) *File { return &File{pool: p, name: name} }

func (f *File) unlink() {
	if f.next != nil {
		f.prev.next, f.next.prev = f.next, f.prev
		f.prev, f.next = nil, nil
	}
}

// Acquire opens the file if necessary, and creates a missing file if create is set. The handle stays open until the matching
// Release. A retired, unreferenced file counts as missing, because another file may have its name by now.
func (f *File) Acquire(create bool) (env.File, error) {
	p := f.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if f.handle == nil && f.retired {
		return nil, &fs.PathError{Op: "open", Path: f.name, Err: fs.ErrNotExist}
	}
	if f.handle == nil {
		flag := os.O_RDWR
		if create {
			flag |= os.O_CREATE
		}
		p.evict(p.max - 1)
		h, err := p.fs.OpenFile(f.name, flag, 0o640)
		if err != nil {
			return nil, fmt.Errorf("open: %w", err)
		}
		f.handle = h
		p.open++
	}
	f.unlink()
	f.refs++
	return f.handle, nil
}

// Release drops a reference taken by Acquire.
func (f *File) Release() {
	p := f.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	f.refs--
	if f.refs > 0 {
		return
	}
	if f.retired {
		f.close()
		return
	}
	f.prev, f.next = p.idle.prev, &p.idle
	f.prev.next, f.next.prev = f, f
	p.evict(p.max)
}

// evict closes idle files until at most n are open. The caller holds the mutex.
func (p *Pool) evict(n int) {
	for p.open > n && p.idle.next != &p.idle {
		p.idle.next.close()
	}
}

// close closes an idle File. Its data was synced or does not need to be, so errors are ignored.
func (f *File) close() {
	f.unlink()
	if f.handle != nil {
		_ = f.handle.Close()
		f.handle = nil
		f.pool.open--
	}
}

// Retire closes the file as soon as it is unreferenced, and prevents it from being reopened.
func (f *File) Retire() {
	f.pool.mu.Lock()
	defer f.pool.mu.Unlock()
	f.retired = true
	if f.refs == 0 {
		f.close()
	}
}

// Rename renames the file on disk. Open handles stay valid. A file that does not exist yet will be created under the new name.
func (f *File) Rename(to string) error {
	f.pool.mu.Lock()
	defer f.pool.mu.Unlock()
	if err := ignoreMissing(f.pool.fs.Rename(f.name, to)); err != nil {
		return fmt.Errorf("rename: %w", err)
	}
	f.name = to
	return nil
}

// Name returns the current path of the file.
func (f *File) Name() string {
	f.pool.mu.Lock()
	defer f.pool.mu.Unlock()
	return f.name
}

// Open is the number of files that are open.
func (p *Pool) Open() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open
}
