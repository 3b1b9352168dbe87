package broker

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/dirstatus"
	"github.com/weirstream/weir/internal/env"
)

// weir cluster status considers a broker down after five seconds, so a report must time out before that.
const (
	scanTimeout    = 3 * time.Second
	currentTimeout = time.Second
)

// dirStatus reports the stray and unassigned files in the data directory, and why the node refuses writes, if it does.
func (cs *components) dirStatus(ctx context.Context) dirstatus.Report {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	s := dirScan{fs: cs.node.env.FS}
	if err := cs.health(); err != nil {
		s.report.Refusal = err.Error()
	}
	unassigned, err := cs.unassigned(ctx)
	s.fail(err)
	s.scan(ctx, cs.node.settings.dir, unassigned)
	return s.report
}

// unassigned returns the names of the partition directories that the metadata does not assign to this node. A directory
// is created before its image is published, and a node may lag, so this requires up-to-date metadata.
func (cs *components) unassigned(ctx context.Context) (map[string]bool, error) {
	found, err := cs.dir.Logs()
	if err != nil {
		return nil, err
	}
	assigned := func(f commitlog.LogInfo) bool {
		image := cs.controller.Image()
		t, _ := image.Topic(f.Topic)
		q, known := image.Partition(f.Topic, f.Partition)
		return f.Topic == metadata.ClusterMetadata ||
			known && (!f.HasID || t.ID == f.TopicID) && slices.Contains(q.Replicas, cs.node.settings.nodeID)
	}
	if found = slices.DeleteFunc(found, assigned); len(found) == 0 {
		return map[string]bool{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, currentTimeout)
	defer cancel()
	if err := cs.controller.AwaitCurrent(ctx); err != nil {
		return nil, errors.New("unassigned partition directories are not listed, because the metadata may be stale")
	}
	names := map[string]bool{}
	for _, f := range slices.DeleteFunc(found, assigned) {
		names[layout.TopicPartition{Topic: f.Topic, Partition: f.Partition}.String()] = true
	}
	return names, nil
}

// dirScan walks a data directory that is in use, so files may disappear during the walk.
type dirScan struct {
	fs     env.FS
	report dirstatus.Report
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
		case strings.HasSuffix(e.Name(), layout.StraySuffix):
			s.add(ctx, path, dirstatus.Stray)
		case unassigned[e.Name()]:
			s.add(ctx, path, dirstatus.Unassigned)
		case partition && e.IsDir():
			s.scan(ctx, path, nil)
		}
	}
}

func (s *dirScan) add(ctx context.Context, path string, kind dirstatus.Kind) {
	info, err := s.fs.Stat(path)
	if s.fail(err); err == nil {
		s.report.Add(dirstatus.Entry{Path: path, Bytes: s.size(ctx, path, info), Kind: kind})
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
