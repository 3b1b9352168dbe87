package catalog

import (
	"slices"
	"strings"
	"testing"
)

func TestDefaults(t *testing.T) {
	for _, c := range []struct {
		mariaDB                  bool
		kind, shown, extra, want string
	}{
		{false, "varchar", "'NULL'", "", "'NULL'"},
		{false, "varchar", "uuid()", "DEFAULT_GENERATED", "none"},
		{false, "varbinary", "0x61FF", "", "a\xff"},
		{true, "varchar", "NULL", "", "none"},
		{true, "varchar", `'it''s\n\\'`, "", "it's\n\\"},
		{true, "varchar", "'a' or 'b'", "", "none"},
		{true, "varbinary", "x'61ff'", "", "a\xff"},
		{true, "varbinary", "'a?'", "", "none"},
		{true, "datetime", "current_timestamp()", "", "none"},
		{false, "timestamp", "CURRENT_TIMESTAMP", "DEFAULT_GENERATED", "none"},
		{true, "decimal", "-1.50", "", "-1.50"},
	} {
		d := &definition{Kind: c.kind, HasDefault: true, Default: c.shown, Extra: c.extra}
		column, got := (&Catalog{mariaDB: c.mariaDB}).parseColumn(d), "none"
		if column.Default != nil {
			got = column.Default.Text
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestLabels(t *testing.T) {
	got := parseType(&definition{Kind: "enum", Declared: `enum('','a,b','it''s','\\',')')`}).Labels
	if !slices.Equal(got, []string{"", "a,b", "it's", `\`, ")"}) {
		t.Errorf("got %q", got)
	}
}

func TestUnsupportedColumns(t *testing.T) {
	c := &Catalog{}
	for _, r := range []*definition{{Kind: "novel"}, {Kind: "time", Digits: 3, Declared: "time(3) /* mariadb-5.3 */"}} {
		if err := checkColumn(new(c.parseColumn(r))); err == nil || !strings.Contains(err.Error(), "table.exclude.list") {
			t.Errorf("%v: got %v", r, err)
		}
	}
	if _, err := c.collation(t.Context(), 9999); err == nil {
		t.Error("an unknown collation is accepted")
	}
}
