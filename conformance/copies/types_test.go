package copies

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// longText replaces $long in statements. PostgreSQL cannot compress it, so it stores it apart from its row.
var longText = func() (text string) {
	for i := range byte(40) {
		text += fmt.Sprintf("%x", sha256.Sum256([]byte{i}))
	}
	return text
}()

// columnType is a type of column.
type columnType struct {
	postgres, mysql string
	literals        []string
	wider           string // the name of a type that holds all its values, and more
	large           bool   // MySQL allows neither a constant default nor a plain index
	rare            bool   // only its own migration adds such a column
}

var columnTypes = map[string]columnType{
	"smallint": {postgres: "smallint", mysql: "smallint", literals: []string{"0", "-32768", "32767"}, wider: "int"},
	"int":      {postgres: "int", mysql: "int", literals: []string{"0", "7", "-2147483648", "2147483647"}, wider: "bigint"},
	"bigint":   {postgres: "bigint", mysql: "bigint", literals: []string{"1", "9007199254740993", "-9223372036854775807"}},
	"money":    {postgres: "numeric(8,2)", mysql: "decimal(8,2)", literals: []string{"0", "-0.01", "999999.99"}, wider: "amount"},
	"amount":   {postgres: "numeric(20,4)", mysql: "decimal(20,4)", literals: []string{"1.5", "-1234567890123456.7891"}},
	"real":     {postgres: "real", mysql: "float", literals: []string{"0.5", "-1024", "0"}, wider: "double"},
	"double":   {postgres: "double precision", mysql: "double", literals: []string{"0.1", "-1e300", "3", "0.30000000000000004"}},
	"flag":     {postgres: "boolean", mysql: "boolean", literals: []string{"true", "false"}},
	"code":     {postgres: "varchar(5)", mysql: "varchar(5) CHARSET latin1", literals: []string{"''", "'a''b'", "'é '"}, wider: "name"},
	"name": {
		postgres: "varchar(40)", mysql: "varchar(40) CHARSET utf8mb4",
		literals: []string{`'a longer name, "quoted"'`, "'订单 😀'", "'null'", "'007'"},
	},
	"text":  {postgres: "text", mysql: "text CHARSET utf16", literals: []string{"''", "repeat('é', 300)", "'two\nlines'"}, large: true},
	"bytes": {postgres: "bytea", mysql: "varbinary(20)", literals: []string{"''", "'AP8Q'", `'a\000'`}},
	"json":  {postgres: "jsonb", mysql: "json", literals: []string{`'{"a": [1, null]}'`, "'[]'", `'"é"'`}, large: true},
	"list":  {postgres: "int[]", mysql: "json", literals: []string{"'{}'"}, large: true}, // empty is not null
	"day":   {postgres: "date", mysql: "date", literals: []string{"'2026-03-04'", "'1969-12-31'", "'2024-02-29'", "'1970-01-01'"}},
	// The first time occurs twice in New York, and the second does not exist there.
	"time": {
		postgres: "timestamp(3)", mysql: "datetime(3)", wider: "micros",
		literals: []string{"'2026-11-01 01:30:00.001'", "'2026-03-08 02:30:00'", "'1969-12-31 23:59:59.5'"},
	},
	"micros": {
		postgres: "timestamp(6)", mysql: "datetime(6)",
		literals: []string{"'2026-11-01 01:30:00.000001'", "'1969-12-31 23:59:59.999999'"},
	},
	"instant":  {postgres: "timestamptz(3)", mysql: "timestamp(3)", literals: []string{"'2026-11-01 01:30:00.25'", "'2026-03-04 23:00:00'"}},
	"cents":    {mysql: "decimal(20,2)", literals: []string{"1.5", "-0.07"}, rare: true},
	"long":     {postgres: "text", mysql: "text", literals: []string{"'$long'", "'short'"}, large: true, rare: true},
	"mood":     {postgres: "mood", mysql: "enum('ok', '$label')", literals: []string{"'ok'", "'$label'"}, rare: true},
	"zero":     {mysql: "date", literals: []string{"'0000-00-00'", "'2026-00-15'"}, rare: true},
	"interval": {postgres: "interval", literals: []string{"'1 month'", "'1 year 2 days 00:00:00.000001'", "'-3 days'", "'36 hours'"}, rare: true},
}

// commonKinds returns the names of the types that new columns choose from, sorted.
func commonKinds() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(columnTypes)), func(kind string) bool { return columnTypes[kind].rare })
}
