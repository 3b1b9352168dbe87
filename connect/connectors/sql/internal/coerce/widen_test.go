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
