package datadir

import (
	"errors"
	"io/fs"
	"maps"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// Checkpoint stores one offset per partition, in Kafka's checkpoint file format. It is used for recovery points, log start
// offsets, high watermarks and cleaner offsets. It is not safe for concurrent use.
type Checkpoint struct {
	Path        string
	Offsets     map[layout.TopicPartition]int64 // as last read or written
	WriteFailed bool                            // the file may hold either the old or the new offsets
}

// ReadCheckpoint loads a checkpoint. A missing file counts as empty. For a malformed file, ReadCheckpoint returns an empty Checkpoint and an error
// that wraps layout.ErrCorrupt.
func ReadCheckpoint(fsys env.FS, path string) (*Checkpoint, error) {
	f := &Checkpoint{Path: path, Offsets: map[layout.TopicPartition]int64{}}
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

// LowerOffset caps the offset of a partition, if it has one.
func LowerOffset(offsets map[layout.TopicPartition]int64, t layout.TopicPartition, to int64) {
	if at, ok := offsets[t]; ok {
		offsets[t] = min(at, to)
	}
}

// Write stores the offsets durably, unless the file already holds them. The Checkpoint takes ownership of the map.
func (f *Checkpoint) Write(fsys env.FS, offsets map[layout.TopicPartition]int64) error {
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
