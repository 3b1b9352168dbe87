package files

import (
	"bytes"
	"cmp"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/weirstream/weir/logfile/internal/lines"
)

// sample is the number of bytes by which texts are compared at one place.
const sample = 1024

// file is an open file, plain or gzipped. Being open, it stays readable when it is renamed or deleted, and its inode is not reused.
type file struct {
	candidate
	format lines.Format
	raw    *os.File
	info   fs.FileInfo
	gz     *gzipText // nil if it is plain
	head   []byte    // the first sample of its text

	log    *log      // the log that is read from it, if any
	copyOf *log      // the vanished log of which it has only lines that are counted, if any
	since  time.Time // when it was first seen with text, and without a log
	listed time.Time // when it was last found by its name

	inherited bool // it counts although it was rotated before the first run
	copied    bool // it is left out as a copy
	compared  bool // with the logs whose lines it may repeat
}

func openFile(c candidate, format lines.Format) (*file, error) {
	raw, err := os.Open(c.path)
	if err != nil {
		return nil, err
	}
	f := &file{candidate: c, format: format, raw: raw}
	if err := f.refresh(); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return f, nil
}

func (f *file) close() { _ = f.raw.Close() } // it was only read

// refresh notes the size and the head that the file has now.
func (f *file) refresh() error {
	info, err := f.raw.Stat()
	if err != nil {
		return err
	}
	changed := f.info == nil || info.Size() != f.info.Size() || !info.ModTime().Equal(f.info.ModTime())
	if changed {
		f.copyOf, f.copied = nil, false
	} else if f.gz != nil {
		f.info = info
		return nil
	}
	before := f.head
	defer func() { f.compared = f.compared && bytes.HasPrefix(f.head, before) }()
	head := make([]byte, min(sample, info.Size()))
	n, err := f.raw.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	f.info, f.head = info, head[:n]
	if !bytes.HasPrefix(f.head, []byte(gzipMagic)) {
		f.gz = nil
		return nil
	}
	if f.gz == nil || !f.gz.intact() {
		f.gz = &gzipText{raw: f.raw}
	}
	f.head = f.gz.head(sample, info.Size())
	return nil
}

// length returns that of the text at the last refresh.
func (f *file) length() int64 {
	if f.gz != nil {
		return f.gz.scan(f.info.Size())
	}
	return f.info.Size()
}

// ReadAt implements io.ReaderAt for the text.
func (f *file) ReadAt(p []byte, offset int64) (int, error) {
	if f.gz != nil {
		f.length()
		return f.gz.ReadAt(p, offset)
	}
	return f.raw.ReadAt(p, offset)
}

// checksum returns that of the sample before end.
func checksum(text io.ReaderAt, end int64) (uint32, error) {
	p := make([]byte, min(sample, end))
	if n, err := text.ReadAt(p, end-int64(len(p))); n < len(p) {
		return 0, err
	}
	return crc32.ChecksumIEEE(p), nil
}

// has reports whether the sample before end has this checksum.
func (f *file) has(end int64, sum uint32) bool {
	got, err := checksum(f, end)
	return err == nil && got == sum
}

// beginsLike reports whether the text and head are equal for as long as both are.
func (f *file) beginsLike(head []byte) bool {
	return len(f.head) > 0 && (bytes.HasPrefix(f.head, head) || bytes.HasPrefix(head, f.head))
}

// startsWith reports whether the whole text of part is at the start of f.
func (f *file) startsWith(part *file) bool {
	if !f.beginsLike(part.head) {
		return false
	}
	sum, err := checksum(part, part.length())
	return err == nil && f.has(part.length(), sum)
}

// continues reports whether the file has the text that was read up to p.
func (f *file) continues(p *position) bool {
	return f.beginsLike(p.Head) && (f.gz != nil && p.Packed == f.info.Size() || f.has(p.Offset, p.Tail))
}

// endsBefore reports whether the file has a start of the text that was read up to p, and nothing else as far as its marks can tell.
func (f *file) endsBefore(p *position) bool {
	if !f.beginsLike(p.Head) || f.length() >= p.Offset {
		return false
	}
	end, sum := p.lastMark(f.length())
	return end == 0 || f.has(end, sum)
}

// originalsFirst orders files so that a copy comes after its original.
func originalsFirst(a, b *file) int {
	switch {
	case isDerived(a.path) == isDerived(b.path):
		return cmp.Or(cmp.Compare(b.length(), a.length()), strings.Compare(a.path, b.path))
	case isDerived(a.path):
		return 1
	}
	return -1
}
