package bsonjson

import (
	"encoding/binary"
	"errors"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"
)

// The errors of [Validate].
var (
	ErrMalformed = errors.New("invalid BSON")
	ErrTooDeep   = errors.New("the document is nested too deeply")
)

// IsFramed reports whether bytes begin with their length and end with a zero, as a BSON document does.
func IsFramed(b []byte) bool {
	return len(b) >= bsoncore.EmptyDocumentLength && int(binary.LittleEndian.Uint32(b)) == len(b) && b[len(b)-1] == 0
}

// Validate checks that bytes are exactly one BSON document with at most a number of levels. The driver checks only the first level.
func Validate(document []byte, levels int) error {
	if !IsFramed(document) {
		return ErrMalformed
	}
	if levels == 0 {
		return ErrTooDeep
	}
	size := bsoncore.EmptyDocumentLength
	for name, v := range Elements(document) {
		size += len(name) + 2 + len(v.Data)
		if v.Type == bsoncore.TypeEmbeddedDocument || v.Type == bsoncore.TypeArray {
			if err := Validate(v.Data, levels-1); err != nil {
				return err
			}
		} else if v.Type == bsoncore.TypeString && (len(v.Data) < 5 || v.Data[len(v.Data)-1] != 0) {
			return ErrMalformed
		}
	}
	if size != len(document) {
		return ErrMalformed
	}
	return nil
}
