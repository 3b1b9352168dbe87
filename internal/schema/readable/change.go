package readable

import (
	"bytes"
	"slices"
)

// maxChangedFields bounds the fields that a [Change] lists.
const maxChangedFields = 100

// Change is a change event in Debezium's format.
type Change struct {
	Operation string         `json:"operation"` // insert, update, delete, snapshot or truncate
	Row       string         `json:"row"`       // JSON: the new row, or the old one of a delete
	Fields    []ChangedField `json:"changed,omitempty"`
	// Unknown names the columns that Row omits, because the event may have only a placeholder for them.
	Unknown []string `json:"unknown,omitempty"`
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
	source        []byte
	hasMore       bool // it has members that Debezium does not write, which showing only a row would hide
}

func (v *Value) event() (e event, ok bool) {
	if v.Kind != JSON {
		return e, false
	}
	for name, value := range Members(v.Text) {
		switch string(name) {
		case "op":
			e.operation = operationOf(value)
		case "source":
			e.source = object(value)
		case "before":
			e.before = object(value)
		case "after":
			e.after = object(value)
		case "ts_ms", "ts_us", "ts_ns", "transaction":
		default:
			e.hasMore = true
		}
	}
	hasSource, hasRow := e.source != nil, e.before != nil || e.after != nil
	return e, e.operation != "" && (hasSource || !e.hasMore) && (hasRow || e.operation == "truncate" && hasSource)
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

// row returns the row of an event without its placeholders, and the names of their columns.
func (v *Value) row(e *event) (row []byte, unknown []string) {
	if e.after != nil {
		return without(e.after, isUnchanged)
	}
	return v.sentBefore(e)
}

// SetKey gives a value the key of its record. That tells the data in the old row of a change event from placeholders. Without it, more
// columns count as unknown.
func (v *Value) SetKey(key *Value) { v.key = key }

// Event returns the operation and the row of a change event, as in [Change]. The operation is empty if v is not such an event.
func (v *Value) Event() (operation string, row []byte) {
	e, ok := v.event()
	if !ok {
		return "", nil
	}
	row, _ = v.row(&e)
	return e.operation, row
}

// Operation returns what [Value.Event] does, without the work for the row.
func (v *Value) Operation() string {
	if e, ok := v.event(); ok {
		return e.operation
	}
	return ""
}

// change returns nil unless v is a change event. Each text has at most limit bytes.
func (v *Value) change(limit int) *Change {
	e, ok := v.event()
	if !ok || e.hasMore {
		return nil
	}
	row, unknown := v.row(&e)
	c := &Change{Operation: e.operation, Row: string(Prefix(row, limit))}
	for _, name := range unknown[:min(len(unknown), maxChangedFields)] {
		c.Unknown = append(c.Unknown, string(Prefix([]byte(name), limit)))
	}
	if e.after == nil {
		return c
	}
	now := map[string][]byte{}
	for name, value := range Members(e.after) {
		now[string(name)] = value
	}
	old, _ := v.sentBefore(&e)
	for name, before := range Members(old) {
		after, remains := now[string(name)]
		if !remains {
			after = []byte("null")
		}
		if bytes.Equal(before, after) || slices.Contains(unknown, string(name)) {
			continue
		}
		f := ChangedField{string(Prefix(name, limit)), clip(before, limit/8), clip(after, limit/8)}
		if c.Fields = append(c.Fields, f); len(c.Fields) == maxChangedFields {
			break
		}
	}
	return c
}

func clip(text []byte, limit int) string {
	if head := Prefix(text, limit); len(head) < len(text) {
		return string(head) + "…"
	}
	return string(text)
}
