package files

import (
	"bufio"
	"compress/gzip"
	"errors"
	"io"
	"slices"
)

const gzipMagic = "\x1f\x8b"

// gzipText is the text of a gzip file that may still grow. It has only the complete members, whose checksums are right: logrotate
// writes one, and nginx one for each buffer. Reading backward starts over at a member.
type gzipText struct {
	raw     io.ReaderAt
	members []member // their starts
	end     member   // of the last one
	trailer [8]byte  // of the last one: its checksum and length
	scanned int64    // the size of the file at the last scan
	err     error    // why that scan ended before the file

	unzip  io.Reader // continues after window; nil if it has to start over
	window []byte    // the text from offset on that has been decompressed
	offset int64
}

// member is an offset in the file, and that in the text.
type member struct{ raw, text int64 }

// intact reports whether the file still has the members that have been scanned.
func (g *gzipText) intact() bool {
	var trailer [8]byte
	_, err := g.raw.ReadAt(trailer[:], g.end.raw-8)
	return g.end.raw == 0 || err == nil && trailer == g.trailer
}

// head returns the first n bytes of the text, or fewer, without a scan.
func (g *gzipText) head(n, rawSize int64) []byte {
	unzip, err := gzip.NewReader(io.NewSectionReader(g.raw, 0, rawSize))
	if err != nil {
		return nil
	}
	head, _ := io.ReadAll(io.LimitReader(unzip, n)) // the scan reports errors
	return head
}

// scan finds the new members in a file of this size, and returns the length of the text.
func (g *gzipText) scan(rawSize int64) int64 {
	if rawSize == g.scanned {
		return g.end.text
	}
	g.scanned, g.err, g.unzip = rawSize, nil, nil
	start := g.end.raw
	section := io.NewSectionReader(g.raw, start, rawSize-start)
	in, unzip := bufio.NewReaderSize(section, chunk), new(gzip.Reader)
	for g.end.raw < rawSize {
		var length int64
		if g.err = unzip.Reset(in); g.err == nil {
			unzip.Multistream(false)
			length, g.err = io.Copy(io.Discard, unzip)
		}
		if g.err != nil {
			g.err = errGzip(g.err)
			break
		}
		read, _ := section.Seek(0, io.SeekCurrent)
		g.members = append(g.members, g.end)
		g.end = member{start + read - int64(in.Buffered()), g.end.text + length}
		_, _ = g.raw.ReadAt(g.trailer[:], g.end.raw-8) // after a failure, the file is not intact
	}
	return g.end.text
}

// ReadAt implements io.ReaderAt for what has been scanned.
func (g *gzipText) ReadAt(p []byte, offset int64) (int, error) {
	if len(g.members) == 0 || offset+int64(len(p)) > g.end.text {
		return 0, io.EOF
	}
	if err := g.moveWindow(offset, len(p)); err != nil {
		g.unzip = nil
		return 0, errors.Join(io.ErrUnexpectedEOF, err)
	}
	return copy(p, g.window), nil
}

// moveWindow makes the window start at offset, and have at least n bytes.
func (g *gzipText) moveWindow(offset int64, n int) (err error) {
	if g.unzip == nil || offset < g.offset {
		i := len(g.members) - 1
		for g.members[i].text > offset {
			i--
		}
		m := g.members[i]
		g.window, g.offset = nil, m.text
		if g.unzip, err = gzip.NewReader(io.NewSectionReader(g.raw, m.raw, g.end.raw-m.raw)); err != nil {
			return err
		}
	}
	kept := min(offset-g.offset, int64(len(g.window)))
	if _, err := io.CopyN(io.Discard, g.unzip, offset-g.offset-kept); err != nil {
		return err
	}
	g.window, g.offset = g.window[kept:], offset
	if have := len(g.window); have < n {
		g.window = slices.Grow(g.window, n-have)[:n]
		_, err = io.ReadFull(g.unzip, g.window[have:])
	}
	return err
}
