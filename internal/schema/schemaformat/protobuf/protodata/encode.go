package protodata

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/schema/data"
)

// Encoder appends the message indexes and the payload for a value.
type Encoder func(dst []byte, v any) ([]byte, error)

// setter stores a value that is not null in a message.
type setter func(m protoreflect.Message, v any) error

// maker returns the Protobuf value for a value that is not null.
type maker func(v any) (protoreflect.Value, error)

// NewEncoder returns an encoder from a Connect schema into a message. It matches fields by name, so the message may
// also be one that somebody else has registered.
func NewEncoder(s *data.Schema, m protoreflect.MessageDescriptor, o Options) (Encoder, error) {
	if m == nil {
		return nil, errors.New("the schema declares no message: use the schema that imports it")
	}
	var set setter
	var err error
	if meta(m)[wrapperMeta] != "" && m.Fields().Len() == 1 {
		set, err = o.fieldSetter(s, m.Fields().Get(0))
	} else {
		set, err = o.messageSetter(s, m)
	}
	if err != nil {
		return nil, err
	}
	return func(dst []byte, v any) ([]byte, error) {
		message := dynamicpb.NewMessage(m)
		if err := set(message, v); err != nil {
			return nil, err
		}
		return protobuf.Marshal(dst, message)
	}, nil
}

func misfit(s *data.Schema, v any) error {
	return fmt.Errorf("a %T does not fit its schema, which has the type %s: correct the connector or transform that made it", v, s.Kind)
}

func unfit(s *data.Schema, target any) error {
	return fmt.Errorf("the type %s cannot be written as %s: cast the field, or change the registered schema", s.Kind, target)
}

func (o Options) messageSetter(s *data.Schema, m protoreflect.MessageDescriptor) (setter, error) {
	logical, _ := logicalType(s)
	switch {
	case logical == string(m.FullName()):
		return logicalSetter(s, m), nil
	case s.Kind != data.Object && isWrapper(m):
		return o.fieldSetter(s, m.Fields().Get(0))
	case s.Kind != data.Object:
		return nil, unfit(s, m.FullName())
	}
	return o.structSetter(s, m)
}

func (o Options) structSetter(s *data.Schema, m protoreflect.MessageDescriptor) (setter, error) {
	setters, targets := make([]setter, len(s.Fields)), make([]protoreflect.FieldDescriptor, len(s.Fields))
	for i, f := range s.Fields {
		var err error
		if targets[i] = m.Fields().ByName(protoreflect.Name(scrub(f.Name))); targets[i] != nil {
			setters[i], err = o.fieldSetter(f.Schema, targets[i])
		} else if isUnion(f.Schema) {
			setters[i], err = o.messageSetter(f.Schema, m)
		} else {
			err = fmt.Errorf("message %s has no such field: register a schema that has it, or drop the field", m.FullName())
		}
		if err != nil {
			return nil, fieldError(f.Name, err)
		}
	}
	return func(m protoreflect.Message, v any) error {
		values, ok := v.(data.Struct)
		if !ok || len(values) != len(setters) {
			return misfit(s, v)
		}
		for i, f := range s.Fields {
			if err := o.setNullable(m, targets[i], f.Schema, setters[i], values[i]); err != nil {
				return fieldError(f.Name, err)
			}
		}
		return nil
	}, nil
}

// setNullable sets a field. f is nil for a union, which has several.
func (o Options) setNullable(m protoreflect.Message, f protoreflect.FieldDescriptor, s *data.Schema, set setter, v any) error {
	if v == nil && (!o.IgnoreDefaults || !s.Optional) {
		v = s.Default
	}
	switch {
	case v != nil:
		return set(m, v)
	case !s.Optional:
		return errors.New("it is null, and its schema is not optional: make it optional")
	case o.MarkNulls && canMarkNull(f):
		markNull(m, f)
	}
	return nil
}

func (o Options) fieldSetter(s *data.Schema, f protoreflect.FieldDescriptor) (setter, error) {
	switch {
	case s.Kind == data.Map && isEntry(f):
		return o.mapSetter(s, f)
	case s.Kind == data.List && f.IsList():
		return o.listSetter(s, f)
	case f.Cardinality() == protoreflect.Repeated:
		return nil, unfit(s, "a repeated field")
	}
	value, err := o.maker(s, f)
	return func(m protoreflect.Message, v any) error {
		if oneof := f.ContainingOneof(); oneof != nil && m.WhichOneof(oneof) != nil { // Set would clear the other field
			return fmt.Errorf("the oneof %s already has a value in %s: make all but one of its fields null",
				oneof.Name(), m.WhichOneof(oneof).Name())
		}
		x, err := value(v)
		if err == nil {
			m.Set(f, x)
		}
		return err
	}, err
}

func (o Options) listSetter(s *data.Schema, f protoreflect.FieldDescriptor) (setter, error) {
	value, err := o.maker(s.Elem, f)
	check := toast.ListCheck(retype.Converts(s.Elem, meaningOf(f)))
	return func(m protoreflect.Message, v any) error {
		if err := check(v); err != nil {
			return err
		}
		items, ok := v.([]any)
		if !ok {
			return misfit(s, v)
		}
		list := m.Mutable(f).List()
		for _, item := range items {
			if item == nil {
				return errors.New("a Protobuf array cannot hold null: remove the nulls, or use Avro or JSON Schema")
			}
			x, err := value(item)
			if err != nil {
				return err
			}
			list.Append(x)
		}
		return nil
	}, err
}

