// Package history remembers the definitions that the source tables of a copy have had, and tells a migration from a record that is
// merely older than one. It does no I/O, and its types are stored as JSON.
package history

import (
	"math"
	"slices"
)

// Stamp says when a record was sent, and where it was read.
type Stamp struct {
	Time      int64  `json:"time"` // in nanoseconds
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// after reports whether a is known to be newer than b. Offsets restart in a re-created topic, and clocks go back, so either proves it.
func (a Stamp) after(b Stamp) bool {
	return a.Time > b.Time || a.Topic == b.Topic && a.Partition == b.Partition && a.Offset > b.Offset
}

// Field is a column of a source table.
type Field struct {
	Name string `json:"name"`
	Type string `json:"type,omitempty"` // of its schema, without limits such as a precision
	// Family is equal for the columns that differ only in their limits. It is that of a new column for the field.
	Family string `json:"family,omitempty"`
}

func (f Field) isRetyped(old Field) bool { return f.Type != old.Type && f.Family != old.Family }

// Key is the key of a source table.
type Key struct {
	Names  []string `json:"names"`
	Schema string   `json:"schema,omitempty"` // differs whenever the bytes of a row's key do
	// Assumed is set if no record has shown the key, so that only its names are known, and not their order.
	Assumed bool `json:"assumed,omitempty"`
}

// Equal reports whether two keys are the same.
func (k Key) Equal(other Key) bool {
	return k.Schema == other.Schema && slices.Equal(k.Names, other.Names)
}

// repeats reports whether the key of a record is a former one.
func (k Key) repeats(former Key) bool {
	return k.Equal(former) || former.Assumed && k.hasNamesOf(former)
}

func (k Key) hasNamesOf(other Key) bool {
	return slices.Equal(slices.Sorted(slices.Values(k.Names)), slices.Sorted(slices.Values(other.Names)))
}

// Shape is the definition of a source table, as a record shows it. Without a schema it has no fields.
type Shape struct {
	Key    Key     `json:"key"`
	Fields []Field `json:"fields,omitempty"`
}

func (s Shape) field(name string) (Field, bool) {
	if i := slices.IndexFunc(s.Fields, func(f Field) bool { return f.Name == name }); i >= 0 {
		return s.Fields[i], true
	}
	return Field{}, false
}

// Lacks reports whether a shape has no field with a name.
func (s Shape) Lacks(name string) bool {
	_, found := s.field(name)
	return !found
}

// Equal reports whether two shapes are the same.
func (s Shape) Equal(other Shape) bool {
	return s.Key.Equal(other.Key) && slices.EqualFunc(s.Fields, other.Fields, func(a, b Field) bool { return a.Name == b.Name && a.Type == b.Type })
}

// WithKey returns the shape after a change that only a deletion shows, which has no fields but those of the key.
func (s Shape) WithKey(key Shape) Shape {
	for _, f := range s.Fields {
		if _, found := key.field(f.Name); !found {
			key.Fields = append(key.Fields, f)
		}
	}
	return key
}

// Migration is what a copy must do to follow its source. Doing it twice does no harm.
type Migration struct {
	Rekeyed bool     `json:"rekeyed,omitempty"`
	Retyped []string `json:"retyped,omitempty"`
	Dropped []string `json:"dropped,omitempty"`
	// Clears is set if the dropped columns are to be emptied in all rows at once. If a column was added too, they may be renamed. Then
	// each row is cleared by the record that has its value under the new name. If the rename is undone first, no such record comes,
	// because the topic is equal to the table again, and the row must still have its value.
	Clears  bool     `json:"clears,omitempty"`
	Revived []string `json:"revived,omitempty"` // they were emptied, and have been added again
}

// IsEmpty reports whether there is nothing to do.
func (m *Migration) IsEmpty() bool {
	return !m.Rekeyed && len(m.Retyped)+len(m.Dropped)+len(m.Revived) == 0
}

// Source is the history of one source table.
type Source struct {
	Shape
	Since      Stamp     `json:"since"` // of the first record with this shape
	Last       Migration `json:"last,omitzero"`
	FormerKeys []Key     `json:"formerKeys,omitempty"`
	Dropped    []Field   `json:"dropped,omitempty"`
	Cleared    []string  `json:"cleared,omitempty"` // some of Dropped
}

// Assume returns the history of a table whose key no record has shown. Every record is newer.
func Assume(key []string, fields []Field) *Source {
	return &Source{Shape: Shape{Key{Names: key, Assumed: true}, fields}, Since: Stamp{Time: math.MinInt64}}
}

// IsNewer reports whether a record with another shape shows a migration. Otherwise it is from before the last one.
func (s *Source) IsNewer(at Stamp) bool { return at.after(s.Since) }

// HadKey reports whether a key is one from before a migration.
func (s *Source) HadKey(k Key) bool { return slices.ContainsFunc(s.FormerKeys, k.repeats) }

// IsOutdated reports whether an older record has a field that the source has dropped or converted since.
func (s *Source) IsOutdated(f Field) bool {
	if current, found := s.field(f.Name); found {
		return f.isRetyped(current)
	}
	return slices.Contains(s.Cleared, f.Name)
}

// Migrated returns the history after a newer record with another shape.
func (s *Source) Migrated(to Shape, at Stamp) *Source {
	next := &Source{Shape: to, Since: at, FormerKeys: slices.DeleteFunc(append(slices.Clone(s.FormerKeys), s.Key), to.Key.repeats)}
	m, added := &next.Last, false
	m.Rekeyed = !s.Key.hasNamesOf(to.Key)
	if len(to.Fields) == 0 { // the converter has changed
		return next
	}
	known := Shape{Fields: slices.Concat(s.Fields, s.Dropped)}
	for _, f := range to.Fields {
		_, had := s.field(f.Name)
		added = added || !had
		if old, found := known.field(f.Name); found && f.isRetyped(old) {
			m.Retyped = append(m.Retyped, f.Name)
		}
		if slices.Contains(s.Cleared, f.Name) {
			m.Revived = append(m.Revived, f.Name)
		}
	}
	for i, f := range known.Fields {
		if _, kept := to.field(f.Name); kept {
			continue
		}
		isNew := i < len(s.Fields)
		if next.Dropped = append(next.Dropped, f); isNew {
			m.Dropped, m.Clears = append(m.Dropped, f.Name), !added
		}
		if isNew && !added || slices.Contains(s.Cleared, f.Name) {
			next.Cleared = append(next.Cleared, f.Name)
		}
	}
	return next
}

// Table is the history of a copy.
type Table struct {
	Created bool `json:"created,omitempty"` // by the sink
	// Settings identifies those of the sink that shape its rows. With others, a new shape is no migration, and no rows follow it.
	Settings string             `json:"settings,omitempty"`
	Sources  map[string]*Source `json:"sources,omitempty"`
}
