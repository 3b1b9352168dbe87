package alerts

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// cluster is three brokers whose metrics are recorded.
type cluster struct {
	*recording
	*rig.MultiBroker
	client *kgo.Client
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	testkit.Soak(t, "it restarts the brokers of a cluster")
	c := &cluster{recording: newRecording(t)}
	c.MultiBroker = rig.StartWeirCluster(t, 3, func(m *rig.MultiBroker) {
		for _, n := range m.Nodes {
			admin := rig.FreeAddr(t)
			n.Set("weir.admin.listener=" + admin)
			c.targets[fmt.Sprint("broker", n.ID)] = listener(t, "http://"+admin)
		}
	})
	c.client = c.Client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	t.Cleanup(c.client.Close)
	rig.CreateTopic(t, c.client, "orders", 3, nil)
	c.awaitInSync(c.Nodes...)
	c.quiet(15)
	return c
}

func (c *cluster) awaitInSync(nodes ...*rig.Node) {
	c.t.Helper()
	for _, n := range nodes {
		if err := n.AwaitInSync(c.t.Context(), c.client, len(c.Nodes)); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) controller() (n *rig.Node) {
	c.t.Helper()
	rig.Wait(c.t, "a controller", func() bool {
		n = c.Controller(c.client)
		return n != nil
	})
	return n
}

// stop stops a broker, and waits until the controller has fenced it.
func (c *cluster) stop(n *rig.Node, sig syscall.Signal) {
	c.t.Helper()
	n.Stop(sig)
	c.await(`activecontrollercount 1\n(?s:.*)fencedbrokercount 1`)
	c.await(`underreplicatedpartitions [1-9]\d*`)
}

func (c *cluster) start(nodes ...*rig.Node) {
	c.t.Helper()
	for _, n := range nodes {
		n.Start(c.t)
	}
	c.awaitInSync(c.Nodes...)
}

// No scrape sees the cluster whole for twelve minutes, which is longer than any of its rules waits.
func TestRollingRestartIsQuiet(t *testing.T) {
	c := startCluster(t)
	for _, n := range c.Nodes {
		c.stop(n, syscall.SIGTERM)
		c.quiet(4)
		c.start(n)
	}
	c.quiet(15)
	c.shows("Controllers", "Brokers that respond")
	c.check()
}

func TestLostBrokerAndQuorum(t *testing.T) {
	c := startCluster(t)
	c.stop(c.controller(), syscall.SIGKILL)
	c.fires(6, "BrokerDown", "BrokerFenced")
	c.fires(5, "BrokerDown", "BrokerFenced", "PartitionsUnderReplicated")
	c.shows("Lost brokers", "Under-replicated partitions", "Under-replicated partitions by leader")
	last := c.controller()
	for _, n := range c.Nodes {
		if n != last {
			n.Stop(syscall.SIGKILL)
		}
	}
	scrape := c.targets[fmt.Sprint("broker", last.ID)]
	rig.Wait(t, "the controller to resign", func() bool { return strings.Contains(scrape(), "activecontrollercount 0") })
	if strings.Contains(scrape(), "underreplicatedpartitions 0") { // on a busy machine, it may have lost its partitions to another leader
		c.fires(3, "BrokerDown", "NoController")
	} else {
		c.fires(3, "BrokerDown", "NoController", "PartitionsUnderReplicated")
	}
	for _, n := range c.Nodes {
		n.Stop(syscall.SIGKILL)
	}
	c.fires(60, "BrokerDown", "NoController")
	c.start(c.Nodes...)
	c.quiet(15)
	c.check()
}

func TestOfflinePartitionsAndRejectedWrites(t *testing.T) {
	c := startCluster(t)
	rig.CreateTopic(t, c.client, "strict", 1, map[string]string{"min.insync.replicas": "3"})
	if _, err := kadm.NewClient(c.client).CreateTopic(t.Context(), 3, 1, nil, "unreplicated"); err != nil {
		t.Fatal(err)
	}
	var lost *rig.Node
	rig.Wait(t, "a leader", func() bool {
		lost = c.Leader(c.client, "unreplicated", 0)
		return lost != nil
	})
	c.stop(lost, syscall.SIGKILL)
	c.fires(2, "PartitionsOffline")
	c.shows("Offline partitions")
	for range 6 {
		rig.Wait(t, "a rejected write", func() bool {
			err := c.client.ProduceSync(t.Context(), &kgo.Record{Topic: "strict"}).FirstErr()
			return err != nil && strings.Contains(err.Error(), "NOT_ENOUGH_REPLICAS")
		})
		c.record(1)
	}
	c.fires(0, "BrokerDown", "BrokerFenced", "PartitionsOffline", "PartitionsRejectWrites")
	c.start(lost)
	c.quiet(15)
	c.check()
}

func TestBrokerKeepsRestarting(t *testing.T) {
	testkit.Soak(t, "it restarts a broker four times")
	r, admin := newRecording(t), rig.FreeAddr(t)
	broker := rig.StartWeir(t, "weir.admin.listener="+admin)
	r.targets["broker"] = listener(t, "http://"+admin)
	for range 4 {
		r.quiet(2)
		broker.Kill()
		r.quiet(1)
		broker.Start()
		r.await(`activecontrollercount 1`)
	}
	r.fires(1, "BrokerKeepsRestarting")
	r.check()
}
