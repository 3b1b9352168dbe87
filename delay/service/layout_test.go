package service

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay"
	"github.com/weirstream/weir/delay/internal/owner"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/delaytopics"
	"github.com/weirstream/weir/internal/testkit"
	"github.com/weirstream/weir/statestore"
)

// resize sets the number of partitions of a tier.
func (b *bench) resize(tier string, n int) {
	b.t.Helper()
	if resp, err := kadm.NewClient(b.cl).UpdatePartitions(b.t.Context(), n, tier); err != nil || resp.Error() != nil {
		b.t.Fatal(err, resp.Error())
	}
}

// TestAReplacementInANewPartition counts at once: in a partition that has no owner yet, and in one whose owner does not read
// that tier yet. With two services, the one that finds the change has to tell the other.
func TestAReplacementInANewPartition(t *testing.T) {
	b := newBench(t)
	b.serve(Config{})
	if testkit.Full() { // a rebalance takes a second
		b.serve(Config{})
	}
	for _, tier := range []string{"delay-1h", "delay-1d"} {
		b.writer()("delay-1min", 0, "", "all owners run", "delay.id", "first", "delay.ms", "0")
		b.expect("all owners run")
		b.resize(tier, 5)
		write := b.writer()
		write("delay-1min", 0, "", "old", "delay.id", tier)
		write(tier, 4, "", "new", "delay.id", tier, "delay.ms", "0")
		write("delay-1min", 0, "", "", "delay.id", tier, "delay.op", "fire")
		b.expect("new")
	}
}

// TestTheOwnerOfANewPartitionSkipsEarlierRequests although it reads the command topic from its start. A request that follows the
// new partition reaches it.
func TestTheOwnerOfANewPartitionSkipsEarlierRequests(t *testing.T) {
	b := newBench(t)
	s, _ := b.serve(Config{})
	callAPI(t, s, "DELETE", "/delay/messages/x", "")
	b.resize("delay-1h", 5)
	b.writer()("delay-1h", 4, "", "new", "delay.id", "x")
	if status, text := callAPI(t, s, "POST", "/delay/messages/x/fire", ""); status != 200 {
		t.Fatal(status, text)
	}
	b.expect("new")
}

// TestCancelSyncIsOrdered with the records before and after it, which are in another tier and often in the same millisecond.
func TestCancelSyncIsOrdered(t *testing.T) {
	b := newBench(t)
	s, _ := b.serve(Config{})
	const n = 100
	for i := range n {
		kept, gone := fmt.Sprint("kept ", i), fmt.Sprint("gone ", i)
		b.send(plain("delay-1h", gone, "delay.id", gone))
		if err := delay.CancelSync(t.Context(), b.cl, gone, kept); err != nil {
			t.Fatal(err)
		}
		b.send(plain("delay-1h", kept, "delay.id", kept))
	}
	callAPI(t, s, "GET", "/delay", "") // all owners have read the cancels then, and passed them on
	_, text := callAPI(t, s, "GET", "/delay/messages?limit=1000", "")
	if kept, gone := strings.Count(text, `"id":"kept`), strings.Count(text, `"id":"gone`); kept != n || gone != 0 {
		t.Errorf("%d of %d later records wait, and %d earlier ones", kept, n, gone)
	}
	closed, err := kgo.NewClient(kgo.SeedBrokers(b.brokers...))
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	if delay.CancelSync(t.Context(), closed, "x") == nil {
		t.Error("a cancel that was not written is not an error")
	}
}

// TestAnOwnerRefusesARecreatedCommandTopic until it is given the number of the new one.
func TestAnOwnerRefusesARecreatedCommandTopic(t *testing.T) {
	b := newBench(t)
	s, stop := b.serve(Config{})
	p, adm := s.plan.Load(), kadm.NewClient(b.cl)
	stop()
	o := owner.New(owner.Options{
		Partitions: 1, Logs: p.logs[0], Commands: p.commands, Cluster: s.cluster, Engine: statestore.Memory(), Chores: s.chores,
		Clock: s.machine.Clock, Watch: &owner.Watch{}, FS: s.machine.FS, Counts: &owner.Counts{}, Log: slog.New(slog.DiscardHandler),
	})
	refuses := func(want string) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		if err := o.Run(ctx); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	if _, err := adm.DeleteTopic(t.Context(), delayformat.CommandTopic); err != nil {
		t.Fatal(err)
	}
	refuses("describe topic " + delayformat.CommandTopic)
	if _, err := adm.CreateTopic(t.Context(), 1, -1, nil, delayformat.CommandTopic); err != nil {
		t.Fatal(err)
	}
	refuses(delayformat.CommandTopic + " was created again")
	b.serve(Config{})
	b.writer()("delay-1min", 0, "", "sent", "delay.id", "x", "delay.ms", "0")
	b.expect("sent")
}

// TestVerifyReadsTheListOfTiers also if the service's own reader has failed, and so has missed a new tier.
func TestVerifyReadsTheListOfTiers(t *testing.T) {
	b := newBench(t)
	s, _ := b.serve(Config{})
	layout := s.plan.Load().layout()
	s.table.Close()
	if err := s.verify(t.Context(), layout); err != nil {
		t.Fatal(err)
	}
	tier := delayformat.Tier{Topic: "delay-2s", Delay: 2 * time.Second}
	if err := delaytopics.Create(t.Context(), b.cl, []delayformat.Tier{tier}, delaytopics.Form{Partitions: 1, Replicas: 1}); err != nil {
		t.Fatal(err)
	}
	if err := s.verify(t.Context(), layout); err == nil || !strings.Contains(err.Error(), "have changed") {
		t.Errorf("after a tier was added: %v", err)
	}
}
