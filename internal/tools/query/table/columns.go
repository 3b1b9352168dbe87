package table

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/schema/data"
)

// The columns that every table has. Those of the fields follow, in the order in which they were found.
const (
	Partition = iota
	Offset
	Timestamp
	Key
	WindowStart
	WindowEnd
	Operation
	Headers
	Value
	failure // why the record cannot be decoded; it has no name
	FirstField
)

// MaxFields bounds the columns of a table whose objects are really maps. Further fields are columns only for a statement that names them.
const MaxFields = 1000

// Column is what is known of a column, from the records that were read so far.
type Column struct {
	Name  string
	Kinds cell.Kinds
	// Schema is the last one that a value came with, and SchemaKinds has a bit for the kind of each, or bit 0 for a value without one.
	Schema      *data.Schema
	SchemaKinds uint32

	typing typing
}

// shape has the columns of a table.
type shape struct {
	columns    []Column
	byName     map[string]int // of the fields
	overflown  bool           // there are more than MaxFields
	lacksTypes bool           // a value has had a schema that Connect's data model cannot express
}

func newShape() shape {
	s := shape{byName: map[string]int{}}
	for name := range strings.SplitSeq("partition,offset,timestamp,key,window_start,window_end,op,headers,value,", ",") {
		s.columns = append(s.columns, Column{Name: name})
	}
	s.columns[Partition].Kinds, s.columns[Offset].Kinds, s.columns[Timestamp].Kinds = cell.Set(cell.Int), cell.Set(cell.Int), cell.Set(cell.Time)
	return s
}

func (s *shape) clone() shape {
	return shape{slices.Clone(s.columns), maps.Clone(s.byName), s.overflown, s.lacksTypes}
}

func (s *shape) addField(name string) int {
	s.byName[name], s.columns = len(s.columns), append(s.columns, Column{Name: name})
	return len(s.columns) - 1
}

// merge adds what a scan has learned in a clone.
func (s *shape) merge(other *shape) {
	s.overflown, s.lacksTypes = s.overflown || other.overflown, s.lacksTypes || other.lacksTypes
	for i, theirs := range other.columns {
		if known, found := s.byName[theirs.Name]; i >= FirstField && found {
			i = known
		} else if i >= FirstField {
			i = s.addField(theirs.Name)
		}
		c := &s.columns[i]
		c.Kinds, c.SchemaKinds = c.Kinds|theirs.Kinds, c.SchemaKinds|theirs.SchemaKinds
		c.typing.merge(theirs.typing)
		c.Schema = cmp.Or(theirs.Schema, c.Schema)
	}
}

func (c *Column) observe(value cell.Cell, schema *data.Schema) {
	c.Kinds |= cell.Set(value.Kind)
	switch {
	case schema != nil:
		c.Schema, c.SchemaKinds = schema, c.SchemaKinds|1<<schema.Kind
	case value.Kind != cell.Null:
		c.SchemaKinds |= 1
	}
	c.typing.observe(value)
}

// Columns returns all columns that are known so far.
func (t *Table) Columns() []Column { return t.shape.columns }

// Warnings says where the columns fall short of the records. takesAll is set if all columns are asked for.
func (t *Table) Warnings(takesAll bool) (warnings []string) {
	if t.shape.overflown && takesAll {
		warnings = append(warnings, fmt.Sprintf("%s has more than %d fields; the others are only in the column value", t, MaxFields))
	}
	if t.shape.lacksTypes {
		warnings = append(warnings, fmt.Sprintf("the schema of %s is recursive, so its fields have the JSON form of their format: "+
			"Protobuf's 64-bit integers are text, which x::numeric converts, and Avro's dates and times are numbers", t))
	}
	return warnings
}

// AddField adds a column for a field that no record has had.
func (t *Table) AddField(name string) { t.shape.addField(name) }

// Names returns the names of each column. One that is of no use in this table has none, unless the statement mentions it. Nor has a dropped one.
//
// A field of the sample takes its name from a column that every table has, which is always there with an underscore before it too. A name
// must not change its meaning with the records that are read, so a later field does not. Names ignore their case, so of the fields that
// differ only in that, the later ones get a number.
func (t *Table) Names() [][]string {
	columns, taken := t.shape.columns, map[string]bool{}
	names := make([][]string, len(columns))
	take := func(name string) string {
		name = strings.ReplaceAll(name, "\x00", " ")
		free := name
		for n := 2; taken[strings.ToLower(free)]; n++ {
			free = fmt.Sprint(name, "_", n)
		}
		taken[strings.ToLower(free)] = true
		return free
	}
	sampled := max(t.sampled, FirstField)
	for i := FirstField; i < sampled; i++ {
		names[i] = []string{take(columns[i].Name)}
	}
	for i, c := range columns[:failure] {
		plain, prefixed := t.catalog.Mentions(c.Name), t.catalog.Mentions("_"+c.Name)
		if isFree := !taken[c.Name]; isFree && (plain || !prefixed && t.IsOfUse(i)) {
			names[i] = []string{take(c.Name)}
		}
		if prefixed || names[i] == nil && t.IsOfUse(i) {
			names[i] = append(names[i], take("_"+c.Name))
		}
	}
	for i := sampled; i < len(columns); i++ {
		names[i] = []string{take(columns[i].Name)}
	}
	for _, i := range t.Dropped() {
		names[i] = nil
	}
	return names
}

// Rival returns the name of a column that every table has, if the statement uses it and a field has turned up with it after the sample.
func (t *Table) Rival() string {
	names := t.Names()
	for _, field := range t.shape.columns[max(t.sampled, FirstField):] {
		for _, own := range names[:failure] {
			if len(own) > 0 && strings.EqualFold(own[0], field.Name) && t.catalog.Mentions(own[0]) {
				return own[0]
			}
		}
	}
	return ""
}

// IsOfUse reports whether one of the columns that every table has says something in this one.
func (t *Table) IsOfUse(column int) bool {
	kinds := t.shape.columns[column].Kinds &^ cell.Set(cell.Null)
	switch column {
	case Partition, Offset, Timestamp, Key:
		return true
	case Value:
		return len(t.shape.columns) == FirstField || t.shape.overflown || kinds&^cell.Set(cell.JSON) != 0
	case Operation:
		return kinds != 0 && !t.IsLatest
	}
	return kinds != 0
}
