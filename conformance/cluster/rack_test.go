package cluster

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// rackReader is the progress of a consumer in a follower's rack.
type rackReader struct {
	t            *testing.T
	follower     int
	next         atomic.Int64
	fromFollower atomic.Bool // the follower served the last record
	running      sync.WaitGroup
}

func (r *rackReader) record(offset int64) {
	if want := r.next.Swap(offset + 1); offset != want {
		r.t.Errorf("got offset %d, want %d", offset, want)
	}
}

// OnFetchBatchRead implements a franz-go hook.
func (r *rackReader) OnFetchBatchRead(from kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	r.fromFollower.Store(int(from.NodeID) == r.follower)
}

func (r *rackReader) startFranz(c *rig.MultiBroker) {
	client := c.Client(kgo.Rack(fmt.Sprint(r.follower)), kgo.ConsumeTopics("t"), kgo.WithHooks(r), kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()))
	r.running.Go(func() {
		defer client.Close()
		for ctx := r.t.Context(); ctx.Err() == nil; {
			fetches := client.PollFetches(ctx)
			if err := fetches.Err(); err != nil && ctx.Err() == nil {
				r.t.Error(err)
			}
			fetches.EachRecord(func(got *kgo.Record) { r.record(got.Offset) })
		}
	})
}

func (r *rackReader) startJava(c *rig.MultiBroker) {
	cmd := exec.CommandContext(r.t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", os.Getenv("KAFKA_LIBS")+"/*",
		"testdata/RackConsumer.java", strings.Join(c.Addrs(), ","), fmt.Sprint(r.follower))
	cmd.Stderr = r.t.Output()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.running.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var offset, replica int
			if _, err := fmt.Sscanf(lines.Text(), "read %d %d", &offset, &replica); err == nil {
				r.fromFollower.Store(replica == r.follower)
				r.record(int64(offset))
			}
		}
		if err := cmd.Wait(); r.t.Context().Err() == nil {
			r.t.Error("the consumer exited:", err)
		}
	})
}

// TestConsumerReadsFromFollower kills the follower that a consumer reads from, and starts it again.
func TestConsumerReadsFromFollower(t *testing.T) {
	t.Run("franz-go", func(t *testing.T) { readFromFollower(t, (*rackReader).startFranz) })
	t.Run("Java", func(t *testing.T) {
		if os.Getenv("KAFKA_LIBS") == "" {
			testkit.SkipMissing(t, "KAFKA_LIBS is not set to the directory of Kafka's jars")
		}
		readFromFollower(t, (*rackReader).startJava)
	})
}

func readFromFollower(t *testing.T, start func(*rackReader, *rig.MultiBroker)) {
	t.Helper()
	c := rig.StartWeirCluster(t, 3, func(c *rig.MultiBroker) {
		for _, n := range c.Nodes {
			n.Set(fmt.Sprint("broker.rack=", n.ID))
			n.Set("broker.session.timeout.ms=20000") // a busy machine must not make the follower the leader
		}
	})
	client := c.Client()
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	var leader *rig.Node
	rig.Wait(t, "a leader", func() bool {
		leader = c.Leader(client, "t", 0)
		return leader != nil
	})
	follower := c.Nodes[leader.ID%3]
	r := &rackReader{t: t, follower: follower.ID}
	t.Cleanup(r.running.Wait)
	start(r, c)

	var produced int64
	await := func(what string, fromFollower bool) {
		began, target := time.Now(), produced+10
		rig.Wait(t, what, func() bool {
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil || t.Failed() {
				t.Fatal("waiting for", what, err)
			}
			produced++
			return r.next.Load() >= target && r.fromFollower.Load() == fromFollower
		})
		t.Logf("%s after %v", what, time.Since(began))
	}
	await("records from the follower", true)
	follower.Stop(syscall.SIGKILL)
	await("records from the leader", false)
	follower.Start(t)
	await("records from the restarted follower", true)
}
