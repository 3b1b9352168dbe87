// Package document converts Connect's data to BSON, and edits BSON documents. It does no I/O.
package document

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// maxDepth is MongoDB's limit for stored documents. A deeper one would fail its whole command, not only its own write.
const maxDepth = 180

var errMalformed = errors.New("the bytes are not a BSON document; for JSON, use StringConverter or JsonConverter")

// Value is a BSON value. A document or an array is split into its fields only when it is opened, so the parts that nobody
// edits are copied as bytes. Copies of an opened value share its fields. The zero Value stands for a missing field.
type Value struct {
	bsoncore.Value
	fields *Fields
}

// Field is a field of a document, or an item of an array, whose name does not matter.
type Field struct {
	Name []byte
	Value
}

// Fields are the contents of a document or an array.
type Fields struct{ List []Field }

// Of returns the value of a valid BSON document.
func Of(raw []byte) Value {
	return Value{Value: bsoncore.Value{Type: bsoncore.TypeEmbeddedDocument, Data: raw}}
}

// New returns a value that is not a document or an array.
func New(t bsoncore.Type, data []byte) Value {
	return Value{Value: bsoncore.Value{Type: t, Data: data}}
}

// String returns a string value.
func String(text string) Value { return New(bsoncore.TypeString, bsoncore.AppendString(nil, text)) }

// Date returns a date value.
func Date(millis int64) Value {
	return New(bsoncore.TypeDateTime, bsoncore.AppendDateTime(nil, millis))
}

// IsDocument reports whether the value is a document.
func (v *Value) IsDocument() bool { return v.Type == bsoncore.TypeEmbeddedDocument }

// IsNull reports whether the value is null or missing.
func (v *Value) IsNull() bool { return v.Type == 0 || v.Type == bsoncore.TypeNull }

// Open returns the fields of a document or an array for editing, and nil for any other value.
func (v *Value) Open() *Fields {
	if v.fields == nil && (v.IsDocument() || v.Type == bsoncore.TypeArray) {
		v.OpenIn(&Fields{})
	}
	return v.fields
}

// OpenIn opens a document, and reuses the memory of f.
func (v *Value) OpenIn(f *Fields) {
	f.List, v.fields = f.List[:0], f
	for name, value := range bsonjson.Elements(v.Data) {
		f.List = append(f.List, Field{name, Value{Value: value}})
	}
}

// Get returns a field of a document, or the zero Value.
func (v *Value) Get(name string) Value {
	switch {
	case !v.IsDocument():
	case v.fields == nil:
		return Value{Value: bsonjson.Field(v.Data, name)}
	default:
		if i := v.fields.Index(name); i >= 0 {
			return v.fields.List[i].Value
		}
	}
	return Value{}
}

// Append appends the bytes of the value, with all edits.
func (v *Value) Append(dst []byte) []byte {
	if v.fields == nil {
		return append(dst, v.Data...)
	}
	start, dst := bsoncore.ReserveLength(dst)
	for i := range v.fields.List {
		f := &v.fields.List[i]
		if dst = append(dst, byte(f.Type)); v.IsDocument() {
			dst = append(dst, f.Name...)
		} else {
			dst = strconv.AppendInt(dst, int64(i), 10)
		}
		dst = f.Append(append(dst, 0))
	}
	return bsonjson.EndDocument(dst, start)
}

// Index returns the index of a field, or -1.
func (f *Fields) Index(name string) int {
	for i := range f.List {
		if string(f.List[i].Name) == name {
			return i
		}
	}
	return -1
}

// Set replaces a field, or adds it at the end.
func (f *Fields) Set(name []byte, v Value) {
	if i := f.Index(string(name)); i >= 0 {
		f.List[i].Value = v
	} else {
		f.List = append(f.List, Field{name, v})
	}
}

// Remove removes a field, if it exists.
func (f *Fields) Remove(name string) {
	f.Filter(func(x *Field) bool { return string(x.Name) != name })
}

// Filter keeps the fields for which keep is true. keep may edit them.
func (f *Fields) Filter(keep func(*Field) bool) {
	kept := f.List[:0]
	for i := range f.List {
		if keep(&f.List[i]) {
			kept = append(kept, f.List[i])
		}
	}
	f.List = kept
}

// MoveFirst makes an existing field the first.
func (f *Fields) MoveFirst(name string) {
	if i := f.Index(name); i > 0 {
		field := f.List[i]
		f.List = slices.Insert(slices.Delete(f.List, i, i+1), 0, field)
	}
}

