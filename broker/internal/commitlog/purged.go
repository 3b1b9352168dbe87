package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/weirstream/weir/internal/env"
)

const purgedPrefix = ".weir_purged_"

// purgedOffset is the offset after the last tombstone or transaction marker that compaction has removed from a log, either
// here or on the replica that it was fetched from. Offset is safe for concurrent use; the other methods are not.
//
// The offset is the name of an empty file in the log's directory. Changes to a directory survive a crash in their order, so the
// offset is durable no later than the compacted segment that follows it. Earlier versions ignore the file.
type purgedOffset struct{ offset atomic.Int64 }

// Offset is 0 for a log that has lost no tombstone or marker.
func (m *purgedOffset) Offset() int64 { return m.offset.Load() }

// Load reads the offset from the entries of the log's directory. A restored backup may have added an older file; the highest counts.
func (m *purgedOffset) Load(entries []fs.DirEntry) {
	for _, e := range entries {
		digits, ok := strings.CutPrefix(e.Name(), purgedPrefix)
		if offset, err := strconv.ParseInt(digits, 10, 64); ok && err == nil && offset > m.Offset() {
			m.offset.Store(offset)
		}
	}
}

// Set changes the offset. It syncs nothing.
func (m *purgedOffset) Set(fsys env.FS, dir string, offset int64) error {
	name := func(offset int64) string { return filepath.Join(dir, fmt.Sprintf("%s%020d", purgedPrefix, offset)) }
	err := fsys.Rename(name(m.Offset()), name(offset))
	if errors.Is(err, fs.ErrNotExist) {
		err = env.WriteFile(fsys, name(offset), nil)
	}
	if err != nil {
		return fmt.Errorf("store the purged offset: %w", err)
	}
	m.offset.Store(offset)
	return nil
}

// Raise calls Set if offset is higher than the current one.
func (m *purgedOffset) Raise(fsys env.FS, dir string, offset int64) error {
	if offset <= m.Offset() {
		return nil
	}
	return m.Set(fsys, dir, offset)
}
