package broker

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/env"
)

// scanDir reports the stray files below dir, and the directories named in unassigned. listErr is why that list is missing, or nil.
func scanDir(ctx context.Context, files env.FS, dir string, unassigned map[string]bool, listErr error) extension.DirReport {
	s := dirScan{fs: files}
	s.fail(listErr)
	s.scan(ctx, dir, unassigned)
	return s.report
}

// dirScan walks a data directory that is in use, so files may disappear during the walk.
type dirScan struct {
	fs     env.FS
	report extension.DirReport
}

// fail records the first error. The scan continues, so that one unreadable directory does not hide the others.
func (s *dirScan) fail(err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) && s.report.ScanError == "" {
		s.report.ScanError = err.Error()
	}
}

func (s *dirScan) list(ctx context.Context, dir string) []fs.DirEntry {
	if ctx.Err() != nil {
		s.fail(errors.New("the scan timed out"))
		return nil
	}
	entries, err := s.fs.ReadDir(dir)
	s.fail(err)
	return entries
}

// scan reports the stray files in dir and in its partition directories, and the directories named in unassigned.
func (s *dirScan) scan(ctx context.Context, dir string, unassigned map[string]bool) {
	for _, e := range s.list(ctx, dir) {
		path := filepath.Join(dir, e.Name())
		_, partition := layout.ParseTopicPartition(e.Name())
		_, suffix, isSegment := segment.ParseName(e.Name())
		switch {
		case isSegment && !e.IsDir() && !strings.HasPrefix(suffix, segment.LogSuffix): // an index holds no records
		case layout.IsStray(e.Name()):
			s.add(ctx, path, extension.Stray)
		case unassigned[e.Name()]:
			s.add(ctx, path, extension.Unassigned)
		case partition && e.IsDir():
			s.scan(ctx, path, nil)
		}
	}
}

func (s *dirScan) add(ctx context.Context, path string, kind extension.DirEntryKind) {
	info, err := s.fs.Stat(path)
	if s.fail(err); err == nil {
		s.report.Add(extension.DirEntry{Path: path, Bytes: s.size(ctx, path, info), Kind: kind})
	}
}

// size returns the bytes of a file, or of all files below a directory.
func (s *dirScan) size(ctx context.Context, path string, info fs.FileInfo) (bytes int64) {
	if !info.IsDir() {
		return info.Size()
	}
	for _, e := range s.list(ctx, path) {
		child, err := e.Info()
		if s.fail(err); err == nil {
			bytes += s.size(ctx, filepath.Join(path, e.Name()), child)
		}
	}
	return bytes
}
