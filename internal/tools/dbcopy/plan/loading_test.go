package plan

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func TestOnlyKnownOverridesKeepRows(t *testing.T) {
	for key, want := range map[string]bool{
		"producer.override.compression.type": true, "signal.consumer.sasl.mechanism": true, "tasks.max": true,
		"transforms": false, "column.mask.with.3.chars": false, "column.exclude.list": false, "snapshot.mode": false, "skipped.operations": false,
		"snapshot.select.statement.overrides": false, "publication.name": false, "table.name.format": false, "a.key.of.a.later.release": false,
	} {
		for _, c := range []Connectors{{Source: Config{key: "x"}}, {Sink: Config{key: ""}}} {
			if got := c.Reshaping() == ""; got != want {
				t.Errorf("%v: got %v", c, got)
			}
		}
	}
}

func TestOverridesAreFoundInStoredConfigurations(t *testing.T) {
	for _, kind := range []sqldb.Kind{sqldb.PostgreSQL, sqldb.MySQL} {
		d := Databases{Source: &sqldb.Catalog{Kind: kind, Namespace: "db"}, Target: &sqldb.Catalog{Kind: sqldb.SQLite}, Name: "shop"}
		d.Selection.ExcludeColumns = []string{"*.secret"}
		login := sqldb.Endpoint{Kind: kind, Host: "localhost", User: "u", Password: "p", ConnectTimeout: 1}
		own := Preset(d.Name, kind, d.Target.Kind).Overlay(Logins(login, login), d.Listing(d.Name, []string{"db.t"})).WithLoads(true)
		for key, want := range map[string]string{"tasks.max": "", "transforms": "transforms", "column.exclude.list": "column.exclude.list", "unknown": "unknown"} {
			if got := d.Overrides(own.Overlay(Connectors{Source: Config{key: "x"}})).Reshaping(); got != want {
				t.Errorf("%s with %s: got %q", kind, key, got)
			}
		}
	}
}
