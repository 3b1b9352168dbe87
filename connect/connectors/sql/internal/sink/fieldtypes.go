package sink

import (
	"context"
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/plugin"
)

// Text for a column of numbers, a double for a real, or a null for a NOT NULL column can mean that the source has changed, and the
// column should follow. Or the user has designed the table that way, and it must stay. One record cannot tell which, so with auto.evolve
// the connector's state has the type with which each field first arrived.

// typesKey is followed by a table and a topic. The value is [firstTypes.fields] as JSON.
const typesKey = "field types of "

type tableTopic struct {
	table database.Table
	topic string // as it was read
}

func (k tableTopic) stateKey(prefix string) string {
	return prefix + database.QuotedName(k.table) + " " + k.topic
}

type fieldType struct {
	Kind     string `json:"kind"` // "" for a null without a schema
	Name     string `json:"name,omitempty"`
	Optional bool   `json:"optional,omitempty"`
	Created  bool   `json:"created,omitempty"` // the sink made the column for this type
}

// firstTypes has the types with which the fields of a topic first arrived in a table.
type firstTypes struct {
	fields  map[string]fieldType
	unsaved bool
	changed bool // this task has had rows with other fields than the last

	// The fields of the last row, which the next one usually has too.
	names   []string
	schemas []*plugin.Schema
}

// trackTypes sets r.first, and adds the new fields of a row to it. Deletions are left out, since a key has types of its own.
func (df *definer) trackTypes(ctx context.Context, name database.Table, r *record) error {
	if !df.evolve || r.kind == dbtable.Remove || r.kind == dbtable.Truncate {
		return nil
	}
	key := tableTopic{name, r.topic}
	if r.first = df.firsts[key]; r.first == nil {
		first := &firstTypes{fields: map[string]fieldType{}}
		if err := df.loadState(ctx, key.stateKey(typesKey), &first.fields); err != nil {
			return err
		}
		r.first, df.firsts[key] = first, first
	}
	if slices.Equal(r.first.schemas, r.schemas) && slices.Equal(r.first.names, r.names) {
		return nil
	}
	r.first.changed = len(r.first.names) > 0
	r.first.names, r.first.schemas = append(r.first.names[:0], r.names...), append(r.first.schemas[:0], r.schemas...)
	for i, field := range r.names {
		if _, known := r.first.fields[field]; !known {
			r.setFirstType(i, false)
		}
	}
	return nil
}

// saveTypes stores the types that a batch has added. It is called before the batch is written.
func (df *definer) saveTypes(ctx context.Context) error {
	for key, first := range df.firsts {
		if !first.unsaved {
			continue
		}
		if err := df.saveState(ctx, key.stateKey(typesKey), first.fields); err != nil {
			return err
		}
		first.unsaved = false
	}
	if len(df.firsts) >= maxCached {
		clear(df.firsts)
	}
	return nil
}

// setFirstType makes the present type of a field its first.
func (r *record) setFirstType(i int, created bool) {
	if schema := r.schemas[i]; schema != nil && r.first != nil {
		r.first.fields[r.names[i]] = fieldType{schema.Kind.String(), schema.Name, schema.Optional, created}
		r.first.unsaved = true
	} else if r.first != nil && r.untypedNull(i) {
		r.first.fields[r.names[i]], r.first.unsaved = fieldType{Optional: true}, true
	}
}

func (r *record) firstType(i int) (first fieldType, known bool) {
	if r.first != nil {
		first, known = r.first.fields[r.names[i]]
	}
	return first, known
}

// retyped reports whether a field with a schema first arrived with another type.
func (r *record) retyped(i int) bool {
	first, known := r.firstType(i)
	return known && first.Kind != "" && (first.Kind != r.schemas[i].Kind.String() || first.Name != r.schemas[i].Name)
}

// isCopy reports whether the column of a field with a schema is meant to equal a column of the source.
func (r *record) isCopy(i int) bool { return r.captured || r.retyped(i) }

// wasRequired reports whether a field first arrived as one that cannot be null.
func (r *record) wasRequired(i int) bool {
	first, known := r.firstType(i)
	return known && !first.Optional
}
