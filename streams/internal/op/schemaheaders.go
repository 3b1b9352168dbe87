package op

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/streams/processor"
)

// Confluent's serializers may put a schema ID in a header. Readers prefer it to the ID in the data, so the header must stay
// exactly as long as the bytes that it describes. Only a sink knows that: a function may return its input, and a serde may write
// other bytes than were read. A source therefore adds a mark with a checksum of the bytes and the header's value. The mark is
// a header too, so it follows the record through caches and buffers, and across restarts. A sink removes it.

// schemaHeader is the name of a schema header and that of its mark.
type schemaHeader struct{ name, mark string }

// schemaHeaders returns the headers for the key and for the value.
func schemaHeaders() [2]schemaHeader {
	return [...]schemaHeader{{schemaformat.KeyHeader, "__streams.key_checksum"}, {schemaformat.ValueHeader, "__streams.value_checksum"}}
}

// checksumSize is the size of the result of appendChecksum.
const checksumSize = 2*crc32.Size + 1

// appendChecksum appends a checksum of a key or a value, which tells a null from an empty one.
func appendChecksum(dst, b []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, crc32.ChecksumIEEE(b))
	dst = binary.BigEndian.AppendUint32(dst, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
	if b == nil {
		return append(dst, 0)
	}
	return append(dst, 1)
}

// lastHeader returns the value of the last header with the given key, or nil.
func lastHeader(headers []processor.Header, key string) []byte {
	for _, h := range slices.Backward(headers) {
		if h.Key == key {
			return h.Value
		}
	}
	return nil
}

// marker adds and removes marks. Its results are valid until its next call. It never modifies its arguments.
type marker struct {
	headers []processor.Header
	sums    []byte
}

// mark returns the headers of m, with a mark for each schema header.
func (k *marker) mark(m *processor.Message) []processor.Header {
	headers := m.Headers
	k.sums = k.sums[:0]
	for i, data := range [...][]byte{m.Key, m.Value} {
		names := schemaHeaders()[i]
		if id := lastHeader(m.Headers, names.name); id != nil {
			start := len(k.sums)
			k.sums = append(appendChecksum(k.sums, data), id...)
			k.headers = append(append(k.headers[:0], headers...), processor.Header{Key: names.mark, Value: k.sums[start:]})
			headers = slices.Clip(k.headers)
		}
	}
	return headers
}

// unmark returns headers without the marks, and without the schema headers whose bytes have changed. A schema header that a
// processor has given another value stays.
func (k *marker) unmark(headers []processor.Header, key, value []byte) []processor.Header {
	for i, data := range [...][]byte{key, value} {
		names := schemaHeaders()[i]
		mark := lastHeader(headers, names.mark)
		if len(mark) < checksumSize {
			continue
		}
		k.sums = appendChecksum(k.sums[:0], data)
		stale := !bytes.HasPrefix(mark, k.sums) && bytes.Equal(mark[checksumSize:], lastHeader(headers, names.name))
		k.headers = slices.DeleteFunc(append(k.headers[:0], headers...), func(h processor.Header) bool {
			return h.Key == names.mark || stale && h.Key == names.name
		})
		headers = k.headers
	}
	return headers
}
