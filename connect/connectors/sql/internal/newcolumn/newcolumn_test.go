package newcolumn

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqltypes"
)

func TestColumnType(t *testing.T) {
	t.Parallel()
	decimal := func(precision string) *plugin.Schema {
		return &plugin.Schema{Name: plugin.DecimalName, Params: map[string]string{plugin.ScaleParam: "2", "connect.decimal.precision": precision}}
	}
	for _, c := range []struct {
		schema *plugin.Schema
		data   any
		want   string // for PostgreSQL, MySQL and SQLite
	}{
		{nil, int64(1), "numeric|DECIMAL(65,30)|"},
		{nil, 6.123233995736766e-17, "numeric|DOUBLE|"},
		{nil, 1e35, "numeric|DOUBLE|"},
		{nil, nil, "text|LONGTEXT|TEXT"},
		{nil, []any{}, "jsonb|JSON|TEXT"},
		{decimal("15"), nil, "numeric|DECIMAL(65,2)|NUMERIC"},
		{&plugin.Schema{Name: plugin.DecimalName}, nil, "numeric|DECIMAL(65,30)|TEXT"},
		{decimal("16"), nil, "numeric|DECIMAL(65,2)|TEXT"},
		{&plugin.Schema{Kind: plugin.List, Elem: &plugin.Schema{Kind: plugin.Bytes}}, nil, "bytea[]|JSON|TEXT"},
		{&plugin.Schema{Kind: plugin.String, Name: "io.debezium.data.Uuid"}, nil, "uuid|CHAR(36)|TEXT"},
		{&plugin.Schema{Kind: plugin.Object}, nil, "refused|refused|refused"},
	} {
		var got []string
		for _, d := range []sqltypes.Database{sqltypes.PostgreSQL, sqltypes.MySQL, sqltypes.SQLite} {
			name, err := Chooser{Database: d}.Type(c.schema, c.data, false)
			if err != nil {
				name = "refused"
			}
			got = append(got, name)
		}
		if strings.Join(got, "|") != c.want {
			t.Errorf("%+v, %v: %q, want %s", c.schema, c.data, got, c.want)
		}
	}
}

func TestTimeKeepsItsOffsetOnRequest(t *testing.T) {
	t.Parallel()
	for keeps, want := range map[bool]string{false: "TIME(6)", true: "VARCHAR(32)"} {
		got, err := Chooser{Database: sqltypes.MySQL, KeepsOffsets: keeps}.Type(&plugin.Schema{Kind: plugin.String, Name: "io.debezium.time.ZonedTime"}, nil, false)
		if got != want || err != nil {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
	}
}
