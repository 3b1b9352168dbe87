package build

import (
	"cmp"
	"fmt"

	"github.com/weirstream/weir/streams/internal/capability"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// PickSerde returns the serde given in an option, or else the stream's serde, or else the default for the type. The result is a serde
// of that type even after an error.
func PickSerde(given, known *untyped.Serde) (*untyped.Serde, error) {
	switch {
	case given == nil:
		return known.Default(false), nil
	case given.Type != known.Type:
		return known.Default(false), fmt.Errorf("serde %T does not encode %v", given.Typed, known.Type)
	}
	return given, nil
}

// PickKey is [PickSerde] for keys. The default fails for a key that it cannot encode in full.
func PickKey(given, known *untyped.Serde) (*untyped.Serde, error) {
	if given == nil {
		return known.Default(true), nil
	}
	return PickSerde(given, known)
}

// SourceValue returns the serde with which a source's values are stored. If it has a lossless variant, that replaces JSON as the
// default for the type, since JSON may lose what the source has read.
func SourceValue(b *Builder, s *untyped.Serde) *untyped.Serde {
	s, ok := s.Lossless()
	if ok && s.Type.Builtin() == nil {
		b.rows[s.Type] = s
	}
	return s
}

// PickValue is [PickSerde] for values, with the defaults of [SourceValue].
func PickValue(b *Builder, given, known *untyped.Serde) (*untyped.Serde, error) {
	if !known.Known() {
		known = cmp.Or(b.rows[known.Type], known)
	}
	return PickSerde(given, known)
}

// RecordSerdes records the serdes of a store, so that it can be queried as text. The store need not be added; if it is,
// its serdes count as used.
func RecordSerdes(b *Builder, store string, key, value *untyped.Serde) {
	b.Codecs[store] = untyped.Serdes{Key: key, Value: value}
	b.Graph.SetKeys(store, graph.Keys{Key: graph.EncodingOf(key.Typed)})
	b.useSerdes(func() (string, bool) { return b.Graph.StoreOperator(store) }, key, value)
}

// NoteRegistry records the schema registry of a source or a sink, with which a trial shows records.
func (b *Builder) NoteRegistry(key, value *untyped.Serde) {
	b.registry = cmp.Or(b.registry, capability.RegistryOf(value.Typed), capability.RegistryOf(key.Typed))
}

// IsLossless reports whether [PickValue] returns a serde that is not known to lose data.
func IsLossless(b *Builder, given, known *untyped.Serde) bool {
	s, err := PickValue(b, given, known)
	return err == nil && (s.Losses == nil || len(s.Losses.Fields) == 0)
}
