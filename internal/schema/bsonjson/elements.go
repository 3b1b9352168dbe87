package bsonjson

import (
	"bytes"
	"iter"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"
)

// Elements iterates over the names and values of a BSON document or array, without allocating. It stops at an invalid element.
func Elements(document []byte) iter.Seq2[[]byte, bsoncore.Value] {
	return func(yield func([]byte, bsoncore.Value) bool) {
		for rest := document[min(4, len(document)):]; len(rest) > 1; {
			end := 1 + bytes.IndexByte(rest[1:], 0)
			v, next, ok := bsoncore.ReadValue(rest[end+1:], bsoncore.Type(rest[0]))
			if end == 0 || !ok || !yield(rest[1:end], v) {
				return
			}
			rest = next
		}
	}
}

// Field returns a field of a document. Its Type is 0 if there is none.
func Field(document []byte, name string) bsoncore.Value {
	for key, v := range Elements(document) {
		if string(key) == name {
			return v
		}
	}
	return bsoncore.Value{}
}

// Text returns the bytes of a string, a symbol or JavaScript code, and nil for other types.
func Text(v bsoncore.Value) []byte {
	if v.Type != bsoncore.TypeString && v.Type != bsoncore.TypeSymbol && v.Type != bsoncore.TypeJavaScript || len(v.Data) < 5 {
		return nil
	}
	return v.Data[4 : len(v.Data)-1]
}

// Binary returns the parts of binary data. The deprecated subtype 2 should repeat its length, but MongoDB also stores values that
// do not, for which the driver panics.
func Binary(v bsoncore.Value) (subtype byte, data []byte) {
	subtype, data = v.Data[4], v.Data[5:]
	if n, inner, ok := bsoncore.ReadLength(data); subtype == 2 && ok && int(n) == len(inner) {
		return subtype, inner
	}
	return subtype, data
}

// EndDocument completes the document or array whose length was reserved at start.
func EndDocument(dst []byte, start int32) []byte {
	dst = append(dst, 0)
	return bsoncore.UpdateLength(dst, start, int32(len(dst))-start)
}
