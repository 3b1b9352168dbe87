package convert

import "github.com/weirstream/weir/internal/schema/slab"

// output is the memory in which a converter encodes.
type output struct {
	scratch []byte
	buffer  *slab.Buffer[byte]
}

// UseBuffer sets the buffer from which results are allocated, or nil for none. A source task calls it.
func (o *output) UseBuffer(b *slab.Buffer[byte]) { o.buffer = b }

// result returns a copy of what was appended to scratch. It is not nil.
func (o *output) result(encoded []byte) []byte {
	o.scratch = encoded
	return o.buffer.Clone(encoded)
}
