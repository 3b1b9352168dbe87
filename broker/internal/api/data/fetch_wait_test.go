package data

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
)

// firedTimer is a timer that fired before it was stopped.
type deaf struct{ env.Timer }

func (deaf) Stop() bool { return false }

// A pooled fetch can be reused while a timer or a partition is about to complete its previous wait.
func TestAWaitThatIsOverEndsNoOther(t *testing.T) {
	inBubble(t, func(r *rig) {
		id := r.topic("t", 2)
		other := r.parts[metadata.TopicPartition{Topic: "t", Partition: 1}]
		r.put(id, 1, batch(1, 10))
		req := fetchOf(13, "t", id, 0, 0)
		req.MaxWaitMillis = 60_000
		c := r.start(req)
		f, ok := c.resp.(*fetch)
		if !ok || c.pending == nil {
			t.Fatal("fetch was not delayed")
		}
		alarm, wait, watch := f.alarm, f.wait, &f.watches[0]
		alarm.timer.Stop()
		alarm.timer = deaf{}
		f.Hurry()
		watch.Advanced(other)
		c.body()

		again := f.start()
		if again == nil || f.alarm == nil || f.alarm == alarm {
			t.Fatal("fetch was not delayed again with a new timer")
		}
		c = &call{r: r, ready: make(chan struct{})}
		again.Wait(c)
		alarm.ring()
		f.end(wait, false)
		watch.Advanced(other)
		synctest.Wait()
		if c.done() {
			t.Error("a callback of the previous wait completed this one")
		}
		began := time.Now()
		<-c.ready
		if waited := time.Since(began); waited != time.Minute {
			t.Errorf("fetch waited %s", waited)
		}
	})
}

func TestAFetchWaitsAgainAndAgain(t *testing.T) {
	inBubble(t, func(r *rig) {
		id := r.topic("t", 3)
		for i := range int64(50) {
			req := fetchOf(13, "t", id, i, 0, 1, 2)
			for at := range req.Topics[0].Partitions[1:] {
				req.Topics[0].Partitions[at+1].FetchOffset = 0
			}
			req.MaxWaitMillis = 500
			c, began := r.start(req), time.Now()
			switch i % 3 {
			case 0:
				r.put(id, 0, batch(1, 10))
				<-c.ready
				if time.Since(began) > 0 {
					t.Errorf("%d: woken after %s", i, time.Since(began))
				}
			case 1:
				<-c.ready
				if time.Since(began) != 500*time.Millisecond {
					t.Errorf("%d: timed out after %s", i, time.Since(began))
				}
				r.put(id, 0, batch(1, 10))
			default:
				if f, ok := c.resp.(*fetch); ok {
					f.Hurry()
				}
				<-c.ready
				r.put(id, 0, batch(1, 10))
			}
			c.body()
		}
	})
}

// The goroutine that appends or syncs notifies delayed fetches, so that cost must not grow with their size.
func TestWakingAFetchCostsTheSameHoweverLarge(t *testing.T) {
	inBubble(t, func(r *rig) {
		const n = 3 * few
		id := r.topic("t", n)
		req := fetchOf(13, "t", id, 0)
		for i := range int32(n) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.PartitionMaxBytes = i, 1<<20
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, p, p, p)
		}
		req.MaxWaitMillis, req.MinBytes = 60_000, 3000
		c := r.start(req)
		if f, ok := c.resp.(*fetch); !ok || len(f.watches) != n {
			t.Fatal("fetch does not watch each partition once")
		}
		for i := range int32(3) {
			synctest.Wait()
			if c.done() {
				t.Fatalf("responded after %d batches of 1000 bytes", i)
			}
			before := r.looked.Load()
			r.put(id, i, batch(1, 1000))
			if looks := r.looked.Load() - before; looks > 1 {
				t.Errorf("%d partitions were looked up for one batch", looks)
			}
		}
		if got := answer[*kmsg.FetchResponse](r, c).Topics[0].Partitions; len(got) != n {
			t.Errorf("%d partitions in the response", len(got))
		}
	})
}
