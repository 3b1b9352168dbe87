package client

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// The caller waits for all topics together. A wait for each would add up on a cluster that propagates metadata slowly.
func TestCreateDoesNotWaitForEachTopic(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	var lookups atomic.Int32
	fake.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		lookups.Add(int32(len(req.(*kmsg.MetadataRequest).Topics)))
		return nil, nil, false
	})
	admin, err := NewAdmin(t.Context(), kafka.Cluster{Brokers: fake.ListenAddrs()}, "app")
	if err != nil {
		t.Fatal(err)
	}
	defer admin.cl.Close()
	topics := []runtime.Topic{{Name: "a", Partitions: 1}, {Name: "b", Partitions: 1}, {Name: "a", Partitions: 1}}
	if err := admin.Create(t.Context(), topics, 1); err != nil {
		t.Fatal(err)
	}
	if n := lookups.Load(); n != 0 {
		t.Errorf("%d topic lookups, want none", n)
	}
	if found, err := admin.Topics(t.Context(), []string{"a", "b"}); err != nil || len(found) != 2 {
		t.Errorf("found %v, %v; want both topics", found, err)
	}
}
