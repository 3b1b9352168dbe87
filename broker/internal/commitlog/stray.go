package commitlog

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// A -stray file holds records that were truncated from a log, and may be their only copy. The broker never reads or deletes it.

// strayName returns an unused path for a segment's stray file. now is in milliseconds.
func strayName(fsys env.FS, s *segment.Segment, now int64) (string, error) {
	for ; ; now++ {
		path := s.Prefix + segment.LogSuffix + layout.StraySuffixAt(now)
		if _, err := fsys.Stat(path); err != nil {
			return path, ignoreMissing(err)
		}
	}
}

// straySaver saves what a truncation removes. A nil straySaver saves nothing.
type straySaver struct {
	FS       env.FS
	Now      int64                       // milliseconds
	Suffixes map[*segment.Segment]string // if set, whole segments get these instead of -stray
	// Sync makes a new file durable, with its directory entry.
	Sync func(file string) error
}

// SaveTail copies a segment's bytes from a position on. After an error no file is left.
func (sv *straySaver) SaveTail(s *segment.Segment, from int64) error {
	if sv == nil || from >= s.Size() {
		return nil
	}
	path, err := strayName(sv.FS, s, sv.Now)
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
	return sv.Sync(path)
}

// SaveSegment renames the .log file of a segment that is about to be dropped, which needs no space and reads nothing.
func (sv *straySaver) SaveSegment(s *segment.Segment) error {
	if sv == nil || s.Size() == 0 {
		return nil
	}
	path, err := strayName(sv.FS, s, sv.Now)
	if err != nil {
		return err
	}
	if suffix, ok := sv.Suffixes[s]; ok {
		path = s.Prefix + segment.LogSuffix + suffix
	}
	if err := sv.FS.Rename(s.Log.Name(), path); err != nil {
		return ignoreMissing(err) // a file that has vanished cannot be saved
	}
	return sv.Sync(path)
}

// hasStrayFiles reports whether a partition directory has stray files.
func hasStrayFiles(fsys env.FS, dir string) (bool, error) {
	entries, err := fsys.ReadDir(dir)
	return slices.ContainsFunc(entries, isStray), ignoreMissing(err)
}

// allButStrayFiles returns the paths of everything in a partition directory except the stray files and partition.metadata.
func allButStrayFiles(fsys env.FS, dir string) (paths []string, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if !isStray(e) && e.Name() != layout.TopicFile {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

func isStray(e fs.DirEntry) bool { return layout.IsStray(e.Name()) }
