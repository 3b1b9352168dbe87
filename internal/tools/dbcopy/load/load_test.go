package load

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func TestSupportsOnlyTheSameTypes(t *testing.T) {
	type column = sqldb.Column
	for _, c := range []struct {
		from, to column
		want     bool
	}{
		{column{Declared: "int(11) unsigned"}, column{Declared: "int unsigned"}, true},
		{column{Declared: "text", Collation: "utf8_bin"}, column{Declared: "text", Collation: "utf8mb3_general_ci"}, true},
		{column{Declared: "int", NotNull: true}, column{Declared: "int"}, true},
		{column{Declared: "int", Generated: "1"}, column{Declared: "int"}, true},
		{column{Declared: "int"}, column{Declared: "int", NotNull: true}, false},
		{column{Declared: "int"}, column{Declared: "int", Generated: "1"}, false},
		{column{Declared: "int"}, column{Declared: "bigint"}, false},
		{column{Declared: "integer", Dimensions: 1}, column{Declared: "integer"}, false},
		{column{Declared: "varchar(9)"}, column{Declared: "varchar(5)"}, false},
		{column{Declared: "text", Collation: "latin1_bin"}, column{Declared: "text", Collation: "utf8mb4_bin"}, false},
		{column{Declared: "int"}, column{Declared: "int", Name: "other"}, false},
	} {
		catalog := &sqldb.Catalog{Kind: sqldb.MySQL}
		table := Table{From: &sqldb.Table{}, To: &sqldb.Table{Columns: []*column{&c.to}}, Columns: []*column{&c.from}}
		if got := Supports(catalog, catalog, table); got != c.want {
			t.Errorf("%+v to %+v: got %v", c.from, c.to, got)
		}
	}
}
