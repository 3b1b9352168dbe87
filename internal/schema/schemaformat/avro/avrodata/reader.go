package avrodata

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/slab"
	"github.com/weirstream/weir/schema/data"
)

// Connect's schemas are trees, so a named type counts each time it is used, and a short text can describe a huge one.
const (
	maxWeight     = 200_000
	defaultWeight = 100 // of a default that has parts
)

// Reader reads the payloads of one Avro schema as Connect values. It is safe for concurrent use, unless [Options.Values]
// is set.
type Reader struct {
	shape
	raw bool

	values  *slab.Values
	decoder avro.Decoder // reused if values is set
}

type readFunc func(*avro.Decoder) any

// shape is the Connect schema of an Avro type, and the function that reads its values.
type shape struct {
	schema *data.Schema
	read   readFunc
	weight int
}

// NewReader returns the reader for a schema. A recursive schema is an error, because Connect's schemas are trees.
func NewReader(s *avro.Schema, o Options) (*Reader, error) {
	if isAnything(s) {
		return &Reader{shape: shape{read: readAny}}, nil
	}
	c := compiler{Options: o, done: map[*avro.Node]*shape{}}
	o.Values.EndGroup() // defaults are values too, and live as long as their schema
	root, err := c.shape(s.Root())
	o.Values.EndGroup()
	if err != nil {
		return nil, err
	}
	return &Reader{shape: root, raw: s.Root().Kind == avro.Bytes, values: o.Values}, nil
}

// Schema returns the schema of the values, or nil if they have none.
func (r *Reader) Schema() *data.Schema { return r.schema }

// Read returns the value of a payload. The value does not share memory with it.
func (r *Reader) Read(payload []byte) (data.Value, error) {
	if r.raw { // Confluent's serializers write bytes without a length
		payload = avro.AppendBytes(nil, payload)
	}
	d := &r.decoder
	if r.values == nil {
		d = new(avro.Decoder)
	}
	r.values.BeginRow(len(payload))
	*d = avro.NewDecoder(payload)
	v, err := r.read(d), d.End()
	if *d = (avro.Decoder{}); err != nil { // the decoder must not keep the payload alive
		return data.Value{}, err
	}
	return data.Value{Schema: r.schema, Data: v}, nil
}

type compiler struct {
	Options
	done   map[*avro.Node]*shape // nil while a type is being compiled
	depth  int
	weight int
}

func (c *compiler) shape(n *avro.Node) (shape, error) {
	known, ok := c.done[n]
	switch {
	case known != nil:
		c.weight += known.weight
	case ok:
		return shape{}, fmt.Errorf("the Avro type %.200s is recursive, and Connect's schemas cannot be; "+
			"read it with the Avro serde, or pass it on with the ByteArrayConverter", n.Name)
	case c.depth > 2*schemaformat.MaxDepth: // unions count here
		return shape{}, errTooDeep
	default:
		c.done[n] = nil
		before := c.weight
		c.depth++
		s, err := c.compile(n)
		if c.depth--; err != nil {
			return shape{}, err
		}
		c.weight += 1 + len(s.schema.Params)
		s.weight, known = c.weight-before, &s
		c.done[n] = known
	}
	if c.weight > maxWeight {
		return shape{}, fmt.Errorf("the schema has more than %d parts when each use of a named type is spelled out", maxWeight)
	}
	return *known, nil
}

func (c *compiler) compile(n *avro.Node) (s shape, err error) {
	switch n.Kind {
	case avro.Union:
		return c.union(n)
	case avro.Record:
		s, err = c.record(n)
	case avro.Array, avro.Map:
		s, err = c.collection(n)
	case avro.Enum:
		s = c.enum(n)
	case avro.Fixed:
		s.schema = &data.Schema{Kind: data.Bytes, Params: map[string]string{fixedSizeParam: strconv.Itoa(n.Size)}}
		s.read = func(d *avro.Decoder) any { return clone(d.Fixed(int64(n.Size))) }
	default:
		s.schema = &data.Schema{Optional: n.Kind == avro.Null}
		s.schema.Kind, s.read = primitive(n.Kind, c.Values)
	}
	if err != nil {
		return s, err
	}
	c.annotate(s.schema, n)
	if s.read, err = c.refine(s.schema, n, s.read); err != nil {
		return s, err
	}
	if n.Props.Has("connect.default") {
		s.schema.Default = c.defaultOf(s, n, n.Props.Get("connect.default"))
	}
	return s, nil
}

