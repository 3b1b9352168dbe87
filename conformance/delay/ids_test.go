package delay

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/delay"

	"github.com/weirstream/weir/conformance/rig"
)

// TestIDsWithKilledOwners writes each id twice, to random partitions of two tiers, while one of two services is killed. The
// first record is made due during the outage, and never arrives. The second arrives once, unless it is canceled.
func TestIDsWithKilledOwners(t *testing.T) {
	forEachBroker(t, func(t *testing.T, c *rig.Cluster) {
		const n, canceled = 300, 50
		victim := serve(t, c)
		serve(t, c)
		cl := c.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics(target),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer cl.Close()
		write := func(tier string, from, to int, record func(id string) *kgo.Record) {
			var all []*kgo.Record
			for i := from; i < to; i++ {
				r := record(fmt.Sprint(i))
				r.Topic, r.Partition = tier, rand.Int32N(4)
				all = append(all, r)
			}
			if err := cl.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			for acked := time.Now().UnixMilli(); time.Now().UnixMilli() == acked; { // the next ones get a later time
				runtime.Gosched()
			}
		}
		after := func(value string, wait time.Duration) func(string) *kgo.Record {
			return func(id string) *kgo.Record {
				return delay.WithID(delay.After(&kgo.Record{Topic: target, Value: []byte(value + " " + id)}, wait), id)
			}
		}
		const wait = time.Hour
		write("delay-5min", 0, n, after("old", wait))
		victim.Kill()
		write("delay-1min", 0, n/2, after("new", wait))
		write("delay-1min", n/2, n, after("new", 0))
		write("delay-1h", 0, canceled, delay.Cancel)
		write("delay-1h", 0, n, func(id string) *kgo.Record { // makes every record with the id due, replaced or not
			return delay.WithID(&kgo.Record{Headers: []kgo.RecordHeader{{Key: "delay.op", Value: []byte("fire")}}}, id)
		})
		victim.Start()
		missing := map[string]bool{}
		for i := canceled; i < n; i++ {
			missing[fmt.Sprint("new ", i)] = true
		}
		for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); {
			ctx, cancel := context.WithDeadline(t.Context(), end)
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if !missing[string(r.Value)] {
					t.Errorf("%s arrived, but was replaced, canceled or already delivered", r.Value)
				}
				if delete(missing, string(r.Value)); len(missing) == 0 {
					end = time.Now().Add(time.Second) // keep polling for unexpected records
				}
			})
			cancel()
		}
		if len(missing) > 0 {
			t.Errorf("%d records are lost", len(missing))
		}
	})
}
