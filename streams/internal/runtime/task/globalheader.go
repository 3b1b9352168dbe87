package task

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/streams/processor"
)

// A global table keeps one header of its records, because their values cannot be decoded without it. The header has a row of its
// own, whose key has 0x01 instead of 0x00 after the topic. Its value is the checksum of the record's row, followed by the header's
// value. The checksum exposes the header of an earlier record, so that records without one need no extra write.
const schemaHeader = schemaformat.ValueHeader

// headerKey returns the key of a row's header. prefix is the length of the row key's prefix.
func headerKey(rowKey []byte, prefix int) []byte {
	key := bytes.Clone(rowKey)
	key[prefix-1] = 1
	return key
}

// putHeader adds the header of m to the batch, if it has one.
func (t *GlobalTables) putHeader(m *processor.Message, key []byte, prefix int, row []byte) {
	for _, h := range m.Headers {
		if h.Key == schemaHeader {
			t.batch.Put(headerKey(key, prefix), append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(row)), h.Value...))
		}
	}
}

// Headers returns the stored headers of the row that Get has just returned.
func (r *globalRows) Headers() ([]processor.Header, error) {
	stored, ok, err := r.db.Get(nil, headerKey(r.key, r.prefix))
	if err != nil || !ok || len(stored) < crc32.Size || binary.BigEndian.Uint32(stored) != crc32.ChecksumIEEE(r.row) {
		return nil, err
	}
	return []processor.Header{{Key: schemaHeader, Value: stored[crc32.Size:]}}, nil
}
