package broker_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
)

// clientOfAll returns a client that knows the machines a, b and c.
func clientOfAll(t *testing.T, network *env.MemNetwork) *kgo.Client {
	t.Helper()
	return caller(t, network, "a:9092", kgo.SeedBrokers("a:9092", "b:9092", "c:9092"))
}

// produceSome writes n records to a topic, and returns the offset of the last one.
func produceSome(t *testing.T, client *kgo.Client, topic string, n int) (last int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range n {
		r, err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("value")}).First()
		if err != nil {
			t.Fatal(err)
		}
		last = r.Offset
	}
	return last
}

// forceSnapshot writes more than the 1 MiB of metadata after which every broker takes a snapshot.
func forceSnapshot(t *testing.T, adm *kadm.Client, topic string) {
	t.Helper()
	long := strings.Repeat("0:1,", 8000) + "0:1"
	for range 40 {
		change := kadm.AlterConfig{Op: kadm.SetConfig, Name: "leader.replication.throttled.replicas", Value: &long}
		if r, err := adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{change}, topic); err != nil || r[0].Err != nil {
			t.Fatal(err, r)
		}
	}
}

// TestARecreatedTopicSurvivesARestartOfAllBrokers: the last snapshot has the old topic id, and with slow disks the new
// controller is known long before it has applied the entries that follow.
func TestARecreatedTopicSurvivesARestartOfAllBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks, nodes := three(t, network)
		client := clientOfAll(t, network)
		adm := kadm.NewClient(client)
		createOn(t, client, "t", []int32{1, 2, 3})
		forceSnapshot(t, adm, "t")
		if _, err := adm.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		createOn(t, client, "t", []int32{1, 2, 3})
		produceSome(t, clientOfAll(t, network), "t", 10)

		cutPower(disks, nodes)
		for i, disk := range disks {
			disk.OnOp(func(op env.Op) error {
				if op.Kind == env.OpSync && strings.Contains(op.Name, "__cluster_metadata") && strings.HasSuffix(op.Name, ".log") {
					time.Sleep(300 * time.Millisecond)
				}
				return nil
			})
			nodes[i] = voter(t, network, i+1, disk)
		}
		for i, n := range nodes {
			n.isReady(t)
			if strays := namesIn(t, disks[i], "-stray"); len(strays) > 0 {
				t.Errorf("broker %d has set aside %v", i+1, strays)
			}
		}
		if at := produceSome(t, clientOfAll(t, network), "t", 1); at != 10 {
			t.Errorf("the eleventh record has offset %d", at)
		}
	})
}

// namesIn lists the entries of a data directory whose names contain a text.
func namesIn(t *testing.T, disk *env.MemFS, text string) (names []string) {
	t.Helper()
	entries, err := disk.ReadDir("/data")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.Contains(e.Name(), text) {
			names = append(names, e.Name())
		}
	}
	return names
}
