package catalog

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/internal/conditions"
)

func TestValuesThatChange(t *testing.T) {
	t.Parallel()
	of := func(name string) *change.Type { return &change.Type{Name: name, Modifier: -1} }
	for _, c := range []struct {
		format                change.Format
		kind                  *change.Type
		kept, changed, remedy string
	}{
		{change.Format{}, of("interval"), "P3DT4H5M", "P-1M", "interval.handling.mode"},
		{change.Format{}, &change.Type{Base: of("interval")}, "PT5M", "P1Y", "interval.handling.mode"},
		{change.Format{}, &change.Type{Element: of("interval")}, "{PT5M,NULL}", "{PT5M,P1M}", "interval.handling.mode"},
		{change.Format{}, &change.Type{Element: of("int4")}, "{1}", "[0:0]={1}", "No setting"},
		{change.Format{}, &change.Type{Element: of("varbit")}, "{0,10}", "{01}", "No setting"},
		{change.Format{}, of("timetz"), "10:00:00+00", "10:00:00+02", "No setting"},
		{change.Format{Times: "connect"}, of("timestamp"), "0001-01-01 00:00:00.123 BC", "2026-01-01 00:00:00.0001", "time.precision.mode"},
		{change.Format{Times: "connect"}, of("time"), "10:00:00", "10:00:00.1234", "time.precision.mode"},
		{change.Format{Decimals: "double"}, of("numeric"), "0.1", "9007199254740993", "decimal.handling.mode"},
		{change.Format{Decimals: "precise", MoneyDigits: 1}, of("money"), "$1,000.50", "$0.05", "money.fraction.digits"},
		{change.Format{Unknown: change.UnknownLeftOut}, of("pg_lsn"), "", "0/1", "include.unknown.datatypes"},
		{change.Format{Unknown: change.UnknownLeftOut, Intervals: "string"}, of("interval"), "P1M", "", ""},
	} {
		set := conditions.Set{Conditions: &conditions.Memory{}}
		m := change.NewMaker(change.Maker{Format: c.format, Keep: func(*change.Table, string) bool { return true }})
		watches := NewWatches(lossy.NewTracker(set, ""), m, &change.Table{Key: []string{"c"}, Columns: []change.Column{{Name: "c", Type: c.kind, Modifier: -1}}})
		for i, text := range []string{c.kept, c.changed} {
			if text == "" {
				continue
			}
			watches.Check([]change.Cell{{Kind: change.Text, Text: text}})
			if all := set.All(); len(all) != i || i > 0 && !strings.Contains(all[0].Remedy, c.remedy) {
				t.Errorf("%s: got %+v", text, all)
			}
		}
	}
}
