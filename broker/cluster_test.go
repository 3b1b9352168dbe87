package broker_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// localCluster is a cluster whose nodes run in this process.
type localCluster struct {
	t      *testing.T
	dirs   []string
	addrs  []string // for clients
	voters string
	nodes  []*runningNode
}

// runningNode is one run of a node.
type runningNode struct {
	node   *broker.Node
	cancel context.CancelFunc
	done   chan error
}

// freeAddr returns an address that is currently unused.
func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := env.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// startCluster starts n nodes with Kafka-style properties.
func startCluster(t *testing.T, n int) *localCluster {
	t.Helper()
	c := &localCluster{t: t, nodes: make([]*runningNode, n)}
	var voters []string
	for i := range n {
		c.dirs = append(c.dirs, testkit.MemDir(t))
		c.addrs = append(c.addrs, freeAddr(t))
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, freeAddr(t)))
	}
	c.voters = strings.Join(voters, ",")
	for i := range n {
		c.start(i, nil)
	}
	for i := range n {
		c.awaitReady(i)
	}
	t.Cleanup(func() {
		for i := range c.nodes {
			c.stop(i)
		}
	})
	return c
}

// start starts a node without waiting for it.
func (c *localCluster) start(i int, more map[string]string) {
	c.t.Helper()
	_, controller, _ := strings.Cut(strings.Split(c.voters, ",")[i], "@")
	properties := map[string]string{
		"node.id": fmt.Sprint(i + 1), "log.dirs": c.dirs[i], "controller.quorum.voters": c.voters, "process.roles": "broker,controller",
		"listeners": "PLAINTEXT://" + c.addrs[i] + ",CONTROLLER://" + controller, "controller.listener.names": "CONTROLLER",
		"default.replication.factor": "3", "min.insync.replicas": "2", "group.initial.rebalance.delay.ms": "0",
		"offsets.topic.num.partitions": "5", "transaction.state.log.num.partitions": "5",
	}
	maps.Copy(properties, more)
	logger := slog.New(slog.DiscardHandler)
	if os.Getenv("CLUSTER_LOG") != "" {
		logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With(slog.Int("n", i+1))
	}
	node, err := broker.New(broker.Config{Properties: properties, Logger: logger})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &runningNode{node: node, cancel: cancel, done: make(chan error, 1)}
	go func() { r.done <- node.Run(ctx) }()
	c.nodes[i] = r
}

func (c *localCluster) awaitReady(i int) {
	c.t.Helper()
	r := c.nodes[i]
	select {
	case <-r.node.Ready():
	case err := <-r.done:
		c.nodes[i] = nil
		c.t.Fatalf("node %d exited: %v", i+1, err)
	case <-time.After(30 * time.Second):
		c.t.Fatalf("node %d is not ready after 30 s", i+1)
	}
}

// stop shuts a node down gracefully.
func (c *localCluster) stop(i int) {
	c.t.Helper()
	r := c.nodes[i]
	if r == nil {
		return
	}
	c.nodes[i] = nil
	r.cancel()
	if err := <-r.done; err != nil {
		c.t.Errorf("node %d exited with %v", i+1, err)
	}
}

func TestThreeNodesAreOneCluster(t *testing.T) {
	t.Parallel()
	b := startCluster(t, 3)
	client := newClient(t, strings.Join(b.addrs, ","), kgo.SeedBrokers(b.addrs...), kgo.MetadataMinAge(50*time.Millisecond))
	adm := kadm.NewClient(client)
	if _, err := adm.CreateTopic(t.Context(), 6, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, "%d", i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 3 {
		began := time.Now()
		b.stop(i)
		t.Log("stopped in", time.Since(began))
		for k := range 20 {
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, "%d-%d", i, k)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		began = time.Now()
		b.start(i, nil)
		b.awaitReady(i)
		t.Log("back in", time.Since(began))
	}
	reader := newClient(t, b.addrs[0], kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for n := 0; n < 160; {
		f := reader.PollFetches(t.Context())
		if err := f.Err(); err != nil {
			t.Fatal(err)
		}
		n += f.NumRecords()
	}
}

// TestMetadataChangeIsVisibleOnAllBrokers checks that once one broker acknowledges a change, all others reflect it.
func TestMetadataChangeIsVisibleOnAllBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // in real time, the controller stops waiting for a broker that gets no CPU
		network := env.NewMemNetwork()
		startThreeVoters(t, network)
		adm := kadm.NewClient(simClient(t, network, "a:9092"))
		for i := range 8 {
			topic := fmt.Sprint("t", i)
			if _, err := adm.CreateTopic(t.Context(), 3, 3, nil, topic); err != nil {
				t.Fatal(err)
			}
			for _, addr := range []string{"a:9092", "b:9092", "c:9092"} {
				ends, err := kadm.NewClient(simClient(t, network, addr)).ListEndOffsets(t.Context(), topic)
				if err != nil || ends.Error() != nil {
					t.Fatalf("%s at %s: %v, %v", topic, addr, err, ends.Error())
				}
			}
		}
	})
}
