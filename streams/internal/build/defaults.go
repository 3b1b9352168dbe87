package build

import (
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/weirstream/weir/streams/internal/jsonloss"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
)

// A serde is picked before it is known whether anything is encoded with it: a table gets its store only when a later operator needs
// one. So a default serde carries what it would lose, and Finish reports that if an operator has declared a use of the serde.

// defaultOf returns the default serde for the keys or the values of a stream.
func defaultOf[T any](key bool) serde.Serde[T] {
	s := defaultSerde[T]()
	if s != serde.JSON[T]() {
		return s
	}
	d := &defaultJSON[T]{Serde: s, losses: losses{Report: jsonloss.OfType(reflect.TypeFor[T](), key), key: key}}
	if !key && len(d.Fields) == 0 {
		return s
	}
	d.keys.New = func() any { return new(T) }
	return d
}

// defaultJSON is the JSON serde where the user has named none.
type defaultJSON[T any] struct {
	serde.Serde[T]
	losses
	checker jsonloss.Checker
	keys    sync.Pool // of *T, because a key that is inspected by reflection would escape to the heap
}

// Append implements serde.Serde. It fails for a key that the encoding does not tell apart from other keys.
func (d *defaultJSON[T]) Append(dst []byte, topic string, v T) ([]byte, error) {
	out, err := d.Serde.Append(dst, topic, v)
	if err != nil || !d.key || len(d.Fields) == 0 && !jsonloss.HasReplacement(out[len(dst):]) {
		return out, err
	}
	p, _ := d.keys.Get().(*T)
	*p = v
	err = d.checker.Check(reflect.ValueOf(p).Elem())
	*p = *new(T)
	d.keys.Put(p)
	if err != nil {
		return dst, fmt.Errorf("the default serde, JSON, would make this key of type %v equal to others: %w; "+
			"change the type, or set a serde with KeySerde", d.Type, err)
	}
	return out, nil
}

// Unchecked returns the serde whose bytes d writes, for code that compares serdes or their bytes.
func (d *defaultJSON[T]) Unchecked() any { return d.Serde }

// losses is what a default serde does not keep.
type losses struct {
	jsonloss.Report
	key      bool
	reported bool
}

func (l *losses) unkept() *losses { return l }

func (l *losses) describe() error {
	role, option, result := "values", "ValueSerde", ""
	if l.key {
		role, option, result = "keys", "KeySerde", "a record fails if its key would lose a value; "
	}
	parts := make([]string, len(l.Fields))
	for i, f := range l.Fields {
		parts[i] = f.String()
	}
	verb := "does not keep all of"
	if l.Empty {
		verb, result = "keeps no field of", ""
	}
	return fmt.Errorf("the default serde, JSON, %s the %s of type %v: %s; %schange the type, or set a serde with %s where the type "+
		"is first grouped, joined, repartitioned or made a table", verb, role, l.Type, strings.Join(parts, ", "), result, option)
}

// serdeUse is a place where a default serde may be used.
type serdeUse struct {
	losses    *losses
	call, pos string
	by        func() (operator string, used bool) // called when the topology is complete
}

func (b *Builder) useSerdes(by func() (string, bool), serdes ...any) {
	for _, s := range serdes {
		if d, ok := s.(interface{ unkept() *losses }); ok && len(d.unkept().Fields) > 0 {
			call, pos := Call()
			b.uses = append(b.uses, serdeUse{d.unkept(), call, pos, by})
		}
	}
}

// UseSerdes declares that the operator encodes data with the serdes. [RecordSerdes] does so for the store of a table.
func (s *Step) UseSerdes(serdes ...any) {
	s.Builder.useSerdes(func() (string, bool) { return s.Name, true }, serdes...)
}

// UseRepartitionSerdes is [Step.UseSerdes] for a repartition topic that feeds out. Values that are only counted lose nothing.
func UseRepartitionSerdes[K, V any](s *Step, key serde.Serde[K], value serde.Serde[V], out *wiring.Flow[K, V]) {
	s.UseSerdes(key)
	s.Builder.useSerdes(func() (string, bool) { return s.Name, !out.IgnoresValues() }, value)
}

// checkDefaultSerdes reports each default serde that loses data, at its first use. It records errors, and returns warnings.
func (b *Builder) checkDefaultSerdes() (warnings []error) {
	for _, use := range b.uses {
		operator, used := use.by()
		if !used || use.losses.reported {
			continue
		}
		use.losses.reported = true
		if err := b.newError(operator, use.call, use.pos, use.losses.describe()); use.losses.Empty {
			b.errs = append(b.errs, err)
		} else {
			warnings = append(warnings, err)
		}
	}
	return warnings
}
