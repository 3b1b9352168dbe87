package app

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/weirstream/weir/statestore"
)

// open opens the database in a subdirectory of the state directory.
func (d *stateDir) open(name string) (statestore.DB, error) {
	dir := filepath.Join(d.dir, name)
	db, err := d.engine.Open(dir)
	if err != nil {
		return nil, d.explain(err)
	}
	if err := d.recordEngine(dir); err != nil {
		return nil, d.explain(errors.Join(err, db.Close()))
	}
	return explainedDB{db, d.dir}, nil
}

func (d *stateDir) explain(err error) error { return explain(d.dir, err) }

// diskError is a state directory error with advice on how to fix it.
type diskError struct {
	advice string
	cause  error
}

// Error implements error.
func (e *diskError) Error() string { return e.advice + ": " + e.cause.Error() }

// Unwrap returns the error of the file system.
func (e *diskError) Unwrap() error { return e.cause }

// explain wraps well-known file system errors in a diskError.
func explain(dir string, err error) error {
	if err == nil {
		return nil
	}
	var advice string
	switch explained := (*diskError)(nil); {
	case errors.As(err, &explained):
		return err
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT), errors.Is(err, syscall.EFBIG):
		advice = "the disk of state directory %s is full; free space there or set Config.StateDir to a larger disk, and start again"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		advice = "state directory %s is not writable; allow this user to write there or set another Config.StateDir, and start again"
	case errors.Is(err, fs.ErrNotExist):
		advice = "files of state directory %s were removed; keep cleaners of temporary files away from Config.StateDir, " +
			"delete what is left of it, and start again to restore the state"
	case errors.Is(err, syscall.EIO):
		advice = "the disk of state directory %s is failing; repair it or set another Config.StateDir, and start again"
	default:
		return err
	}
	return &diskError{advice: fmt.Sprintf(advice, dir), cause: err}
}

// explainedDB applies explain to write errors.
type explainedDB struct {
	statestore.DB
	dir string
}

// Apply implements statestore.DB.
func (d explainedDB) Apply(b *statestore.Batch, positions map[string]int64) error {
	return explain(d.dir, d.DB.Apply(b, positions))
}

// Load implements statestore.DB.
func (d explainedDB) Load(b *statestore.Batch, positions map[string]int64) error {
	return explain(d.dir, d.DB.Load(b, positions))
}

// Close implements statestore.DB.
func (d explainedDB) Close() error { return explain(d.dir, d.DB.Close()) }
