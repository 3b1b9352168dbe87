package databases

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// TestAGoTimeGetsATimeColumn writes what rows.Serde makes of a time.Time without a tag: in a key, in a new table and in a new column.
// A column that an earlier release has made stays text.
func TestAGoTimeGetsATimeColumn(t *testing.T) {
	const text = "2026-03-01T10:00:00.5Z"
	zoned := &plugin.Schema{Kind: plugin.String, Name: "io.debezium.time.ZonedTimestamp", Version: 1, Optional: true}
	for _, class := range []string{"io.confluent.connect", "io.aiven.connect", "io.debezium.connector"} {
		t.Run(class, func(t *testing.T) {
			forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
				values := map[string]string{
					"connector.class": class + ".jdbc.JdbcSinkConnector", "auto.create": "true", "auto.evolve": "true",
					"insert.mode": "upsert", "pk.mode": "record_key",
				}
				s, key := db.sink(values), object("started", zoned, text)
				s.mustWrite(&plugin.Record{Key: key, Value: object("seen", zoned, text)})
				db.run("ALTER TABLE t ADD earlier TEXT")
				s.mustWrite(&plugin.Record{Key: key, Value: object("seen", zoned, text, "added", zoned, text, "earlier", zoned, text)})
				rows, err := db.Query("SELECT started, seen, added, earlier FROM t")
				if err != nil {
					t.Fatal(err)
				}
				defer rows.Close()
				columns, err := rows.ColumnTypes()
				if err != nil {
					t.Fatal(err)
				}
				for _, c := range columns {
					if strings.Contains(c.DatabaseTypeName(), "TIME") == (c.Name() == "earlier") {
						t.Errorf("column %s is %s", c.Name(), c.DatabaseTypeName())
					}
				}
			})
		})
	}
}
