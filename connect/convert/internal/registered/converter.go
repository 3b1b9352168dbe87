// Package registered is the part that the converters for Avro, Protobuf and JSON Schema share: Confluent's keys, the
// registry's client, the schema id in a record, and the caches. A format supplies a [Mapping].
package registered

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/slab"
)

// Mapping translates between Connect's schemas and those of one format. Each converter has its own, so a mapping and the
// functions that it returns are used by one goroutine at a time. Its methods are called once for each schema.
type Mapping interface {
	// Local returns the format's schema for a Connect schema, which is nil for a value without one.
	Local(s *plugin.Schema) (schemaclient.Local, error)
	// Encoder returns the function that writes values of from with the schema to. own reports whether that is the result
	// of Local; with use.latest.version or use.schema.id it is the registry's.
	Encoder(from *plugin.Schema, to *schemaclient.Schema, own bool) (Encode, error)
	// Decoder returns the function that reads payloads that were written with s.
	Decoder(s *schemaclient.Schema) (Decode, error)
}

// NewMapping returns the mapping of a converter.
type NewMapping func(plugin.Config, plugin.Use) (Mapping, error)

// Encode appends the payload for data, which is not nil, to dst. A Protobuf payload starts with its message indexes.
type Encode func(dst []byte, data any) ([]byte, error)

// Decode reads a payload, and may retain it.
type Decode func(payload []byte) (plugin.Value, error)

// Format returns a converter plugin. keys are the format's own, in addition to those of the registry.
func Format(class string, f schemaformat.Format, keys []plugin.Key, mapping NewMapping) plugin.Format {
	keys = slices.Concat(clientKeys(), writerKeys(), keys)
	clients := &schemaclient.Cache[string, *schemaclient.Client]{} // shared by the tasks of a worker
	return plugin.Format{Class: class, Keys: keys, New: func(config plugin.Config, use plugin.Use) (plugin.Converter, error) {
		if use == plugin.ForHeader {
			return nil, errors.New("a converter with a schema registry cannot convert headers; use SimpleHeaderConverter")
		}
		if err := check(keys, config); err != nil {
			return nil, err
		}
		c := &converter{settings: readSettings(config, use), format: f}
		var err error
		if c.client, err = sharedClient(clients, config); err != nil {
			return nil, err
		}
		if c.mapping, err = mapping(config, use); err != nil {
			return nil, err
		}
		c.reader = schemaclient.NewReader(c.client, f.Type(), c.options, c.mapping.Decoder)
		if config.Flag("use.latest.version") { // as in Confluent's converters, a reader ignores auto.register.schemas
			c.reader.ReadAsLatest(f, c.upgrade)
		}
		c.byPointer, c.byText = map[*plugin.Schema]*writer{}, map[string][]*writer{}
		return c, nil
	}}
}

// maxWriters bounds each cache of a converter. Some sources make a new Schema for each record.
const maxWriters = 1000

type converter struct {
	settings
	format  schemaformat.Format
	client  *schemaclient.Client
	mapping Mapping
	reader  *schemaclient.Reader[Decode]

	byPointer map[*plugin.Schema]*writer
	byText    map[string][]*writer // Connect schemas may differ in what the format does not record
	writers   int
	scratch   []byte
	buffer    *slab.Buffer[byte]
}

type writer struct {
	*schemaclient.Writer[Encode]
	schema      *plugin.Schema
	substitutes map[string]*writer // by topic; see [converter.target]
}

// SchemaHeader returns the name of the record header that may hold the schema id.
func (c *converter) SchemaHeader() string { return c.options.Header() }

// UseBuffer sets the buffer from which encoded values are allocated, or nil for none. A source task calls it.
func (c *converter) UseBuffer(b *slab.Buffer[byte]) { c.buffer = b }

// Encode implements plugin.Converter. It has no record, so it always writes the id as a prefix.
func (c *converter) Encode(topic string, v plugin.Value) ([]byte, error) {
	data, _, err := c.encode(schemaclient.Background(), topic, v, false)
	return data, err
}

// EncodeRecord is Encode for a task. It also returns the value of the record's SchemaHeader, or nil.
func (c *converter) EncodeRecord(ctx context.Context, topic string, v plugin.Value) (data, header []byte, err error) {
	return c.encode(ctx, topic, v, c.idInHeader)
}

