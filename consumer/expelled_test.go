package consumer

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/testcluster"
)

// gate holds up the first record that is sent to the topic out.
type gate struct {
	once       sync.Once
	held, open chan bool
}

// OnProduceRecordBuffered implements kgo.HookProduceRecordBuffered.
func (g *gate) OnProduceRecordBuffered(r *kgo.Record) {
	if r.Topic == "out" {
		g.once.Do(func() {
			close(g.held)
			<-g.open
		})
	}
}

// expel puts the member out of the group.
func (c *cluster) expel() {
	c.Helper()
	if err := testcluster.Expel(c.Context(), c.cl, "group"); err != nil {
		c.Fatal(err)
	}
}

// A member that is put out of the group while it sends comes back with a new generation. What it was sending does not
// count, as the record was given out again.
func TestMemberThatIsPutOutWhileItSends(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in", "out")
	c.fill(1, 1, 1)
	g := &gate{held: make(chan bool), open: make(chan bool)}
	config := c.config("in")
	config.ExactlyOnce = true
	config.ClientOptions = []kgo.Opt{kgo.WithHooks(g), kgo.HeartbeatInterval(20 * time.Millisecond)}
	handled := make(chan bool, 10)
	r := c.run(config, func(_ context.Context, r *Record, out *Output) error {
		out.Send(&Record{Topic: "out", Value: r.Value})
		handled <- true
		return nil
	})
	<-handled
	<-g.held
	c.expel()
	<-handled // again, in the new generation
	close(g.open)
	c.caughtUp("in")
	r.end()
	if outs := c.read("out"); len(outs) != 1 {
		t.Errorf("%d outputs of one record", len(outs))
	}
}

// A member that is put out of the group while it joins again is another one afterwards, and the client tells nobody that its
// partitions were free meanwhile. Records that others handled there are not handled again.
func TestMemberThatIsPutOutWhileItJoins(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in", "out")
	c.fill(1, 5, 5)
	var armed atomic.Bool
	others := make(chan bool, 1)
	goOn := func() {
		c.expel()
		done := kadm.Offsets{}
		done.AddOffset("in", 0, 8, -1)
		if err := c.adm.CommitAllOffsets(t.Context(), "group", done); err != nil {
			t.Error(err)
		}
		others <- true
	}
	config := c.config("in")
	config.ExactlyOnce = true
	config.ClientOptions = []kgo.Opt{kgo.HeartbeatInterval(20 * time.Millisecond), testcluster.BeforeJoin(&armed, goOn)}
	r := c.run(config, func(_ context.Context, r *Record, out *Output) error {
		out.Send(&Record{Topic: "out", Value: r.Value})
		return nil
	})
	c.caughtUp("in")
	r.Pause()
	c.fill(1, 3, 3)
	c.until("records are in memory", func() bool { return r.Stats().InMemory == 3 })
	armed.Store(true)
	r.inside().cl.ForceRebalance()
	<-others
	r.Resume()
	c.fill(1, 1, 1)
	c.caughtUp("in")
	r.end()
	if outs := c.read("out"); len(outs) != 6 {
		t.Errorf("%d outputs, want those of the 6 records that nobody else handled", len(outs))
	}
}

// Progress without outputs does not go back either to where a partition was when it was lost.
func TestProgressOfALostPartition(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in")
	c.fill(1, 10, 10)
	r := c.run(c.config("in"), func(context.Context, *Record, *Output) error { return nil })
	c.caughtUp("in")
	s := r.inside()
	parts := s.parts(map[string][]int32{"in": {0}})
	s.drop(parts)
	if err := s.commitOffsets(t.Context(), []flow.Commit{{Part: parts[0], Next: 3}}); !errors.Is(err, kerr.IllegalGeneration) {
		t.Errorf("the commit returns %v", err)
	}
	c.caughtUp("in")
	r.end()
}

// Leaving the group to join it anew is tried until the client ends.
func TestJoiningAnewWithoutKafka(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in")
	r := c.run(c.config("in"), func(context.Context, *Record, *Output) error { return nil })
	c.until("it has the partitions", func() bool { return r.Stats().Partitions == 2 })
	ctx, over := context.WithCancel(t.Context())
	over()
	r.inside().forceRejoin(ctx, "nobody")
	r.end()
	if !strings.Contains(c.logged.String(), "cannot join the group anew") {
		t.Errorf("nobody is told:\n%s", c.logged)
	}
}
