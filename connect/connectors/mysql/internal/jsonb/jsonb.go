// Package jsonb converts MySQL's binary JSON to the text that the server prints, so that a document is the same in a
// snapshot and in a change. It also applies the diffs that binlog_row_value_options=PARTIAL_JSON logs.
package jsonb

import (
	"errors"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/mysqljson"
)

// The types of binary values.
const (
	smallObject = iota
	largeObject
	smallArray
	largeArray
	typeLiteral
	typeInt16
	typeUint16
	typeInt32
	typeUint32
	typeInt64
	typeUint64
	typeDouble
	typeString
	typeOpaque = 15
)

const maxDepth = 200 // the server allows 100

var errMalformed = errors.New("malformed binary JSON")

// value is a JSON value, and its key if it is the member of an object.
type value struct {
	key     []byte
	kind    int
	data    []byte  // starts with the value, and may extend beyond it
	members []value // if not nil, replaces data; only containers on the path of a diff have it
}

// Append appends the text of a binary document. An empty document is null, as in the server. If the text hides the types of some values,
// a zero byte and those types follow it; see [Cut].
func Append(dst, doc []byte) ([]byte, error) {
	v := parseDocument(doc)
	return v.appendDocument(dst)
}

// Cut splits what [Append] has appended to nothing.
func Cut(document string) (text string, types mysqljson.Types) {
	text, rest, _ := strings.Cut(document, "\x00")
	return text, mysqljson.Types(rest)
}

// Join is the inverse of [Cut].
func Join(text string, types mysqljson.Types) string {
	if types == "" {
		return text
	}
	return text + "\x00" + string(types)
}

func (v *value) appendDocument(dst []byte) ([]byte, error) {
	var types []byte
	dst, err := v.appendText(dst, 0, &types)
	if types != nil {
		dst = append(append(dst, 0), types...)
	}
	return dst, err
}

func parseDocument(doc []byte) value {
	if len(doc) == 0 {
		return value{kind: typeLiteral, data: []byte{0}}
	}
	return value{kind: int(doc[0]), data: doc[1:]}
}

func (v *value) isObject() bool { return v.kind <= largeObject }

func (v *value) isContainer() bool { return v.kind <= largeArray }

// width returns the size of a container's counts and offsets.
func (v *value) width() int {
	if v.kind == largeObject || v.kind == largeArray {
		return 4
	}
	return 2
}

// count returns the number of a container's members.
func (v *value) count() (int, error) {
	if v.members != nil {
		return len(v.members), nil
	}
	c := logevent.Cursor{Rest: v.data}
	count := c.Int(v.width())
	return count, c.Err()
}

// member returns one of a container's count members. A container starts with its count and size, an entry for each key
// (offset, length), and one for each value (type, then an offset or the value itself).
func (v *value) member(i, count int) (value, error) {
	if v.members != nil {
		return v.members[i], nil
	}
	var m value
	width := v.width()
	entries, key, data := logevent.Cursor{Rest: v.data}, logevent.Cursor{Rest: v.data}, logevent.Cursor{Rest: v.data}
	entries.Bytes(2 * width)
	if v.isObject() {
		entries.Bytes(i * (width + 2))
		key.Bytes(entries.Int(width))
		m.key = key.Bytes(entries.Int(2))
		entries.Bytes((count - i - 1) * (width + 2))
	}
	entries.Bytes(i * (1 + width))
	m.kind = entries.Int(1)
	if inline := m.kind >= typeLiteral && (m.kind <= typeUint16 || m.kind <= typeUint32 && width == 4); inline {
		m.data = entries.Bytes(width)
	} else {
		data.Bytes(entries.Int(width))
		m.data = data.Rest
	}
	if entries.Err() != nil || key.Err() != nil || data.Err() != nil {
		return m, errMalformed
	}
	return m, nil
}

func (v *value) appendText(dst []byte, depth int, types *[]byte) ([]byte, error) {
	if !v.isContainer() {
		if name := sqlType(v.kind, v.data); name != "" {
			*types = mysqljson.AppendType(*types, len(dst), name)
		}
		return appendScalar(dst, v.kind, v.data)
	}
	count, err := v.count()
	if err != nil || depth > maxDepth {
		return dst, errMalformed
	}
	brackets := "[]"
	if v.isObject() {
		brackets = "{}"
	}
	dst = append(dst, brackets[0])
	for i := range count {
		m, err := v.member(i, count)
		if err != nil {
			return dst, err
		}
		if i > 0 {
			dst = append(dst, ", "...)
		}
		if v.isObject() {
			dst = append(jsontext.MySQL.AppendBytes(dst, m.key), ": "...)
		}
		if dst, err = m.appendText(dst, depth+1, types); err != nil {
			return dst, err
		}
	}
	return append(dst, brackets[1]), nil
}
