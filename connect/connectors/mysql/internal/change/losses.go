package change

import (
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
)

type loss = lossy.Loss[table.Cell]

// watch looks for changed values in the columns that the records have unmasked.
func (s *Shape) watch(tracker *lossy.Tracker) {
	for _, f := range slices.Concat(s.keys, s.fields) {
		inKey := slices.ContainsFunc(s.keys, func(k field) bool { return k.at == f.at })
		if f.schema.Params["masked"] != "" || slices.ContainsFunc(s.watches, func(w lossy.Watch[table.Cell]) bool { return w.At == f.at }) {
			continue
		}
		column := lossy.Column{Table: s.name, Name: f.name, At: f.at, InKey: inKey}
		s.watches = append(s.watches, lossy.Watches(tracker, column, lossesOf(&s.Table.Columns[f.at], &f.schema))...)
	}
}

func (s *Shape) checkValues(row table.Row) {
	for i := range s.watches {
		if w := &s.watches[i]; row != nil && !row[w.At].Null {
			w.Check(row[w.At])
		}
	}
}

// lossesOf lists the ways in which the values of a column change in a field. The others are kept, or fail their records.
func lossesOf(c *table.Column, field *plugin.Schema) (all []loss) {
	const exactTimes = "Set time.precision.mode=adaptive_time_microseconds."
	if c.Type == table.Date || c.Type == table.DateTime || c.Type == table.Timestamp {
		all = append(all, loss{
			Affects: table.Cell.IsZeroDate, What: "a zero date, which is sent as null, or as 1970-01-01 if the column is NOT NULL",
			Remedy: "No setting keeps it: replace such values with null or a date, or name the column in column.exclude.list.",
		})
	}
	switch {
	case field.Name == plugin.TimestampName:
		all = append(all, loss{What: lossy.Microseconds, Remedy: exactTimes, Affects: func(cell table.Cell) bool {
			t, _ := cell.Time()
			return t.Nanosecond()%1e6 != 0
		}})
	case field.Name == plugin.TimeName:
		all = append(all, loss{What: lossy.Microseconds, Remedy: exactTimes, Affects: func(cell table.Cell) bool { return cell.Number%1000 != 0 }})
	case c.Type == table.Decimal && field.Kind == plugin.Float64:
		all = append(all, loss{
			Affects: func(cell table.Cell) bool { return lossy.ExceedsDouble(cell.Text) }, What: lossy.Rounded,
			Remedy: "Set decimal.handling.mode=precise or string.",
		})
	case c.Type == table.TinyInt && field.Kind == plugin.Bool:
		all = append(all, loss{
			Affects: func(cell table.Cell) bool { return cell.Number < 0 || cell.Number > 1 }, What: "a number other than 0 and 1, which is sent as a boolean",
			Remedy: "Omit the column from the selector of its entry in the key converters.",
		})
	}
	return all
}
