package avro

import (
	"sync/atomic"

	"github.com/weirstream/weir/internal/schema/rowcodec"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	format "github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro/avrodata"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

// Rows returns the option with which [rows.Serde] reads the records of AvroConverter and of other Avro producers, and
// writes records as that converter does. The serde still reads JSON. For keys, add [schema.ForKey].
func Rows(client *schema.Client, opts ...schema.Option) rows.Option {
	o := schemaclient.Apply(opts)
	return rowcodec.Keyed((*schemaclient.Client)(client), o.Key, func(key bool) rowcodec.Option {
		f := rowFormat{client: (*schemaclient.Client)(client), options: o.WithKey(key)}
		return rowcodec.Identified(f, rowcodec.WithFormat(rowcodec.Format{NewReader: f.newReader, NewWriter: f.newWriter}))
	})
}

type rowFormat struct {
	client  *schemaclient.Client
	options schemaclient.Options
}

func rowOptions() avrodata.Options {
	return avrodata.Options{KeepNulls: true, KeepLogicalTypes: true, Strict: true}
}

// rowReader reads the payloads of one schema.
type rowReader struct {
	direct  *rowStep // nil if a field needs the general path
	general *avrodata.Reader
	binding *rowcodec.Binding
}

func newRowReader(registered *schemaclient.Schema, target *rowcodec.Target) (*rowReader, error) {
	s, err := format.Parse(registered.Text, registered.Refs, true)
	if err != nil {
		return nil, err
	}
	r := &rowReader{}
	if r.general, err = avrodata.NewReader(s, rowOptions()); err != nil {
		return nil, err
	}
	r.binding = target.Bind(r.general.Schema())
	if r.binding.Plan != nil && s.Root().Kind != format.Bytes { // a payload of bytes has no length
		if step, ok := compileRow(s.Root(), r.binding.Plan); ok {
			r.direct = &step
		}
	}
	return r, nil
}

// rowReaders finds the reader of a record. Most records have the topic and the prefix of the one before, which spares the
// lookup.
type rowReaders struct {
	schemas *schemaclient.Reader[*rowReader]
	last    atomic.Pointer[prefixedReader]
}

const prefixSize = 5 // a zero byte and the schema id

type prefixedReader struct {
	topic  string
	prefix [prefixSize]byte
	reader *rowReader
}

func (rs *rowReaders) find(topic string, record, header []byte) (*rowReader, []byte, error) {
	prefixed := header == nil && len(record) >= prefixSize && record[0] == 0
	if last := rs.last.Load(); prefixed && last != nil && last.prefix == [prefixSize]byte(record) && last.topic == topic {
		return last.reader, record[prefixSize:], nil
	}
	r, payload, err := rs.schemas.Read(topic, record, header)
	if prefixed && err == nil {
		rs.last.Store(&prefixedReader{topic, [prefixSize]byte(record), r})
	}
	return r, payload, err
}

func (f rowFormat) newReader(target *rowcodec.Target) rowcodec.ReadFunc {
	readers := &rowReaders{}
	readers.schemas = schemaclient.NewReader(f.client, schemaformat.Avro, f.options, func(s *schemaclient.Schema) (*rowReader, error) {
		return newRowReader(s, target)
	})
	return func(topic string, record []byte, header rowcodec.Header, at rowcodec.Pointer) error {
		var id []byte
		if header != nil {
			id = header(f.options.Header())
		}
		r, payload, err := readers.find(topic, record, id)
		if err != nil {
			return err
		}
		if d := format.NewDecoder(payload); r.direct != nil && r.direct.read(&d, at) && d.End() == nil {
			return nil
		}
		v, err := r.general.Read(payload)
		if err != nil {
			return err
		}
		return r.binding.Store(at, v.Data)
	}
}

func (f rowFormat) newWriter(s *data.Schema) (rowcodec.WriteFunc, error) {
	own, err := avrodata.NewWriter(s, rowOptions())
	if err != nil {
		return nil, err
	}
	local := schemaclient.Local{Type: schemaformat.Avro, Name: own.Name(), Text: own.Schema().Text()}
	subjects := schemaclient.NewWriter(f.client, local, f.options, func(r *schemaclient.Schema, isOwn bool) (*avrodata.Writer, error) {
		if isOwn {
			return own, nil
		}
		target, err := format.Parse(r.Text, r.Refs, true)
		if err != nil {
			return nil, err
		}
		return avrodata.NewWriterTo(s, target, rowOptions())
	})
	return func(dst []byte, topic string, v any) ([]byte, error) {
		dst, w, err := subjects.Append(dst, topic)
		if err != nil {
			return nil, err
		}
		return w.Append(dst, v)
	}, nil
}

// rowStep reads one Avro value straight into a Go value.
type rowStep struct {
	node    *format.Node
	plan    *rowcodec.Plan // nil to skip the value
	null    int            // the index of null if the value is in a union with it, else -1
	fields  []rowStep
	symbols [][]byte
}

// compileRow reports whether the type can be read without the general path.
func compileRow(n *format.Node, plan *rowcodec.Plan) (s rowStep, ok bool) {
	if s = (rowStep{node: n, plan: plan, null: -1}); plan == nil {
		return s, true
	}
	if other := n.Nullable(); other != nil {
		if s.node, s.null = other, 0; n.Branches[0] == other {
			s.null = 1
		}
	}
	for _, symbol := range s.node.Symbols {
		s.symbols = append(s.symbols, []byte(symbol))
	}
	switch s.node.Kind {
	case format.Null, format.Array, format.Map, format.Union:
		return s, false
	case format.Record:
		if len(plan.Columns) != len(s.node.Fields) || plan.Columns == nil {
			return s, false
		}
		s.fields = make([]rowStep, len(plan.Columns))
		for i, f := range s.node.Fields {
			if s.fields[i], ok = compileRow(f.Type, plan.Columns[i].Plan); !ok {
				return s, false
			}
		}
	default:
	}
	return s, true
}

// read reports whether it stored the value. The caller checks the decoder's error.
func (s *rowStep) read(d *format.Decoder, at rowcodec.Pointer) bool {
	if s.plan == nil {
		d.Skip(s.node)
		return true
	}
	if s.null >= 0 {
		if i, ok := d.Index(2); !ok || i == s.null {
			return s.plan.Nullable
		}
	}
	at = s.plan.Enter(at)
	if s.fields == nil {
		return s.scalar(d, at)
	}
	for i := range s.fields {
		if !s.fields[i].read(d, s.plan.Columns[i].In(at)) {
			return false
		}
	}
	return true
}

func (s *rowStep) scalar(d *format.Decoder, at rowcodec.Pointer) bool {
	switch p := s.plan; s.node.Kind {
	case format.Long:
		return p.PutInt(at, d.Long())
	case format.Int:
		return p.PutInt(at, int64(d.Int()))
	case format.String:
		return p.PutText(at, d.Bytes())
	case format.Bytes:
		return p.PutBytes(at, d.Bytes())
	case format.Fixed:
		return p.PutBytes(at, d.Fixed(int64(s.node.Size)))
	case format.Double:
		return p.PutFloat(at, d.Double())
	case format.Float:
		return p.PutFloat(at, float64(d.Float()))
	case format.Boolean:
		return p.PutBool(at, d.Bool())
	default:
		i, ok := d.Index(len(s.symbols))
		return ok && p.PutText(at, s.symbols[i])
	}
}
