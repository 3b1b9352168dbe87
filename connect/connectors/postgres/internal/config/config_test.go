package config

import (
	"crypto/md5"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/plugin"
)

func configured(t *testing.T, values ...string) *Settings {
	t.Helper()
	all := map[string]string{"name": "cdc", "database.dbname": "shop", "topic.prefix": "shop"}
	for i := 0; i < len(values); i += 2 {
		all[values[i]] = values[i+1]
	}
	s, err := New(plugin.NewConfig(Keys(), all))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestFilters checks the regular expressions in the filters, and the validation of values.
func TestFilters(t *testing.T) {
	s := configured(t, "table.include.list", `public.orders,shop\..*`, "table.exclude.list", `.*\.secret.{0\,2}`, "message.key.columns", "public.a:b, c;shop.(.*):id")
	for name, want := range map[string]bool{"public.orders": true, "public.ORDERS": true, "public.orders2": false, "shop.x": true, "shop.secrets": false, "pg_catalog.pg_class": false} {
		schema, table, _ := strings.Cut(name, ".")
		if got := s.Captures(schema, table); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
	key := func(table string) []string {
		found, _ := s.KeyColumns.ForTable(table, []string{"id", "c", "b"})
		return found
	}
	if got := fmt.Sprint(key("public.a"), key("shop.x"), key("other.x")); got != "[b c] [id] []" {
		t.Error(got)
	}
	for _, bad := range []struct{ key, value string }{
		{"table.include.list", "a("},
		{"message.key.columns", "public.a"},
		{"slot.name", "My-Slot"},
		{"topic.prefix", "a b"},
		{"skipped.operations", "x"},
		{"replica.identity.autoset.values", "public.a:ALL"},
		{"snapshot.mode", "custom"},
	} {
		for _, k := range Keys() {
			if k.Name == bad.key && k.Check(bad.value) == nil {
				t.Errorf("%s=%s is accepted", bad.key, bad.value)
			}
		}
	}
	wanted, err := Identities("public.a:FULL, b.*:INDEX my index,c:default")
	if err != nil || wanted[0].Clause+wanted[1].Clause+wanted[2].Clause != `FULLUSING INDEX "my index"DEFAULT` {
		t.Error(wanted, err)
	}
}

// TestEdits checks masking and truncation, and that an unknown hash algorithm is rejected.
func TestEdits(t *testing.T) {
	s := configured(t, "column.mask.with.3.chars", "public.a.m", "column.truncate.to.2.chars", "public.a.t.*", "column.mask.hash.SHA-256.with.salt.x.y", "public.a.h", "column.mask.hash.v2.MD5.with.salt.x", "public.a.v")
	table := &change.Table{Schema: "public", Name: "a"}
	text := &change.Type{Name: "text"}
	for _, c := range []struct {
		column change.Column
		value  any
		want   any
	}{
		{change.Column{Name: "m", Type: text, Modifier: -1}, "secret", "***"},
		{change.Column{Name: "m", Type: text, Modifier: -1}, nil, "***"},
		{change.Column{Name: "t", Type: text, Modifier: -1}, "\u00e4\u00f6\u00fc", "\u00e4\u00f6"},
		{change.Column{Name: "t", Type: text, Modifier: -1}, nil, nil},
		{change.Column{Name: "v", Type: text, Modifier: -1}, "abc", fmt.Sprintf("%x", md5.Sum([]byte("xabc")))},
		{change.Column{Name: "h", Type: &change.Type{Name: "varchar"}, Modifier: 4 + 10}, "abc", fmt.Sprintf("%x", sha256.Sum256([]byte("x.y\xac\xed\x00\x05t\x00\x03abc")))[:10]},
	} {
		if got := s.editOf(table, &c.column).Apply(c.value); got != c.want {
			t.Errorf("%s %v: %v, want %v", c.column.Name, c.value, got, c.want)
		}
	}
	if e := s.editOf(table, &change.Column{Name: "t", Type: &change.Type{Name: "varchar"}, Modifier: 4 + 2}); e != nil {
		t.Error("a column within the limit is truncated")
	}
	if _, err := New(plugin.NewConfig(Keys(), map[string]string{"column.mask.hash.ROT13.with.salt.x": "a"})); err == nil || !strings.Contains(err.Error(), "SHA-256") {
		t.Error(err)
	}
}
