// Package change converts MySQL rows to Debezium's records, with the same topics, keys, values and schemas.
package change

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/fill"
)

// Builder builds the records of a task.
type Builder struct {
	*debezium.Events
	Values *lossy.Tracker // gets the keys that change on their way; may be nil

	settings           *config.Settings
	version, connector string
	source             *plugin.Schema
	skipUnchanged      bool
	hides              bool // the configuration has column filters or masks
}

// NewBuilder returns the builder for a task. version appears in the source field.
func NewBuilder(s *config.Settings, task int, version string) *Builder {
	connector := "mysql"
	if s.IsMariaDBClass() {
		connector = "mariadb"
	}
	return &Builder{
		Events: debezium.NewEvents(s.Config, connector, task), settings: s, version: version, connector: connector,
		source: sourceSchema(connector), skipUnchanged: s.Flag("skip.messages.without.change"), hides: s.HidesColumns(),
	}
}

// Shape is a table's record layout: its topic, schemas and column converters.
type Shape struct {
	Table *table.Table
	Topic string

	builder      *Builder
	name         string // of the table, with its database
	layout       *debezium.Layout
	keys, fields []field
	inexact      []inexactField
	watches      []lossy.Watch[table.Cell]                                 // of the key
	constants    struct{ version, connector, server, database, table any } // of the source field, boxed once
}

// field is a column of a key or a value.
type field struct {
	codec
	at     int // index of its cell
	name   string
	null   any // the value for a NULL
	edited bool
}

// Shape builds the record layout for a table. It fails if the key would show a hidden column.
func (b *Builder) Shape(t *table.Table) (*Shape, error) {
	s := &Shape{Table: t, builder: b, name: t.String()}
	booleans, err := parseConverters(b.settings.Config)
	if err != nil {
		return nil, err
	}
	if s.keys, err = b.keyFields(t.ForKey(), booleans); err != nil {
		return nil, err
	}
	for at := range t.Columns {
		c := &t.Columns[at]
		names := columnNames(t, c.Name)
		if b.omits(names) {
			continue
		}
		length := table.Unlimited
		if c.Type == table.Text {
			length = c.Length
		}
		edit := b.settings.Edits.ForColumn(names, length)
		f := b.field(t, at, booleans, edit)
		if c.MayLackCharacters() { // a key keeps the parameter, since its bytes choose the partition
			delete(f.schema.Params, "allowed")
		}
		if c.Fill != nil && !edit.Masks() {
			f.stateFill(b.fillValue(t, at, booleans, edit))
		}
		s.fields = append(s.fields, f)
	}
	s.layout = b.Layout(t.Database, t.Name, b.source, schemaFields(s.keys), schemaFields(s.fields))
	s.Topic = s.layout.Topic
	s.findLosses(b.Values)
	k := &s.constants
	k.version, k.connector, k.server, k.database, k.table = b.version, b.connector, b.Server, t.Database, t.Name
	return s, nil
}

func (b *Builder) omits(names []string) bool {
	return !b.settings.Columns.Includes(names[0]) || slices.ContainsFunc(names, b.settings.Columns.Excludes)
}

// Hides reports whether a column is omitted or masked.
func (b *Builder) Hides(database, name, column string) bool {
	if !b.hides {
		return false
	}
	names := columnNames(&table.Table{Database: database, Name: name}, column)
	return b.omits(names) || b.settings.Edits.ForColumn(names, table.Unlimited).Masks()
}

func schemaFields(fields []field) []plugin.Field {
	all := make([]plugin.Field, len(fields))
	for i := range fields {
		all[i] = plugin.Field{Name: fields[i].name, Schema: &fields[i].schema}
	}
	return all
}

// shadowTable matches the copies that gh-ost and pt-online-schema-change make of a table. The latter adds underscores
// until the name is free.
var shadowTable = regexp.MustCompile(`^(_+)(.+)_(?:gho|del|new|old)$`)

// tableNames returns the names that the configuration may have for a table. A column that is hidden in a table is hidden in
// a migration tool's copy too, because all rows are inserted there.
func tableNames(t *table.Table) []string {
	names := []string{t.String()}
	if found := shadowTable.FindStringSubmatch(t.Name); found != nil {
		for kept := range len(found[1]) {
			names = append(names, t.Database+"."+found[1][:kept]+found[2])
		}
	}
	return names
}

func columnNames(t *table.Table, column string) []string {
	names := tableNames(t)
	for i := range names {
		names[i] += "." + column
	}
	return names
}

