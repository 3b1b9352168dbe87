package task

import (
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/exact"
)

// encodeExact seals a header with exact values. It passes the header converter, so that other consumers can read it with theirs, but
// is plain text if that converter takes none.
func (p *Pipeline) encodeExact(h plugin.Header, text string, value []byte) []byte {
	text = exact.Seal(text, value)
	if converted, err := p.Converters.Header.Encode(h.Name, plugin.Value{Schema: h.Value.Schema, Data: text}); err == nil {
		return converted
	}
	return []byte(text)
}
