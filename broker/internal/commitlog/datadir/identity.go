package datadir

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

// Identify returns the owner of a directory, or false if it has none yet.
func Identify(fsys env.FS, dir string) (Owner, bool, error) {
	m, err := readMeta(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return Owner{}, false, nil
	}
	return Owner{Cluster: m.Cluster, Node: m.Node}, err == nil, err
}

// CheckKafka returns a *layout.FileError if Apache Kafka created the directory and it contains more than meta.properties.
// Call it only for a directory without Weir metadata. One with such metadata was taken over earlier.
func CheckKafka(fsys env.FS, dir string) error {
	meta, err := env.ReadFile(fsys, filepath.Join(dir, layout.MetaFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && layout.WrittenByWeir(meta) {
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
		_, isLog := layout.ParseTopicPartition(e.Name())
		if isLog && e.IsDir() || strings.HasSuffix(e.Name(), "checkpoint") {
			return &layout.FileError{
				Path: dir, Reason: "is a data directory of Apache Kafka, which has " + e.Name(), Err: layout.ErrForeign,
				Fix: "set log.dirs to another directory",
			}
		}
	}
	return nil
}

// readMeta returns fs.ErrNotExist if the directory has no meta.properties, and a *layout.FileError if the file is corrupt.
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
			Fix: "restore the file, or set log.dirs to another directory",
		}
	}
	return m, err
}

// TopicID reads the partition.metadata file in a partition directory. known is false if the file is missing, or if a power
// failure hit before its first sync. That file is synced before anything else in the directory counts as synced, so the
// directory holds no durable data in that case.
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

// reason returns the message of err without the ErrCorrupt prefix.
func reason(err error) string {
	return strings.TrimPrefix(err.Error(), fmt.Sprint(layout.ErrCorrupt, ": "))
}

// IsBlank reports whether a directory has only empty files, apart from a log's small metadata files. A directory that is
// merely named like a partition may belong to another program, so any other content counts.
func IsBlank(fsys env.FS, dir string) bool {
	entries, err := fsys.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		info, err := e.Info()
		return err != nil || !e.Type().IsRegular() || info.Size() > 0 && e.Name() != layout.TopicFile && e.Name() != layout.EpochFile
	})
}
