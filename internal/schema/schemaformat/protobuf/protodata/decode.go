package protodata

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/schema/data"
)

// maxFields bounds a Connect schema. It is a tree, so a few messages that each use the next twice make a huge one.
const maxFields = 50_000

// Decoder reads the payloads of one schema as Connect data. It is safe for concurrent use.
type Decoder struct {
	schema  *protobuf.Schema
	options Options
	plans   sync.Map // protoreflect.FullName -> *plan
}

// plan is the Connect schema of a message and the function that reads its value.
type plan struct {
	schema *data.Schema
	get    getter
	err    error
}

type (
	getter    func(m protoreflect.Message) (any, error)
	converter func(v protoreflect.Value) (any, error)
)

// NewDecoder returns a decoder.
func NewDecoder(s *protobuf.Schema, o Options) *Decoder { return &Decoder{schema: s, options: o} }

// Decode reads a payload that starts with its message indexes. Values of one message share their schema.
func (d *Decoder) Decode(payload []byte) (data.Value, error) {
	m, err := d.schema.Unmarshal(payload)
	if err != nil {
		return data.Value{}, err
	}
	cached, ok := d.plans.Load(m.Descriptor().FullName())
	if !ok {
		cached, _ = d.plans.LoadOrStore(m.Descriptor().FullName(), newPlan(m.Descriptor(), d.options))
	}
	p, _ := cached.(*plan)
	if p.err != nil {
		return data.Value{}, p.err
	}
	v, err := p.get(m)
	return data.Value{Schema: p.schema, Data: v}, err
}

func newPlan(m protoreflect.MessageDescriptor, o Options) *plan {
	p, b := &plan{}, &planner{Options: o}
	if (isWrapper(m) && !o.NoRawWrapper || meta(m)[wrapperMeta] != "") && m.Fields().Len() == 1 {
		if p.schema, p.get, p.err = b.field(m.Fields().Get(0)); p.err == nil {
			delete(p.schema.Params, tagParam)
		}
	} else {
		p.schema, p.get, p.err = b.message(m, nil)
	}
	return p
}

type planner struct {
	Options
	open   []protoreflect.FullName
	fields int
}

func (b *planner) enter(m protoreflect.MessageDescriptor) error {
	if slices.Contains(b.open, m.FullName()) {
		return fmt.Errorf("message %s is recursive, which a Connect schema cannot express: "+
			"read the topic with the serde for generated types, or as bytes", m.FullName())
	}
	if len(b.open) >= schemaformat.MaxDepth {
		return fmt.Errorf("message %s is nested more than %d levels deep: flatten it", b.open[0], schemaformat.MaxDepth)
	}
	b.open = append(b.open, m.FullName())
	return nil
}

func (b *planner) leave() { b.open = b.open[:len(b.open)-1] }

// message returns a new schema, which the caller may still change. params are those of the field that has the type.
func (b *planner) message(m protoreflect.MessageDescriptor, params map[string]string) (*data.Schema, getter, error) {
	if name, kind := logicalName(m); name != "" {
		s := &data.Schema{Kind: kind, Name: name, Version: 1}
		annotate(s, params)
		return s, logicalGetter(s, m), nil
	}
	if get := jsonGetter(m); get != nil {
		return &data.Schema{Kind: data.String, Name: jsonName, Version: 1}, get, nil
	}
	if err := b.enter(m); err != nil {
		return nil, nil, err
	}
	defer b.leave()
	st := &structure{schema: &data.Schema{Kind: data.Object, Name: cmp.Or(meta(m)[nameMeta], b.name(m))}}
	annotate(st.schema, params)
	if err := b.members(st, m); err != nil {
		return nil, nil, err
	}
	return st.schema, st.get, nil
}

// members adds the oneofs of a message and then its other fields, in the order of Confluent's converter.
func (b *planner) members(st *structure, m protoreflect.MessageDescriptor) error {
	for i := range m.Oneofs().Len() {
		oneof := m.Oneofs().Get(i)
		if oneof.IsSynthetic() || b.FlattenUnions {
			continue
		}
		union := &structure{schema: &data.Schema{Kind: data.Object, Optional: true, Name: unionPrefix + string(oneof.Name())}}
		for j := range oneof.Fields().Len() {
			if err := b.add(union, oneof.Fields().Get(j)); err != nil {
				return err
			}
		}
		name := string(oneof.Name())
		if !b.NoUnionIndex {
			name += "_" + strconv.Itoa(i)
		}
		st.add(name, union.schema, func(m protoreflect.Message) (any, error) {
			if m.WhichOneof(oneof) == nil {
				return nil, nil
			}
			return union.get(m)
		})
	}
	for i := range m.Fields().Len() {
		if f := m.Fields().Get(i); !inOneof(f) || b.FlattenUnions {
			if err := b.add(st, f); err != nil {
				return err
			}
		}
	}
	return nil
}

func inOneof(f protoreflect.FieldDescriptor) bool {
	return f.ContainingOneof() != nil && !f.ContainingOneof().IsSynthetic()
}

