//go:build integration

package topicstore

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

// skippingClock is the real clock, plus the time that a test has skipped.
type skippingClock struct {
	env.Clock

	skipped atomic.Int64
}

func (c *skippingClock) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.skipped.Load())) }

func newRestorableWorld(t *testing.T, properties map[string]string) (*world, *testcluster.Restorable) {
	t.Parallel()
	b := testcluster.StartRestorable(t, properties)
	return connectWorld(t, []string{b.Addr}), b
}

// startStoppable starts an instance, and also returns the function that stops it.
func (w *world) startStoppable(o Options) (s *Store, stop func()) {
	ctx, cancel := context.WithCancel(w.Context())
	s = New(w.options(o))
	go s.Run(ctx)
	stop = func() { cancel(); <-s.stopped }
	w.Cleanup(stop)
	select {
	case <-s.Ready():
	case <-s.stopped:
		w.Fatal("the instance has not started")
	}
	return s, stop
}

// registerOnce registers a schema with an instance of its own.
func (w *world) registerOnce(name string) int {
	w.Helper()
	s, stop := w.startStoppable(Options{})
	defer stop()
	id, err := w.register(s, name, text(name))
	w.must(err)
	return id
}

func (w *world) await(what string, done func() bool) {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
	defer cancel()
	for !done() {
		if !env.Sleep(ctx, env.RealClock(), 10*time.Millisecond) {
			w.Fatalf("timed out waiting for %s", what)
		}
	}
}

// A cold backup is followed by a start, and is later restored twice. No instance runs meanwhile.
func TestHistoriesOfOneCopyShareNoID(t *testing.T) {
	for name, before := range map[string][]string{"with schemas": {"a", "b"}, "of an empty topic": nil} {
		t.Run(name, func(t *testing.T) {
			w, b := newRestorableWorld(t, nil)
			_, stop := w.startStoppable(Options{})
			stop()
			var ids []int
			for i, name := range before {
				if ids = append(ids, w.registerOnce(name)); ids[i] != i+1 {
					t.Fatalf("restarts of the registry alone gave the ids %v", ids)
				}
			}
			saved := b.Copy()
			for i, name := range []string{"c", "d", "e"} {
				if i > 0 {
					b.Replace(saved)
					b.Start()
				}
				id := w.registerOnce(name)
				if next := w.registerOnce(name + "2"); slices.Contains(ids, id) || next != id+1 {
					t.Fatalf("got the ids %d and %d after %v", id, next, ids)
				}
				ids = append(ids, id, id+1)
			}
		})
	}
}

// The first instance finds the log as it has left it, although another has assigned an id in the meantime.
func TestAnInstanceThatWasCutOffReusesNoID(t *testing.T) {
	w, b := newRestorableWorld(t, nil)
	var cutOff atomic.Bool
	behindLink := *w
	behindLink.cluster.Options = []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if cutOff.Load() {
			return nil, syscall.ECONNREFUSED
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	})}
	first, _ := behindLink.startStoppable(Options{})
	w.wantID(first, "a", 1)
	second, stop := w.startStoppable(Options{})
	cutOff.Store(true)
	saved := b.Copy()
	lost, err := w.register(second, "b", text("b"))
	w.must(err)
	stop()
	b.Replace(saved)
	b.Start()
	cutOff.Store(false)
	if id, err := w.register(first, "c", text("c")); err != nil || id <= 2 || id == lost {
		t.Errorf("got the id %d, %v; want one after a gap, and not %d", id, err, lost)
	}
}

// The copy has neither the topic nor the transactional id.
func TestACopyFromBeforeTheFirstStartReusesNoID(t *testing.T) {
	w, b := newRestorableWorld(t, nil)
	_, err := kafka.EnsureTopic(t.Context(), w.cl, kafka.Topic{Name: "orders", Partitions: 1, Replicas: 1})
	w.must(err)
	saved := b.Copy()
	lost := w.registerOnce("a")
	b.Replace(saved)
	b.Start()
	if id := w.registerOnce("b"); id == 1 || id == lost {
		t.Errorf("got the id %d after %d", id, lost)
	}
}

func TestARecentTransactionOfAnotherClientLeavesNoGap(t *testing.T) {
	w := newWorld(t)
	other, err := kafka.OpenTxnProducer(t.Context(), w.cluster, "other", time.Minute)
	w.must(err)
	defer other.Close()
	w.wantID(w.start(), "a", 1)
}

func TestATopicThatIsLostAfterAnIdleWeekReusesNoID(t *testing.T) {
	w, _ := newRestorableWorld(t, map[string]string{
		"transactional.id.expiration.ms": "1000", "transaction.remove.expired.transaction.cleanup.interval.ms": "100",
	})
	first := w.registerOnce("a")
	w.deleteTopic()
	w.await("the transactional id to expire", func() bool {
		known, err := w.adm.ListTransactions(t.Context(), nil, nil)
		return err == nil && len(known) == 0
	})
	clock := &skippingClock{Clock: env.RealClock()}
	clock.skipped.Add(int64(7 * 24 * time.Hour))
	s, _ := w.startStoppable(Options{Clock: clock})
	if id, err := w.register(s, "b", text("b")); err != nil || first != 1 || id == first {
		t.Errorf("got the id %d after %d, %v", id, first, err)
	}
}
