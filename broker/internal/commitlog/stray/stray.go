// Package stray names and finds the files that hold records which were cut off a log and may be the only copy. The broker never
// reads or deletes them.
package stray

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// name returns a path that is not taken for records of a segment that are saved at a time, in milliseconds.
func name(fsys env.FS, s *segment.Segment, now int64) (string, error) {
	for ; ; now++ {
		path := s.Prefix + segment.LogSuffix + layout.AsideSuffix(now)
		if _, err := fsys.Stat(path); err != nil {
			return path, ignoreMissing(err)
		}
	}
}

// Saver saves what a truncation removes. A nil Saver saves nothing.
type Saver struct {
	FS  env.FS
	Now int64 // milliseconds
	// Saved makes a new file durable, with its directory entry.
	Saved func(file string) error
}

// Tail copies a segment's bytes from a position on. After an error no file is left.
func (v *Saver) Tail(s *segment.Segment, from int64) error {
	if v == nil || from >= s.Size() {
		return nil
	}
	path, err := name(v.FS, s, v.Now)
	if err != nil {
		return err
	}
	h, err := s.Log.Acquire(false)
	if err != nil {
		return err
	}
	defer s.Log.Release()
	if err := s.CopyTail(h, from, s.Size(), path); err != nil {
		return fmt.Errorf("save records before a truncation: %w", err)
	}
	return v.Saved(path)
}

// Whole renames the .log file of a segment that is about to be dropped, which needs no space and reads nothing.
func (v *Saver) Whole(s *segment.Segment) error {
	if v == nil || s.Size() == 0 {
		return nil
	}
	path, err := name(v.FS, s, v.Now)
	if err != nil {
		return err
	}
	if err := v.FS.Rename(s.Log.Name(), path); err != nil {
		return ignoreMissing(err) // a file that has vanished cannot be saved
	}
	return v.Saved(path)
}

// Found reports whether the directory of a partition has stray files.
func Found(fsys env.FS, dir string) (bool, error) {
	entries, err := fsys.ReadDir(dir)
	return slices.ContainsFunc(entries, is), ignoreMissing(err)
}

// Others returns the paths of all that such a directory can do without. The file with the topic id stays.
func Others(fsys env.FS, dir string) (paths []string, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if !is(e) && e.Name() != layout.TopicFile {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

func is(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), layout.StraySuffix) }

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
