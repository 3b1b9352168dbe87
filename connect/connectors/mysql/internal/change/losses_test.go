package change

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/internal/conditions"
)

func TestValuesThatChange(t *testing.T) {
	const booleans = "converters=b b.type=TinyIntOneToBooleanConverter b.length.checker=false"
	for _, c := range []struct {
		kind                            table.Type
		settings, kept, changed, remedy string
	}{
		{table.Date, "", "1970-01-01", "0000-00-00", "No setting"},
		{table.DateTime, "time.precision.mode=connect", "2026-01-01 00:00:00.123", "2026-01-01 00:00:00.1234", "time.precision.mode"},
		{table.Time, "time.precision.mode=connect", "10:00:00.5", "10:00:00.0005", "time.precision.mode"},
		{table.Decimal, "decimal.handling.mode=double", "0.10", "9007199254740993", "decimal.handling.mode"},
		{table.TinyInt, booleans, "1", "2", "selector"},
	} {
		for code, key := range map[string][]string{lossy.ValueChanged: nil, lossy.KeyChanged: {"c"}} {
			set, b := conditions.Set{Conditions: &conditions.Memory{}}, builder(t, c.settings)
			b.Values = lossy.NewTracker(set, "")
			shape, err := b.Shape(&table.Table{Database: "db", Name: "t", Columns: []table.Column{{Name: "c", Type: c.kind, Scale: 6}}, Unique: key})
			if err != nil {
				t.Fatal(err)
			}
			for i, text := range []string{c.kept, c.changed} {
				cell, err := shape.Table.Columns[0].Parse(text)
				shape.Append(nil, &Source{}, debezium.Create, nil, table.Row{cell})
				if all := set.All(); err != nil || len(all) != i || i > 0 && (all[0].Code != code || !strings.Contains(all[0].Remedy, c.remedy)) {
					t.Errorf("%s: got %+v, %v", text, all, err)
				}
			}
		}
	}
}
