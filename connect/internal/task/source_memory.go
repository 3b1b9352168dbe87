package task

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/slab"
)

// bufferUser is a converter that can allocate the bytes that it encodes from a buffer.
type bufferUser interface {
	// UseBuffer sets the buffer for later calls. With nil, each result is allocated on its own.
	UseBuffer(*slab.Buffer[byte])
}

// batchMemory holds the encoded records of a batch. The zero value allocates each part on its own.
type batchMemory struct {
	records *slab.Buffer[kgo.Record]
	headers *slab.Buffer[kgo.RecordHeader]
	bytes   *slab.Buffer[byte]
}

// nextMemory chooses the memory of the batch that is about to be encoded. During a backlog that is the memory of the batch before the
// last: a task reads at most one batch ahead, so the broker has acknowledged that one. A task without a backlog keeps no memory.
func (s *Source) nextMemory(behind bool) {
	s.memory, s.lastMemory = s.lastMemory, s.memory
	switch m := &s.memory; {
	case !behind:
		s.memory, s.lastMemory = batchMemory{}, batchMemory{}
	case m.bytes == nil:
		*m = batchMemory{&slab.Buffer[kgo.Record]{}, &slab.Buffer[kgo.RecordHeader]{}, &slab.Buffer[byte]{}}
	default:
		clear(m.records.Reset())
		clear(m.headers.Reset())
		m.bytes.Reset()
	}
	for _, c := range []plugin.Converter{s.Converters.Key, s.Converters.Value, s.Converters.Header} {
		if user, ok := c.(bufferUser); ok {
			user.UseBuffer(s.memory.bytes)
		}
	}
}