// keyColumns applies message.key.columns.
func (b *Builder) keyColumns(t *table.Table) ([]string, error) {
	for _, name := range tableNames(t) {
		if key, _ := b.settings.KeyColumns.ForTable(name, t.Names()); key != nil {
			return key, nil
		}
	}
	for _, name := range t.Unique {
		if slices.ContainsFunc(columnNames(t, name), b.settings.Columns.Excludes) {
			return nil, debezium.ExcludedKey(t.String(), name)
		}
	}
	return t.Unique, nil
}

func (b *Builder) keyFields(t *table.Table, booleans converters) ([]field, error) {
	if t.String() == b.settings.Signals && !b.settings.Captures(t.Database, t.Name) {
		return nil, nil // it produces no records
	}
	key, err := b.keyColumns(t)
	if err != nil {
		return nil, err
	}
	var fields []field
	for _, name := range key {
		at := t.Index(name)
		if at < 0 {
			return nil, fmt.Errorf("%s has no column %s for its key; name other columns in message.key.columns", t, name)
		}
		f := b.field(t, at, booleans, nil)
		if mask := b.settings.Edits.ForColumn(columnNames(t, name), table.Unlimited); mask.Masks() { // a short hash might not be unique
			if err := mask.CheckKey(t.String(), name, f.schema.Kind); err != nil {
				return nil, err
			}
			f = b.field(t, at, booleans, mask)
		}
		f.convert = distinctDates(&t.Columns[at], f.convert)
		fields = append(fields, f)
	}
	return fields, nil
}

// field returns the field for a column. edit may be nil.
func (b *Builder) field(t *table.Table, at int, booleans converters, edit *debezium.Edit) field {
	c := &t.Columns[at]
	f := field{codec: b.codec(c), at: at, name: c.Name}
	if booleans.match(t, c) {
		f.codec = booleanCodec()
	}
	f.schema.Optional = f.schema.Optional || c.Nullable
	if !edit.Masks() {
		f.schema.Default = defaultValue(c, f.convert)
	}
	if edit != nil {
		f.applyEdit(edit)
	}
	if c.Comment != "" && b.settings.Flag("include.schema.comments") {
		f.schema.Doc = c.Comment
	}
	return f
}

func defaultValue(c *table.Column, convert converter) any {
	switch {
	case c.Default == nil && c.DefaultsToNow:
		return substituteForNow(*c, convert)
	case c.Default == nil:
		return nil
	case c.Type == table.Text:
		return c.Default.Text
	case c.Type == table.Timestamp: // unlike values, it has no trailing zeros
		convert = formattedCodec(c, "ZonedTimestamp", time.RFC3339Nano).convert
	}
	value, err := convert(*c.Default)
	if err != nil {
		return nil
	}
	return value
}

// substituteForNow returns Debezium's default for CURRENT_TIMESTAMP, which is the epoch or null.
func substituteForNow(c table.Column, convert converter) any {
	text, ok := map[table.Type]string{table.DateTime: "1970-01-01 00:00:00", table.Timestamp: "0000-00-00 00:00:00"}[c.Type]
	cell, err := c.Parse(text)
	if !ok || err != nil {
		return nil
	}
	c.Default = &cell
	return defaultValue(&c, convert)
}

// fillValue returns what a column's old rows got, converted and edited as a default is, or nil.
func (b *Builder) fillValue(t *table.Table, at int, booleans converters, edit *debezium.Edit) any {
	c := t.Columns[at]
	if c.Fill.Null {
		return nil
	}
	c.Default = c.Fill
	return b.field(&table.Table{Database: t.Database, Name: t.Name, Columns: []table.Column{c}}, 0, booleans, edit).schema.Default
}

// stateFill adds to a field's schema what the old rows got. A required field also needs a default, or else Avro readers cannot
// read the records from before it was added.
func (f *field) stateFill(value any) {
	if value == nil && f.schema.Default == nil {
		return
	}
	if fill.Set(&f.schema, value) && !f.schema.Optional && f.schema.Default == nil {
		f.schema.Default = value
	}
}

// applyEdit edits the converter rather than the records, so that nothing bypasses the edit.
func (f *field) applyEdit(edit *debezium.Edit) {
	convert := f.convert
	schema, alwaysNull := edit.Schema(f.schema)
	if f.schema, f.edited = schema, true; !alwaysNull {
		f.null = edit.Apply(nil)
	}
	if f.schema.Default != nil {
		f.schema.Default = edit.Apply(f.schema.Default)
	}
	if constant := f.null; alwaysNull || constant != nil {
		f.convert = func(table.Cell) (any, error) { return constant, nil }
		return
	}
	f.convert = func(cell table.Cell) (any, error) {
		value, err := convert(cell)
		return edit.Apply(value), err
	}
}
