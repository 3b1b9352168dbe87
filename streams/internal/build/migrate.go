package build

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// Migration is the argument of one Migrate. The types of its store are known only later.
type Migration struct {
	version int
	from    any // the serde of the previous version
	// bind returns the conversion, given the serdes of the key and the result.
	bind func(key, to any) (graph.Migration, error)
}

// NewMigration returns a migration.
func NewMigration[K, Old, New any](version int, from serde.Serde[Old], f func(K, Old) (New, bool)) Migration {
	return Migration{version: version, from: from, bind: func(keySerde, toSerde any) (graph.Migration, error) {
		keys, keyFits := keySerde.(serde.Serde[K])
		to, valueFits := toSerde.(serde.Serde[New])
		switch {
		case from == nil || f == nil:
			return graph.Migration{}, errors.New("its serde or function is nil")
		case !keyFits:
			return graph.Migration{}, fmt.Errorf("its function takes a key of type %v, which the store's %T does not encode", reflect.TypeFor[K](), keySerde)
		case !valueFits:
			return graph.Migration{}, fmt.Errorf("its function returns a %v, which the next version's %T does not encode", reflect.TypeFor[New](), toSerde)
		}
		return graph.Migration{Version: version, Row: reflect.TypeFor[New](), Convert: func(topic string, key, value []byte) ([]byte, bool, error) {
			k, err := keys.Decode(topic, key)
			if err != nil {
				return nil, false, fmt.Errorf("decode the key: %w", err)
			}
			old, err := from.Decode(topic, value)
			if err != nil {
				return nil, false, fmt.Errorf("decode the row as version %d: %w", version-1, err)
			}
			row, keep := f(k, old)
			if !keep && reflect.ValueOf(new(row)).Elem().IsZero() {
				return nil, false, nil
			}
			converted, err := to.Append(make([]byte, 0, len(value)+16), topic, row)
			return converted, keep, err
		}}, nil
	}}
}

// addMigrations gives a store the migrations of the step's options, once its serdes are known.
func (s *Step) addMigrations(st *graph.Store) {
	if !s.Options.Has(Migrate) {
		return
	}
	list := slices.SortedStableFunc(slices.Values(s.Options.Migrations), func(a, b Migration) int { return cmp.Compare(a.version, b.version) })
	s.Require(st.Kind != graph.Versioned && !st.RetainDuplicates, "%w: Migrate is not for versioned stores or those of a stream-stream join", ErrOption)
	for i, m := range list {
		s.Require(m.version > 0 && m.version == list[0].version+i, "the versions of Migrate must be positive and consecutive, and %d is not", m.version)
	}
	name := st.Name
	call, pos := Call()
	s.Builder.Defer(func() {
		codecs, ok := s.Builder.Codecs[name]
		if !ok || s.Failed {
			return
		}
		var bound []graph.Migration
		for i, m := range list {
			to := codecs.Value.Typed
			if i+1 < len(list) {
				to = list[i+1].from
			}
			b, err := m.bind(codecs.Key.Typed, to)
			if err != nil {
				s.Builder.errs = append(s.Builder.errs, s.Builder.newError(s.Name, call, pos, fmt.Errorf("Migrate to version %d: %w", m.version, err))) //nolint:staticcheck // a name
			}
			if !reflect.DeepEqual(m.from, to) {
				b.Shared = s.Builder.storesWith(to, name)
			}
			bound = append(bound, b)
		}
		s.Builder.Graph.SetMigrations(name, bound)
	})
}

// storesWith returns the stores that have a value serde, except one.
func (b *Builder) storesWith(value any, except string) (stores []string) {
	for name, codecs := range b.Codecs {
		if name != except && codecs.Value != nil && reflect.DeepEqual(codecs.Value.Typed, value) {
			stores = append(stores, name)
		}
	}
	return stores
}

// FormerSerdes returns the serdes with which a removed buffer after an operator was written. It may be called after Finish.
func FormerSerdes(b *Builder, o *Options, key, value *untyped.Serde) (_, _ *untyped.Serde) {
	if o.Key != nil && o.Key.Type == key.Type {
		key = o.Key
	}
	if o.Value != nil && o.Value.Type == value.Type {
		value = o.Value
	}
	value, _ = PickValue(b, nil, value)
	return key.Default(false), value
}
