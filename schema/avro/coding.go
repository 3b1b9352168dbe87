package avro

import (
	"encoding/binary"
	"errors"
	"reflect"
	"slices"

	lib "github.com/twmb/avro"

	format "github.com/weirstream/weir/internal/schemaformat/avro"
)

// coding reads or writes the payloads of one schema.
type coding struct {
	schema  *lib.Schema  // to read, it may be resolved against the local schema
	written *lib.Schema  // the schema of the payloads
	raw     bool         // the schema is "bytes", whose payload has no length
	check   *format.Node // if set, a payload must be within the limits for this type
	walker  *walker
	dynamic bool // the Go type is or holds an interface

	via        *coding // if set, a value is first converted to maps with it, so that missing fields get defaults
	derivedVia bool    // the names of its types are made up
}

func (l local) coding(s *lib.Schema) *coding {
	w := newWalker(s, l.options)
	return &coding{schema: s, written: s, raw: w.root.Type == "bytes" && w.root.LogicalType == "", walker: w, dynamic: l.dynamic}
}

func (c *coding) append(dst []byte, v any) (out []byte, err error) {
	if c.via != nil {
		if v, err = c.via.toMaps(v, !c.derivedVia); err != nil {
			return nil, err
		}
	}
	if c.dynamic || c.walker.choices {
		if err := c.walker.check(reflect.ValueOf(v), c.walker.root, 0); err != nil {
			return nil, err
		}
	}
	out, err = c.schema.AppendEncode(dst, v)
	if err == nil && c.raw {
		_, size := binary.Varint(out[len(dst):])
		out = slices.Delete(out, len(dst), len(dst)+size)
	}
	return out, err
}

// toMaps returns v as it would be read into an any.
func (c *coding) toMaps(v any, wrap bool) (generic any, err error) {
	payload, err := c.append(nil, v)
	if err == nil {
		err = c.decodeBare(payload, &generic)
	}
	if err == nil && wrap {
		err = c.wrap(payload, &generic)
	}
	return generic, err
}

func (c *coding) decode(payload []byte, v any) error {
	if err := c.decodeBare(payload, v); err != nil || !c.dynamic {
		return err
	}
	return c.wrap(payload, v)
}

func (c *coding) decodeBare(payload []byte, v any) error {
	if c.raw {
		payload = append(binary.AppendVarint(nil, int64(len(payload))), payload...)
	}
	if c.check != nil {
		d := format.NewDecoder(payload)
		if d.Skip(c.check); d.Err() != nil {
			return d.Err()
		}
	}
	rest, err := c.schema.Decode(payload, v, lib.SkipUnknown())
	if err == nil && len(rest) > 0 {
		return errors.New("bytes follow the end of the value: the record was not written with the schema that it names")
	}
	return err
}

// wrap names the branches of the choices in the decoded value that v points to. The library can wrap only the values of
// all unions, also of those that merely allow null, so the payload is decoded a second time to learn the branches.
func (c *coding) wrap(payload []byte, v any) error {
	if !c.walker.choices {
		return nil
	}
	var tagged any
	if _, err := c.written.Decode(payload, &tagged, lib.TaggedUnions()); err != nil {
		return err
	}
	c.walker.wrap(reflect.ValueOf(v).Elem(), c.walker.root, tagged)
	return nil
}
