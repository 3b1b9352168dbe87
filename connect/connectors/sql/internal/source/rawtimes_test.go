package source

import (
	"fmt"
	"maps"
	"testing"

	"github.com/weirstream/weir/connect/plugin/plugintest"
)

func TestDBTimezoneAppliesOnlyToTimesWithoutZone(t *testing.T) {
	t.Parallel()
	db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, at DATETIME NOT NULL, fine TIMESTAMP(3), day DATE)")
	var want []string
	for i, text := range []string{
		"2026-01-01 05:00:00", "2026-01-01T10:00:00Z", "2026-01-01 10:00:00+00:00", "2026-01-01 12:00:00+02:00",
		"2026-01-01 10:00:00 +0000 UTC m=+0.5",
	} {
		if _, err := db.Exec("INSERT INTO t VALUES (?, ?, ?, '2026-01-01')", i, text, text); err != nil {
			t.Fatal(err)
		}
		const at = "Thu Jan 01 10:00:00 UTC 2026"
		want = append(want, fmt.Sprintf("Struct{id=%d,at=%s,fine=%[2]s,day=Thu Jan 01 00:00:00 UTC 2026}", i, at))
	}
	for name, config := range map[string]map[string]string{
		"table": {"mode": incrementing},
		"limit": {"mode": incrementing, "query.suffix": "LIMIT 1000; -- enough"},
		"rowid": {"mode": incrementing, "query": "SELECT rowid, at, fine, day FROM t", "incrementing.column.name": "id"},
		"times": {"mode": timestamp, "timestamp.column.name": "at"},
		"query": {"mode": incrementing, "query": "SELECT o.* FROM t o -- all", "incrementing.column.name": "o.id"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			maps.Copy(config, map[string]string{
				"connection.url": url, "db.timezone": "America/New_York", "topic.prefix": "x", "batch.max.rows": "2", "poll.interval.ms": "10",
			})
			plugintest.Source(t, plugintest.SourceCase{Connector: Connector(), Want: want, Config: config})
		})
	}
}
