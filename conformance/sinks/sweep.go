package sinks

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/kafka"
)

// Copy is a sink that holds the latest value of each key, and deletes by tombstones. A value is a JSON object with the integers v and parent.
type Copy struct {
	// Config is that of [Target]. The connector and its topic have the given name.
	Config func(name string) map[string]string
	// Rows returns the field v by key.
	Rows func(name string) map[string]string
}

// table is a source table with its topic.
type table struct {
	*Pipeline

	topic   string
	rows    map[int]int
	version int
	clock   time.Time
}

// MoveAndSweep checks that a copy equals its table after keys have moved in a backlog, after the table was sent again, and after a cascade.
func MoveAndSweep(t *testing.T, c Copy) {
	t.Helper()
	s := &table{Pipeline: Start(t), topic: uniqueName("swept"), rows: map[int]int{}, clock: time.Now().Add(-time.Hour)}
	all := func(int) bool { return true }
	await := func(what string) {
		want := map[string]string{}
		for id, v := range s.rows {
			want[fmt.Sprint("k", id)] = strconv.Itoa(v)
		}
		s.AwaitCommitted(s.topic, s.topic)
		s.await(s.topic, "an equal copy after "+what, func() bool { return maps.Equal(c.Rows(s.topic), want) })
	}
	s.CreateTopic(s.topic, 2)
	for id := range 3000 {
		s.rows[id] = 0
	}
	s.send(all)
	_, err := kadm.NewClient(s.cl).CreatePartitions(t.Context(), 1, s.topic)
	s.must(err)
	s.cl.Close() // it remembers the old partitions
	s.cl = s.Cluster.Client(t)
	s.send(all)
	config := c.Config(s.topic)
	config["tasks.max"] = "2"
	s.Create(s.topic, config)
	await("added partitions")

	s.resend(func(id int) bool { return id%2 == 0 }, all, nil)
	await("a gap")
	s.resend(func(id int) bool { return id%5 == 1 && id > 100 }, func(id int) bool { return id%5 == 1 }, json.RawMessage(
		`{"schema": {"type": "array", "items": {"type": "struct", "fields": [{"field": "parent", "type": "int64"}]}}, "payload": [{"parent": 1}]}`))
	await("a cascade")
	s.resend(all, all, nil)
	await("a truncation")
	s.rows[1] = 0
	s.send(all)
	await("a new row")
	s.ResetOffsets(s.topic) // the sink forgets that its target was empty, and sweeps by the records of its topic
	await("a reset")
}

// send gives the wanted rows a new value.
func (s *table) send(wanted func(id int) bool) {
	var records []*kgo.Record
	for _, id := range slices.Sorted(maps.Keys(s.rows)) {
		if wanted(id) {
			s.version, s.clock = s.version+1, s.clock.Add(time.Millisecond)
			s.rows[id] = s.version
			records = append(records, &kgo.Record{Key: fmt.Append(nil, "k", id), Value: fmt.Appendf(nil, `{"v":%d,"parent":%d}`, s.version, id%5), Timestamp: s.clock})
		}
	}
	s.Produce(s.topic, records...)
}

func (s *table) ends() []int64 {
	listed, err := kafka.Check(kadm.NewClient(s.cl).ListEndOffsets(s.tb.Context(), s.topic))
	s.must(err)
	ends := make([]int64, len(listed[s.topic]))
	listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
	return ends
}

// resend loses some rows without records, and sends those of a scope between marks.
func (s *table) resend(lost, inScope func(id int) bool, scope json.RawMessage) {
	const marks = "_weir-marks"
	maps.DeleteFunc(s.rows, func(id, _ int) bool { return lost(id) })
	lineages, err := kafka.Lineages(s.tb.Context(), s.cl, []string{s.topic})
	s.must(err)
	mark := map[string]any{"topic": s.topic, "log": lineages[s.topic].ID.String(), "start": s.ends()}
	s.send(inScope)
	mark["end"] = s.ends()
	value, err := json.Marshal(map[string]any{"version": 1, "mark": mark, "scope": scope})
	s.must(err)
	_, err = kafka.EnsureTopic(s.tb.Context(), s.cl, kafka.Topic{Name: marks, Partitions: 1, Replicas: 1})
	s.must(err)
	s.Produce(marks, &kgo.Record{Key: fmt.Appendf(nil, `{"kind":"mark","topic":%q,"scope":"%d"}`, s.topic, len(scope)), Value: value})
}

// FieldV returns the field v of a JSON object.
func FieldV(object string) string {
	var row struct{ V json.Number }
	_ = json.Unmarshal([]byte(object), &row) // the caller compares the result
	return row.V.String()
}
