// Package checkpoint stores one offset per partition of a log directory, in Kafka's checkpoint file format. It is used for
// recovery points, log start offsets, high watermarks and cleaner offsets.
package checkpoint

import (
	"errors"
	"io/fs"
	"maps"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// File is a checkpoint file and its contents. It is not safe for concurrent use.
type File struct {
	Path        string
	Offsets     map[layout.TopicPartition]int64 // as last read or written
	WriteFailed bool                            // the file may hold either the old or the new offsets
}

// Read loads a checkpoint. A missing file counts as empty. For a malformed file, Read returns an empty File and an error
// that wraps layout.ErrCorrupt.
func Read(fsys env.FS, path string) (*File, error) {
	f := &File{Path: path, Offsets: map[layout.TopicPartition]int64{}}
	data, err := env.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	offsets, err := layout.ParseOffsets(data)
	if err == nil {
		f.Offsets = offsets
	}
	return f, err
}

// Lower caps the offset of a partition, if it has one.
func Lower(offsets map[layout.TopicPartition]int64, t layout.TopicPartition, to int64) {
	if at, ok := offsets[t]; ok {
		offsets[t] = min(at, to)
	}
}

// Write stores the offsets durably, unless the file already holds them. The File takes ownership of the map.
func (f *File) Write(fsys env.FS, offsets map[layout.TopicPartition]int64) error {
	if !f.WriteFailed && maps.Equal(f.Offsets, offsets) {
		return nil
	}
	f.WriteFailed = true
	if err := env.WriteFileAtomic(fsys, f.Path, layout.EncodeOffsets(offsets)); err != nil {
		return err
	}
	f.Offsets, f.WriteFailed = offsets, false
	return nil
}