func clone(b []byte) []byte { return append([]byte{}, b...) }

func primitive(k avro.Kind, v *slab.Values) (data.Kind, readFunc) {
	switch k {
	case avro.Boolean:
		return data.Bool, func(d *avro.Decoder) any { return d.Bool() }
	case avro.Int:
		return data.Int32, func(d *avro.Decoder) any { return v.Int32(d.Int()) }
	case avro.Long:
		return data.Int64, func(d *avro.Decoder) any { return v.Int64(d.Long()) }
	case avro.Float:
		return data.Float32, func(d *avro.Decoder) any { return d.Float() }
	case avro.Double:
		return data.Float64, func(d *avro.Decoder) any { return v.Float64(d.Double()) }
	case avro.Bytes:
		return data.Bytes, func(d *avro.Decoder) any { return clone(d.Bytes()) }
	case avro.String:
		return data.String, func(d *avro.Decoder) any { return v.Text(d.Bytes()) }
	default: // Connect has no type for null
		return data.String, func(*avro.Decoder) any { return nil }
	}
}

func setParam(s *data.Schema, key, value string) {
	if s.Params == nil {
		s.Params = map[string]string{}
	}
	s.Params[key] = value
}

func (c *compiler) setDoc(s *data.Schema, key string, doc *string) {
	if doc != nil && !c.NoMetadata {
		setParam(s, key, *doc)
	}
}

// annotate applies a type's name and properties to its schema.
func (c *compiler) annotate(s *data.Schema, n *avro.Node) {
	c.logical(s, n)
	if name := n.Prop("connect.name"); name != "" {
		s.Name = name
	} else if s.Name == "" && !strings.HasPrefix(n.Name, defaultName) {
		s.Name = n.Name
	}
	if version, ok := n.IntProp("connect.version"); ok {
		s.Version = version
	}
	for key, v := range n.Props.All() {
		if text, ok := v.(string); ok && strings.HasPrefix(key, "avro") {
			setParam(s, key, text)
		}
	}
	if c.NoMetadata {
		return
	}
	s.Doc = n.Prop("connect.doc")
	for key, v := range n.Props.Child("connect.parameters").All() {
		if text, ok := v.(string); ok {
			setParam(s, key, text)
		}
	}
}

func (c *compiler) logical(s *data.Schema, n *avro.Node) {
	logical := n.Prop("logicalType")
	for _, name := range []string{data.DecimalName, data.DateName, data.TimeName, data.TimestampName} {
		if logical != "" && logicalType(&data.Schema{Kind: s.Kind, Name: name}) == logical {
			s.Name, s.Version = name, 1
		}
	}
	switch {
	case s.Name == data.DecimalName:
		scale, _ := n.IntProp("scale")
		setParam(s, data.ScaleParam, strconv.Itoa(scale))
		if precision, ok := n.IntProp("precision"); ok && precision != defaultPrecision {
			setParam(s, precisionParam, strconv.Itoa(precision))
		}
	case c.KeepLogicalTypes && s.Name == "" && logical != "":
		setParam(s, logicalTypeParam, logical)
	case n.Kind == avro.Int && n.Prop("connect.type") == "int8":
		s.Kind = data.Int8
	case n.Kind == avro.Int && n.Prop("connect.type") == "int16":
		s.Kind = data.Int16
	}
}

