package conformance

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMain(m *testing.M) {
	if addr := os.Getenv("CONFORMANCE_RELAY"); addr != "" {
		if err := runRelay(addr, os.Getenv("CONFORMANCE_RELAY_DIR")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(rig.Main(m))
}

// broker is one weir process that keeps its address and data directory across restarts.
type broker struct {
	t         *testing.T
	addr, dir string
	process   *rig.Process
	starts    int
}

func newBroker(t *testing.T, args ...string) *broker {
	t.Helper()
	b := &broker{t: t, addr: rig.FreeAddr(t), dir: testkit.Dir(t), starts: 1}
	b.process = rig.Spawn(t, func() bool { return true }, append([]string{
		"server", "--data", b.dir, "--listen", b.addr, "--log-level", "warn",
		"--set", "weir.admin.listener=", "--set", "group.initial.rebalance.delay.ms=0",
	}, args...)...)
	b.process.Up = func() bool { return b.process.Printed("weir is ready") >= b.starts } // a ping may need a login
	rig.Wait(t, "the broker", b.process.Up)
	return b
}

// start starts the process again, and waits until it is ready.
func (b *broker) start() {
	b.t.Helper()
	b.starts++
	b.process.Start()
}

func (b *broker) kill() { b.process.Kill() }

// stop stops the process gracefully and expects exit code 0.
func (b *broker) stop() { b.process.Stop() }

func (b *broker) client(opts ...kgo.Opt) *kgo.Client {
	b.t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(b.addr)}, opts...)...)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(c.Close)
	return c
}

func (b *broker) createTopic(topic string, partitions int32) {
	b.t.Helper()
	adm := kadm.NewClient(b.client())
	ctx, cancel := context.WithTimeout(b.t.Context(), 30*time.Second)
	defer cancel()
	if _, err := adm.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		b.t.Fatalf("create %s: %v", topic, err)
	}
}

// readAll reads a topic from the beginning to its current end offsets.
func (b *broker) readAll(topic string) []*kgo.Record {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*time.Minute)
	defer cancel()
	client := b.client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err != nil {
		b.t.Fatal(err)
	}
	var want int64
	ends.Each(func(o kadm.ListedOffset) { want += o.Offset })
	var records []*kgo.Record
	for int64(len(records)) < want {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			b.t.Fatalf("read %s after %d of %d records: %v", topic, len(records), want, err)
		}
		records = append(records, fetches.Records()...)
	}
	return records
}