func (c *converter) encode(ctx context.Context, topic string, v plugin.Value, idInHeader bool) (data, header []byte, err error) {
	if v.Data == nil {
		return nil, nil, nil
	}
	if topic == "" {
		return nil, nil, errors.New("the record has no topic; check the connector's transforms")
	}
	target, err := c.target(ctx, topic, v.Schema)
	if err != nil {
		return nil, nil, refusal(err)
	}
	out := c.scratch[:0]
	if !idInHeader {
		out = schemaclient.AppendPrefix(out, target.ID)
	} else if header, err = c.client.AppendGUID(ctx, nil, target.ID, target.Subject); err != nil {
		return nil, nil, err
	}
	if out, err = target.Compiled(out, v.Data); err != nil {
		return nil, nil, err
	}
	c.scratch = out
	if idInHeader && c.format.Type() == schemaformat.Protobuf {
		n := indexesLen(out)
		header, out = append(header, out[:n]...), out[n:]
	}
	return c.buffer.Clone(out), header, nil // an empty payload is not null
}

// refusal marks an error that all records of a schema get. The registry's advice is for a schema that is written by hand,
// so it adds the way on for one that comes from a table.
func refusal(err error) error {
	if errors.Is(err, unavailable.Err) {
		return err
	}
	if e, ok := errors.AsType[*schemaclient.IncompatibleError](err); ok {
		err = fmt.Errorf("%w. If the source was changed on purpose and the topic's readers can cope, run: weir schema compatibility %s "+
			"--set NONE. The task then continues with this record, and the level can be set back", err, e.Subject)
	}
	return fmt.Errorf("%w: %w", schemaformat.ErrRefused, err)
}

// indexesLen returns the length of the message indexes at the start of a Protobuf payload: a count, and that many numbers.
func indexesLen(payload []byte) int {
	count, end := binary.Varint(payload)
	for range count {
		_, n := binary.Varint(payload[end:])
		end += n
	}
	return end
}

func (c *converter) writer(s *plugin.Schema) (*writer, error) {
	if w := c.byPointer[s]; w != nil {
		return w, nil
	}
	local, err := c.mapping.Local(s)
	if err != nil {
		return nil, err
	}
	if len(c.byPointer) >= maxWriters {
		clear(c.byPointer)
	}
	for _, w := range c.byText[local.Text] {
		if w.schema.Equal(s) {
			c.byPointer[s] = w
			return w, nil
		}
	}
	if c.writers++; c.writers > maxWriters {
		c.writers = 1
		clear(c.byText)
	}
	local.Type = c.format.Type()
	compile := func(to *schemaclient.Schema, own bool) (Encode, error) {
		if !own && c.strictKey != "" {
			if err := c.checkCompatible(local, to); err != nil {
				return nil, err
			}
		}
		return c.mapping.Encoder(s, to, own)
	}
	w := &writer{schema: s, substitutes: map[string]*writer{}, Writer: schemaclient.NewWriter(c.client, local, c.options, compile)}
	c.byPointer[s], c.byText[local.Text] = w, append(c.byText[local.Text], w)
	return w, nil
}

// checkCompatible returns an error unless the registry's schema can read data of the record's own.
func (c *converter) checkCompatible(local schemaclient.Local, to *schemaclient.Schema) error {
	if err := c.checkReads(to, local.Schema()); err != nil {
		return fmt.Errorf("it is not compatible with the record's schema: %w; register a compatible one, or set %s=false", err, c.strictKey)
	}
	return nil
}

// Decode implements plugin.Converter.
func (c *converter) Decode(topic string, data []byte) (plugin.Value, error) {
	return c.DecodeRecord(schemaclient.Background(), topic, data, nil)
}

// DecodeRecord is Decode for a task. header is the value of the record's SchemaHeader, or nil.
func (c *converter) DecodeRecord(ctx context.Context, topic string, data, header []byte) (plugin.Value, error) {
	if data == nil {
		return plugin.Value{}, nil
	}
	decode, payload, err := c.reader.ReadContext(ctx, topic, data, header)
	if err != nil {
		return plugin.Value{}, err
	}
	return decode(payload)
}
