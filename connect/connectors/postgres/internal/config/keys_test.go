package config

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestDebeziumKeysAreDeclared(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/debezium-keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	keys := Keys()
	for _, name := range strings.Split(strings.TrimSpace(string(text)), "\n")[1:] {
		if !slices.ContainsFunc(keys, func(k plugin.Key) bool {
			fits, _ := path.Match(k.Name, name)
			return fits || slices.Contains(k.Aliases, name)
		}) {
			t.Errorf("%s is not declared as supported, rejected or ignored", name)
		}
	}
}

func TestTLSIsNeverWeaker(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"":                  "sslmode=prefer",
		"database.ssl true": "sslmode=verify-full",
		"driver.ssl true database.sslfactory " + nonValidatingFactory: "sslmode=require",
		"database.sslmode require database.sslfactory " + javaFactory: "sslmode=verify-ca",
		"database.sslmode VERIFY-CA driver.sslmode disable":           "sslmode=verify-ca",
		"driver.sslmode verify-full driver.sslrootcert ca":            "sslmode=verify-full&sslrootcert=ca",
		"driver.channelBinding require":                               "channel_binding=require&sslmode=prefer",
	} {
		if got := configured(t, strings.Fields(values)...).parameters(); got != want {
			t.Errorf("%s: %s, want %s", values, got, want)
		}
	}
}

// TestUnsafeValues checks that values are rejected if ignoring them would expose more data or weaken security.
func TestUnsafeValues(t *testing.T) {
	t.Parallel()
	for key, value := range map[string]string{
		"driver.sslfactory": "org.example.Pinned", "database.gssEncMode": "require", "slot.stream.params": "a=b; origin=none",
		"column.mask.with.N.chars": "public.a.b", "snapshot.select.statement.overrides": "public.a",
	} {
		if _, err := New(plugin.NewConfig(Keys(), map[string]string{key: value})); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", key, err)
		}
	}
}
