package broker_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/env"
)

// brokers are the nodes of one cluster in this process.
type brokers struct {
	t       *testing.T
	dirs    []string
	addrs   []string // for clients
	voters  string
	running []*running
}

// running is one life of a node.
type running struct {
	node *broker.Node
	end  context.CancelFunc
	done chan error
}

// freeAddr is an address that nobody listens on now.
func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := env.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// cluster starts n nodes as Kafka's files describe them.
func cluster(t *testing.T, n int) *brokers {
	t.Helper()
	b := &brokers{t: t, running: make([]*running, n)}
	var voters []string
	for i := range n {
		b.dirs = append(b.dirs, t.TempDir())
		b.addrs = append(b.addrs, freeAddr(t))
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, freeAddr(t)))
	}
	b.voters = strings.Join(voters, ",")
	for i := range n {
		b.begin(i, nil)
	}
	for i := range n {
		b.ready(i)
	}
	t.Cleanup(func() {
		for i := range b.running {
			b.stop(i)
		}
	})
	return b
}

// begin starts a node without waiting for it.
func (b *brokers) begin(i int, more map[string]string) {
	b.t.Helper()
	_, controller, _ := strings.Cut(strings.Split(b.voters, ",")[i], "@")
	properties := map[string]string{
		"node.id": fmt.Sprint(i + 1), "log.dirs": b.dirs[i], "controller.quorum.voters": b.voters, "process.roles": "broker,controller",
		"listeners": "PLAINTEXT://" + b.addrs[i] + ",CONTROLLER://" + controller, "controller.listener.names": "CONTROLLER",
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
		b.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{node: node, end: cancel, done: make(chan error, 1)}
	go func() { r.done <- node.Run(ctx) }()
	b.running[i] = r
}

func (b *brokers) ready(i int) {
	b.t.Helper()
	r := b.running[i]
	select {
	case <-r.node.Ready():
	case err := <-r.done:
		b.running[i] = nil
		b.t.Fatalf("node %d ended: %v", i+1, err)
	case <-time.After(30 * time.Second):
		b.t.Fatalf("node %d is not ready after 30 s", i+1)
	}
}

// stop ends a node in order.
func (b *brokers) stop(i int) {
	b.t.Helper()
	r := b.running[i]
	if r == nil {
		return
	}
	b.running[i] = nil
	r.end()
	if err := <-r.done; err != nil {
		b.t.Errorf("node %d ended with %v", i+1, err)
	}
}

func TestThreeNodesAreOneCluster(t *testing.T) {
	t.Parallel()
	b := cluster(t, 3)
	client := franz(t, strings.Join(b.addrs, ","), kgo.SeedBrokers(b.addrs...), kgo.MetadataMinAge(50*time.Millisecond))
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
		b.begin(i, nil)
		b.ready(i)
		t.Log("back in", time.Since(began))
	}
	reader := franz(t, b.addrs[0], kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for n := 0; n < 160; {
		f := reader.PollFetches(t.Context())
		if err := f.Err(); err != nil {
			t.Fatal(err)
		}
		n += f.NumRecords()
	}
}

// TestAChangeIsKnownEverywhere: what one broker has answered, the next request to any other sees.
func TestAChangeIsKnownEverywhere(t *testing.T) {
	t.Parallel()
	b := cluster(t, 3)
	adm := kadm.NewClient(franz(t, b.addrs[0]))
	for i := range 8 {
		topic := fmt.Sprint("t", i)
		if _, err := adm.CreateTopic(t.Context(), 3, 3, nil, topic); err != nil {
			t.Fatal(err)
		}
		for _, addr := range b.addrs {
			ends, err := kadm.NewClient(franz(t, addr)).ListEndOffsets(t.Context(), topic)
			if err != nil || ends.Error() != nil {
				t.Fatalf("%s at %s: %v, %v", topic, addr, err, ends.Error())
			}
		}
	}
}
