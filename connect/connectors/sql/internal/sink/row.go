package sink

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// keying says where the primary key of a row comes from.
type keying struct {
	mode   string
	fields []string
}

// record is a record as a row of a table.
type record struct {
	kind    string // insert, upsert, update, or "delete"
	names   []string
	schemas []*plugin.Schema // nil where there is none
	values  []any
	key     []string // columns of the primary key
}

func (r *record) set(name string, s *plugin.Schema, data any) {
	if i := slices.Index(r.names, name); i >= 0 {
		r.schemas[i], r.values[i] = s, data
		return
	}
	r.names, r.schemas, r.values = append(r.names, name), append(r.schemas, s), append(r.values, data)
}

// table is the table that a record is written to.
func (s *sink) table(r *plugin.Record) database.Table {
	return database.ParseTable(strings.ReplaceAll(s.format, "${topic}", r.Topic))
}

// row makes a row of a record, nil for one that changes nothing.
func (s *sink) row(from *plugin.Record) (*record, error) {
	n := len(s.keys.fields) + fieldCount(from.Value)
	r := &record{kind: s.mode, names: make([]string, 0, n), schemas: make([]*plugin.Schema, 0, n), values: make([]any, 0, n)}
	if r.kind == "multi" {
		r.kind = insert
	}
	if err := s.keys.add(r, from); err != nil {
		return nil, err
	}
	if from.Value.IsNull() {
		if !s.deletes {
			return nil, errors.New("the record has no value; with delete.enabled=true and pk.mode=record_key it deletes the row with its key")
		}
		r.kind = "delete"
		return r, nil
	}
	keyed := len(r.names)
	s.each(from.Value, func(name string, v plugin.Value) {
		if len(s.only) == 0 || slices.Contains(s.only, name) || slices.Contains(r.key, name) {
			r.set(name, v.Schema, v.Data)
		}
	})
	if s.keys.mode == "record_value" {
		if len(r.key) == 0 {
			r.key = slices.Clone(r.names[keyed:])
		}
		for _, name := range r.key {
			if i := slices.Index(r.names, name); i < 0 || r.values[i] == nil {
				return nil, fmt.Errorf("the value has no %s, which is a part of the primary key", name)
			}
		}
	}
	return r, nil
}

func fieldCount(v plugin.Value) int {
	switch data := v.Data.(type) {
	case plugin.Struct:
		return len(data)
	case map[string]any:
		return len(data)
	default:
		return 1
	}
}

// each gives f the fields of a value, in the same order for all records that have the same, so
// that many rows fit one statement.
func (s *sink) each(v plugin.Value, f func(string, plugin.Value)) {
	switch data := v.Data.(type) {
	case plugin.Struct:
		for i, field := range v.Schema.Fields {
			f(field.Name, plugin.Value{Schema: field.Schema, Data: data[i]})
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(data)) {
			f(name, plugin.Value{Data: data[name]})
		}
	default:
		f(s.whole, v)
	}
}

// add puts the key's columns into a row.
func (k keying) add(r *record, from *plugin.Record) error {
	switch k.mode {
	case "kafka":
		names := k.fields
		if len(names) != 3 {
			names = []string{"__connect_topic", "__connect_partition", "__connect_offset"}
		}
		r.set(names[0], &plugin.Schema{Kind: plugin.String}, from.Topic)
		r.set(names[1], &plugin.Schema{Kind: plugin.Int32}, from.Partition)
		r.set(names[2], &plugin.Schema{Kind: plugin.Int64}, from.Offset)
		r.key = names
	case "record_value":
		r.key = k.fields
	case "record_key":
		return k.ofKey(r, from.Key)
	}
	return nil
}

func (k keying) ofKey(r *record, key plugin.Value) error {
	if key.IsNull() {
		return errors.New("the record has no key, and pk.mode=record_key needs one")
	}
	_, isStruct := key.Data.(plugin.Struct)
	_, isMap := key.Data.(map[string]any)
	if !isStruct && !isMap {
		if len(k.fields) != 1 {
			return fmt.Errorf("the key is a single value, so pk.fields has to name one column, not %d", len(k.fields))
		}
		r.set(k.fields[0], key.Schema, key.Data)
		r.key = k.fields
		return nil
	}
	names := k.fields
	if len(names) == 0 {
		if isStruct {
			for _, f := range key.Schema.Fields {
				names = append(names, f.Name)
			}
		} else if object, ok := key.Data.(map[string]any); ok {
			for name := range object {
				names = append(names, name)
			}
			slices.Sort(names)
		}
	}
	for _, name := range names {
		v, ok := key.Field(name)
		if !ok || v.IsNull() {
			return fmt.Errorf("the key has no %s, which is a part of the primary key", name)
		}
		r.set(name, v.Schema, v.Data)
	}
	r.key = names
	return nil
}
