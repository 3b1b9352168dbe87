package keyindex

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/weirstream/weir/internal/env"
)

// Spool is a temporary file that is only appended to. Its tail is in memory, so a small one never reaches the disk. The file has no
// name, so a crash leaves nothing behind.
type Spool struct {
	space   Space
	file    env.File // nil until the first spill
	spilled int64
	tail    []byte
}

// Space says where temporary data goes.
type Space struct {
	FS env.FS // for files in $TMPDIR
	// Memory is the size of a spool's tail in bytes. An index also sorts a quarter as many entries in memory.
	Memory int
}

// NewSpool returns an empty spool.
func (s Space) NewSpool() *Spool { return &Spool{space: s} }

// Size returns the number of bytes that were appended.
func (s *Spool) Size() int64 { return s.spilled + int64(len(s.tail)) }

// Append adds data to the end.
func (s *Spool) Append(data []byte) error {
	if s.tail = append(s.tail, data...); len(s.tail) < s.space.Memory {
		return nil
	}
	if err := s.spill(); err != nil {
		return fmt.Errorf("write a temporary file: %w; set the worker's TMPDIR to a directory with room for 150 bytes for each record of the topic", err)
	}
	return nil
}

func (s *Spool) spill() error {
	if s.file == nil {
		name := filepath.Join(os.TempDir(), "weir-repair-"+rand.Text())
		file, err := s.space.FS.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		s.file = file
		if err := s.space.FS.Remove(name); err != nil {
			return err
		}
	}
	_, err := s.file.WriteAt(s.tail, s.spilled)
	s.spilled, s.tail = s.Size(), s.tail[:0]
	return err
}

// ReadAt implements io.ReaderAt.
func (s *Spool) ReadAt(to []byte, at int64) (n int, err error) {
	if at < s.spilled {
		if n, err = s.file.ReadAt(to[:min(int64(len(to)), s.spilled-at)], at); err != nil {
			return n, fmt.Errorf("read a temporary file: %w", err)
		}
	}
	if from := at + int64(n) - s.spilled; from >= 0 && from < int64(len(s.tail)) {
		n += copy(to[n:], s.tail[from:])
	}
	if n < len(to) {
		return n, io.EOF
	}
	return n, nil
}

// reader reads the bytes in [from, to).
func (s *Spool) reader(from, to int64) *bufio.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(s, from, to-from), int(min(to-from, 32<<10)))
}

// Close frees the disk space.
func (s *Spool) Close() {
	if s.file != nil {
		_ = s.file.Close() // nothing in it is needed
	}
	*s = Spool{space: s.space}
}
