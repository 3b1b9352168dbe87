package mysql

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// startIncremental requests an incremental snapshot of a new table a, and reads its first chunk.
func startIncremental(t *testing.T, more config) (*database, *mirror) {
	t.Helper()
	d := open(t)
	d.createTens("a")
	more["snapshot.mode"] = "no_data"
	m := d.mirror(more)
	m.MustStart()
	m.signal("execute-snapshot", `{"data-collections": ["DB.a"]}`)
	m.read(2)
	m.exact = false
	return d, m
}

func TestIncrementalSnapshotWithWritersAndRestarts(t *testing.T) {
	d, m := startIncremental(t, config{})
	stop := d.churn(5*time.Millisecond, "a")
	for range 3 {
		m.Stop()
		m.read(2)
	}
	m.until(m.snapshotsDone)
	stop()
	m.wantEqual("a")
}

// The statements are streamed while the chunk with the keys 30 and 40 is held.
func TestIncrementalSnapshotKeepsChangedRows(t *testing.T) {
	for name, c := range map[string]struct {
		skipped    string
		statements []string
	}{
		"changed":         {"none", []string{"UPDATE a SET v = 1 WHERE id = 30", "DELETE FROM a WHERE id = 40"}},
		"skipped update":  {"u", []string{"UPDATE a SET v = -v WHERE id > 20"}},
		"skipped insert":  {"c", []string{"DELETE FROM a WHERE id = 30", "INSERT INTO a VALUES (30, 1)"}},
		"skipped new key": {"c", []string{"UPDATE a SET id = 1 WHERE id = 60"}},
		"truncated":       {"none", []string{"TRUNCATE a", "INSERT INTO a VALUES (30, 1)"}},
		"key retyped":     {"none", []string{"ALTER TABLE a MODIFY id varchar(9)", "UPDATE a SET v = 1 WHERE id = '30'"}},
		"swapped":         {"none", []string{"CREATE TABLE _a LIKE a", "INSERT INTO _a SELECT id, -v FROM a", "RENAME TABLE a TO _old, _a TO a"}},
	} {
		t.Run(name, func(t *testing.T) {
			d, m := startIncremental(t, config{"skipped.operations": c.skipped})
			d.run(c.statements...)
			m.wantEqual("a")
		})
	}
}

func TestSignalsPauseResumeAndStop(t *testing.T) {
	_, m := startIncremental(t, config{})
	m.signal("pause-snapshot", "")
	m.readChanges()
	m.Stop()
	m.readChanges()
	m.wantValues("a", "10", "20")
	m.signal("resume-snapshot", "")
	m.read(2)
	m.signal("stop-snapshot", "")
	m.wantEqual()
	m.wantValues("a", "10", "20", "30", "40")
}

func TestIncrementalSnapshotWaitsForLockedTable(t *testing.T) {
	d, m := startIncremental(t, config{})
	locker := d.session()
	locker("LOCK TABLES a WRITE")
	m.readChanges()
	locker("UNLOCK TABLES")
	m.wantEqual("a")
}

func TestBadSignalsDoNotStopTheTask(t *testing.T) {
	d, m := startIncremental(t, config{})
	d.run("DROP TABLE a")
	d.createTens("b")
	m.wantEqual("b")
	m.wantLog("abandoned")
	for data, want := range map[string]string{
		`{`:                                    "skipping signal",
		`{"data-collections": ["mysql.user"]}`: "not captured",
		`{"data-collections": ["DB.b"], "additional-condition": "typo = 1"}`: "typo",
	} {
		m.signal("execute-snapshot", data)
		m.wantEqual()
		m.wantLog(want)
	}
	for _, filter := range []string{"v = 10 OR v > 40", "SELECT * FROM DB.b WHERE v = 10 OR v > 40"} {
		clear(m.tables)
		m.signal("execute-snapshot", `{"data-collections": ["DB.b"], "additional-condition": "`+filter+`"}`)
		m.wantEqual()
		m.wantValues("b", "10", "50", "60")
	}
}

func TestTransactionMetadataSurvivesRestarts(t *testing.T) {
	d := open(t)
	d.createTens("a")
	task := d.task(config{"snapshot.mode": "no_data", "provide.transaction.metadata": true, "max.batch.size": 2}).MustStart()
	d.run("UPDATE a SET v = 0 WHERE id <= 30")
	var got []string
	for len(got) < 5 {
		for _, r := range task.Next(1) {
			if r.Topic == d.name+".transaction" {
				got = append(got, cdc.Field(r, "status")+" "+cdc.Field(r, "event_count"))
			} else {
				got = append(got, cdc.Field(r, "transaction.total_order"))
			}
		}
		task.Stop()
		task.MustStart()
	}
	cdc.Equal(t, got, "BEGIN null", "1", "2", "3", "END 3")
}

func TestHeartbeatRunsItsQuery(t *testing.T) {
	d := open(t)
	d.createTens("a")
	task := d.task(config{"snapshot.mode": "no_data", "heartbeat.interval.ms": 600_000, "heartbeat.action.query": "typo"})
	cdc.WantError(t, task.Failure(), "heartbeat.action.query")
	task.Values["heartbeat.action.query"] = "UPDATE " + d.name + ".a SET v = 0 WHERE id = 10"
	records := task.MustStart().Next(2)
	cdc.Equal(t, []string{records[0].Topic, cdc.Field(records[1], "op")}, "__debezium-heartbeat."+d.name, "u")
}

func TestGuardrailStopsTheTask(t *testing.T) {
	d := open(t)
	d.createTens("a", "b")
	task := d.task(config{"guardrail.collections.max": 1, "guardrail.collections.limit.action": "fail"})
	cdc.WantError(t, task.Failure(), "guardrail.collections.max")
}

func TestSignalFromTopicRunsOnce(t *testing.T) {
	d, w := open(t), cdc.StartWorker(t)
	d.createTens("a")
	client := w.Reader(d.name + "-signal")
	if _, err := kadm.NewClient(client.Client).CreateTopic(t.Context(), 1, 1, nil, d.name+"-signal"); err != nil {
		t.Fatal(err)
	}
	signal := kgo.KeyStringRecord(d.name, `{"type": "execute-snapshot", "data": {"data-collections": ["`+d.name+`.a"]}}`)
	signal.Topic = d.name + "-signal"
	if err := client.ProduceSync(t.Context(), signal).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m := d.mirror(config{"snapshot.mode": "no_data", "signal.enabled.channels": "source,kafka", "signal.kafka.bootstrap.servers": w.Broker})
	m.read(2)
	m.Stop()
	m.wantEqual("a")
	m.WantNoRecords()
}

func TestDropsAreLogged(t *testing.T) {
	d := open(t)
	d.createTens("a")
	task := d.task(config{"snapshot.mode": "no_data"}).MustStart()
	d.run("DROP TABLE a", "DROP DATABASE "+d.name)
	task.WaitForLog(`no delete events" table=` + d.name + ".a")
	task.WaitForLog(`no delete events" database=` + d.name)
}
