package joins

import (
	"strings"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// apart returns a serde that passes s a topic name of its own, for a topic that holds several types. A schema registry would
// otherwise take them for versions of one schema. Serdes that do not read schema IDs keep the name, since their stored data
// may depend on it.
func apart(s *untyped.Serde, role string) *untyped.Serde {
	if !s.ReadsHeaders {
		return s
	}
	return &untyped.Serde{Type: s.Type, Coder: renamed{s, role}}
}

type renamed struct {
	inner *untyped.Serde
	role  string
}

// name inserts the role before the last part of a topic's name, which says what kind of topic it is.
func (r renamed) name(topic string) string {
	last := strings.LastIndexByte(topic, '-') + 1
	return topic[:last] + r.role + "-" + topic[last:]
}

// Append implements untyped.Coder.
func (r renamed) Append(dst []byte, topic string, v op.Value) ([]byte, error) {
	return r.inner.Append(dst, r.name(topic), v)
}

// Decode implements untyped.Coder.
func (r renamed) Decode(a *op.Arena, topic string, b []byte, _ func(string) []byte) (op.Value, error) {
	return r.inner.Decode(a, r.name(topic), b, nil)
}
