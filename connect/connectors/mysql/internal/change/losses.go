package change

import (
	"encoding/hex"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/jsonb"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/exact"
)

// loss is a way in which the values of a column change in a field, with the text that keeps them.
type loss struct {
	lossy.Loss[table.Cell]
	exact func(table.Cell) string
}

// inexactField is a loss of one field.
type inexactField struct {
	loss
	at   int
	name string // as the schema has it
}

// findLosses finds the unmasked fields that cannot hold every value. A header keeps such a value. It cannot tell two keys apart, so a key
// also raises a condition.
func (s *Shape) findLosses(tracker *lossy.Tracker) {
	add := func(fields []field, schema *plugin.Schema, inKey bool) {
		for i, f := range fields {
			if f.schema.Params["masked"] != "" {
				continue
			}
			for _, l := range lossesOf(&s.Table.Columns[f.at], &f.schema) {
				s.inexact = append(s.inexact, inexactField{l, f.at, schema.Fields[i].Name})
				if inKey && tracker != nil {
					column := lossy.Column{Table: s.name, Name: f.name, At: f.at, InKey: true}
					s.watches = append(s.watches, lossy.Watches(tracker, column, []lossy.Loss[table.Cell]{l.Loss})...)
				}
			}
		}
	}
	add(s.keys, s.layout.Key, true)
	add(s.fields, s.layout.Envelope.Fields[0].Schema, false)
}

func (s *Shape) checkKey(row table.Row) {
	for i := range s.watches {
		if w := &s.watches[i]; row != nil && !row[w.At].Null {
			w.Check(row[w.At])
		}
	}
}

// exactValues returns the values of a row that its fields lose, or nil.
func (s *Shape) exactValues(row table.Row) (values map[string]string) {
	for i := range s.inexact {
		if f := &s.inexact[i]; row != nil && !row[f.at].Null && values[f.name] == "" && f.Affects(row[f.at]) {
			if values == nil {
				values = map[string]string{}
			}
			values[f.name] = f.exact(row[f.at])
		}
	}
	return values
}

// addExact adds those values to the records of one change.
func (s *Shape) addExact(records []*plugin.Record, before, after table.Row) {
	old, current := s.exactValues(before), s.exactValues(after)
	if old == nil && current == nil {
		return
	}
	for _, r := range records {
		switch op, _ := r.Value.Field("op"); op.Data {
		case nil, string(debezium.Delete):
			r.SetExact(old, nil)
		case string(debezium.Update):
			r.SetExact(current, old)
		default:
			r.SetExact(current, nil)
		}
	}
}

// lossesOf lists the ways in which the values of a column change in a field. The others are kept, or fail their records.
func lossesOf(c *table.Column, field *plugin.Schema) (all []loss) {
	const exactTimes, otherKey = "Set time.precision.mode=adaptive_time_microseconds.", "Name other columns in message.key.columns."
	add := func(what, remedy string, affects func(table.Cell) bool, text func(table.Cell) string) {
		all = append(all, loss{lossy.Loss[table.Cell]{What: what, Remedy: remedy, Affects: affects}, text})
	}
	if c.Type == table.Date || c.Type == table.DateTime || c.Type == table.Timestamp {
		add("a zero date, which is sent as 1970-01-01", otherKey, table.Cell.IsZeroDate, c.Format)
	}
	switch {
	case field.Name == plugin.TimestampName:
		instant := func(cell table.Cell) time.Time {
			t, _ := cell.Time()
			return t
		}
		add(lossy.Microseconds, exactTimes, func(cell table.Cell) bool { return instant(cell).Nanosecond()%1e6 != 0 },
			func(cell table.Cell) string { return instant(cell).Format(time.RFC3339Nano) })
	case field.Name == plugin.TimeName:
		add(lossy.Microseconds, exactTimes, func(cell table.Cell) bool { return cell.Number%1000 != 0 }, c.Format)
	case c.Type == table.Decimal && field.Kind == plugin.Float64:
		add(lossy.Rounded, "Set decimal.handling.mode=precise or string.", func(cell table.Cell) bool { return lossy.ExceedsDouble(cell.Text) }, c.Format)
	case c.Type == table.JSON:
		typesOf := func(cell table.Cell) string {
			_, types := jsonb.Cut(cell.Text)
			return string(types)
		}
		add("a document with a decimal or a time, which is sent as JSON", otherKey, func(cell table.Cell) bool { return typesOf(cell) != "" },
			func(cell table.Cell) string { return exact.Stored(exact.JSON, typesOf(cell)) })
	case c.Type == table.Text && c.Collation.Charset.HasTwins():
		add("a character that its character set has twice, and Unicode once", otherKey, func(cell table.Cell) bool { return c.Collation.Charset.HasTwin(cell.Text) },
			func(cell table.Cell) string {
				return exact.Stored(c.Collation.Charset.Name, hex.EncodeToString([]byte(cell.Text)))
			})
	case c.Type == table.TinyInt && field.Kind == plugin.Bool:
		add("a number other than 0 and 1, which is sent as a boolean", "Omit the column from the selector of its entry in the key converters.",
			func(cell table.Cell) bool { return cell.Number < 0 || cell.Number > 1 }, c.Format)
	}
	return all
}