// refine returns the reader of a schema whose values have another Go type than its Avro type's.
func (c *compiler) refine(s *data.Schema, n *avro.Node, read readFunc) (readFunc, error) {
	v := c.Values
	switch logical := logicalType(s); {
	case logical == "decimal":
		scale, err := scaleOf(s)
		return func(d *avro.Decoder) any {
			var b []byte
			if n.Kind == avro.Bytes {
				b = d.Bytes()
			} else {
				b, _ = read(d).([]byte)
			}
			if unscaled, ok := retype.SmallUnscaled(b); ok {
				return v.Decimal(unscaled, scale)
			}
			return retype.DecimalOf(b, scale)
		}, err
	case logical == "date":
		return func(d *avro.Decoder) any { return v.Time(time.Unix(int64(d.Int())*secondsPerDay, 0).UTC()) }, nil
	case logical != "":
		return func(d *avro.Decoder) any { return v.Time(time.UnixMilli(d.Long()).UTC()) }, nil
	case s.Kind == data.Int8:
		return readSmall[int8], nil
	case s.Kind == data.Int16:
		return readSmall[int16], nil
	}
	return read, nil
}

func readSmall[T int8 | int16](d *avro.Decoder) any {
	i := d.Long()
	if int64(T(i)) != i {
		d.Fail(fmt.Errorf("%d is out of range for its connect.type %T", i, T(0)))
	}
	return T(i)
}

// defaultOf returns the Connect value of a default. Like Java, it ignores an invalid one, which stored schemas may have.
func (c *compiler) defaultOf(s shape, n *avro.Node, value any) any {
	list, _ := value.([]any)
	if object, _ := value.(*jsontext.Object); len(list)+len(object.Keys()) > 0 || n.Kind == avro.Record {
		c.weight += defaultWeight
	}
	payload, err := avro.AppendDefault(nil, n, value)
	if err != nil {
		return nil
	}
	c.weight += len(payload) / defaultWeight
	d := avro.NewDecoder(payload)
	if v := s.read(&d); d.End() == nil {
		return v
	}
	return nil
}

func (c *compiler) enum(n *avro.Node) shape {
	s := &data.Schema{Kind: data.String, Params: map[string]string{enumParam: n.Name}}
	_, name := avro.SplitName(n.Name)
	c.setDoc(s, enumDocParam+name, n.Doc)
	c.setDoc(s, enumDefaultParam+name, n.Fallback)
	values := make([]any, len(n.Symbols))
	for i, symbol := range n.Symbols {
		s.Params[enumParam+"."+symbol], values[i] = symbol, symbol
	}
	if c.Enhanced && !slices.IsSorted(n.Symbols) {
		s.Params[symbolsParam] = strings.Join(n.Symbols, ",")
	}
	return shape{schema: s, read: func(d *avro.Decoder) any {
		if i, ok := d.Index(len(values)); ok {
			return values[i]
		}
		return nil
	}}
}

func (c *compiler) record(n *avro.Node) (shape, error) {
	s := &data.Schema{Kind: data.Object}
	c.setDoc(s, recordDocParam, n.Doc)
	reads := make([]readFunc, len(n.Fields))
	for i, f := range n.Fields {
		field, err := c.shape(f.Type)
		if err != nil {
			return shape{}, avro.InField(f.Name, err)
		}
		if !c.DiscardTypeDoc {
			c.setDoc(s, fieldDocParam+f.Name, f.Doc)
		}
		reads[i], s.Fields = field.read, append(s.Fields, data.Field{Name: f.Name, Schema: c.field(field, f)})
	}
	v := c.Values
	return shape{schema: s, read: func(d *avro.Decoder) any {
		if !d.Enter(len(reads)) {
			return nil
		}
		values := v.Fields(len(reads))
		for i, read := range reads {
			if values[i] = read(d); d.Failed(n.Fields[i].Name) {
				return nil
			}
		}
		d.Leave()
		return v.Struct(values)
	}}, nil
}

