package datadir

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// The reserve is 1/reserveDivisor of the disk, and at most maxReserve bytes.
const (
	reserveDivisor = 64
	maxReserve     = 16 << 20
)

// Disk is a file system that keeps a log directory working while its disk is full. It is safe for concurrent use.
//
// The directory contains a file of preallocated blocks, the reserve. The first write that fails with ENOSPC removes that file
// and is retried. From then on the disk counts as full, and producers are rejected. The freed blocks are left for the broker's
// internal records, which free space and finish work in progress: topic deletions, transaction markers and offset commits.
// When there is enough space again, the reserve is recreated and producers resume. Compaction output is optional work, so it
// cannot use the reserve.
//
// Rejecting producers at a free-space threshold would not be enough, because another program can fill the disk.
type Disk struct {
	env.FS
	name   string // path of the reserve file
	logger *slog.Logger
	volume env.Volume // set by Init
	size   int64      // size of the reserve; set by Init

	full     atomic.Bool
	used     atomic.Int64 // bytes that internal records have used while the disk was full
	releases atomic.Int64 // how often the reserve was removed
	mu       sync.Mutex   // held while the reserve is created or removed
}

// NewDisk wraps the file system of a log directory. It does no I/O.
func NewDisk(fsys env.FS, dir string, logger *slog.Logger) *Disk {
	return &Disk{FS: fsys, name: filepath.Join(dir, layout.ReserveFile), logger: logger, size: maxReserve}
}

// Init creates the reserve if it is missing. If there is no space for it, the disk counts as full.
func (d *Disk) Init(v env.Volume) {
	d.volume = v
	if total, _, err := v.Space(); err == nil {
		d.size = min(maxReserve, total/reserveDivisor)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, err := d.Stat(d.name); errors.Is(err, fs.ErrNotExist) && env.IsNoSpace(d.reserve()) {
		d.markFull()
	}
}

// reserve creates the reserve file. The caller holds mu.
func (d *Disk) reserve() error {
	f, err := d.FS.OpenFile(d.name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	if p, ok := f.(env.Preallocator); ok {
		err = p.Preallocate(d.size)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		err = errors.Join(err, d.Remove(d.name))
	}
	return err
}

// markFull records that the disk is full.
func (d *Disk) markFull() {
	if !d.full.Swap(true) {
		d.logger.Error("the disk is full: rejecting producers until space is freed; "+
			"delete topics or records, shorten retention, or enlarge the disk",
			slog.String("dir", filepath.Dir(d.name)))
	}
}

// Full reports whether producers must be rejected.
func (d *Disk) Full() bool { return d.full.Load() }

// Exhausted reports whether internal records have used their part of the reserve. The last quarter is left for the metadata
// and the checkpoints, without which nothing can be deleted.
func (d *Disk) Exhausted() bool { return d.full.Load() && d.used.Load() > d.size/4*3 }

// RecordAppend counts bytes that were appended to a log.
func (d *Disk) RecordAppend(bytes int) {
	if d.full.Load() {
		d.used.Add(int64(bytes))
	}
}

// Recover leaves the disk-full state once twice the size of the reserve is available, and reports whether it did.
func (d *Disk) Recover() bool {
	if !d.full.Load() {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	need := d.size
	_, err := d.Stat(d.name)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing {
		need *= 2
	}
	if _, free, err := d.volume.Space(); err == nil && free < need {
		return false
	}
	if missing && d.reserve() != nil {
		return false
	}
	d.used.Store(0)
	d.full.Store(false)
	d.logger.Info("disk space is available again, accepting producers", slog.String("dir", filepath.Dir(d.name)))
	return true
}

// release removes the reserve after a write failed with ENOSPC, and reports whether a retry may succeed. It cannot if the
// reserve was already gone when the write started. releases is the value of d.releases at that time.
func (d *Disk) release(releases int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.markFull()
	if d.releases.Load() != releases {
		return true
	}
	if d.Remove(d.name) != nil {
		return false
	}
	d.releases.Add(1)
	return true
}

// withReserve calls do. If the disk is full, it releases the reserve and retries once.
func (d *Disk) withReserve(do func() error) error {
	releases := d.releases.Load()
	err := do()
	if env.IsNoSpace(err) && d.release(releases) {
		return do()
	}
	return err
}

// OpenFile opens a file that may use the reserve.
func (d *Disk) OpenFile(name string, flag int, perm fs.FileMode) (f env.File, err error) {
	if filepath.Ext(name) == layout.CleanedSuffix || flag&(os.O_RDWR|os.O_WRONLY) == 0 {
		return d.FS.OpenFile(name, flag, perm)
	}
	err = d.withReserve(func() (err error) { f, err = d.FS.OpenFile(name, flag, perm); return err })
	if err != nil {
		return nil, err
	}
	if o, has := f.(env.OSFile); has {
		return osDiskFile{diskFile{f, d}, o.OSFile()}, nil
	}
	return diskFile{f, d}, nil
}

// MkdirAll creates a directory, using the reserve if necessary.
func (d *Disk) MkdirAll(path string, perm fs.FileMode) error {
	return d.withReserve(func() error { return d.FS.MkdirAll(path, perm) })
}

// Rename renames a file, using the reserve if necessary, because a directory may have to grow.
func (d *Disk) Rename(from, to string) error {
	return d.withReserve(func() error { return d.FS.Rename(from, to) })
}

// diskFile is an open file that may use the reserve.
type diskFile struct {
	env.File
	disk *Disk
}

// osDiskFile is a diskFile that has a descriptor.
type osDiskFile struct {
	diskFile
	file *os.File
}

// OSFile returns the descriptor, for sendfile.
func (f osDiskFile) OSFile() *os.File { return f.file }

// WriteAt writes, using the reserve if necessary.
func (f diskFile) WriteAt(p []byte, off int64) (int, error) {
	releases := f.disk.releases.Load()
	n, err := f.File.WriteAt(p, off)
	if err != nil && env.IsNoSpace(err) && f.disk.release(releases) {
		return f.File.WriteAt(p, off)
	}
	return n, err
}

// Preallocate allocates space for the file. It never uses the reserve.
func (f diskFile) Preallocate(size int64) error {
	if p, ok := f.File.(env.Preallocator); ok {
		return p.Preallocate(size)
	}
	return errors.ErrUnsupported
}

// DropCache evicts the file from the page cache.
func (f diskFile) DropCache() error {
	if c, ok := f.File.(env.CacheDropper); ok {
		return c.DropCache()
	}
	return errors.ErrUnsupported
}
