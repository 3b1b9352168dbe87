package schemaclient

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// The first byte of a prefix or header, and its length.
const (
	magicID   = 0
	magicGUID = 1
	idSize    = 1 + 4
	guidSize  = 1 + 16
)

// ErrNoPrefix means that data does not start with a schema id, so no serializer of a registry wrote it.
var ErrNoPrefix = errors.New("the data does not start with a schema id")

// schemaID is either an id or a GUID.
type schemaID struct {
	id   int32
	guid [16]byte
}

// String returns the id as messages name it.
func (s schemaID) String() string {
	if s.id != 0 {
		return fmt.Sprint(s.id)
	}
	g := s.guid
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// AppendPrefix appends the magic byte and a schema id to dst.
func AppendPrefix(dst []byte, id int) []byte {
	return binary.BigEndian.AppendUint32(append(dst, magicID), uint32(id))
}

// HasPrefix reports whether data starts like a schema id or GUID.
func HasPrefix(data []byte) bool {
	return len(data) >= idSize && data[0] == magicID && int32(binary.BigEndian.Uint32(data[1:])) > 0 ||
		len(data) >= guidSize && data[0] == magicGUID
}

// split separates the schema id of a record from its payload. Protobuf's message indexes follow the id, so those in a
// header are moved to the payload.
func split(data, header []byte) (schemaID, []byte, error) {
	if header == nil {
		return cutID(data)
	}
	id, indexes, err := cutID(header)
	if err != nil {
		return id, nil, fmt.Errorf("the record's header with the schema id is malformed: %w", err)
	}
	if len(indexes) > 0 {
		data = append(slices.Clip(indexes), data...)
	}
	return id, data, nil
}

func cutID(b []byte) (id schemaID, rest []byte, err error) {
	switch {
	case len(b) > 0 && b[0] > magicGUID:
		return id, nil, fmt.Errorf("%w: unknown magic byte 0x%02x; read it with the serde or converter that wrote it", ErrNoPrefix, b[0])
	case len(b) < idSize, b[0] == magicGUID && len(b) < guidSize:
		return id, nil, fmt.Errorf("%w: it has only %d bytes", ErrNoPrefix, len(b))
	case b[0] == magicGUID:
		return schemaID{guid: [16]byte(b[1:guidSize])}, b[guidSize:], nil
	}
	if id.id = int32(binary.BigEndian.Uint32(b[1:])); id.id <= 0 {
		return id, nil, fmt.Errorf("%w: %d is not a valid id", ErrNoPrefix, id.id)
	}
	return id, b[idSize:], nil
}