func (o Options) mapSetter(s *data.Schema, f protoreflect.FieldDescriptor) (setter, error) {
	pair := &data.Schema{Kind: data.Object, Fields: []data.Field{{Name: "key", Schema: s.Key}, {Name: "value", Schema: s.Elem}}}
	set, err := o.messageSetter(pair, f.Message())
	return func(m protoreflect.Message, v any) error {
		entries, ok := v.([]data.Entry)
		if byName, isMap := v.(map[string]any); isMap {
			for _, key := range slices.Sorted(maps.Keys(byName)) {
				entries = append(entries, data.Entry{Key: key, Value: byName[key]})
			}
		} else if !ok {
			return misfit(s, v)
		}
		for _, e := range entries {
			entry := dynamicpb.NewMessage(f.Message())
			if err := set(entry, data.Struct{e.Key, e.Value}); err != nil {
				return err
			}
			if !f.IsMap() {
				m.Mutable(f).List().Append(protoreflect.ValueOfMessage(entry))
				continue
			}
			if f.MapValue().Message() != nil {
				entry.Mutable(f.MapValue()) // a map holds no absent message
			}
			m.Mutable(f).Map().Set(entry.Get(f.MapKey()).MapKey(), entry.Get(f.MapValue()))
		}
		return nil
	}, err
}

func (o Options) maker(s *data.Schema, f protoreflect.FieldDescriptor) (maker, error) {
	s, convert, err := retype.Plan(s, meaningOf(f))
	if err != nil {
		return nil, err
	}
	value, err := o.plainMaker(s, f)
	if err != nil || convert == nil {
		return value, err
	}
	return func(v any) (protoreflect.Value, error) {
		v, err := convert(v)
		if err != nil {
			return protoreflect.Value{}, err
		}
		return value(v)
	}, nil
}

// meaningOf returns the Connect schema of a field's values, without their parts.
func meaningOf(f protoreflect.FieldDescriptor) *data.Schema {
	m, params := f.Message(), meta(f)
	if m != nil && isWrapper(m) {
		f, m = m.Fields().Get(0), nil
	}
	if m == nil {
		s, _ := Options{}.scalar(f, params)
		return s
	}
	name, kind := logicalName(m)
	switch name {
	case "":
		return &data.Schema{Kind: data.Object, Name: cmp.Or(meta(m)[nameMeta], string(m.FullName()))}
	case data.TimestampName: // finer than Connect's
		params[retype.TimeParam] = "timestamp-nanos"
	case data.TimeName:
		params[retype.TimeParam] = "time-nanos"
	}
	s := &data.Schema{Kind: kind, Name: name}
	annotate(s, params)
	return s
}

func (o Options) plainMaker(s *data.Schema, f protoreflect.FieldDescriptor) (maker, error) {
	if m := f.Message(); m != nil {
		set, err := o.messageSetter(s, m)
		return func(v any) (protoreflect.Value, error) {
			message := dynamicpb.NewMessage(m)
			return protoreflect.ValueOfMessage(message), set(message, v)
		}, err
	}
	if logical, _ := logicalType(s); logical != "" {
		return nil, fmt.Errorf("a %s cannot be written as %s: give the field the type %s", s.Name, f.Kind(), logical)
	}
	target := kindOf(f)
	switch {
	case f.Enum() != nil && s.Kind == data.String:
		return func(v any) (protoreflect.Value, error) { return enumValue(f.Enum(), v) }, nil
	case s.Kind <= data.Int64 && target <= data.Int64:
		return func(v any) (protoreflect.Value, error) { return integerValue(s, f.Kind(), v) }, nil
	case s.Kind == target || s.Kind == data.Float32 && target == data.Float64:
		return func(v any) (protoreflect.Value, error) { return plainValue(s, target, v) }, nil
	}
	return nil, unfit(s, f.Kind())
}

func plainValue(s *data.Schema, target data.Kind, v any) (protoreflect.Value, error) {
	var kind data.Kind
	switch x := v.(type) {
	case float32:
		if kind = data.Float32; target == data.Float64 {
			return protoreflect.ValueOfFloat64(float64(x)), nil
		}
	case float64:
		kind = data.Float64
	case bool:
		kind = data.Bool
	case string:
		kind = data.String
	case []byte:
		kind = data.Bytes
	}
	if kind != target {
		return protoreflect.Value{}, misfit(s, v)
	}
	return protoreflect.ValueOf(v), nil
}

func enumValue(e protoreflect.EnumDescriptor, v any) (protoreflect.Value, error) {
	name, _ := v.(string)
	if value := e.Values().ByName(protoreflect.Name(name)); value != nil {
		return protoreflect.ValueOfEnum(value.Number()), nil
	}
	n, err := strconv.ParseInt(name, 10, 32) // as the decoder writes a number that has no name
	if err != nil {
		return protoreflect.Value{}, fmt.Errorf("enum %s has no value %.40q: add it to the schema", e.FullName(), name)
	}
	return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n)), nil
}

func integerValue(s *data.Schema, kind protoreflect.Kind, v any) (protoreflect.Value, error) {
	var n int64
	switch x := v.(type) {
	case int8:
		n = int64(x)
	case int16:
		n = int64(x)
	case int32:
		n = int64(x)
	case int64:
		n = x
	default:
		return protoreflect.Value{}, misfit(s, v)
	}
	value, fits := protoreflect.ValueOfInt32(int32(n)), n == int64(int32(n))
	switch kind {
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		value, fits = protoreflect.ValueOfInt64(n), true
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		value, fits = protoreflect.ValueOfUint64(uint64(n)), n >= 0
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		value, fits = protoreflect.ValueOfUint32(uint32(n)), uint64(n) <= math.MaxUint32
	case protoreflect.EnumKind:
		value = protoreflect.ValueOfEnum(protoreflect.EnumNumber(n))
	default:
	}
	if !fits {
		return value, fmt.Errorf("%d is out of range for %s: use a wider type in the registered schema", n, kind)
	}
	return value, nil
}
