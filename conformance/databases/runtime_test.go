package databases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// waitForRows waits until a query returns the given rows.
func (w *worker) waitForRows(t *testing.T, topic string, db *database, query, want string) {
	t.Helper()
	w.waitUntil(t, topic, want, func() bool {
		rows, err := db.query(query)
		return err == nil && strings.Join(rows, "; ") == want
	})
}

// rejectedRowsWithSameTimestamp sends rows that share a transaction to a topic whose size limit rejects some of the
// rows, and every full batch.
func rejectedRowsWithSameTimestamp(t *testing.T, c *rig.Cluster) {
	db, w := open(t, "postgresql"), startWorkerOn(t, c)
	db.run("CREATE TABLE events (n int, body text, at timestamp NOT NULL DEFAULT '2020-01-01')", "CREATE TABLE copies (n int, body text, at timestamp)",
		"INSERT INTO events SELECT n, (SELECT string_agg(md5(n || '.' || i), '') FROM generate_series(1, CASE WHEN n % 400 = 0 THEN 1000 ELSE 8 END) i) "+
			"FROM generate_series(1, 1000) n")
	cl := c.Client(t)
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, map[string]*string{"max.message.bytes": new("20000")}, "one-time"); err != nil {
		t.Fatal(err)
	}
	w.startCopy(db, db, "one-time", config{"mode": "timestamp", "timestamp.column.name": "at", "table.whitelist": "events", "batch.max.rows": 150, "db.timezone": "UTC"},
		config{"table.name.format": "copies"})
	w.waitForRows(t, "one-time", db, "SELECT count(*) AS rows, count(DISTINCT n) AS different FROM copies", "rows=998 different=998")
	if deadLetters := w.deadLetters("one-time-source-dlq", 2); len(deadLetters) != 2 || !strings.Contains(deadLetters[0], "MESSAGE_TOO_LARGE") {
		t.Errorf("dead letters %q", deadLetters)
	}
}

// recreatedTopic re-creates a topic under a running sink.
func recreatedTopic(t *testing.T, c *rig.Cluster, db *database, url string) {
	w, topic := startWorkerOn(t, c), "recreated-"+db.name
	fill := func(values ...string) {
		cl := c.Client(t, kgo.DefaultProduceTopic(topic))
		defer cl.Close()
		adm := kadm.NewClient(cl)
		_, _ = adm.DeleteTopic(t.Context(), topic) // the topic does not exist the first time
		rig.Wait(t, "new topic", func() bool { _, err := adm.CreateTopic(t.Context(), 1, 1, nil, topic); return err == nil })
		for _, v := range values {
			if err := cl.ProduceSync(t.Context(), kgo.StringRecord(v)).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	fill("1", "2")
	w.create(topic+"-out", config{
		"connector.class": "JdbcSinkConnector", "connection.url": url, "topics": topic, "table.name.format": "numbers",
		"value.converter": "org.apache.kafka.connect.storage.StringConverter",
	})
	const query = "SELECT record_value AS n FROM numbers ORDER BY 1"
	w.waitForRows(t, topic, db, query, "n=1; n=2")
	fill("3", "4", "5")
	w.waitForRows(t, topic, db, query, "n=1; n=2; n=3; n=4; n=5")
}

const numbersTable = "CREATE TABLE numbers (record_value varchar(9))"

// testRuntimeOn runs cases on Apache Kafka that the tests of package connect run on Weir.
func testRuntimeOn(t *testing.T, c *rig.Cluster) {
	t.Run("rejected", func(t *testing.T) { rejectedRowsWithSameTimestamp(t, c) })
	t.Run("recreated", func(t *testing.T) {
		db := open(t, "postgresql")
		db.run(numbersTable)
		recreatedTopic(t, c, db, db.url)
	})
}

func TestRecreatedTopicWithOldOffsetsTable(t *testing.T) {
	testkit.Soak(t, "each case waits until the sink notices")
	t.Parallel()
	c := rig.StartWeir(t)
	for _, owner := range []bool{true, false} {
		t.Run(fmt.Sprint("owner-", owner), func(t *testing.T) {
			forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
				db.run(numbersTable, "CREATE TABLE weir_offsets (connector VARCHAR(200), topic VARCHAR(249), topic_partition INT, "+
					"next_offset BIGINT NOT NULL, PRIMARY KEY (connector, topic, topic_partition))")
				url := db.url
				if user := "writer" + db.name; !owner {
					url = strings.Replace(url, "user="+db.server.Admin, "user="+user, 1)
					if db.kind != "postgresql" {
						user += "@'127.0.0.1'"
					}
					const grant = "GRANT SELECT, INSERT, UPDATE, DELETE ON "
					db.run("CREATE USER "+user, grant+"numbers TO "+user, grant+"weir_offsets TO "+user)
				}
				recreatedTopic(t, c, db, url)
				if _, err := db.query("SELECT log_id FROM weir_offsets"); (err == nil) != owner {
					t.Errorf("the column log_id: %v", err)
				}
			})
		})
	}
}
