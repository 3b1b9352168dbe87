package delay_test

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay"
)

func ExampleAfter() {
	order := &kgo.Record{Topic: "unpaid", Key: []byte("order-7")}
	later := delay.WithID(delay.After(order, 15*time.Minute), "order-7")
	for _, h := range later.Headers {
		fmt.Printf("%s: %s\n", h.Key, h.Value)
	}
	fmt.Println("in", later.Topic)
	// Output:
	// delay.target.topic: unpaid
	// delay.ms: 900000
	// delay.id: order-7
	// in delay-10min
}

func ExampleCancelSync() {
	restart := func(ctx context.Context, client *kgo.Client, reminder *kgo.Record) error {
		if err := delay.CancelSync(ctx, client, "order-7"); err != nil {
			return err
		}
		return client.ProduceSync(ctx, delay.WithID(delay.After(reminder, time.Hour), "order-7")).FirstErr()
	}
	_ = restart
}

// headerMap returns the headers of a record, and fails the test if a name is repeated.
func headerMap(t *testing.T, r *kgo.Record) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, h := range r.Headers {
		if _, twice := all[h.Key]; twice {
			t.Errorf("%s is repeated", h.Key)
		}
		all[h.Key] = string(h.Value)
	}
	return all
}

// TestDelayingTwice delays a record that was delivered by the service, and one that already has delay headers.
func TestDelayingTwice(t *testing.T) {
	arrived := &kgo.Record{Topic: "orders", Partition: 3, Timestamp: time.UnixMilli(5), Headers: []kgo.RecordHeader{
		{Key: "mine", Value: []byte("x")}, {Key: "delay.due", Value: []byte("77")}, {Key: "delay.late.ms", Value: []byte("1")}, {Key: "delay.origin", Value: []byte("y")},
	}}
	if at, ok := delay.Due(arrived); !ok || at.UnixMilli() != 77 {
		t.Errorf("it was due at %s, %v", at, ok)
	}
	once := delay.After(arrived, -time.Second)
	want := map[string]string{"mine": "x", "delay.target.topic": "orders", "delay.ms": "0"}
	if got := headerMap(t, once); !maps.Equal(got, want) || once.Partition != -1 || !once.Timestamp.IsZero() {
		t.Errorf("got %v in partition %d at %s", got, once.Partition, once.Timestamp)
	}
	if len(arrived.Headers) != 4 || arrived.Topic != "orders" {
		t.Error("the original record was modified")
	}
	at := time.Now().Add(3 * 24 * time.Hour)
	twice := delay.Until(delay.WithID(delay.WithID(once, "a"), "b"), at)
	want = map[string]string{"mine": "x", "delay.target.topic": "orders", "delay.until": fmt.Sprint(at.UnixMilli()), "delay.id": "b"}
	if got := headerMap(t, twice); !maps.Equal(got, want) || twice.Topic != "delay-1d" {
		t.Errorf("got %v in %s", got, twice.Topic)
	}
	if _, ok := delay.Due(twice); ok {
		t.Error("a pending record has a delay.due header")
	}
}

func TestCancel(t *testing.T) {
	r := delay.Cancel("order-7")
	want := map[string]string{"delay.op": "cancel", "delay.id": "order-7"}
	if got := headerMap(t, r); !maps.Equal(got, want) || r.Topic != "delay-1min" || string(r.Key) != "order-7" {
		t.Errorf("got %v for %s in %s", got, r.Key, r.Topic)
	}
}
