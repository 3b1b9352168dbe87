package rowcodec

import (
	"bytes"
	"cmp"
	"errors"
	"reflect"
	"slices"
	"sync"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/schema/data"
)

var errNoFormat = errors.New("the record starts with a zero byte, like those of a schema registry; " +
	"give rows.Serde the option of its format: avro.Rows, protobuf.Rows or jsonschema.Rows")

var errUnchangedPointer = errors.New("the event has unchanged values, and its row type is a pointer; use Change[T], not Change[*T]")

// Codec reads and writes one Go type. It is safe for concurrent use.
type Codec struct {
	settings Settings
	target   *Target
	json     jsonReader
	registry ReadFunc // nil without a format
	writer   func() (*writer, error)
	forKeys  func() *Codec
	err      error // in the type or the options
}

type writer struct {
	get   getter
	write WriteFunc
}

// New returns the codec for a type. isChange says that it is a rows.Change. Every call fails if the options or the
// struct tags are invalid.
func New(t reflect.Type, isChange bool, options []Option) *Codec {
	return newCodec(t, isChange, false, options)
}

func newCodec(t reflect.Type, isChange, readsKeys bool, options []Option) *Codec {
	c := &Codec{}
	c.forKeys = sync.OnceValue(func() *Codec { return newCodec(t, isChange, true, options) })
	for _, option := range options {
		option(&c.settings)
	}
	for _, option := range c.settings.keyed {
		option(c.settings.Key)(&c.settings)
	}
	placeholder, placeholderErr := toast.NewPlaceholder(cmp.Or(c.settings.Placeholder, toast.DefaultPlaceholder))
	c.target, c.err = newTarget(t, isChange, &placeholder)
	c.err = errors.Join(c.err, placeholderErr)
	if readsKeys || c.settings.Key {
		c.target.keyRule = &keyRule{c.settings.Ignored}
	}
	c.json.target, c.writer = c.target, sync.OnceValues(c.newWriter)
	switch formats := c.settings.Formats; {
	case len(formats) > 1:
		c.err = errors.New("the options name more than one format; give only one")
	case len(formats) == 1:
		c.registry = formats[0].NewReader(c.target)
	}
	return c
}

// Decode decodes a record into the zero value at the given address.
func (c *Codec) Decode(topic string, record []byte, header Header, at Pointer) error {
	err := c.decode(topic, record, header, at)
	if err == nil && header != nil && record != nil {
		c.target.storeExact(at, record, header)
	}
	return err
}

func (c *Codec) decode(topic string, record []byte, header Header, at Pointer) error {
	switch {
	case c.err != nil:
		return c.err
	case record == nil:
		return c.target.storeNull(at)
	case c.registry != nil && c.namesSchema(record, header):
		return c.registry(topic, record, header, at)
	case len(record) > 0 && record[0] == 0:
		return errNoFormat
	}
	return c.json.read(record, at)
}

// namesSchema reports whether a record has a schema id, in its prefix or in a header.
func (c *Codec) namesSchema(record []byte, header Header) bool {
	if len(record) > 0 && record[0] == 0 {
		return true
	}
	name := schemaformat.ValueHeader
	if c.settings.Key {
		name = schemaformat.KeyHeader
	}
	return header != nil && !bytes.HasPrefix(record, []byte(connectjson.BeforeSchema)) && header(name) != nil
}

// Append appends the record for an addressable value.
func (c *Codec) Append(dst []byte, topic string, v reflect.Value) ([]byte, error) {
	w, err := c.writer()
	if err != nil {
		return dst, err
	}
	value, err := w.get(v)
	if err != nil {
		return dst, err
	}
	out, err := w.write(dst, topic, value)
	if err != nil {
		return dst, err
	}
	return out, nil
}

