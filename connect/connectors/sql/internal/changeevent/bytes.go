package changeevent

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
)

var errBytes = errors.New("the column takes bytes, and without a schema the text is not clearly their base64 form; " +
	"set schemas.enable=true for the converters, and binary.handling.mode=bytes for the source")

// IsBinary reports whether a kind of column holds bytes, or arrays of them.
func IsBinary(column string) bool {
	return strings.HasPrefix(column, "bytea") || strings.HasSuffix(column, "binary") || strings.HasSuffix(column, "blob")
}

// Bytes decodes the data of a field without a schema for a binary column. JSON has bytes as base64. Text that can also come from
// binary.handling.mode=hex is refused, since it would decode to other bytes.
func Bytes(data any) (decoded any, err error) {
	switch x := data.(type) {
	case []any:
		items := slices.Clone(x)
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = Bytes(items[i])
		}
		return items, err
	case string:
		if strings.HasPrefix(x, `\x`) { // PostgreSQL's own form
			return data, nil
		}
		raw, err := base64.StdEncoding.Strict().DecodeString(x)
		if err != nil || x != "" && strings.Trim(x, "0123456789abcdef") == "" {
			return nil, errBytes
		}
		return raw, nil
	}
	return data, nil
}
