package mongodb

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/schema/data"
)

// use is the place of the bytes that a serde writes.
type use int8

const (
	forValues use = iota
	forKeys
	forStores
)

// coder converts between Go values and BSON with the driver. It is safe for concurrent use.
type coder struct {
	use      use
	registry *bson.Registry
	encoders sync.Pool                            // of *encoder
	template atomic.Pointer[connectjson.Template] // of the last envelope
}

// encoder is the driver's encoder with its output.
type encoder struct {
	*bson.Encoder
	out bytes.Buffer
}

func newCoder(u use) *coder {
	c, plain := &coder{use: u, registry: bson.NewRegistry()}, bson.NewRegistry()
	registerDecoders(c.registry, plain)
	for _, t := range []reflect.Type{reflect.TypeFor[struct{}](), reflect.TypeFor[map[string]int]()} {
		driver, _ := plain.LookupEncoder(t) // the driver has one for both
		c.registry.RegisterKindEncoder(t.Kind(), sortingMaps(driver))
	}
	c.registry.RegisterTypeEncoder(reflect.TypeFor[time.Time](), bson.ValueEncoderFunc(c.writeTime))
	c.registry.RegisterTypeEncoder(reflect.TypeFor[data.Decimal](), bson.ValueEncoderFunc(c.writeDecimal))
	return c
}

// decodeValue decodes v into the value that p points to, which may then share memory with v.
func (c *coder) decodeValue(v bsoncore.Value, p any) error {
	return bson.RawValue{Type: bson.Type(v.Type), Value: v.Data}.UnmarshalWithRegistry(c.registry, p)
}

func (c *coder) decodeDocument(document []byte, p any) error {
	return c.decodeValue(bsoncore.Value{Type: bsoncore.TypeEmbeddedDocument, Data: document}, p)
}

// encode calls f with a document in BSON, which is valid only during the call.
func (c *coder) encode(document any, f func(encoded []byte) error) error {
	e, _ := c.encoders.Get().(*encoder)
	if e == nil {
		e = &encoder{}
		e.Encoder = bson.NewEncoder(bson.NewDocumentWriter(&e.out))
		e.SetRegistry(c.registry)
	}
	e.out.Reset()
	if err := e.Encode(document); err != nil {
		return err // the encoder is in the middle of a document, so it is not used again
	}
	defer c.encoders.Put(e)
	return f(e.out.Bytes())
}

func (c *coder) writeTime(_ bson.EncodeContext, vw bson.ValueWriter, field reflect.Value) error {
	t, _ := reflect.TypeAssert[time.Time](field)
	if c.use == forValues {
		return vw.WriteDateTime(t.UnixMilli())
	}
	err := checkMillis(t)
	switch {
	case err == nil:
		return vw.WriteDateTime(t.UnixMilli())
	case c.use == forStores:
		return vw.WriteString(t.UTC().Format(time.RFC3339Nano))
	}
	return err // different keys would be equal
}

func checkMillis(t time.Time) error {
	if t.Nanosecond()%int(time.Millisecond) != 0 {
		return fmt.Errorf("a date in MongoDB has milliseconds, and %v has more digits", t)
	}
	return nil
}

func (c *coder) writeDecimal(_ bson.EncodeContext, vw bson.ValueWriter, field reflect.Value) error {
	d, _ := reflect.TypeAssert[data.Decimal](field)
	for c.use == forKeys && d.Scale > 0 { // to MongoDB, 1.5 and 1.50 are the same _id
		shorter, exact := d.Rescale(d.Scale - 1)
		if !exact {
			break
		}
		d = shorter
	}
	converted, err := toDecimal128(d)
	if c.use == forStores && (err != nil || !hasScale(converted, d.Scale)) {
		return vw.WriteString(d.String())
	}
	if err != nil {
		return err
	}
	return vw.WriteDecimal128(converted)
}

func hasScale(d bson.Decimal128, scale int) bool {
	_, exponent, _ := d.BigInt() // d is finite
	return exponent == -scale
}

func toDecimal128(d data.Decimal) (bson.Decimal128, error) {
	if d.Unscaled == nil {
		d = data.NewDecimal(0, d.Scale)
	}
	converted, ok := bson.ParseDecimal128FromBigInt(d.Unscaled, -d.Scale)
	if !ok {
		return converted, fmt.Errorf("%.60s does not fit the 34 digits of a Decimal128; round it", d)
	}
	return converted, nil
}

// sortingMaps returns an encoder of maps or structs that sorts the entries of a map or an inline map, which the driver writes last
// and in random order. Equal values must have equal bytes.
func sortingMaps(driver bson.ValueEncoder) bson.ValueEncoderFunc {
	var inlineMaps sync.Map // the result of inlineMap for each type
	return func(ec bson.EncodeContext, vw bson.ValueWriter, v reflect.Value) error {
		entries := v
		if v.Kind() == reflect.Struct {
			field, ok := inlineMaps.Load(v.Type())
			if !ok {
				field, _ = inlineMaps.LoadOrStore(v.Type(), inlineMap(v.Type()))
			}
			if i, _ := field.(int); i >= 0 {
				entries = v.Field(i)
			}
		}
		if entries.Kind() != reflect.Map || entries.Len() < 2 {
			return driver.EncodeValue(ec, vw, v)
		}
		var unsorted bytes.Buffer
		if err := driver.EncodeValue(ec, bson.NewDocumentWriter(&unsorted), v); err != nil {
			return err
		}
		elements, _ := bsoncore.Document(unsorted.Bytes()).Elements() // the driver wrote them
		slices.SortFunc(elements[len(elements)-entries.Len():], func(a, b bsoncore.Element) int { return bytes.Compare(a.KeyBytes(), b.KeyBytes()) })
		start, sorted := bsoncore.ReserveLength(make([]byte, 0, unsorted.Len()))
		for _, e := range elements {
			sorted = append(sorted, e...)
		}
		raw, _ := ec.LookupEncoder(reflect.TypeFor[bson.Raw]()) // every registry has it
		return raw.EncodeValue(ec, vw, reflect.ValueOf(bson.Raw(bsonjson.EndDocument(sorted, start))))
	}
}

// inlineMap returns the index of a struct's inline map, or -1.
func inlineMap(t reflect.Type) int {
	for f := range t.Fields() {
		if f.IsExported() && f.Type.Kind() == reflect.Map && slices.Contains(strings.Split(f.Tag.Get("bson"), ","), "inline") {
			return f.Index[0]
		}
	}
	return -1
}

// checkJSON returns an error if a document would not be the same after it is written as JSON and read again.
func checkJSON(document []byte) error {
	for name, v := range bsonjson.Elements(document) {
		if !utf8.Valid(name) || !utf8.Valid(bsonjson.Text(v)) {
			return fmt.Errorf("the field %q is not valid UTF-8", name)
		}
		if bytes.HasPrefix(name, []byte("$")) {
			again, err := bsonjson.ParseValue(bsonjson.Canonical.AppendDocument(nil, document))
			if err != nil || again.Type != bsoncore.TypeEmbeddedDocument || !bytes.Equal(again.Data, document) {
				return fmt.Errorf("extended JSON would take a field such as %q for the name of a type", name)
			}
		}
		if v.Type == bsoncore.TypeEmbeddedDocument || v.Type == bsoncore.TypeArray {
			if err := checkJSON(v.Data); err != nil {
				return err
			}
		}
	}
	return nil
}
