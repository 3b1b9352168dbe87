package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// After a failed fsync, the page cache may hold data that is not on disk. Later processes can read that data, and their
// fsyncs succeed. A marker file therefore makes the next startup drop the cache and read from disk. The marker itself is
// not synced: a reboot that loses it also clears the cache.

// MarkSyncFailed writes the marker, on a best-effort basis.
func (c *Claim) MarkSyncFailed() {
	_ = env.WriteFile(c.env.FS, filepath.Join(c.path, layout.FailedSyncFile), nil) // the disk is already failing
}

// handleFailedSync drops the page cache of the whole directory if the previous process left the marker.
func (c *Claim) handleFailedSync(logger *slog.Logger) error {
	marker := filepath.Join(c.path, layout.FailedSyncFile)
	if _, err := c.env.FS.Stat(marker); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	logger.Warn("an fsync failed in the previous run, rereading all files from disk", slog.String("dir", c.path))
	if err := dropCaches(c.env.FS, c.path); err != nil {
		return fmt.Errorf("drop page cache of log directory: %w", err)
	}
	return c.env.FS.Remove(marker)
}

// dropCaches drops the page cache of all files under dir. Files without read permission are not ours and are skipped.
func dropCaches(fsys env.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		switch {
		case e.IsDir():
			err = dropCaches(fsys, name)
		case e.Type().IsRegular():
			err = dropCache(fsys, name)
		}
		if err != nil && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	return nil
}

func dropCache(fsys env.FS, name string) error {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	if cached, ok := f.(env.CacheDropper); ok {
		err = cached.DropCache()
	}
	return errors.Join(err, f.Close())
}