// field returns the schema of a type with what its field adds. As in Java, an optional field does not take the field's
// default, which would replace its nulls.
func (c *compiler) field(t shape, f avro.Field) *data.Schema {
	s := *t.schema
	if c.DiscardTypeDoc && f.Doc != nil {
		s.Doc = *f.Doc
	}
	if c.KeepResolution && len(f.Aliases) > 0 {
		s.Params = maps.Clone(s.Params)
		setParam(&s, AliasesParam, strings.Join(f.Aliases, ","))
	}
	if f.Default == nil || s.Optional && (!c.KeepResolution || s.Default != nil) {
		return &s
	}
	hadDefault := s.Default != nil
	if s.Default = c.defaultOf(t, f.Type, f.Default); s.Default != nil && !hadDefault && !c.NoMetadata && !c.DiscardTypeDoc {
		s.Params = maps.Clone(s.Params)
		setParam(&s, fieldDefaultParam, "true")
	}
	return &s
}

func isEntry(n *avro.Node) bool {
	return (n.Name == entryName || n.Prop("connect.internal.type") == "MapEntry") &&
		len(n.Fields) == 2 && n.Fields[0].Name == "key" && n.Fields[1].Name == "value"
}

func (c *compiler) collection(n *avro.Node) (shape, error) {
	keyType, elemType := &avro.Node{Kind: avro.String}, n.Elem
	if n.Kind == avro.Array {
		if !isEntry(n.Elem) {
			elem, err := c.shape(n.Elem)
			return shape{schema: &data.Schema{Kind: data.List, Elem: elem.schema}, read: listReader(elem.read)}, err
		}
		keyType, elemType = n.Elem.Fields[0].Type, n.Elem.Fields[1].Type
	}
	key, err := c.shape(keyType)
	if err != nil {
		return shape{}, err
	}
	elem, err := c.shape(elemType)
	return shape{schema: &data.Schema{Kind: data.Map, Key: key.schema, Elem: elem.schema}, read: func(d *avro.Decoder) any {
		entries := readEntries(d, key.read, elem.read)
		if key.schema.Kind == data.String {
			return mapOf(entries)
		}
		return entries
	}}, err
}

func listReader(elem readFunc) readFunc {
	return func(d *avro.Decoder) any {
		items := []any{}
		d.Items(func() { items = append(items, elem(d)) })
		return items
	}
}

func readEntries(d *avro.Decoder, key, value readFunc) []data.Entry {
	entries := []data.Entry{}
	d.Items(func() { entries = append(entries, data.Entry{Key: key(d), Value: value(d)}) })
	return entries
}

func (c *compiler) union(n *avro.Node) (shape, error) {
	if other := n.Nullable(); other != nil {
		s, err := c.shape(other)
		if err != nil {
			return s, err
		}
		return shape{schema: s.schema.OrNull(), read: func(d *avro.Decoder) any {
			if i, ok := d.Index(2); ok && n.Branches[i] == other {
				return s.read(d)
			}
			return nil
		}}, nil
	}
	s := &data.Schema{Kind: data.Object, Name: unionName}
	reads, positions, names := make([]readFunc, len(n.Branches)), make([]int, len(n.Branches)), map[string]bool{}
	for i, b := range n.Branches {
		if b.Kind == avro.Null {
			s.Optional = true
			continue
		}
		name := b.TypeName()
		if !c.Enhanced {
			_, name = avro.SplitName(name)
		}
		if names[name] {
			return shape{}, fmt.Errorf("two branches of a union are named %.200s; "+
				"set enhanced.avro.schema.support=true to use full names", name)
		}
		branch, err := c.shape(b)
		if err != nil {
			return shape{}, err
		}
		names[name], reads[i], positions[i] = true, branch.read, len(s.Fields)
		s.Fields = append(s.Fields, data.Field{Name: name, Schema: branch.schema.OrNull()})
	}
	return shape{schema: s, read: unionReader(reads, positions, len(s.Fields))}, nil
}

func unionReader(reads []readFunc, positions []int, fields int) readFunc {
	return func(d *avro.Decoder) any {
		i, ok := d.Index(len(reads))
		// The struct's fields take memory, so they count against the payload's limit. A few of them are free.
		if !ok || reads[i] == nil || !d.Enter(fields/8) {
			return nil
		}
		d.Leave()
		values := make(data.Struct, fields)
		values[positions[i]] = reads[i](d)
		return values
	}
}
