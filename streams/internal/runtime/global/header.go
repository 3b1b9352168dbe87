package global

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/streams/processor"
)

// A global table keeps one header of its records, because their values cannot be decoded without it. The header has a row of its
// own, whose key has 0x01 instead of 0x00 after the topic. Its value is the checksum of the record's row, followed by the header's
// value. The checksum exposes the header of an earlier record, so that records without one need no extra write.

// keptHeaders returns the names that the header may have, in the order of preference. The index of its name is added to the checksum.
func keptHeaders() [3]string {
	return [...]string{schemaformat.ValueHeader, schemaformat.LookupHeader, exact.Row}
}

// headerKey returns the key of a row's header. prefix is the length of the row key's prefix.
func headerKey(rowKey []byte, prefix int) []byte {
	key := bytes.Clone(rowKey)
	key[prefix-1] = 1
	return key
}

// putHeader adds the header of m to the batch, if it has one.
func (t *Tables) putHeader(m *processor.Message, key []byte, prefix int, row []byte) {
	for i, name := range keptHeaders() {
		for _, h := range slices.Backward(m.Headers) {
			if h.Key == name {
				t.batch.Put(headerKey(key, prefix), append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(row)+uint32(i)), h.Value...))
				return
			}
		}
	}
}

// Headers returns the stored headers of the row that Get has just returned.
func (r *reader) Headers() ([]processor.Header, error) {
	stored, ok, err := r.db.Get(nil, headerKey(r.key, r.prefix))
	if err != nil || !ok || len(stored) < crc32.Size {
		return nil, err
	}
	index := binary.BigEndian.Uint32(stored) - crc32.ChecksumIEEE(r.row)
	for i, name := range keptHeaders() {
		if index == uint32(i) {
			return []processor.Header{{Key: name, Value: stored[crc32.Size:]}}, nil
		}
	}
	return nil, nil
}
