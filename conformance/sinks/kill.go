package sinks

import (
	"cmp"
	"flag"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// KillCount is 0 unless the flag is set.
var KillCount = flag.Int("kills", 0, "number of times to kill the worker (default 20, or 3 without TEST_FULL=1)")

// Kill runs a sink with two tasks under continuous traffic, and kills its worker again and again, each time at a random
// moment after it has made progress. It returns when everything is committed, with the name of the connector and its
// topic, and the records in the order in which they were produced. The caller compares them with the target.
func Kill(t *testing.T, target Target) (name string, sent []*kgo.Record) {
	t.Helper()
	kills := cmp.Or(*KillCount, 20)
	if !testkit.Full() {
		kills = cmp.Or(*KillCount, 3)
	}
	// Frequent heartbeats let the two tasks finish most rebalances before the next kill.
	p, name := Start(t, "heartbeat.interval.ms=100"), uniqueName("kill")
	p.CreateTopic(name, Partitions)
	config := map[string]string{"tasks.max": "2"}
	maps.Copy(config, target.Config(name))
	p.Create(name, config)
	stop := p.startTraffic(name, target)
	defer stop()
	var before int64
	for range kills {
		p.await(name, "progress", func() bool { return p.committed(name, name) > before })
		time.Sleep(rand.N(700 * time.Millisecond))
		p.Kill()
		p.removeMembers(workerGroup)
		p.removeMembers(groupOf(name))
		before = p.committed(name, name)
		p.Start()
	}
	sent, err := stop()
	p.must(err)
	p.AwaitCommitted(name, name)
	t.Logf("%d kills, %d records", kills, len(sent))
	return name, sent
}

// startTraffic produces small batches in quick succession, so that a sink is usually writing or committing.
func (p *Pipeline) startTraffic(topic string, target Target) (stop func() ([]*kgo.Record, error)) {
	const batchSize = 15
	var (
		producer sync.WaitGroup
		stopped  atomic.Bool
		sent     []*kgo.Record
		err      error
	)
	cl := p.Cluster.Client(p.tb, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	producer.Go(func() {
		defer cl.Close()
		for ; err == nil && !stopped.Load(); time.Sleep(4 * time.Millisecond) {
			for range batchSize {
				sent = append(sent, target.record(len(sent)))
			}
			err = kafka.Produce(p.tb.Context(), cl, sent[len(sent)-batchSize:]...)
		}
	})
	return func() ([]*kgo.Record, error) {
		stopped.Store(true)
		producer.Wait()
		return sent, err
	}
}

// removeMembers empties a group, so that a new worker need not wait until the sessions of the killed one time out.
func (p *Pipeline) removeMembers(group string) {
	p.tb.Helper()
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	for _, m := range p.members(group) {
		req.Members = append(req.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID})
	}
	_, err := req.RequestWith(p.tb.Context(), p.cl)
	p.must(err)
}