// Validate checks that bytes are exactly one BSON document that is not too deep.
func Validate(raw []byte) error {
	err := bsonjson.Validate(raw, maxDepth)
	if errors.Is(err, bsonjson.ErrMalformed) {
		return errMalformed
	}
	return err
}

// AppendIdentity appends bytes that are the same for two values if MongoDB takes them for the same _id. So 1 is the same in
// 32 bits, in 64 bits, as a double and as a decimal. Other decimals, such as 1.0 and -1, and collations are not considered.
func AppendIdentity(dst []byte, v bsoncore.Value) []byte {
	const wholeDecimal = 0x3040 << 48 // the upper half of a small positive one with the exponent 0
	n, isNumber := v.AsInt64OK()
	if high, low, ok := v.Decimal128OK(); ok && high == wholeDecimal && low <= math.MaxInt64 {
		n, isNumber = int64(low), true
	}
	switch {
	case v.Type == bsoncore.TypeEmbeddedDocument || v.Type == bsoncore.TypeArray:
		dst = append(dst, byte(v.Type))
		for name, field := range bsonjson.Elements(v.Data) {
			dst = AppendIdentity(append(append(append(dst, 1), name...), 0), field)
		}
		return append(dst, 0)
	case isNumber && (v.Type != bsoncore.TypeDouble || v.Double() == float64(n) && v.Double() < math.MaxInt64):
		return bsoncore.AppendInt64(append(dst, byte(bsoncore.TypeInt64)), n)
	}
	return append(append(dst, byte(v.Type)), v.Data...)
}

// NumberTypes returns a bit for each type of number in a value.
func NumberTypes(v bsoncore.Value) (types int32) {
	if v.IsNumber() {
		return 1 << v.Type
	}
	if v.Type == bsoncore.TypeEmbeddedDocument || v.Type == bsoncore.TypeArray {
		for _, field := range bsonjson.Elements(v.Data) {
			types |= NumberTypes(field)
		}
	}
	return types
}

// Omits reports whether a document lacks a field, at any depth, that both before and after have. Their _id does not count.
func Omits(raw, before, after []byte) bool {
	for name, old := range bsonjson.Elements(before) {
		own, kept := bsonjson.Field(raw, string(name)), bsonjson.Field(after, string(name))
		switch {
		case kept.Type == 0 || string(name) == "_id":
		case own.Type == 0:
			return true
		case own.Type == bsoncore.TypeEmbeddedDocument && old.Type == own.Type && kept.Type == own.Type && Omits(own.Data, old.Data, kept.Data):
			return true
		}
	}
	return false
}

// NeedsEq reports whether a query would not take a value literally without $eq: as a pattern, or as operators.
func NeedsEq(v bsoncore.Value) bool {
	return v.Type == bsoncore.TypeRegex || v.Type == bsoncore.TypeEmbeddedDocument && HasName(v.Data, IsOperator)
}

// AppendEquals appends the condition that the field at a path equals a value.
func AppendEquals(dst []byte, path string, v bsoncore.Value) []byte {
	if !NeedsEq(v) { // older servers have their fast path for _id only in this form
		return bsoncore.AppendValueElement(dst, path, v)
	}
	start, dst := bsoncore.AppendDocumentElementStart(dst, path)
	return bsonjson.EndDocument(bsoncore.AppendValueElement(dst, "$eq", v), start)
}

// HasName reports whether a top-level name of a document matches.
func HasName(raw []byte, matches func(name []byte) bool) bool {
	for name := range bsonjson.Elements(raw) {
		if matches(name) {
			return true
		}
	}
	return false
}

// IsOperator reports whether MongoDB would take a name for an operator.
func IsOperator(name []byte) bool { return len(name) > 0 && name[0] == '$' }

// IsSpecial reports whether a name would not mean itself as a path in a query or an update.
func IsSpecial(name []byte) bool {
	return len(name) == 0 || name[0] == '$' || slices.Contains(name, '.')
}

// Complete returns a document in which each unchanged field has its value from the stored document, which may be nil. It leaves out
// the fields that the stored document lacks, and names one of them.
func Complete(raw, stored []byte) (completed []byte, missing string) {
	start, dst := bsoncore.ReserveLength(make([]byte, 0, len(raw)+len(stored)))
	for name, v := range bsonjson.Elements(raw) {
		if IsUnchanged(v) {
			if v = bsonjson.Field(stored, string(name)); v.Type == 0 {
				missing = string(name)
				continue
			}
		}
		dst = bsoncore.AppendValueElement(dst, string(name), v)
	}
	return bsonjson.EndDocument(dst, start), missing
}
