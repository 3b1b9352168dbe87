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
type firedTimer struct{ env.Timer }

func (firedTimer) Stop() bool { return false }

// A pooled fetch can be reused while a timer or a partition is about to complete its previous wait.
func TestStaleCallbackDoesNotCompleteReusedFetch(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 2)
		other := h.parts[metadata.TopicPartition{Topic: "t", Partition: 1}]
		h.mustProduce(id, 1, batch(1, 10))
		req := fetchFrom(13, "t", id, 0, 0)
		req.MaxWaitMillis = 60_000
		c := h.start(req)
		f, ok := c.resp.(*fetch)
		if !ok || c.pending == nil {
			t.Fatal("fetch was not delayed")
		}
		expiry, wait, watch := f.expiry, f.waitID, &f.watches[0]
		expiry.timer.Stop()
		expiry.timer = firedTimer{}
		f.ForceComplete()
		watch.Advanced(other)
		c.body()

		pending := f.start()
		if pending == nil || f.expiry == nil || f.expiry == expiry {
			t.Fatal("fetch was not delayed again with a new timer")
		}
		c = &call{harness: h, ready: make(chan struct{})}
		pending.Wait(c)
		expiry.fire()
		f.tryComplete(wait, false)
		watch.Advanced(other)
		synctest.Wait()
		if c.done() {
			t.Error("a callback of the previous wait completed this one")
		}
		start := time.Now()
		<-c.ready
		if waited := time.Since(start); waited != time.Minute {
			t.Errorf("fetch waited %s", waited)
		}
	})
}

func TestRepeatedDelayedFetches(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 3)
		for i := range int64(50) {
			req := fetchFrom(13, "t", id, i, 0, 1, 2)
			for at := range req.Topics[0].Partitions[1:] {
				req.Topics[0].Partitions[at+1].FetchOffset = 0
			}
			req.MaxWaitMillis = 500
			c, start := h.start(req), time.Now()
			switch i % 3 {
			case 0:
				h.mustProduce(id, 0, batch(1, 10))
				<-c.ready
				if time.Since(start) > 0 {
					t.Errorf("%d: woken after %s", i, time.Since(start))
				}
			case 1:
				<-c.ready
				if time.Since(start) != 500*time.Millisecond {
					t.Errorf("%d: timed out after %s", i, time.Since(start))
				}
				h.mustProduce(id, 0, batch(1, 10))
			default:
				if f, ok := c.resp.(*fetch); ok {
					f.ForceComplete()
				}
				<-c.ready
				h.mustProduce(id, 0, batch(1, 10))
			}
			c.body()
		}
	})
}

// The goroutine that appends or syncs notifies delayed fetches, so that cost must not grow with their size.
func TestWakeupCostIsIndependentOfFetchSize(t *testing.T) {
	withHarness(t, func(h *harness) {
		const n = 3 * maxInlineCancels
		id := h.topic("t", n)
		req := fetchFrom(13, "t", id, 0)
		for i := range int32(n) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.PartitionMaxBytes = i, 1<<20
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, p, p, p)
		}
		req.MaxWaitMillis, req.MinBytes = 60_000, 3000
		c := h.start(req)
		if f, ok := c.resp.(*fetch); !ok || len(f.watches) != n {
			t.Fatal("fetch does not watch each partition once")
		}
		for i := range int32(3) {
			synctest.Wait()
			if c.done() {
				t.Fatalf("responded after %d batches of 1000 bytes", i)
			}
			before := h.lookups.Load()
			h.mustProduce(id, i, batch(1, 1000))
			if lookups := h.lookups.Load() - before; lookups > 1 {
				t.Errorf("%d partitions were looked up for one batch", lookups)
			}
		}
		if got := awaitResponse[*kmsg.FetchResponse](h, c).Topics[0].Partitions; len(got) != n {
			t.Errorf("%d partitions in the response", len(got))
		}
	})
}