func (c *Codec) newWriter() (*writer, error) {
	if c.err != nil {
		return nil, c.err
	}
	d := describer{key: c.settings.Key, rows: 1}
	if c.target.isChange {
		d.rows++
	}
	s, get, err := d.describe(c.target.typ, tag{})
	if err != nil {
		return nil, err
	}
	if s, get, err = c.finish(s, get); err != nil {
		return nil, err
	}
	w, newWriter := &writer{get: get}, newJSONWriter
	if c.registry != nil {
		newWriter = c.settings.Formats[0].NewWriter
	}
	w.write, err = newWriter(s)
	return w, err
}

// finish applies the options Column and Name.
func (c *Codec) finish(s *data.Schema, get getter) (*data.Schema, getter, error) {
	isStruct := c.target.fields != nil
	switch column, plain := c.settings.Column, get; {
	case column != "" && isStruct:
		return nil, nil, errors.New("the option Column is for a plain value; name the columns of a struct in row tags")
	case column != "":
		s = &data.Schema{Kind: data.Object, Fields: []data.Field{{Name: column, Schema: s}}}
		get = func(v reflect.Value) (any, error) {
			value, err := plain(v)
			return data.Struct{value}, err
		}
	case c.target.isChange:
		return s, c.change(s, get), nil
	case !isStruct && c.settings.Name != "":
		return nil, nil, errors.New("the option Name is for a struct; add the option Column")
	case !isStruct:
		return s, get, nil
	}
	s.Name = c.settings.Name
	return s, get, nil
}

// change names the schemas as Debezium does, which is how sinks recognize an event, and puts the placeholder back
// where a value is missing.
func (c *Codec) change(s *data.Schema, get getter) getter {
	prefix := cmp.Or(c.settings.Name, "weir")
	row := s.Fields[1].Schema
	s.Name, s.Fields[0].Schema = prefix+".Envelope", row
	var fields []field
	if t := c.target.fields[1].typ.Elem(); isRecord(t) {
		row.Name = prefix + ".Value"
		fields, _ = fieldsOf(t) // describe has checked them
	}
	return func(v reflect.Value) (any, error) {
		value, err := get(v)
		if err != nil {
			return nil, err
		}
		parts, _ := value.(data.Struct)
		after, _ := parts[1].(data.Struct)
		unchanged, _ := reflect.TypeAssert[[]string](v.FieldByName("Unchanged"))
		if entries, isMap := parts[1].(map[string]any); isMap {
			return value, c.restoreEntries(entries, row.Elem, unchanged)
		}
		if after != nil && fields == nil && len(unchanged) > 0 {
			return nil, errUnchangedPointer
		}
		for i, f := range fields {
			if after == nil || !slices.Contains(unchanged, f.name) {
				continue
			}
			if after[i] = c.target.toast.For(row.Fields[i].Schema); after[i] == nil {
				return nil, f.wrap(f.column, ErrUnchanged)
			}
		}
		return value, nil
	}
}

func newJSONWriter(s *data.Schema) (WriteFunc, error) {
	head, err := connectjson.Codec{}.AppendSchema([]byte(connectjson.BeforeSchema), s)
	head = append(head, connectjson.BeforePayload...)
	return func(dst []byte, _ string, v any) ([]byte, error) {
		out, err := connectjson.Codec{}.Append(append(dst, head...), s, v)
		return append(out, '}'), err
	}, err
}

// CopyFields copies the named fields from one struct or map to another of the same type, in which they are zero.
func CopyFields(dst, src reflect.Value, names []string) error {
	if !isRecord(dst.Type()) {
		return copyEntries(dst, src, names)
	}
	fields, err := fieldsOf(dst.Type())
	for _, f := range fields {
		if _, ok := f.valueOf(src); ok && slices.Contains(names, f.name) {
			// By address, because reflect does not copy an embedded field whose type is unexported.
			f.set(dst.Addr().UnsafePointer(), reflect.NewAt(f.typ, f.enter(src.Addr().UnsafePointer())).Elem())
		}
	}
	return err
}
