package untyped

import (
	"fmt"
	"strings"
	"sync"

	"github.com/weirstream/weir/streams/internal/jsonloss"
	"github.com/weirstream/weir/streams/serde"
)

// Unknown returns the serde of a stream or table for which the user has named none. It has a type and a [Serde.Default].
//
//go:noinline
func Unknown[T any]() *Serde {
	return &Serde{Type: TypeOf[T](), json: func(l *Losses) *Serde {
		if l == nil {
			return SerdeOf(serde.JSON[T]())
		}
		return SerdeOf[T](&checkedJSON[T]{serde.JSON[T](), l})
	}}
}

// SerdeOrUnknown is [SerdeOf] for a serde that is optional.
func SerdeOrUnknown[T any](s serde.Serde[T]) *Serde {
	if s == nil {
		return Unknown[T]()
	}
	return SerdeOf(s)
}

// Builtin returns the serde of package serde that is the default for a type, or nil if that is JSON.
func (t *Type) Builtin() *Serde {
	for _, s := range []*Serde{
		SerdeOf(serde.String()), SerdeOf(serde.Bytes()), SerdeOf(serde.Int32()), SerdeOf(serde.Int64()), SerdeOf(serde.Float64()),
	} {
		if s.Type == t {
			return s
		}
	}
	return nil
}

// Default returns s if it is known, and otherwise the default serde for its type. That fails for a key or a value that it cannot
// encode in full.
func (s *Serde) Default(forKeys bool) *Serde {
	if s.Known() {
		return s
	}
	if builtin := s.Type.Builtin(); builtin != nil {
		return builtin
	}
	l := &Losses{Report: jsonloss.OfType(s.Type.Reflect, forKeys), key: forKeys, typ: s.Type}
	l.checker.Values = !forKeys
	checked := s.json(l)
	if !forKeys && len(l.Fields) == 0 { // only invalid UTF-8 can be lost, so the fast paths stay: they give up on that
		checked = s.json(nil).withFallback(checked.Coder)
	}
	checked.Losses = l
	return checked
}

// checkedJSON is the JSON serde where the user has named none.
type checkedJSON[T any] struct {
	json   serde.Serde[T]
	losses *Losses
}

// Append implements serde.Serde. It fails if the encoding lacks a part of v.
func (d *checkedJSON[T]) Append(dst []byte, topic string, v T) ([]byte, error) {
	out, err := d.json.Append(dst, topic, v)
	if err != nil || !d.losses.mustCheck(out[len(dst):]) {
		return out, err
	}
	if err := d.losses.check(Set(d.losses.variable(), v)); err != nil {
		return dst, err
	}
	return out, nil
}

// Decode implements serde.Serde.
func (d *checkedJSON[T]) Decode(topic string, b []byte) (T, error) { return d.json.Decode(topic, b) }

// Unchecked implements capability.Checked.
func (d *checkedJSON[T]) Unchecked() any { return d.json }

// Losses is what a default serde does not keep.
type Losses struct {
	jsonloss.Report

	key       bool
	typ       *Type
	checker   jsonloss.Checker
	variables sync.Pool // of Value, because a value that is inspected by reflection would escape to the heap
}

func (l *Losses) mustCheck(encoded []byte) bool {
	return len(l.Fields) > 0 || jsonloss.HasReplacement(encoded)
}

func (l *Losses) variable() Value {
	if v, ok := l.variables.Get().(*variable); ok {
		return Value{v}
	}
	return l.typ.New()
}

// check takes back a result of variable.
func (l *Losses) check(v Value) error {
	err := l.checker.Check(l.typ.Elem(v))
	v.Clear()
	switch l.variables.Put(v.v); {
	case err == nil:
		return nil
	case l.key:
		return fmt.Errorf("the default serde, JSON, would make this key of type %v equal to others: %w; "+
			"change the type, or set a serde with KeySerde", l.Type, err)
	default:
		return fmt.Errorf("the default serde, JSON, would lose data of this value of type %v: %w; change the type, "+
			"or set a serde with ValueSerde, where serde.JSON accepts the loss", l.Type, err)
	}
}

// Err returns the error that describes the losses.
func (l *Losses) Err() error {
	role, option, result := "values", "ValueSerde", "a record fails if its value would lose data; "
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
