package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
)

// resultColumns describes the columns of a result, from the catalog if possible and otherwise from the driver.
func resultColumns(db *conn, types []*sql.ColumnType, known []database.Column) []database.Column {
	columns := make([]database.Column, len(types))
	for i, t := range types {
		if at := slices.IndexFunc(known, func(c database.Column) bool { return c.Name == t.Name() }); at >= 0 {
			columns[i] = known[at]
			continue
		}
		c := database.Column{Name: t.Name(), Kind: strings.ToLower(t.DatabaseTypeName()), Nullable: true, Tick: time.Second}
		if precision, scale, ok := t.DecimalSize(); ok && precision < 1000 {
			c.Precision, c.Scale = int(precision), int(scale)
		}
		db.Annotate(&c)
		columns[i] = c
	}
	return columns
}

// errAltered ends a pass that was planned for other columns than the table has now.
var errAltered = errors.New("the table was altered while it was read")

// loadSchema determines the columns of a pass. It reads the catalog while the open statement prevents the table from being
// altered. After a table is altered, its records get a new schema.
func (s *scan) loadSchema(ctx context.Context, p *pass) error {
	types, err := p.rows.ColumnTypes()
	if err != nil {
		return err
	}
	var known []database.Column
	if s.query == "" {
		if known, err = s.db.columns(ctx, s.table); err != nil {
			return err
		}
		if !slices.Equal(known, s.columns) {
			return errAltered
		}
	}
	if p.types != nil {
		types = p.types
	}
	p.previous, p.current = newRow(len(types)), newRow(len(types))
	p.keyAt, p.numberAt = len(types)-len(p.key), -1
	types = types[:p.keyAt]
	if s.computesTime() {
		types, p.timesAt = types[:len(types)-1], []int{len(types) - 1}
	}
	schema := &plugin.Schema{Kind: plugin.Object, Name: s.table.Name} // as in Confluent's connector; a query's has no name
	for _, c := range resultColumns(s.db, types, known) {
		f := s.decoder.Field(c)
		s.decoder.SetDefault(&f, s.oldValue(c))
		s.watch(p, &f)
		p.fields, schema.Fields = append(p.fields, f), append(schema.Fields, plugin.Field{Name: c.Name, Schema: f.Schema})
	}
	if !schema.Equal(s.schema) {
		s.schema = schema
	}
	if s.config.String("key.mode") == primaryKey {
		if p.recordKey, err = newRecordKey(s.name, s.schema, known); err != nil {
			return err
		}
		if p.recordKey.schema.Equal(s.keySchema) { // converters cache by the schema's address
			p.recordKey.schema = s.keySchema
		}
		s.keySchema = p.recordKey.schema
	}
	return s.locate(p)
}

// watch looks for a loss in a field.
type watch struct {
	decode.Loss

	at  int
	key []lossy.Watch[decode.Conversion] // a key is compared by its bytes, so there the exact value does not make up for the loss
}

// watch looks for changed values in the next field of a pass.
func (s *scan) watch(p *pass, f *decode.Field) {
	for _, loss := range s.decoder.Losses(f) {
		w := watch{Loss: loss, at: len(p.fields)}
		if inKey(s.config, f.Column) {
			column := lossy.Column{Table: s.name, Name: f.Name, At: w.at, InKey: true}
			w.key = lossy.Watches(s.status.values, column, []lossy.Loss[decode.Conversion]{loss.Loss})
		}
		p.watches = append(p.watches, w)
	}
}

// exactValues returns the values of a row that its fields do not hold, or nil.
func (p *pass) exactValues(values, data []any) (exact map[string]string) {
	for i := range p.watches {
		w := &p.watches[i]
		c := decode.Conversion{Raw: values[w.at], Value: data[w.at]}
		if c.Raw == nil || !w.Affects(c) {
			continue
		}
		if exact == nil {
			exact = map[string]string{}
		}
		if exact[p.fields[w.at].Name] = w.Exact(c); w.key != nil {
			w.key[0].Check(c)
		}
	}
	return exact
}

// locate finds the number and the times in the rows of a pass.
func (s *scan) locate(p *pass) error {
	index := func(c column) int {
		return slices.IndexFunc(p.fields, func(f decode.Field) bool { return f.Name == c.Name })
	}
	if !s.computesTime() {
		for _, c := range s.times {
			p.timesAt = append(p.timesAt, index(c))
		}
	}
	if s.numbered() {
		p.numberAt = index(*s.number)
	}
	if slices.Contains(p.timesAt, -1) || s.numbered() && p.numberAt < 0 {
		return fmt.Errorf("SELECT * does not return the columns that mode=%s needs; make them visible, or use a query that names them", s.mode)
	}
	return nil
}

// record converts a row to the record r, and returns it. A row that does not fit its schema becomes a failed record with its values as text.
func (s *scan) record(p *pass, values []any, r *plugin.Record) *plugin.Record {
	r.Topic, r.Partition = s.topic, plugin.AnyPartition
	if s.db.Kind != database.PostgreSQL { // its driver has begun the row
		p.values.BeginRow(sizeOf(values))
	}
	schema, data := s.schema, p.values.Fields(len(p.fields))
	for i := range p.fields {
		if data[i] = p.fields[i].ReadUsual(&p.values, values[i]); data[i] != nil {
			continue
		}
		if data[i], r.Failed = s.decoder.Read(&p.fields[i], values[i]); r.Failed != nil {
			r.Value = plugin.Value{Data: asText(p.fields, values)}
			return r
		}
		if data[i] == nil && !p.fields[i].Schema.Optional { // a zero date that is read as null
			schema = withOptional(schema, i)
		}
	}
	r.SetExact(p.exactValues(values, data), nil)
	r.Key, r.Value = p.recordKey.of(data), plugin.Value{Schema: schema, Data: p.values.Struct(data)}
	return r
}

// sizeOf returns the length of the texts and bytes among a driver's values.
func sizeOf(values []any) (size int) {
	for _, v := range values {
		switch x := v.(type) {
		case string:
			size += len(x)
		case []byte:
			size += len(x)
		}
	}
	return size
}

func withOptional(s *plugin.Schema, field int) *plugin.Schema {
	changed := *s
	changed.Fields = slices.Clone(s.Fields)
	optional := *s.Fields[field].Schema
	optional.Optional, optional.Default = true, nil // converters would send the default in place of the null
	changed.Fields[field].Schema = &optional
	return &changed
}

// asText formats a row for a dead letter. Values that are not UTF-8 are in hexadecimal, so that no byte is lost.
func asText(fields []decode.Field, values []any) map[string]any {
	all := make(map[string]any, len(fields))
	for i := range fields {
		switch written := fmt.Sprint(text(values[i])); {
		case values[i] == nil:
			all[fields[i].Name] = nil
		case utf8.ValidString(written):
			all[fields[i].Name] = written
		default:
			all[fields[i].Name] = fmt.Sprintf(`\x%x`, written)
		}
	}
	return all
}

func text(data any) any {
	if raw, ok := data.([]byte); ok {
		return string(raw)
	}
	return data
}
