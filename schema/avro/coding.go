package avro

import (
	"encoding/binary"
	"errors"
	"reflect"
	"slices"

	lib "github.com/twmb/avro"

	format "github.com/weirstream/weir/internal/schema/schemaformat/avro"
)

// coding reads or writes the payloads of one schema.
type coding struct {
	schema  *lib.Schema  // to read, it may be resolved against the local schema
	written *lib.Schema  // the schema of the payloads
	raw     bool         // the schema is "bytes", whose payload has no length
	check   *format.Node // if set, a payload must be within the limits for this type
	walker  *walker      // of written
	reader  branchReader
	dynamic bool // the Go type is or holds an interface
	lacks   bool // written has records in unions that the local schema lacks

	maps *mapOrder // nil if the coding only reads, or the schema has no map
	via  *coding   // if set, a value is first converted to maps with it, so that missing fields get defaults
}

func (l local) coding(s *lib.Schema) *coding {
	w := newWalker(s, l.options)
	raw := w.root.Type == "bytes" && w.root.LogicalType == ""
	return &coding{schema: s, written: s, raw: raw, walker: w, reader: branchReader{ours: w, their: w}, dynamic: l.dynamic}
}

func (c *coding) append(dst []byte, v any) (out []byte, err error) {
	if c.via != nil {
		if v, err = c.toMaps(v); err != nil {
			return nil, err
		}
	}
	if c.dynamic || c.walker.choices {
		if err := c.walker.check(reflect.ValueOf(v), c.walker.root, 0); err != nil {
			return nil, err
		}
	}
	out, err = c.schema.AppendEncode(dst, v)
	if err == nil && c.maps != nil {
		c.maps.sort(out[len(dst):])
	}
	if err == nil && c.raw {
		_, size := binary.Varint(out[len(dst):])
		out = slices.Delete(out, len(dst), len(dst)+size)
	}
	return out, err
}

// toMaps returns v as it would be read into an any, with the choices of c's schema wrapped.
func (c *coding) toMaps(v any) (generic any, err error) {
	payload, err := c.via.append(nil, v)
	if err == nil {
		err = c.via.decode(payload, &generic, true)
	}
	return generic, err
}

// decode reads a payload into what v points to. With wrap, it wraps the values of choices in the names of their types.
func (c *coding) decode(payload []byte, v any, wrap bool) error {
	if c.raw {
		payload = append(binary.AppendVarint(nil, int64(len(payload))), payload...)
	}
	if c.check != nil {
		d := format.NewDecoder(payload)
		if d.Skip(c.check); d.Err() != nil {
			return d.Err()
		}
	}
	if wrap = wrap && c.reader.ours.choices; wrap || c.lacks {
		return c.decodeWithBranches(payload, v, wrap)
	}
	return c.decodeBare(payload, v)
}

func (c *coding) decodeBare(payload []byte, v any) error {
	rest, err := c.schema.Decode(payload, v, lib.SkipUnknown())
	if err == nil && len(rest) > 0 {
		return errors.New("bytes follow the end of the value: the record was not written with the schema that it names")
	}
	return err
}

// decodeWithBranches decodes twice. The library can tell the branches only by wrapping the values of all unions, also of
// those that merely allow null.
func (c *coding) decodeWithBranches(payload []byte, v any, wrap bool) error {
	var tagged any
	if _, err := c.written.Decode(payload, &tagged, lib.TaggedUnions()); err != nil {
		return err
	}
	r := c.reader
	if c.lacks {
		if err := r.visit(reflect.Value{}, r.ours.root, r.their.root, tagged); err != nil {
			return err
		}
	}
	if err := c.decodeBare(payload, v); err != nil || !wrap {
		return err
	}
	return r.visit(reflect.ValueOf(v).Elem(), r.ours.root, r.their.root, tagged)
}
