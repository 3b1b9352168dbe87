package plan

import "testing"

func TestOnlyKnownOverridesKeepRows(t *testing.T) {
	for key, want := range map[string]bool{
		"producer.override.compression.type": true, "signal.consumer.sasl.mechanism": true, "tasks.max": true,
		"transforms": false, "column.mask.with.3.chars": false, "column.exclude.list": false, "snapshot.mode": false, "skipped.operations": false,
		"snapshot.select.statement.overrides": false, "publication.name": false, "table.name.format": false, "a.key.of.a.later.release": false,
	} {
		for _, c := range []Connectors{{Source: Config{key: "x"}}, {Sink: Config{key: ""}}} {
			if got := c.KeepsRows(); got != want {
				t.Errorf("%v: got %v", c, got)
			}
		}
	}
}
