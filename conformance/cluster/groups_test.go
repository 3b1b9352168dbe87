package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// TestGroupsSurviveFailovers kills each broker, and with it each leader and coordinator, while a share group holds
// records and a member joins a consumer group.
func TestGroupsSurviveFailovers(t *testing.T) {
	testkit.Soak(t, "the gate leaves this to the simulated clusters")
	o := newOperator(t, rig.StartWeirCluster(t, 3, func(c *rig.MultiBroker) {
		for _, n := range c.Nodes {
			n.Set("group.consumer.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500", "group.share.record.lock.duration.ms=15000")
		}
	}))
	g := o.startNewGroups()
	defer g.close()
	for _, n := range o.c.Nodes {
		g.round(func() {
			g.addConsumer()
			n.Stop(syscall.SIGKILL)
		})
		g.round(func() { o.restart(n, syscall.SIGKILL, rig.Binary()) })
	}
}

// expectNewGroupsRefused checks that no broker writes group records that the previous release cannot read.
func (o *operator) expectNewGroupsRefused() {
	o.t.Helper()
	for _, n := range o.c.Nodes {
		consumer, err := (&kmsg.ConsumerGroupHeartbeatRequest{
			Group: "early", MemberID: "a", SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}).RequestWith(o.t.Context(), o.client.Broker(n.ID))
		o.check(err)
		share, err := (&kmsg.ShareGroupHeartbeatRequest{
			GroupID: "early", MemberID: "a", SubscribedTopicNames: []string{"t"},
		}).RequestWith(o.t.Context(), o.client.Broker(n.ID))
		o.check(err)
		if want := kerr.UnsupportedVersion.Code; consumer.ErrorCode != want || share.ErrorCode != want {
			o.t.Errorf("broker %d before the upgrade: error codes %d and %d, want %d", n.ID, consumer.ErrorCode, share.ErrorCode, want)
		}
	}
}

func (o *operator) expectNewGroupsWork() {
	g := o.startNewGroups()
	defer g.close()
	g.round(func() {})
}

const (
	jobsTopic      = "jobs"
	jobsPartitions = 6
)

// newGroups reads one topic with a KIP-848 consumer group and with a share group.
type newGroups struct {
	*operator
	sent int

	consumers []*kgo.Client
	owners    sync.Map // by partition
	consumed  map[string]bool

	share      *kgo.Client
	failedAcks atomic.Int64
	accepted   map[string]bool // false for a delivered record whose acknowledgment may have failed
}

func (o *operator) startNewGroups() *newGroups {
	_, err := o.adm.CreateTopic(o.t.Context(), jobsPartitions, -1, nil, jobsTopic)
	o.check(err)
	response, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "queue",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}).RequestWith(o.t.Context(), o.client)
	o.check(err)
	o.check(kerr.ErrorForCode(response.Resources[0].ErrorCode))
	g := &newGroups{operator: o, consumed: map[string]bool{}, accepted: map[string]bool{}}
	g.share = g.reader(kgo.ShareGroup("queue"), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
		if !results.Ok() {
			g.failedAcks.Add(1)
		}
	}))
	g.addConsumer()
	return g
}

func (g *newGroups) reader(opts ...kgo.Opt) *kgo.Client {
	const quickly = 100 * time.Millisecond
	return g.c.Client(append(opts, kgo.ConsumeTopics(jobsTopic), kgo.FetchMaxWait(quickly), kgo.MetadataMinAge(quickly))...)
}

func (g *newGroups) close() {
	for _, c := range g.consumers {
		c.Close()
	}
	g.share.Close()
}

func (g *newGroups) addConsumer() {
	assigned := func(_ context.Context, c *kgo.Client, partitions map[string][]int32) {
		for _, p := range partitions[jobsTopic] {
			if previous, owned := g.owners.Swap(p, c); owned && previous != c {
				g.t.Errorf("partition %d has two owners", p)
			}
		}
	}
	revoked := func(_ context.Context, c *kgo.Client, partitions map[string][]int32) {
		for _, p := range partitions[jobsTopic] {
			g.owners.CompareAndDelete(p, c)
		}
	}
	g.consumers = append(g.consumers, g.reader(kgo.ConsumerGroup("workers"), kgo.ServerSideBalancer(),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(revoked)))
}

// round produces records and waits until both groups have them. It calls disrupt while the share group holds some.
func (g *newGroups) round(disrupt func()) {
	g.t.Helper()
	var records []*kgo.Record
	for range 300 {
		records = append(records, &kgo.Record{Topic: jobsTopic, Key: fmt.Append(nil, g.sent)})
		g.sent++
	}
	g.check(g.client.ProduceSync(g.t.Context(), records...).FirstErr())
	disrupt = sync.OnceFunc(disrupt)
	g.await(func(ctx context.Context) error {
		if held := pollBriefly(ctx, g.share); len(held) > 0 {
			disrupt()
			g.accept(ctx, held)
		}
		for _, c := range g.consumers {
			for _, r := range pollBriefly(ctx, c) {
				g.consumed[string(r.Key)] = true
			}
		}
		if len(g.accepted) != g.sent || len(g.consumed) != g.sent {
			return fmt.Errorf("of %d records, the share group has %d and the consumer group %d", g.sent, len(g.accepted), len(g.consumed))
		}
		// franz-go falls back to the classic protocol, whose groups this request does not describe.
		adm := kadm.NewClient(g.c.Client()) // a client that has cached a dead coordinator keeps sending this request there
		defer adm.Close()
		described, err := adm.DescribeConsumerGroups(ctx, "workers")
		if d := described["workers"]; err == nil && (d.State != "Stable" || len(d.Members) != len(g.consumers)) {
			return fmt.Errorf("the consumer group is not stable with %d members: %+v", len(g.consumers), d)
		}
		return err
	})
}

func (g *newGroups) accept(ctx context.Context, records []*kgo.Record) {
	for _, r := range records {
		if g.accepted[string(r.Key)] {
			g.t.Fatalf("offset %d of partition %d was accepted, and is delivered again", r.Offset, r.Partition)
		}
	}
	before := g.failedAcks.Load()
	g.share.MarkAcks(kgo.AckAccept, records...)
	confirmed := g.share.FlushAcks(ctx) == nil && g.failedAcks.Load() == before
	for _, r := range records {
		g.accepted[string(r.Key)] = confirmed
	}
}

func pollBriefly(ctx context.Context, c *kgo.Client) []*kgo.Record {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	return c.PollFetches(ctx).Records()
}
