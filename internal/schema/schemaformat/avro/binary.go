package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Nulls and empty records take no bytes, so the length of a payload does not bound the number of its values.
const (
	freeValues    = 1 << 17
	valuesPerByte = 4
)

// Decoder reads the values of a payload. After the first error it returns zero values, and Err reports the error.
type Decoder struct {
	rest   []byte
	values int // that may still be read
	depth  int
	err    error
}

// NewDecoder returns a Decoder at the start of a payload.
func NewDecoder(payload []byte) Decoder {
	return Decoder{rest: payload, values: freeValues + valuesPerByte*len(payload)}
}

// Err returns the first error.
func (d *Decoder) Err() error { return d.err }

// Fail records an error, unless there is one already.
func (d *Decoder) Fail(err error) {
	if d.err == nil {
		d.rest, d.err = nil, err
	}
}

// Failed reports whether there is an error, and adds the name of the field that was being read to it.
func (d *Decoder) Failed(field string) bool {
	if d.err != nil {
		d.err = InField(field, d.err)
	}
	return d.err != nil
}

// End returns the first error, or an error if bytes are left.
func (d *Decoder) End() error {
	if len(d.rest) > 0 {
		return fmt.Errorf("%d bytes follow the Avro value; the record was written with another schema than the one it names", len(d.rest))
	}
	return d.err
}

// Enter begins a record with the given number of fields, or an array or a map, and reports whether that is within the
// limits. Leave ends it.
func (d *Decoder) Enter(fields int) bool {
	if d.depth++; d.depth > schemaformat.MaxDepth {
		d.Fail(errTooDeep)
	}
	d.count(int64(fields))
	return d.err == nil
}

// Leave ends what Enter began.
func (d *Decoder) Leave() { d.depth-- }

func (d *Decoder) count(values int64) {
	if values < 0 || values > int64(d.values) {
		d.Fail(fmt.Errorf("the data claims %d more values, which is more than the record can hold", uint64(values)))
		return
	}
	d.values -= int(values)
}

// Long reads a long.
func (d *Decoder) Long() int64 {
	v, n := binary.Varint(d.rest)
	if n <= 0 {
		d.Fail(errors.New("the record ends too early, or has a number of more than 64 bits"))
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// Int reads an int.
func (d *Decoder) Int() int32 {
	v := d.Long()
	if v != int64(int32(v)) {
		d.Fail(fmt.Errorf("%d is out of range for an int", v))
	}
	return int32(v)
}

// Bool reads a boolean.
func (d *Decoder) Bool() bool {
	b := d.Fixed(1)
	if len(b) == 1 && b[0] > 1 {
		d.Fail(fmt.Errorf("the byte %d is not a boolean", b[0]))
	}
	return len(b) == 1 && b[0] == 1
}

// Float reads a float.
func (d *Decoder) Float() float32 {
	if b := d.Fixed(4); len(b) == 4 {
		return math.Float32frombits(binary.LittleEndian.Uint32(b))
	}
	return 0
}

// Double reads a double.
func (d *Decoder) Double() float64 {
	if b := d.Fixed(8); len(b) == 8 {
		return math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	return 0
}

// Bytes reads bytes or a string. The result is part of the payload.
func (d *Decoder) Bytes() []byte { return d.Fixed(d.Long()) }

// Fixed reads the given number of bytes. The result is part of the payload.
func (d *Decoder) Fixed(size int64) []byte {
	if size < 0 || size > int64(len(d.rest)) {
		d.Fail(fmt.Errorf("a value has the length %d, but only %d bytes of the record are left", size, len(d.rest)))
		return nil
	}
	b := d.rest[:size:size]
	d.rest = d.rest[size:]
	return b
}

// Index reads the position of a union's branch or an enum's symbol among n, and reports whether it is valid.
func (d *Decoder) Index(n int) (int, bool) {
	i := d.Long()
	if i < 0 || i >= int64(n) {
		d.Fail(fmt.Errorf("the index %d is out of range for a union or an enum of %d", i, n))
	}
	return int(i), d.err == nil
}

// Block reads the number of items in the next block of an array or a map. It is 0 at the end, and after an error.
func (d *Decoder) Block() int {
	n := d.Long()
	if n < 0 {
		n = -n
		d.Long() // the size of the block
	}
	if d.count(n); d.err != nil {
		return 0
	}
	return int(n)
}

// Items calls read for each item of an array or a map, until there is an error.
func (d *Decoder) Items(read func()) {
	d.Enter(0)
	for n := d.Block(); n > 0; n = d.Block() {
		for ; n > 0 && d.err == nil; n-- {
			read()
		}
	}
	d.Leave()
}

// Skip reads a value and discards it.
func (d *Decoder) Skip(n *Node) {
	switch n.Kind {
	case Boolean:
		d.Bool()
	case Int, Long, Enum:
		d.Long()
	case Float:
		d.Float()
	case Double:
		d.Double()
	case Bytes, String:
		d.Bytes()
	case Fixed:
		d.Fixed(int64(n.Size))
	case Union:
		if i, ok := d.Index(len(n.Branches)); ok {
			d.Skip(n.Branches[i])
		}
	case Array, Map:
		d.Items(func() { d.skipItem(n) })
	case Record:
		d.Enter(len(n.Fields))
		for i := 0; i < len(n.Fields) && d.err == nil; i++ {
			d.Skip(n.Fields[i].Type)
		}
		d.Leave()
	default:
	}
}

func (d *Decoder) skipItem(n *Node) {
	if n.Kind == Map {
		d.Bytes()
	}
	d.Skip(n.Elem)
}

// AppendBytes appends bytes or a string. An int or a long is appended by binary.AppendVarint.
func AppendBytes[T string | []byte](dst []byte, v T) []byte {
	return append(binary.AppendVarint(dst, int64(len(v))), v...)
}

// AppendBool appends a boolean.
func AppendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// AppendFloat appends a float or a double, as k says.
func AppendFloat(dst []byte, k Kind, v float64) []byte {
	if k == Float {
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(v)))
	}
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v))
}

// AppendSized appends a value of the type n, which is bytes or a fixed.
func AppendSized(dst []byte, n *Node, v []byte) ([]byte, error) {
	if n.Kind != Fixed {
		return AppendBytes(dst, v), nil
	}
	if len(v) != n.Size {
		return nil, fmt.Errorf("the value has %d bytes, but %s has %d", len(v), describe(n), n.Size)
	}
	return append(dst, v...), nil
}

// maxDecimalDigits bounds the scale and the size of decimals, because arithmetic on them takes more than linear time.
const maxDecimalDigits = 20_000

// Scale returns the scale of a decimal, and reports whether the type is one.
func (n *Node) Scale() (int, bool) {
	if n.Kind != Bytes && n.Kind != Fixed || n.Prop("logicalType") != "decimal" || n.Size > maxDecimalDigits {
		return 0, false
	}
	scale, _ := n.IntProp("scale")
	return scale, scale >= -maxDecimalDigits && scale <= maxDecimalDigits
}
