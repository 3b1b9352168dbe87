package load

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func TestDocumentsKeepTheirNumbers(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": [1, 2.5, 3.0, "0.10000000000000002"], "b": 18446744073709551615}`: `'{"a": [1, 2.5, 3.0, "0.10000000000000002"], "b": 18446744073709551615}'`,

		`0.30000000000000004`:               `JSON_REPLACE('0.30000000000000004','$',0.30000000000000004e0)`,
		`[{}, {"x": true, "y": [0, 1.50]}]`: `JSON_REPLACE('[{}, {"x": true, "y": [0, 1.50]}]','$[1]."y"[1]',1.50)`,
		`{"it's \"": -1e-300}`:              `JSON_REPLACE('{"it\'s \\"": -1e-300}','$."it\'s \\""',-1e-300)`,
		`[18446744073709551616]`:            `JSON_REPLACE('[18446744073709551616]','$[0]',18446744073709551616)`,
	} {
		if got := string(appendDocument(nil, []byte(text))); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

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
