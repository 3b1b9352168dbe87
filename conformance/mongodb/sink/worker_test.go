package sink

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/sinks"
)

// TestKilledWorkers inserts documents with their own ids, so a repeated record would fail the task.
func TestKilledWorkers(t *testing.T) {
	testkit.Soak(t, "the oracle kills workers too")
	onBoth(t, func(t *testing.T, d *database) {
		_, sent := sinks.Kill(t, sinks.Target{Config: func(string) map[string]string { return d.config() }})
		if got := d.count(`{}`); got != len(sent) {
			t.Errorf("got %d documents, want %d", got, len(sent))
		}
	}, "collection=t", models+"InsertOneDefaultStrategy", ids+"FullKeyStrategy")
}

func TestWorker(t *testing.T) {
	t.Parallel()
	d, p := use(t, replicaSet, ids+"FullKeyStrategy", deletes), sinks.Start(t)
	d.run(uniqueIndex)
	produce := func(pairs ...string) {
		for _, pair := range pairs {
			key, value, _ := strings.Cut(pair, "=")
			r := &kgo.Record{Key: []byte(key)}
			if value != "" {
				r.Value = fmt.Appendf(nil, `{"u":%q}`, value)
			}
			p.Produce("t", r)
		}
	}
	p.CreateTopic("t", 1)
	produce("a=1", "b=1", "c=2", "a=", "d=1")
	p.Create("t", d.config("errors.tolerance=all", "errors.deadletterqueue.topic.name=dead"))
	p.AwaitCommitted("t", "t")
	d.expect(`{_id: "c", u: "2"}`, `{_id: "d", u: "1"}`)
	if dead := p.Read("dead", 1); string(dead[0].Key) != "b" {
		t.Errorf("got the dead letter %s", dead[0].Key)
	}

	d.run(`{dropDatabase: 1}`)
	produce("e=3")
	p.AwaitCommitted("t", "t")
	d.expect(`{_id: "b", u: "1"}`, `{_id: "c", u: "2"}`, `{_id: "d", u: "1"}`, `{_id: "e", u: "3"}`)
}

func TestMovesAndSweeps(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, "collection=t", ids+"FullKeyStrategy", deletes)
	sinks.MoveAndSweep(t, sinks.Copy{
		Config: func(string) map[string]string { return d.config() },
		Rows: func(string) map[string]string {
			var documents []bson.M
			cursor, err := d.Collection("t").Find(t.Context(), bson.M{})
			must(t, err)
			must(t, cursor.All(t.Context(), &documents))
			rows := map[string]string{}
			for _, document := range documents {
				rows[fmt.Sprint(document["_id"])] = fmt.Sprint(document["v"])
			}
			return rows
		},
	})
}

func TestOneTaskTruncatesSeveralPartitions(t *testing.T) {
	t.Parallel()
	d, p := use(t, replicaSet, "change.data.capture.handler=com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler"), sinks.Start(t)
	var records []*kgo.Record
	var want []string
	for id := range 20 {
		r := &kgo.Record{Key: fmt.Appendf(nil, `{"id":%d}`, id), Value: fmt.Appendf(nil, `{"op":"c","after":{"id":%d},"source":{},"ts_ns":%d}`, id, id+1)}
		if records = append(records, r); id == 15 {
			r.Key, r.Value = nil, []byte(`{"op":"t","source":{},"ts_ns":16}`)
		} else if id > 15 {
			want = append(want, fmt.Sprintf(`{_id: {id: %d}}`, id))
		}
	}
	p.CreateTopic("t", 3)
	p.Produce("t", records...)
	p.Create("t", d.config())
	p.AwaitCommitted("t", "t")
	d.expect(want...)
}
