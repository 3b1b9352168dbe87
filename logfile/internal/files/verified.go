package files

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// checksums has one for each chunk of a text, so that a second reading passes on nothing that the first has not seen. A log may be
// rotated in between, and its new lines would then take the positions of the old ones.
type checksums struct {
	sums   []uint32
	length int64
}

// Write implements io.Writer.
func (c *checksums) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if c.length%chunk == 0 {
			c.sums = append(c.sums, 0)
		}
		n, last := min(len(rest), int(chunk-c.length%chunk)), &c.sums[len(c.sums)-1]
		*last = crc32.Update(*last, crc32.IEEETable, rest[:n])
		c.length, rest = c.length+int64(n), rest[n:]
	}
	return len(p), nil
}

// verifiedReader reads the text of some checksums again, and ignores what was appended to it.
type verifiedReader struct {
	checksums // of the unread chunks

	in     io.Reader
	name   string
	buffer [chunk]byte
	ready  bytes.Reader
}

// Read implements io.Reader.
func (v *verifiedReader) Read(p []byte) (int, error) {
	if v.ready.Len() == 0 && v.length > 0 {
		next := v.buffer[:min(chunk, v.length)]
		_, err := io.ReadFull(v.in, next)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || err == nil && crc32.ChecksumIEEE(next) != v.sums[0] {
			err = fmt.Errorf("%s was rotated or rewritten while it was read; to continue, run again with the file that now has its text", v.name)
		}
		if err != nil {
			return 0, err
		}
		v.sums, v.length = v.sums[1:], v.length-int64(len(next))
		v.ready.Reset(next)
	}
	return v.ready.Read(p)
}
