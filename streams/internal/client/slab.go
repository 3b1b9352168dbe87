package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams/internal/runtime"
)

// slab allocates produced records in blocks, and reuses a block once all its records are acknowledged. A block with a
// record that failed or was never sent is left to the garbage collector.
type slab struct {
	ctx     context.Context //nolint:containedctx // parent of the records' contexts
	shared  bool            // others may keep the records, so no block is reused
	current *block
	left    int       // unused records in current
	free    sync.Pool // of *block
}

const (
	slabRecords  = 128       // in one block
	minSlabBytes = 4 << 10   // also the longest key or value that is copied into a block
	maxSlabBytes = 128 << 10 // a block's buffer doubles up to this size
)

// block is the memory of slabRecords records. It is also their context, which leads from a record back to its block.
type block struct {
	context.Context //nolint:containedctx // see above
	bytes           []byte
	headers         []kgo.RecordHeader
	records         [slabRecords]kgo.Record
	acked           atomic.Int32
}

type blockKey struct{}

// Value implements context.Context.
func (b *block) Value(key any) any {
	if _, ok := key.(blockKey); ok {
		return b
	}
	return b.Context.Value(key)
}

// record returns a copy of an outgoing record.
func (s *slab) record(o *runtime.Outgoing) *kgo.Record {
	if s.left == 0 {
		if s.current, _ = s.free.Get().(*block); s.current == nil {
			s.current = &block{Context: s.ctx}
		}
		s.left = slabRecords
	}
	b := s.current
	r := &b.records[slabRecords-s.left]
	s.left--
	r.Topic, r.Key, r.Value = o.Topic, b.clone(o.Key), b.clone(o.Value)
	r.Timestamp, r.Context = time.UnixMilli(o.Timestamp), b
	if len(o.Headers) > 0 {
		from := len(b.headers)
		for _, h := range o.Headers {
			b.headers = append(b.headers, kgo.RecordHeader{Key: h.Key, Value: b.clone(h.Value)})
		}
		r.Headers = b.headers[from:len(b.headers):len(b.headers)]
	}
	return r
}

// release gives back a record that the client no longer uses. It may be called from any goroutine.
func (s *slab) release(r *kgo.Record) {
	b, ok := r.Context.Value(blockKey{}).(*block)
	if !ok || s.shared || b.acked.Add(1) < slabRecords {
		return
	}
	clear(b.records[:])
	clear(b.headers)
	b.bytes, b.headers = b.bytes[:0], b.headers[:0]
	b.acked.Store(0)
	s.free.Put(b)
}

func (b *block) clone(data []byte) []byte {
	switch {
	case data == nil:
		return nil
	case len(data) == 0 || len(data) > minSlabBytes:
		return append(make([]byte, 0, len(data)), data...)
	case len(data) > cap(b.bytes)-len(b.bytes): // earlier records keep the old buffer
		b.bytes = make([]byte, 0, min(max(2*cap(b.bytes), minSlabBytes), maxSlabBytes))
	}
	from := len(b.bytes)
	b.bytes = append(b.bytes, data...)
	return b.bytes[from:len(b.bytes):len(b.bytes)]
}
