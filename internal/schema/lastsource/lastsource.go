// Package lastsource spares an encoder the field source of a change event. It is half of a typical event, and is the same in all rows
// of a snapshot.
package lastsource

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/schema/data"
)

// Cache holds the last value of a source field, and its encoding. It is not safe for concurrent use.
type Cache struct {
	fields  data.Struct
	encoded []byte
}

// For returns a cache if s is the schema of a source field, and otherwise nil.
func For(s *data.Schema) *Cache {
	if strings.HasPrefix(s.Name, "io.debezium.connector.") && strings.HasSuffix(s.Name, ".Source") {
		return &Cache{}
	}
	return nil
}

// Get returns the encoding of fields if the cache has it, and otherwise nil. c may be nil.
func (c *Cache) Get(fields data.Struct) []byte {
	if c == nil || len(c.fields) == 0 || !slices.Equal(c.fields, fields) {
		return nil
	}
	return c.encoded
}

// Put stores copies of its arguments. c may be nil.
func (c *Cache) Put(fields data.Struct, encoded []byte) {
	if c != nil && !slices.ContainsFunc(fields, isUncacheable) {
		c.fields, c.encoded = append(c.fields[:0], fields...), append(c.encoded[:0], encoded...)
	}
}

// isUncacheable reports whether a value can be modified, or can equal one with another encoding, as 0.0 equals -0.0.
func isUncacheable(v any) bool {
	switch v.(type) {
	case nil, string, int64, int32, bool:
		return false
	}
	return true
}