func (b *planner) name(d protoreflect.Descriptor) string {
	if b.Enhanced {
		return string(d.FullName())
	}
	return string(d.Name())
}

type structure struct {
	schema  *data.Schema
	getters []getter
}

func (st *structure) add(name string, s *data.Schema, get getter) {
	st.schema.Fields, st.getters = append(st.schema.Fields, data.Field{Name: name, Schema: s}), append(st.getters, get)
}

func (st *structure) get(m protoreflect.Message) (any, error) {
	values := make(data.Struct, len(st.getters))
	for i, get := range st.getters {
		var err error
		if values[i], err = get(m); err != nil {
			return nil, fieldError(st.schema.Fields[i].Name, err)
		}
	}
	return values, nil
}

func (b *planner) add(st *structure, f protoreflect.FieldDescriptor) error {
	s, get, err := b.field(f)
	if err != nil {
		return fieldError(string(f.Name()), err)
	}
	st.add(string(f.Name()), s, get)
	return nil
}

func (b *planner) field(f protoreflect.FieldDescriptor) (s *data.Schema, get getter, err error) {
	if b.fields++; b.fields > maxFields {
		return nil, nil, fmt.Errorf("the Connect schema would have more than %d fields: use a smaller message", maxFields)
	}
	if isEntry(f) {
		s, get, err = b.mapField(f)
	} else {
		s, get, err = b.valueField(f)
	}
	if err != nil {
		return nil, nil, err
	}
	// Without one of the two options, a writer's null became a zero, so any field may have been optional.
	s.Optional = f.Cardinality() != protoreflect.Required && (f.HasPresence() || !b.OptionalForNullable && !b.WrapperForNullable)
	if s.Optional && canMarkNull(f) {
		get = orNull(f, get)
	}
	annotate(s, map[string]string{tagParam: strconv.Itoa(int(f.Number()))})
	return s, get, nil
}

func (b *planner) valueField(f protoreflect.FieldDescriptor) (*data.Schema, getter, error) {
	s, convert, err := b.value(f, meta(f))
	if err != nil {
		return nil, nil, err
	}
	if f.IsList() {
		list := &data.Schema{Kind: data.List, Elem: s}
		if text, ok := meta(f)[listFillMeta]; ok {
			list.Params = map[string]string{schemaformat.DefaultParam: text}
		}
		return list, func(m protoreflect.Message) (any, error) {
			values := m.Get(f).List()
			items := make([]any, values.Len())
			for i := range items {
				var err error
				if items[i], err = convert(values.Get(i)); err != nil {
					return nil, err
				}
			}
			return items, nil
		}, nil
	}
	nullable := f.HasPresence() && !f.HasDefault() && (!b.StructForNulls || s.Kind != data.Object) || inOneof(f)
	return s, func(m protoreflect.Message) (any, error) {
		if nullable && !m.Has(f) {
			return nil, nil
		}
		return convert(m.Get(f))
	}, nil
}

func (b *planner) mapField(f protoreflect.FieldDescriptor) (*data.Schema, getter, error) {
	if err := b.enter(f.Message()); err != nil {
		return nil, nil, err
	}
	defer b.leave()
	keyField, valueField := f.Message().Fields().ByName("key"), f.Message().Fields().ByName("value")
	pair := &structure{schema: &data.Schema{}}
	if err := b.add(pair, keyField); err != nil {
		return nil, nil, err
	}
	if err := b.add(pair, valueField); err != nil {
		return nil, nil, err
	}
	s := &data.Schema{Kind: data.Map, Key: pair.schema.Fields[0].Schema, Elem: pair.schema.Fields[1].Schema}
	s.Key.Optional = s.Key.Kind != data.String && keyField.HasPresence()
	annotate(s, meta(f))
	return s, func(m protoreflect.Message) (any, error) {
		entries := []data.Entry{}
		for _, entry := range entriesOf(m, f) {
			v, err := pair.get(entry)
			if err != nil {
				return nil, err
			}
			both, _ := v.(data.Struct)
			entries = append(entries, data.Entry{Key: both[0], Value: both[1]})
		}
		if s.Key.Kind != data.String {
			return entries, nil
		}
		byName := make(map[string]any, len(entries))
		for _, e := range entries {
			key, _ := e.Key.(string)
			byName[key] = e.Value
		}
		return byName, nil
	}, nil
}

// entriesOf returns the entries of a map as messages, in an order that does not vary.
func entriesOf(m protoreflect.Message, f protoreflect.FieldDescriptor) (entries []protoreflect.Message) {
	if f.IsList() {
		for i := range m.Get(f).List().Len() {
			entries = append(entries, m.Get(f).List().Get(i).Message())
		}
		return entries
	}
	for key, value := range m.Get(f).Map().Range {
		entry := dynamicpb.NewMessage(f.Message())
		entry.Set(f.MapKey(), key.Value())
		entry.Set(f.MapValue(), value)
		entries = append(entries, entry)
	}
	if f.MapKey().Kind() != protoreflect.StringKind {
		slices.SortFunc(entries, func(a, b protoreflect.Message) int {
			return cmp.Compare(a.Get(f.MapKey()).String(), b.Get(f.MapKey()).String())
		})
	}
	return entries
}

