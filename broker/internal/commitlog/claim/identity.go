package claim

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// Identify returns whose directory it is, and false where that is not known yet.
func Identify(fsys env.FS, dir string) (Owner, bool, error) {
	m, err := readMeta(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return Owner{}, false, nil
	}
	return Owner{Cluster: m.Cluster, Node: m.Node}, err == nil, err
}

// CheckKafka refuses a directory that Kafka has made and that has more than a meta.properties, with a
// *layout.FileError. It is for a directory without metadata of ours: with that, it was taken over before.
func CheckKafka(fsys env.FS, dir string) error {
	meta, err := env.ReadFile(fsys, filepath.Join(dir, layout.MetaFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && layout.IsOurs(meta) {
		return nil
	}
	if err != nil {
		return err
	}
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		_, isLog := layout.ParseTP(e.Name())
		if isLog && e.IsDir() || strings.HasSuffix(e.Name(), "checkpoint") {
			return &layout.FileError{
				Path: dir, Reason: "is a data directory of Apache Kafka, which has " + e.Name(), Err: layout.ErrForeign,
				Fix: "name another directory in log.dirs",
			}
		}
	}
	return nil
}

// readMeta returns fs.ErrNotExist when the directory has no meta.properties, a *layout.FileError when it
// makes no sense.
func readMeta(fsys env.FS, dir string) (layout.Meta, error) {
	path := filepath.Join(dir, layout.MetaFile)
	data, err := env.ReadFile(fsys, path)
	if err != nil {
		return layout.Meta{}, err
	}
	m, err := layout.ParseMeta(data)
	if err != nil {
		err = &layout.FileError{
			Path: path, Reason: reason(err), Err: layout.ErrCorrupt,
			Fix: "restore the file, or name another directory in log.dirs",
		}
	}
	return m, err
}

// TopicID reads the partition.metadata of a partition's directory. known is false when the file is missing, or is what a
// power cut leaves of a file that was never synced. As it is synced before anything else in its
// directory counts as synced, nothing durable can be in there then.
func TopicID(fsys env.FS, dir string) (id [16]byte, known bool, err error) {
	path := filepath.Join(dir, layout.TopicFile)
	data, err := env.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return id, false, nil
	}
	if err != nil {
		return id, false, err
	}
	id, known, err = layout.ParseTopicID(data)
	if err != nil {
		err = &layout.FileError{
			Path: path, Reason: "is not a partition.metadata of version 0", Err: layout.ErrCorrupt,
			Fix: "restore the file, or move its directory away",
		}
	}
	return id, known, err
}

// reason is what an error says beside that it wraps ErrCorrupt.
func reason(err error) string {
	return strings.TrimPrefix(err.Error(), fmt.Sprint(layout.ErrCorrupt, ": "))
}

// HoldsNothing reports whether a directory has only empty files, apart from the small ones that describe a log. A directory
// that merely has the name of a partition may be somebody else's, so any other content counts.
func HoldsNothing(fsys env.FS, dir string) bool {
	entries, err := fsys.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		info, err := e.Info()
		return err != nil || !e.Type().IsRegular() || info.Size() > 0 && e.Name() != layout.TopicFile && e.Name() != layout.EpochFile
	})
}
