package coerce

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

func TestWidened(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 3, 4, 1, 2, 3, 456789000, time.UTC)
	for _, c := range []struct {
		database      Database
		narrow, fresh string
		data          any
		want          string
	}{
		{PostgreSQL, "integer[]", "bigint[]", []any{int64(1) << 40}, "bigint[]"},
		{PostgreSQL, "integer", "numeric(8,2)", 1.5, "numeric(12,2)"},
		{PostgreSQL, "integer", "double precision", 1.5, "double precision"},
		{PostgreSQL, "bigint", "double precision", 1.5, ""},
		{PostgreSQL, "numeric(8,2)", "text", "x", ""},
		{PostgreSQL, "money", "numeric", 1.555, ""},
		{PostgreSQL, "character(2)", "text", "abc ", "character(4)"},
		{PostgreSQL, "date", "timestamp with time zone", at, ""},
		{PostgreSQL, "timestamp(0) with time zone", "text", at, "timestamp with time zone"},
		{PostgreSQL, "bit(3)", "bit(5)", "10101", ""},
		{MySQL, "decimal(65,2)", "decimal(65,4)", 1.2345, "decimal(65,4)"},
		{MySQL, "varchar(3)", "longtext", "four", "varchar(6)"},
		{MySQL, "varchar(3)", "longtext", strings.Repeat("x", 769), "longtext"},
		{MySQL, "varchar(3)", "longtext", "\xff", ""},
		{MySQL, "enum('a')", "longtext", "it's", "enum('a','it''s')"},
		{MySQL, "enum('a')", "longtext", `\`, ""},
		{MySQL, "bit(3)", "bit(5)", []byte{31}, "bit(5)"},
		{MySQL, "float(7,2)", "double", 1.2345, ""},
		{MySQL, "datetime(6)", "datetime(3)", at, ""},
	} {
		column := func(declared string) *Column { return NewColumn(c.database, Description{Declared: declared}, time.UTC) }
		if got := column(c.narrow).Widened(column(c.fresh), &plugin.Schema{Name: EnumName}, c.data, true); got != c.want {
			t.Errorf("%s for %s: got %q, want %q", c.narrow, c.fresh, got, c.want)
		}
	}
}

func TestRespells(t *testing.T) {
	t.Parallel()
	for declared, texts := range map[string][2]string{ // one that is kept, and one that is not
		"integer": {"-7", "007"}, "numeric(10,2)": {"7.50", "7"}, "numeric": {"7.50", "07.5"}, "real": {"0.1", "1e1"},
		"date": {"2020-01-02", "2020-01-02T00:00:00Z"}, "boolean": {"", "yes"}, "uuid": {"", "ABC"}, "text": {"007", ""}, "json": {"1", ""},
	} {
		c := NewColumn(PostgreSQL, Description{Declared: declared}, time.UTC)
		for i, text := range texts {
			if param, _, err := c.Convert(nil, text); text != "" && (err != nil || c.Respells(text, param) != (i == 1)) {
				t.Errorf("%q in %s: got %v, %v", text, declared, param, err)
			}
		}
	}
}

func TestConflates(t *testing.T) {
	t.Parallel()
	for collation, want := range map[string]string{"utf8mb4_general_ci": "A,é,a ,", "utf8mb4_bin": "a ,", "utf8mb4_0900_bin": ""} {
		c, got := NewColumn(MySQL, Description{Declared: "varchar(9)", Collation: collation}, time.UTC), ""
		for _, text := range []string{"a-1", "A", "é", "a "} {
			if c.Conflates(text) {
				got += text + ","
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", collation, got, want)
		}
	}
}
