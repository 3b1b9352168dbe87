package op

import (
	"encoding/binary"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/processor"
)

// HeaderCache holds the headers of the records that changed a cached store since its last flush. A flushed change
// carries the headers of the last record for its row, as in Kafka Streams. Records without headers cost nothing.
type HeaderCache struct {
	key      *Codec
	sessions bool // the window end is part of a row's identity
	byRow    map[string][]processor.Header
	buf      []byte
}

// NewHeaderCache returns the header cache of the store of s.
func NewHeaderCache(e *Env, s State, sessions bool) *HeaderCache {
	return &HeaderCache{
		key: e.StoreCodec(s.Key, s.Store), sessions: sessions,
		byRow: map[string][]processor.Header{},
	}
}

// Put saves a copy of the headers of the record that last changed a row.
func (c *HeaderCache) Put(key Value, start, end int64, headers []processor.Header) error {
	if len(headers) == 0 && len(c.byRow) == 0 {
		return nil
	}
	if err := c.encodeKey(c.key, key, start, end); err != nil {
		return err
	}
	if len(headers) == 0 {
		delete(c.byRow, string(c.buf))
		return nil
	}
	c.byRow[string(c.buf)] = CloneHeaders(headers)
	return nil
}

// pop returns the headers of a row and removes them from the cache. codec has decoded the key.
func (c *HeaderCache) pop(codec *LenientCodec, key Value, start, end int64) ([]processor.Header, error) {
	if len(c.byRow) == 0 {
		return nil, nil
	}
	if err := c.encodeKey(codec, key, start, end); err != nil {
		return nil, err
	}
	headers := c.byRow[string(c.buf)]
	delete(c.byRow, string(c.buf))
	return headers, nil
}

// encodeKey writes the cache key of a row to c.buf.
func (c *HeaderCache) encodeKey(codec statestore.Codec[Value], key Value, start, end int64) (err error) {
	if !c.sessions {
		end = 0
	}
	c.buf = binary.BigEndian.AppendUint64(c.buf[:0], uint64(start))
	c.buf, err = codec.Append(binary.BigEndian.AppendUint64(c.buf, uint64(end)), key)
	return err
}
