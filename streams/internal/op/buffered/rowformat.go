package buffered

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/processor"
)

// Buffered rows have a Weir-specific layout in stores and changelogs:
//
//   - the bytes 57 01 ("W", format 1)
//   - fixed-size fields
//   - byte strings, each prefixed with a varint of its length plus one, or 0 for null
//   - headers: a varint count, then the key and value of each as byte strings
//
// Trailing bytes are an error. As a result a truncated row never decodes, and neither does a row written by Kafka
// Streams, which starts with a timestamp or an offset.
const rowFormat = "W\x01"

// readRowPrefix checks the format and returns the fixed-size fields, which take fixed bytes.
func readRowPrefix(b []byte, fixed int) (head, rest []byte, err error) {
	n := len(rowFormat)
	switch {
	case len(b) < n || string(b[:n]) != rowFormat:
		return nil, nil, corruptRow("has an unknown format: it begins with %x", b[:min(n, len(b))])
	case len(b) < n+fixed:
		return nil, nil, corruptRow("ends after %d bytes", len(b))
	default:
		return b[n : n+fixed], b[n+fixed:], nil
	}
}

func corruptRow(format string, args ...any) error {
	return fmt.Errorf("buffered row %s: %w", fmt.Sprintf(format, args...), statestore.ErrCorrupt)
}

func appendField(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0)
	}
	return append(binary.AppendUvarint(dst, uint64(len(b))+1), b...)
}

func readField(b []byte) (field, rest []byte, err error) {
	n, used := binary.Uvarint(b)
	if used <= 0 || n > uint64(len(b)-used)+1 {
		return nil, nil, corruptRow("is truncated")
	}
	if b = b[used:]; n == 0 {
		return nil, b, nil
	}
	return b[: n-1 : n-1], b[n-1:], nil
}

func appendHeaders(dst []byte, headers []processor.Header) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(headers)))
	for _, h := range headers {
		dst = appendField(appendField(dst, []byte(h.Key)), h.Value)
	}
	return dst
}

// readHeaders reads the headers that end a row.
func readHeaders(b []byte) (headers []processor.Header, err error) {
	n, used := binary.Uvarint(b)
	if used <= 0 {
		return nil, corruptRow("is truncated")
	}
	b = b[used:]
	for range n {
		var key, value []byte
		if key, b, err = readField(b); err == nil {
			value, b, err = readField(b)
		}
		if err != nil {
			return nil, err
		}
		headers = append(headers, processor.Header{Key: string(key), Value: bytes.Clone(value)})
	}
	if len(b) > 0 {
		return nil, corruptRow("has %d bytes too many", len(b))
	}
	return headers, nil
}
