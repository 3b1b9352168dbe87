// Package mongodb reads the records of the MongoDB source connector into Go structs, and writes documents for the MongoDB sink.
//
//	type Order struct {
//		ID       bson.ObjectID `bson:"_id"`
//		Total    data.Decimal  `bson:"total"`
//		PlacedAt time.Time     `bson:"placedAt"`
//	}
//
//	orders := streams.TableFromChanges(b, "shop.orders", mongodb.Key[bson.ObjectID](), mongodb.Serde[mongodb.Change[Order]]())
//
// Structs have the tags and types of the driver's package bson, and data.Decimal stands for a Decimal128. As with the driver, other
// fields of a document are skipped, and a missing or null one leaves the zero value. A value that does not fit its field is an
// error that names the field.
//
// The serdes read each output format and JSON formatter of the connector, as written by StringConverter, ByteArrayConverter or
// JsonConverter. They write canonical extended JSON, which a sink reads with StringConverter. docs/schemas/documents.md has the details.
package mongodb

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Codec is a serde for streams and consumer. It is safe for concurrent use. Create it with [Serde] or [Key].
type Codec[T any] struct {
	coder *coder
	event bool // T is a Change
}

// changePointer is implemented by *Change[T].
type changePointer interface {
	changeType() reflect.Type
	read(c *coder, record []byte, h hints) error
	document() any
}

// Serde returns the serde for values. T is a [Change], or a type that holds a document, such as a struct or bson.M. The latter also
// reads the full document of a change event, and returns an error for an event that has none.
//
// A time is written in milliseconds, as by the driver. A data.Decimal with more than 34 significant digits is an error.
func Serde[T any]() Codec[T] {
	change, ok := any(new(T)).(changePointer)
	return Codec[T]{coder: newCoder(forValues), event: ok && change.changeType() == reflect.TypeFor[T]()}
}

// Key returns the serde for keys. K is the type of a document's _id, such as bson.ObjectID, int64, string or a struct.
// It writes {"_id": key}, and ignores the fields of a shard key when it reads.
func Key[K any]() Codec[K] { return Codec[K]{coder: newCoder(forKeys)} }

// Append appends v as canonical extended JSON, which has the BSON type of every value. The entries of maps are sorted.
func (c Codec[T]) Append(dst []byte, _ string, v T) ([]byte, error) {
	var document any = &v
	if c.coder.use == forKeys {
		document = &keyDocument[T]{v}
	} else if change, ok := document.(changePointer); ok && c.event {
		document = change.document()
	}
	out := dst
	err := c.coder.encode(document, func(encoded []byte) error {
		if c.coder.use == forStores {
			out = append(dst, encoded...)
			return nil
		}
		out = bsonjson.Canonical.AppendDocument(dst, encoded)
		return checkJSON(encoded)
	})
	if err != nil {
		return dst, fmt.Errorf("encode %v: %w", reflect.TypeFor[T](), err)
	}
	return out, nil
}

// Decode reads a record. The result shares no memory with b.
func (c Codec[T]) Decode(topic string, b []byte) (T, error) {
	return c.DecodeWithHeaders(topic, b, nil)
}

// DecodeWithHeaders is like Decode, and also reads the headers in which the source says why an update has no document, and that it
// repairs a drop. header returns the last value of a key, or nil.
func (c Codec[T]) DecodeWithHeaders(_ string, b []byte, header func(key string) []byte) (T, error) {
	var h hints
	if c.event && header != nil {
		h = hints{lookup: string(header(schemaformat.LookupHeader)), repaired: header(bsondelta.RepairHeader) != nil}
	}
	var v T
	err := c.decode(b, h, &v)
	if err == nil {
		return v, nil
	}
	if !errors.Is(err, schemaformat.ErrOldValue) {
		v = *new(T)
	}
	return v, fmt.Errorf("decode %v: %w", reflect.TypeFor[T](), err)
}

func (c Codec[T]) decode(b []byte, h hints, v *T) error {
	if c.coder.use == forStores && !c.event && bsonjson.IsFramed(b) { // a row, even if it looks like an event
		return c.coder.decodeDocument(bytes.Clone(b), v)
	}
	record, err := c.coder.parse(b)
	if err != nil {
		return err
	}
	if c.coder.use == forKeys {
		return readKey(c.coder, record, v)
	}
	if change, ok := any(v).(changePointer); ok && c.event {
		return change.read(c.coder, record, h)
	}
	e, err := readEvent(record, hints{})
	switch {
	case err != nil:
		return err
	case e.after == nil:
		return fmt.Errorf("the %s event has no full document; read the topic with mongodb.Change", e.op)
	}
	return c.coder.decodeDocument(e.after, v)
}

// ManyEncodings reports that equal keys can arrive as different bytes, such as an int32 and an int64, or with and without a shard
// key. Streams therefore repartitions by this serde's own bytes before it stores, joins or aggregates on such a key.
func (Codec[T]) ManyEncodings() bool { return true }

// SameEncoding reports whether other is a serde for the same type that writes the same bytes.
func (c Codec[T]) SameEncoding(other any) bool {
	o, ok := other.(Codec[T])
	return ok && o.coder.use == c.coder.use
}

// Lossless returns a Codec[T] that writes BSON, and keeps the nanoseconds of times and all digits of decimals. Streams calls it
// for the values in stores and internal topics.
func (c Codec[T]) Lossless() any {
	if c.coder.use == forValues {
		c.coder = newCoder(forStores)
	}
	return c
}
