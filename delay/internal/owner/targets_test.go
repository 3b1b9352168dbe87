package owner

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestANewTargetIsOfflineUntilTheBrokerKnowsIt also checks that a topic that was never created is a permanent error.
func TestANewTargetIsOfflineUntilTheBrokerKnowsIt(t *testing.T) {
	k, err := kfake.NewCluster(kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "orders", Err: kerr.UnknownTopicOrPartition})
	cl, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	targets := targets{cl: cl, clock: time.Now, known: map[string]target{}, backoffs: map[string]time.Time{}}
	for _, wantOffline := range []bool{true, false} {
		if err := targets.refresh(t.Context(), map[string]int32{"orders": -1, "nowhere": -1}); err != nil {
			t.Fatal(err)
		}
		if offline, invalid := targets.check("orders", -1); offline != wantOffline || invalid != nil {
			t.Errorf("orders: offline %t, want %t; %v", offline, wantOffline, invalid)
		}
		if offline, invalid := targets.check("nowhere", -1); offline || invalid == nil {
			t.Errorf("nowhere: offline %t, %v", offline, invalid)
		}
	}
}
