package objectstore

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/internal/env"
)

// Dir is a store in a directory, which is created with the first object. Only its owner can read it.
type Dir struct {
	FS   env.FS
	Path string
}

// TempSuffix ends the name of a file that is being written. One that a crash has left behind is listed, so that it can be deleted.
const TempSuffix = ".tmp"

// String implements [Store].
func (d Dir) String() string { return d.Path }

func (d Dir) file(name string) string { return filepath.Join(d.Path, filepath.FromSlash(name)) }

// Put implements [Store].
func (d Dir) Put(_ context.Context, name string, parts ...[]byte) error {
	file := d.file(name)
	if err := d.makeDir(filepath.Dir(file)); err != nil {
		return err
	}
	err := d.write(file+TempSuffix, parts)
	if err == nil {
		err = d.FS.Rename(file+TempSuffix, file)
	}
	if err != nil {
		_ = d.FS.Remove(file + TempSuffix) // to free a full disk; the next start tries again
		return err
	}
	return d.FS.SyncDir(filepath.Dir(file))
}

// makeDir creates a directory durably. It syncs the parent even if the directory exists, which a process may have created just before a crash.
func (d Dir) makeDir(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := d.FS.Stat(parent); errors.Is(err, fs.ErrNotExist) || dir != filepath.Clean(d.Path) && len(dir) > len(filepath.Clean(d.Path)) {
		if err := d.makeDir(parent); err != nil {
			return err
		}
	}
	if err := d.FS.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := d.FS.SyncDir(parent); !errors.Is(err, fs.ErrPermission) { // the parent of a mount point may not be readable
		return err
	}
	return nil
}

func (d Dir) write(file string, parts [][]byte) (err error) {
	f, err := d.FS.OpenFile(file, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w := bufio.NewWriterSize(io.NewOffsetWriter(f, 0), 64<<10) // it keeps its first error, which Flush returns
	for _, part := range parts {
		_, _ = w.Write(part)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return f.Sync()
}

// Create implements [Store]. A lock makes the check and the write one step.
func (d Dir) Create(ctx context.Context, name string, data []byte) (err error) {
	if err := d.makeDir(filepath.Clean(d.Path)); err != nil {
		return err
	}
	lock, err := d.FS.Lock(d.file("lock"))
	if err != nil {
		return fmt.Errorf("lock %s: %w", d.Path, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if _, err := d.FS.Stat(d.file(name)); err == nil {
		return errors.Join(ErrExists, d.FS.SyncDir(filepath.Dir(d.file(name)))) // an earlier attempt may have failed just before that
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.Put(ctx, name, data)
}

// Get implements [Store].
func (d Dir) Get(_ context.Context, name string) ([]byte, error) {
	data, err := env.ReadFile(d.FS, d.file(name))
	return data, notFound(err)
}

// ReadAt implements [Store].
func (d Dir) ReadAt(_ context.Context, name string, buf []byte, position int64) (int, error) {
	f, err := d.FS.OpenFile(d.file(name), os.O_RDONLY, 0)
	if err != nil {
		return 0, notFound(err)
	}
	n, err := f.ReadAt(buf, position)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, errors.Join(err, f.Close())
}

func notFound(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return ErrNotFound
	}
	return err
}

// List implements [Store].
func (d Dir) List(ctx context.Context, dir string) (names []string, _ error) {
	entries, err := d.FS.ReadDir(d.file(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for i := 0; err == nil && i < len(entries); i++ {
		found := []string{path.Join(dir, entries[i].Name())}
		if entries[i].IsDir() {
			found, err = d.List(ctx, found[0])
		}
		names = append(names, found...)
	}
	slices.Sort(names)
	return names, err
}

// Walk implements [Store].
func (d Dir) Walk(ctx context.Context, dir string, visit func(name string)) error {
	names, err := d.List(ctx, dir)
	for _, name := range names {
		visit(name)
	}
	return err
}

// Dirs implements [Store].
func (d Dir) Dirs(_ context.Context, dir string) (names []string, _ error) {
	entries, err := d.FS.ReadDir(d.file(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Check implements [Store].
func (d Dir) Check(ctx context.Context, dir string, names []string) (unreadable string, _ error) {
	found, err := d.List(ctx, dir)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		if _, ok := slices.BinarySearch(found, name); !ok {
			return name, ErrNotFound
		}
	}
	return "", nil
}

// Delete implements [Store].
func (d Dir) Delete(_ context.Context, names ...string) (first error) {
	for _, name := range names {
		if err := d.FS.Remove(d.file(name)); first == nil && !errors.Is(err, fs.ErrNotExist) {
			first = err
		}
	}
	return first
}
