package config

import (
	"fmt"
	"strings"
	"testing"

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

func TestGeneratedColumnsRevealNoHiddenOneUnasked(t *testing.T) {
	for values, want := range map[string]bool{
		"column.include.list public.t.a": true, "column.exclude.list public.t.a": false, "column.mask.with.3.chars public.t.a": false,
		"column.exclude.list public.t.a " + GeneratedKey + " true": true, GeneratedKey + " false": false,
		"column.exclude.list public.t.b": true, "column.mask.with.3.chars public.u.a": true, "column.truncate.to.3.chars public.t.a": false,
	} {
		if got := configured(t, strings.Fields(values)...).ReadsGenerated("public.t", []string{"id", "a"}); got != want {
			t.Errorf("%s: %v", values, got)
		}
	}
}
