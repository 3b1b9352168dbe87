package readable

import (
	"bytes"

	"github.com/weirstream/weir/internal/schema/retype"
)

// maxChangedFields bounds the fields that a [Change] lists.
const maxChangedFields = 100

// Change is a change event in Debezium's format.
type Change struct {
	Operation string         `json:"operation"` // insert, update, delete, snapshot or truncate
	Row       string         `json:"row"`       // JSON: the new row, or the old one of a delete
	Fields    []ChangedField `json:"changed,omitempty"`
}

// ChangedField is a field that an update has changed. Its values are JSON.
type ChangedField struct {
	Name   string `json:"name"`
	Before string `json:"before"`
	After  string `json:"after"`
}

// event has the parts of a change event. A row is nil if the event has none.
type event struct {
	operation     string
	before, after []byte
	hasMore       bool // it has members that Debezium does not write, which showing only a row would hide
}

func (v *Value) event() (e event, ok bool) {
	if v.Kind != JSON {
		return e, false
	}
	hasSource := false
	for name, value := range Members(v.Text) {
		switch string(name) {
		case "op":
			e.operation = operationOf(value)
		case "source":
			hasSource = value[0] == '{'
		case "before":
			e.before = object(value)
		case "after":
			e.after = object(value)
		case "ts_ms", "ts_us", "ts_ns", "transaction":
		default:
			e.hasMore = true
		}
	}
	return e, e.operation != "" && (hasSource || !e.hasMore) && (e.row() != nil || e.operation == "truncate" && hasSource)
}

func operationOf(op []byte) string {
	switch string(op) {
	case `"c"`:
		return "insert"
	case `"u"`:
		return "update"
	case `"d"`:
		return "delete"
	case `"r"`:
		return "snapshot"
	case `"t"`:
		return "truncate"
	}
	return ""
}

func object(value []byte) []byte {
	if value[0] != '{' {
		return nil
	}
	return value
}

func (e *event) row() []byte {
	if e.after != nil {
		return e.after
	}
	return e.before
}

// Event returns the operation and the row of a change event, as in [Change]. The operation is empty if v is not such an event.
func (v *Value) Event() (operation string, row []byte) {
	e, ok := v.event()
	if !ok {
		return "", nil
	}
	return e.operation, e.row()
}

// change returns nil unless v is a change event. Each text has at most limit bytes.
func (v *Value) change(limit int) *Change {
	e, ok := v.event()
	if !ok || e.hasMore {
		return nil
	}
	c := &Change{Operation: e.operation, Row: string(Prefix(e.row(), limit))}
	if e.after == nil {
		return c
	}
	now := map[string][]byte{}
	for name, value := range Members(e.after) {
		now[string(name)] = value
	}
	for name, before := range Members(e.before) {
		after, remains := now[string(name)]
		if !remains {
			after = []byte("null")
		}
		if bytes.Equal(before, after) || isUnavailable(before) || isUnavailable(after) {
			continue
		}
		f := ChangedField{string(Prefix(name, limit)), clip(before, limit/8), clip(after, limit/8)}
		if c.Fields = append(c.Fields, f); len(c.Fields) == maxChangedFields {
			break
		}
	}
	return c
}

// isUnavailable reports whether a value stands for one that the database has not sent.
func isUnavailable(value []byte) bool { return string(value) == `"`+retype.Unavailable+`"` }

func clip(text []byte, limit int) string {
	if head := Prefix(text, limit); len(head) < len(text) {
		return string(head) + "…"
	}
	return string(text)
}