func (b *planner) value(f protoreflect.FieldDescriptor, params map[string]string) (*data.Schema, converter, error) {
	switch m := f.Message(); {
	case m != nil && isWrapper(m) && b.WrapperForNullable:
		inner := m.Fields().Get(0)
		s, convert := b.scalar(inner, params)
		return s, func(v protoreflect.Value) (any, error) { return convert(v.Message().Get(inner)) }, nil
	case m != nil:
		s, get, err := b.message(m, params)
		return s, func(v protoreflect.Value) (any, error) { return get(v.Message()) }, err
	case f.Enum() != nil:
		s, convert := b.enum(f.Enum())
		return s, convert, nil
	}
	s, convert := b.scalar(f, params)
	return s, convert, nil
}

func (b *planner) enum(e protoreflect.EnumDescriptor) (*data.Schema, converter) {
	s := &data.Schema{Kind: data.String, Name: b.name(e), Params: map[string]string{enumParam: b.name(e)}}
	for i := range e.Values().Len() {
		s.Params[enumParam+"."+string(e.Values().Get(i).Name())] = strconv.Itoa(int(e.Values().Get(i).Number()))
	}
	b.fields += e.Values().Len() / 10 // each use has its own parameters
	if b.IntForEnums {
		s.Kind = data.Int32
		return s, func(v protoreflect.Value) (any, error) { return int32(v.Enum()), nil }
	}
	return s, func(v protoreflect.Value) (any, error) {
		if value := e.Values().ByNumber(v.Enum()); value != nil {
			return string(value.Name()), nil
		}
		return strconv.Itoa(int(v.Enum())), nil
	}
}

// kindOf returns the Connect type of a field that is not a message.
func kindOf(f protoreflect.FieldDescriptor) data.Kind {
	switch f.Kind() {
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind, protoreflect.EnumKind:
		return data.Int32
	case protoreflect.FloatKind:
		return data.Float32
	case protoreflect.DoubleKind:
		return data.Float64
	case protoreflect.BoolKind:
		return data.Bool
	case protoreflect.StringKind:
		return data.String
	case protoreflect.BytesKind:
		return data.Bytes
	default:
		return data.Int64
	}
}

func (o Options) scalar(f protoreflect.FieldDescriptor, params map[string]string) (*data.Schema, converter) {
	s := &data.Schema{Kind: kindOf(f)}
	for _, narrow := range []data.Kind{data.Int8, data.Int16} {
		if s.Kind == data.Int32 && params[typeMeta] == narrow.String() {
			s.Kind = narrow
		}
	}
	annotate(s, params)
	return s, func(v protoreflect.Value) (any, error) {
		switch x := v.Interface().(type) {
		case uint32:
			return int64(x), nil
		case uint64:
			if x > math.MaxInt64 && o.KeepUint64 {
				return x, nil
			} else if x > math.MaxInt64 { // Confluent's converter returns a negative number
				return nil, fmt.Errorf("%d is out of range for int64: read the topic with the serde for generated types, or as bytes", x)
			}
			return int64(x), nil
		case []byte:
			return append([]byte{}, x...), nil // empty is not null
		case int32:
			return narrowed(s.Kind, x)
		default:
			return x, nil
		}
	}
}

func narrowed(kind data.Kind, n int32) (any, error) {
	switch {
	case kind == data.Int32:
		return n, nil
	case kind == data.Int8 && n == int32(int8(n)):
		return int8(n), nil
	case kind == data.Int16 && n == int32(int16(n)):
		return int16(n), nil
	}
	return nil, fmt.Errorf("%d is out of range for its %s, %s: remove that parameter from the schema", n, typeMeta, kind)
}

// annotate is the inverse of params.
func annotate(s *data.Schema, params map[string]string) {
	params = maps.Clone(params)
	// A logical name would promise a Go type that the values of a scalar do not have.
	if name := params[nameMeta]; s.Name == "" && !strings.HasPrefix(name, "org.apache.kafka.connect.data.") {
		s.Name = name
	}
	if version, err := strconv.Atoi(params[versionMeta]); err == nil {
		s.Version = version
	}
	if precision, ok := params[precisionMeta]; ok && s.Name == data.DecimalName {
		params[precisionParam] = precision
		delete(params, precisionMeta)
	}
	for key, value := range params {
		if !slices.Contains([]string{nameMeta, versionMeta, typeMeta, defaultMeta, listFillMeta}, key) {
			if s.Params == nil {
				s.Params = map[string]string{}
			}
			s.Params[key] = value
		}
	}
	if text, ok := params[defaultMeta]; ok {
		s.Default, _ = connectjson.Codec{}.Read(s, []byte(text)) // nil if it is not a value of the type
	}
}
