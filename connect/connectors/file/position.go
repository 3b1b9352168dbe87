package file

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// sampleSize is how many bytes at the start of a file, and how many before a position, identify its contents.
const sampleSize = 4096

// mark is a position in a file, with enough of the bytes before it to recognize the file.
//
// A position alone may belong to an earlier file of the same name. An inode does not help: it stays the same when a file is
// truncated and written again, it is reused, and it differs between the workers that may run the task. The start of the file
// alone is not enough either, because exports begin with the same header.
type mark struct {
	end        int64
	head, tail []byte
}

// readMark returns the mark that a file has at a position now. It reports false if the file is shorter.
func readMark(file io.ReaderAt, end int64) (mark, bool, error) {
	n := min(end, sampleSize)
	m := mark{end: end, head: make([]byte, n), tail: make([]byte, n)}
	_, err := io.ReadFull(io.NewSectionReader(file, 0, n), m.head)
	if err == nil {
		_, err = io.ReadFull(io.NewSectionReader(file, end-n, n), m.tail)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return mark{}, false, nil
	}
	return m, err == nil, err
}

// after returns the mark that results from reading next at m.
func (m mark) after(next []byte) mark {
	head := append(bytes.Clone(m.head), next[:min(len(next), sampleSize-len(m.head))]...)
	tail := append(bytes.Clone(m.tail), next[max(0, len(next)-sampleSize):]...)
	return mark{end: m.end + int64(len(next)), head: head, tail: tail[max(0, len(tail)-sampleSize):]}
}

func (m mark) equal(other mark) bool {
	return m.end == other.end && bytes.Equal(m.head, other.head) && bytes.Equal(m.tail, other.tail)
}

// fingerprint is the stored form of the samples. It repeats the position, see parseOffset.
func (m mark) fingerprint() string {
	sum := sha256.Sum256(append(bytes.Clone(m.head), m.tail...))
	return fmt.Sprintf("%d:%x", m.end, sum[:12])
}

func (m mark) offset() map[string]any {
	return map[string]any{"position": m.end, "fingerprint": m.fingerprint()}
}

// storedOffset is where the next line begins. The fingerprint is empty if the offset was written by Kafka Connect, an
// earlier release or a user.
type storedOffset struct {
	position    int64
	fingerprint string
}

func parseOffset(p plugin.Position) (storedOffset, error) {
	name, ok := p.Partition["filename"].(string)
	if !ok {
		return storedOffset{}, fmt.Errorf(`the source partition must be {"filename": "..."}, got %v`, p.Partition)
	}
	at, ok := p.Offset["position"].(int64)
	if !ok || at < 0 {
		return storedOffset{}, fmt.Errorf(`the offset of %s must be {"position": N}, where N is a byte offset, got %v`,
			name, p.Offset)
	}
	fingerprint, _ := p.Offset["fingerprint"].(string)
	if !strings.HasPrefix(fingerprint, fmt.Sprintf("%d:", at)) { // a user copied the offset and changed only the position
		fingerprint = ""
	}
	return storedOffset{at, fingerprint}, nil
}
