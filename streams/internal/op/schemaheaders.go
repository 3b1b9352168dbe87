package op

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/streams/processor"
)

// Confluent's serializers may put a schema ID in a header. Readers prefer it to the ID in the data, so the header must stay
// exactly as long as the bytes that it describes. Only a sink knows that: a function may return its input, and a serde may write
// other bytes than were read. A source therefore adds a checksum of the bytes, with the header's value. The checksum is
// a header too, so it follows the record through caches and buffers, and across restarts. A sink removes it.

// schemaHeader is the name of a schema header and that of its checksum.
type schemaHeader struct{ name, checksum string }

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

// checksums adds and removes the headers with checksums. Its results are valid until its next call. It never modifies its arguments.
type checksums struct {
	headers []processor.Header
	sums    []byte
}

// add returns the headers of m, with a checksum for each schema header.
func (k *checksums) add(m *processor.Message) []processor.Header {
	headers := m.Headers
	k.sums = k.sums[:0]
	for i, data := range [...][]byte{m.Key, m.Value} {
		names := schemaHeaders()[i]
		if id := lastHeader(m.Headers, names.name); id != nil {
			start := len(k.sums)
			k.sums = append(appendChecksum(k.sums, data), id...)
			k.headers = append(append(k.headers[:0], headers...), processor.Header{Key: names.checksum, Value: k.sums[start:]})
			headers = slices.Clip(k.headers)
		}
	}
	return headers
}

// remove returns headers without the checksums, and without the schema headers whose bytes have changed. A schema header that a
// processor has given another value stays.
func (k *checksums) remove(headers []processor.Header, key, value []byte) []processor.Header {
	for i, data := range [...][]byte{key, value} {
		names := schemaHeaders()[i]
		sum := lastHeader(headers, names.checksum)
		if len(sum) < checksumSize {
			continue
		}
		k.sums = appendChecksum(k.sums[:0], data)
		stale := !bytes.HasPrefix(sum, k.sums) && bytes.Equal(sum[checksumSize:], lastHeader(headers, names.name))
		k.headers = slices.DeleteFunc(append(k.headers[:0], headers...), func(h processor.Header) bool {
			return h.Key == names.checksum || stale && h.Key == names.name
		})
		headers = k.headers
	}
	// Exact values carry their own checksum. Those of other bytes would only reveal columns that the app has left out.
	isStale := func(h processor.Header) bool { return exact.IsHeader(h.Key) && exact.Unseal(h.Value, value) == "" }
	if slices.ContainsFunc(headers, isStale) {
		k.headers = slices.DeleteFunc(append(k.headers[:0], headers...), isStale)
		headers = k.headers
	}
	return headers
}
