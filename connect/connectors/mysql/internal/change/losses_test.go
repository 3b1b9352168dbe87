package change

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/internal/conditions"
)

func TestValuesThatFieldsLose(t *testing.T) {
	const booleans = "converters=b b.type=TinyIntOneToBooleanConverter b.length.checker=false"
	for _, c := range []struct {
		kind                                   table.Type
		settings, kept, changed, exact, remedy string
	}{
		{table.Date, "", "1970-01-01", "0000-00-00", "0000-00-00", "message.key.columns"},
		{table.DateTime, "time.precision.mode=connect", "2026-01-01 00:00:00.123", "2026-01-01 00:00:00.1234", "2026-01-01T00:00:00.1234Z", "time.precision.mode"},
		{table.Time, "time.precision.mode=connect", "10:00:00.5", "10:00:00.0005", "10:00:00.000500", "time.precision.mode"},
		{table.Decimal, "decimal.handling.mode=double", "0.10", "9007199254740993", "9007199254740993", "decimal.handling.mode"},
		{table.TinyInt, booleans, "1", "2", "2", "selector"},
	} {
		for _, key := range [][]string{nil, {"c"}} {
			set, b := conditions.Set{Conditions: &conditions.Memory{}}, builder(t, c.settings)
			b.Values = lossy.NewTracker(set, "")
			shape, err := b.Shape(&table.Table{Database: "db", Name: "t", Columns: []table.Column{{Name: "c", Type: c.kind, Scale: 6}}, Unique: key})
			if err != nil {
				t.Fatal(err)
			}
			for i, text := range []string{c.kept, c.changed} {
				cell, err := shape.Table.Columns[0].Parse(text)
				row, _ := shape.Append(nil, &Source{}, debezium.Create, nil, table.Row{cell})[0].Exact()
				if err != nil || len(row) != i || i > 0 && row["c"] != c.exact {
					t.Errorf("%s: got the exact values %v, %v", text, row, err)
				}
				if all := set.All(); len(all) != i*len(key) || len(all) > 0 && !strings.Contains(all[0].Remedy, c.remedy) {
					t.Errorf("%s: got %+v", text, all)
				}
			}
		}
	}
}

func TestExactValuesBelongToTheirRow(t *testing.T) {
	of := &table.Table{Database: "db", Name: "t", Unique: []string{"id"}, Columns: []table.Column{
		{Name: "id", Type: table.Int}, {Name: "d", Type: table.Date}, {Name: "masked", Type: table.Date}, {Name: "omitted", Type: table.Date},
	}}
	shape := shapeOf(t, "column.mask.with.3.chars=db.t.masked column.exclude.list=db.t.omitted", of)
	row := func(id int64, date string) table.Row {
		cell, _ := of.Columns[1].Parse(date)
		return table.Row{{Number: id}, cell, {}, {}}
	}
	records := shape.Append(nil, &Source{}, debezium.Update, row(1, "0000-00-00"), row(1, "2020-00-00"))
	var got []string
	for _, r := range shape.Append(records, &Source{}, debezium.Update, row(1, "2020-00-00"), row(2, "2021-01-00")) {
		got = append(got, fmt.Sprint(r.Exact()))
	}
	const want = "map[d:2020-00-00] map[d:0000-00-00], map[d:2020-00-00] map[], map[d:2020-00-00] map[], map[d:2021-01-00] map[]"
	if strings.Join(got, ", ") != want {
		t.Errorf("got %q", got)
	}
}
