//go:build integration

package connect

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// produceMoves sends a backlog of old values to one place, and then the new value of each row to another.
func (r *copyRig) produceMoves(old, moved func(id int) *kgo.Record) {
	r.t.Helper()
	const rows, versions = 20, 30
	var records []*kgo.Record
	for i := range rows * (versions + 1) {
		record, value := old(i%rows), "old"
		if i >= rows*versions {
			record, value = moved(i%rows), "new"
		}
		r.clock = r.clock.Add(time.Millisecond)
		record.Timestamp, record.Value, r.table[strconv.Itoa(i%rows)] = r.clock, []byte(value), value
		records = append(records, record)
	}
	r.must(r.cl.ProduceSync(r.t.Context(), records...).FirstErr())
}

func (r *copyRig) waitForGroup(topics ...string) {
	r.t.Helper()
	r.waitUntil("the offsets", func() bool {
		ends, err := r.adm.ListEndOffsets(r.t.Context(), topics...)
		committed, _ := r.adm.FetchOffsets(r.t.Context(), "connect-c")
		for topic, partitions := range ends {
			for p, end := range partitions {
				if committed[topic][p].At < end.Offset && end.Offset > 0 {
					return false
				}
			}
		}
		return err == nil
	})
}

func TestSeveralTasksOrderTheTopicsOfATarget(t *testing.T) {
	t.Parallel()
	for _, subscription := range [][]string{{"topics=t,u"}, {"topics=", "topics.regex=[tu]"}} {
		t.Run(subscription[0], func(t *testing.T) {
			t.Parallel()
			r := newCopyRig(t, 2, nil)
			_, err := r.adm.CreateTopic(t.Context(), 2, 1, nil, "u")
			r.must(err)
			r.start(append(subscription, "tasks.max=2", "consumer.override.max.poll.records=5")...)
			r.waitUntil("both tasks", func() bool {
				_, status := r.request("GET", "/connectors/c/status", nil)
				return strings.Count(status, "RUNNING") == 3
			})
			for round := range int32(12) { // whatever the assignment, two tasks would have the two partitions in some rounds
				r.produceMoves(
					func(id int) *kgo.Record {
						return &kgo.Record{Topic: "u", Partition: round % 2, Key: fmt.Append(nil, id)}
					},
					func(id int) *kgo.Record {
						return &kgo.Record{Topic: "t", Partition: round / 2 % 2, Key: fmt.Append(nil, id)}
					})
				r.waitForGroup("t", "u")
				r.waitUntilEqual()
			}
		})
	}
}

func TestSeveralTasksOrderKeysWhoseTypeHasChanged(t *testing.T) {
	t.Parallel()
	for _, inBacklog := range []bool{false, true} {
		t.Run(fmt.Sprint("in the first backlog ", inBacklog), func(t *testing.T) {
			t.Parallel()
			r := newCopyRig(t, 2, nil)
			typed := func(kind string) func(id int) *kgo.Record {
				return func(id int) *kgo.Record {
					record := &kgo.Record{Topic: "t", Key: fmt.Appendf(nil, `{"schema":{"type":%q},"payload":%d}`, kind, id)}
					record.Partition = int32(kgo.StickyKeyPartitioner(nil).ForTopic("t").Partition(record, 2))
					return record
				}
			}
			settings := []string{"tasks.max=2", "consumer.override.max.poll.records=5", "key.converter=JsonConverter"}
			if !inBacklog {
				r.start(settings...)
				r.waitUntil("both tasks to write", func() (both bool) {
					r.produceMoves(typed("int32"), typed("int32"))
					r.waitForGroup("t")
					r.with(func() { both = len(r.writers) == 2 })
					return both
				})
			}
			var backlog func(id int) *kgo.Record // only one partition has one
			backlog = func(id int) *kgo.Record {
				if record := typed("int32")(id); record.Partition == 0 {
					return record
				}
				return backlog((id + 1) % 20)
			}
			r.produceMoves(backlog, typed("int64"))
			r.start(settings...)
			r.waitUntilEqual()
		})
	}
}
