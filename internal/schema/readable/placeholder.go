package readable

import (
	"bytes"
	"encoding/json"
	"math/big"
	"regexp"
	"strings"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/schema/data"
)

// A change event of PostgreSQL has placeholders for two kinds of columns that the server has not sent: a long value that did not change
// has a fixed text, and a column of the old row outside the replica identity has null, its default or the zero of its type.

// without returns a row without the members that drop selects, and their names.
func without(row []byte, drop func(name, value []byte) bool) (kept []byte, dropped []string) {
	for name, value := range Members(row) {
		if drop(name, value) {
			dropped = append(dropped, string(name))
		}
	}
	if dropped == nil {
		return row, nil
	}
	kept = []byte{'{'}
	for name, value := range Members(row) {
		if !drop(name, value) {
			kept = append(jsontext.Terminal.AppendKey(kept, string(name)), value...)
		}
	}
	return append(kept, '}'), dropped
}

// maxPlaceholder is more than the size of any form of [toast.DefaultPlaceholder]. The longest is an array of timestamps.
const maxPlaceholder = 2048

func isUnchanged(_, value []byte) bool { return IsPlaceholder(value) }

// mayHavePlaceholder spares most values their decoding. They lack the start of the placeholder as text, in Base64 and in hexadecimal, and
// are no array with a UUID, or with an item for each of its bytes.
func mayHavePlaceholder(value []byte) bool {
	if value[0] == '"' && strings.IndexByte("_X5{", value[1]) < 0 {
		return false
	}
	if value[0] == '[' {
		items := bytes.Count(value, []byte(",")) + 1
		if items == len(toast.DefaultPlaceholder) || items == 1 && bytes.Count(value, []byte("-")) == 4 {
			return true
		}
	}
	return bytes.Contains(value, []byte("__debezium")) || bytes.Contains(value, []byte("X19kZWJl")) || bytes.Contains(value, []byte("5f5f6465"))
}

// IsPlaceholder reports whether a JSON value stands for a long one that did not change.
func IsPlaceholder(value []byte) bool {
	if len(value) < len(toast.DefaultPlaceholder) || len(value) > maxPlaceholder {
		return false
	}
	var decoded any
	switch value[0] {
	case '"', '[', '{':
		if !mayHavePlaceholder(value) || json.Unmarshal(value, &decoded) != nil {
			return false
		}
	default:
		digits, _ := new(big.Int).SetString(strings.ReplaceAll(string(value), ".", ""), 10)
		decoded = data.Decimal{Unscaled: digits}
	}
	p, err := toast.NewPlaceholder(toast.DefaultPlaceholder)
	return err == nil && p.Matches(nil, decoded)
}

// zeroValue matches null and the zeros of PostgreSQL's types, such as "0s" and the nil UUID, and masks. It takes every object for a zero,
// since each geometric type has its own.
var zeroValue = regexp.MustCompile(`^(null$|false$|\[\]$|\{|[0.]+$|"(P?0[^1-9]*"|\**"|AA=="|1970-01-01))`)

// oldRow decides which columns of an event's old row the server has sent. The event does not name the table's replica identity, so the
// row counts as complete only if it proves that: it has the record's key, and another column with a value that no placeholder has.
type oldRow struct {
	*event
	key      *Value       // nil if it is unknown
	defaults *data.Schema // of the row; nil if its defaults are unknown
}

// sentBefore returns the old row without the columns that may be placeholders, and their names.
func (v *Value) sentBefore(e *event) (row []byte, dropped []string) {
	hasNoKey := v.key != nil && v.key.Kind == Null // such a table needs REPLICA IDENTITY FULL
	if e.before == nil || hasNoKey || string(Member(e.source, "connector")) != `"postgresql"` {
		return without(e.before, isUnchanged)
	}
	old := oldRow{event: e, key: v.key}
	// Some formats drop defaults. The field source.snapshot has one in every event.
	if snapshot := fieldSchema(fieldSchema(v.schema, "source"), "snapshot"); snapshot != nil && snapshot.Default != nil {
		old.defaults = fieldSchema(v.schema, "before")
	}
	complete := old.isComplete()
	return without(e.before, func(name, value []byte) bool {
		return isUnchanged(name, value) || !complete && !old.isSentKey(name, value) && old.mayBePlaceholder(name, value)
	})
}

func (o *oldRow) isComplete() bool {
	hasKey, hasData := false, false
	for name, value := range Members(o.before) {
		switch {
		case o.isSentKey(name, value):
			hasKey = true
		case o.isKey(name, value):
			return false
		case !o.mayBePlaceholder(name, value):
			hasData = true
		}
	}
	return hasKey && hasData
}

// isKey also recognizes a key that a transform has reduced to the value of its column.
func (o *oldRow) isKey(name, value []byte) bool {
	return o.key != nil && (Member(o.key.Text, string(name)) != nil || bytes.Equal(o.key.JSON(), value))
}

// isSentKey relies on an update never changing the key: the connector makes a delete and an insert of that.
func (o *oldRow) isSentKey(name, value []byte) bool {
	return o.isKey(name, value) && (o.after == nil || bytes.Equal(Member(o.after, string(name)), value))
}

func (o *oldRow) mayBePlaceholder(name, value []byte) bool {
	if zeroValue.Match(value) {
		return true
	}
	s := fieldSchema(o.defaults, string(name))
	if s == nil {
		return o.after == nil // any value may be a default; but an update seldom has an old row that is not complete
	}
	return s.Default != nil && bytes.Equal(value, AppendData(nil, s, s.Default))
}

// fieldSchema returns nil if s is nil or lacks the field.
func fieldSchema(s *data.Schema, name string) *data.Schema {
	if s == nil || s.Index(name) < 0 {
		return nil
	}
	return s.Fields[s.Index(name)].Schema
}
