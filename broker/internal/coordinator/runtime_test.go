package coordinator

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/machine"
	"github.com/weirstream/weir/broker/internal/record"
)

func TestRepliesWaitForCommit(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		log := &fakeLog{slow: true}
		b.load(log)
		a := b.submit(put{"a", "1"})
		b.expectPending("a write before its commit", a)
		latest := b.submit(read{"a"})
		b.expectPending("a reply that depends on uncommitted records", latest)
		if v := b.query("a"); v != "" {
			b.Fatalf("a query sees %v before the commit", v)
		}
		log.commit(nil)
		b.expect("write", a, "1", nil)
		b.expect("read", latest, "1", nil)
		if v := b.query("a"); v != "1" {
			b.Fatalf("a query sees %v after the commit", v)
		}
		b.expect("read, nothing in flight", b.submit(read{"a"}), "1", nil)
	})
}

func TestBurstSharesAppends(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		log := &fakeLog{slow: true}
		b.load(log)
		first := b.submit(put{"k", "0"})
		var rest []*response
		for range 50 {
			rest = append(rest, b.submit(put{"k", "n"}))
		}
		if log.appends != 1 {
			b.Fatalf("%d appends before the first commit", log.appends)
		}
		log.commit(nil)
		b.expect("first", first, "0", nil)
		b.expectPending("second", rest[0])
		log.commit(nil)
		for _, a := range rest {
			b.expect("rest", a, "n", nil)
		}
		if log.appends != 2 || log.batches[1].Count() != 50 {
			b.Fatalf("%d appends, the second of %d records", log.appends, log.batches[1].Count())
		}
		for _, batch := range log.batches {
			if err := batch.Check(); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func TestLargeDecisionIsSplit(t *testing.T) {
	withRuntime(t, Options{MaxBatchBytes: 1000}, func(b *fixture) {
		log := &fakeLog{}
		b.load(log)
		b.expect("burst", b.submit(burst{100}), nil, nil)
		for _, batch := range log.batches {
			if len(batch) > 1000 {
				b.Errorf("a batch of %d bytes", len(batch))
			}
		}
		if log.next != 100 {
			b.Errorf("%d records", log.next)
		}
	})
}

func TestTransactionsHaveTheirOwnBatches(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		log := &fakeLog{slow: true}
		b.load(log)
		b.submit(put{"a", "1"})
		for _, e := range []any{txn{7}, txn{7}, txn{8}, put{"b", "2"}} {
			b.submit(e)
		}
		for len(log.waiting) > 0 {
			log.commit(nil)
		}
		var ids []int64
		for _, batch := range log.batches {
			ids = append(ids, batch.ProducerID())
			if batch.IsTransactional() != (batch.ProducerID() >= 0) {
				b.Errorf("batch of producer %d: transactional %v", batch.ProducerID(), batch.IsTransactional())
			}
		}
		if want := []int64{-1, 7, 8, -1}; !equal(ids, want) {
			b.Errorf("batches of producers %v, want %v", ids, want)
		}
	})
}

func equal[T comparable](a, b []T) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

func TestFailedAppendReloads(t *testing.T) {
	tests := map[string]struct {
		fail    func(l *fakeLog, err error)
		err     error
		wantErr error
		written bool
	}{
		"not written":             {func(l *fakeLog, err error) { l.appendErr = err }, errors.New("disk"), kerr.CoordinatorNotAvailable, false},
		"written, outcome unsure": {func(l *fakeLog, err error) { l.lateErr = err }, kerr.RequestTimedOut, kerr.CoordinatorNotAvailable, true},
		"no longer the leader":    {func(l *fakeLog, err error) { l.appendErr = err }, kerr.NotLeaderForPartition, kerr.NotCoordinator, false},
		"fenced":                  {func(l *fakeLog, err error) { l.appendErr = err }, kerr.FencedLeaderEpoch, kerr.NotCoordinator, false},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			withRuntime(t, Options{}, func(b *fixture) {
				log := &fakeLog{}
				b.load(log)
				b.expect("a", b.submit(put{"a", "1"}), "1", nil)
				waiter := b.submit(wait{})
				b.expect("alarm", b.submit(alarm{time.Millisecond}), nil, nil)
				log.set(func() { test.fail(log, test.err) })
				failed := b.submit(put{"b", "2"})
				b.expect("the write that failed", failed, nil, test.wantErr)
				b.expect("waiting request", waiter, nil, kerr.NotCoordinator)
				b.expect("meanwhile", b.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
				time.Sleep(200 * time.Millisecond)
				b.expect("a after the reload", b.submit(read{"a"}), "1", nil)
				want := ""
				if test.written {
					want = "2"
				}
				b.expect("b after the reload", b.submit(read{"b"}), want, nil)
				b.expect("another write", b.submit(put{"c", "3"}), "3", nil)
			})
		})
	}
}

func TestFailedAppendFailsLaterRequests(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		log := &fakeLog{slow: true}
		b.load(log)
		first, second := b.submit(put{"a", "1"}), b.submit(put{"a", "2"})
		reader := b.submit(read{"a"})
		log.commit(errors.New("disk"))
		b.expect("first", first, nil, kerr.CoordinatorNotAvailable)
		b.expect("second, never appended", second, nil, kerr.CoordinatorNotAvailable)
		b.expect("a reader of them", reader, nil, kerr.CoordinatorNotAvailable)
		if log.appends != 1 {
			b.Errorf("%d appends", log.appends)
		}
	})
}

// A machine that panics is reloaded, whichever call triggered the panic. Waiting requests fail, and other partitions
// are not affected.
func TestPanicReloadsOnlyThatMachine(t *testing.T) {
	sender := &fakeSender{}
	tests := map[string]struct {
		prepare any
		call    func(b *fixture)
	}{
		"submit":    {nil, func(b *fixture) { b.expect("it", b.submit(read{"a"}), nil, kerr.NotCoordinator) }},
		"broadcast": {nil, func(b *fixture) { b.Broadcast(read{"a"}) }},
		"timer":     {alarm{time.Second}, func(*fixture) { time.Sleep(time.Second) }},
		"send":      {send{3}, func(*fixture) { sender.done[0]("ok", nil) }},
		"mark":      {nil, func(b *fixture) { b.expect("it", b.mark(machine.Marker{}), nil, kerr.CoordinatorNotAvailable) }},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			withRuntime(t, Options{Sender: sender}, func(b *fixture) {
				b.Load(1, 1, &fakeLog{})
				b.load(&fakeLog{})
				b.expect("a", b.submit(put{"a", "1"}), "1", nil)
				b.expect("prepare", b.submit(test.prepare), nil, nil)
				waiter := b.submit(wait{})
				b.expect("trap", b.submit(trap{}), nil, nil)
				test.call(b)
				synctest.Wait()
				b.expect("waiting request", waiter, nil, kerr.NotCoordinator)
				b.expect("meanwhile", b.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
				b.Submit(1, read{}, func(_ any, err error) {
					if err != nil {
						b.Errorf("another partition: %v", err)
					}
				})
				time.Sleep(200 * time.Millisecond)
				b.expect("a after the reload", b.submit(read{"a"}), "1", nil)
			})
		})
	}
}

func TestLoadInProgress(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		log := &fakeLog{reading: make(chan struct{})}
		batch := record.NewBuilder(record.Options{})
		batch.Append(1, []byte("a"), []byte("old"), nil)
		batch.Append(1, []byte("bad"), []byte("?"), nil)
		log.write(batch.Build())
		b.expect("before the load", b.submit(read{"a"}), nil, kerr.NotCoordinator)
		b.Load(0, 5, log)
		b.expect("submit", b.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
		if _, err := b.Query(0, read{"a"}); !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			b.Errorf("query: %v", err)
		}
		b.Broadcast(put{"told", "later"})
		b.Load(0, 5, log)
		b.Load(0, 4, &fakeLog{})
		close(log.reading)
		synctest.Wait()
		b.expect("after the load", b.submit(read{"a"}), "old", nil)
		b.expect("broadcast during the load", b.submit(read{"told"}), "later", nil)
		b.Broadcast(put{"told", "now"})
		b.expect("broadcast after the load", b.submit(read{"told"}), "now", nil)
		if v := b.query("a"); v != "old" {
			b.Errorf("query: %v", v)
		}
	})
}

// Without a lease, another coordinator may have taken over, and a consumer would resume from stale offsets.
func TestQueryFailsWhenLeaseExpired(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		log := &fakeLog{}
		b.load(log)
		log.leaseExpired.Store(true)
		if _, err := b.Query(0, read{"a"}); !errors.Is(err, kerr.NotCoordinator) {
			b.Errorf("lease expired: %v", err)
		}
		log.leaseExpired.Store(false)
		if _, err := b.Query(0, read{"a"}); err != nil {
			b.Errorf("with a lease: %v", err)
		}
	})
}

func TestLoadReadsTransactionsAndMarkers(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		log := &fakeLog{}
		builder := record.NewBuilder(record.Options{Transactional: true, Producer: &record.Producer{ID: 9, Epoch: 2}})
		builder.Append(1, []byte("t"), []byte("v"), nil)
		log.write(builder.Build())
		log.write(record.NewEndTxn(9, 2, record.Control{Type: record.Commit, CoordinatorEpoch: 4}, 1))
		log.write(record.NewEndTxn(9, 2, record.Control{Type: record.LeaderChange}, 1))
		log.write(record.NewEndTxn(9, 2, record.Control{Type: record.Abort, CoordinatorEpoch: 4}, 1).Emptied(nil)) // by Kafka's compaction
		b.load(log)
		v, err := b.Query(0, nil)
		if err != nil {
			b.Fatal(err)
		}
		m := v.(*fakeMachine)
		want := machine.Marker{ProducerID: 9, ProducerEpoch: 2, CoordinatorEpoch: 4, Commit: true}
		if m.txns != 1 || len(m.markers) != 1 || m.markers[0] != want {
			b.Errorf("%d records in transactions, markers %+v", m.txns, m.markers)
		}
	})
}

func TestFailedLoadIsRetried(t *testing.T) {
	builder := record.NewBuilder(record.Options{})
	builder.Append(1, []byte("a"), []byte("1"), nil)
	good := builder.Build()
	cut := bytes.Clone(good)[:len(good)-1]
	broken := bytes.Clone(good)
	broken[record.HeaderSize] = 0xff
	builder = record.NewBuilder(record.Options{})
	builder.Append(1, []byte("worse"), nil, nil)
	panicking := builder.Build()
	tests := map[string]struct{ inject, repair func(l *fakeLog) }{
		"a read fails":         {func(l *fakeLog) { l.readErr = errors.New("disk") }, func(l *fakeLog) { l.readErr = nil }},
		"not committed":        {func(l *fakeLog) { l.commitErr = errors.New("no sync") }, func(l *fakeLog) { l.commitErr = nil }},
		"the log ends":         {func(l *fakeLog) { l.gap = true }, func(l *fakeLog) { l.gap = false }},
		"a batch is truncated": {func(l *fakeLog) { l.batches[0] = cut }, func(l *fakeLog) { l.batches[0] = good }},
		"a batch is wrong":     {func(l *fakeLog) { l.batches[0] = broken }, func(l *fakeLog) { l.batches[0] = good }},
		"a record panics":      {func(l *fakeLog) { l.batches[0] = panicking }, func(l *fakeLog) { l.batches[0] = good }},
		"a marker is wrong": {
			func(l *fakeLog) { l.batches[0] = control([]byte{0}) }, func(l *fakeLog) { l.batches[0] = good },
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			withRuntime(t, Options{}, func(b *fixture) {
				log := &fakeLog{}
				log.write(good)
				log.set(func() { test.inject(log) })
				b.Load(0, 1, log)
				b.expect("loading", b.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
				time.Sleep(time.Second)
				b.expect("still loading", b.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
				log.set(func() { test.repair(log) })
				time.Sleep(time.Second)
				b.expect("loaded", b.submit(read{"a"}), "1", nil)
			})
		})
	}
}

func control(key []byte) record.Batch {
	builder := record.NewBuilder(record.Options{Control: true})
	builder.Append(1, key, nil, nil)
	return builder.Build()
}

func TestUnload(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		log := &fakeLog{slow: true}
		b.load(log)
		waiter, writer := b.submit(wait{}), b.submit(put{"a", "1"})
		b.submit(alarm{time.Hour})
		b.Unload(0, 0)
		b.expectPending("an unload of an older epoch", waiter)
		b.Unload(0, 1)
		b.expect("request waiting for the machine", waiter, nil, kerr.NotCoordinator)
		b.expect("request waiting for a commit", writer, nil, kerr.NotCoordinator)
		b.expect("new request", b.submit(read{"a"}), nil, kerr.NotCoordinator)
		log.commit(nil) // no request waits for it
		b.Broadcast(put{"x", "y"})

		b.reload(log)
		b.expect("the write was in the log", b.submit(read{"a"}), "1", nil)
		b.Unload(0, -1)
		b.expect("unload of any epoch", b.submit(read{"a"}), nil, kerr.NotCoordinator)
	})
}

func TestNewerLoadReplacesOlder(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		slow := &fakeLog{reading: make(chan struct{}), next: 1}
		b.Load(0, 1, slow)
		synctest.Wait()
		b.reload(&fakeLog{})
		b.expect("the newer log", b.submit(put{"a", "1"}), "1", nil)
		close(slow.reading)
		synctest.Wait()
		b.expect("the older load is ignored", b.submit(read{"a"}), "1", nil)

		b.Load(0, 3, slow)
		b.Unload(0, 3)
		b.expect("unloaded before it was loaded", b.submit(read{"a"}), nil, kerr.NotCoordinator)
	})
}

func TestMachinesGetTheLeaderEpoch(t *testing.T) {
	var got [][2]int32
	withRuntime(t, Options{Machine: func(partition, epoch int32) machine.Machine {
		got = append(got, [2]int32{partition, epoch})
		return newFakeMachine(partition, epoch)
	}}, func(b *fixture) {
		log := &fakeLog{}
		for _, epoch := range []int32{7, 9} {
			b.Load(1, epoch, log)
			synctest.Wait()
		}
		if want := [][2]int32{{1, 7}, {1, 9}}; !slices.Equal(got, want) {
			b.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestTimers(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		b.load(&fakeLog{})
		waiter := b.submit(wait{})
		b.submit(alarm{time.Second})
		b.submit(alarm{3 * time.Second}) // instead of the first
		time.Sleep(2 * time.Second)
		b.expectPending("before the alarm", waiter)
		time.Sleep(2 * time.Second)
		b.expect("after the alarm", waiter, "woken", nil)

		waiter = b.submit(wait{})
		b.submit(alarm{time.Second})
		b.submit(alarm{-1})
		time.Sleep(2 * time.Second)
		b.expectPending("a stopped alarm", waiter)
		b.expect("wake", b.submit(wake{}), "woken", nil)
		b.expect("waiter", waiter, "woken", nil)
	})
}

func TestSends(t *testing.T) {
	s := &fakeSender{}
	withRuntime(t, Options{Sender: s}, func(b *fixture) {
		log := &fakeLog{slow: true}
		b.load(log)
		b.submit(send{3})
		synctest.Wait()
		if len(s.sent) != 0 {
			b.Fatal("sent before the commit")
		}
		log.commit(nil)
		synctest.Wait()
		if len(s.sent) != 1 || s.sent[0].Broker != 3 {
			b.Fatalf("sent %+v", s.sent)
		}
		s.done[0]("ok", nil)
		log.commit(nil)
		b.expect("the outcome", b.submit(read{"sent"}), "ok<nil>", nil)

		b.submit(send{4})
		log.commit(nil)
		b.Unload(0, 1)
		s.done[1]("late", nil)
		b.Load(0, 2, log)
		synctest.Wait()
		b.expect("a result from an earlier term", b.submit(read{"sent"}), "ok<nil>", nil)

		b.submit(send{5})
		log.commit(errors.New("disk"))
		synctest.Wait()
		if len(s.sent) != 2 {
			b.Errorf("sent after a failed append: %+v", s.sent)
		}
	})
}

// The partition moves away and back between the commit of a decision and its send.
func TestSendFromEarlierTermIsDropped(t *testing.T) {
	s := &fakeSender{}
	withRuntime(t, Options{Sender: s}, func(b *fixture) {
		log := &fakeLog{slow: true}
		b.load(log)
		b.Submit(0, send{3}, func(any, error) {
			b.Unload(0, 1)
			b.Load(0, 2, log)
			synctest.Wait()
		})
		log.commit(nil)
		b.expect("the next term", b.submit(read{"?"}), "", nil)
		if len(s.sent) != 0 {
			b.Errorf("sent %+v", s.sent)
		}
	})
}

type fakeSender struct {
	sent []machine.Send
	done []func(any, error)
}

func (s *fakeSender) Send(send machine.Send, done func(any, error)) {
	s.sent, s.done = append(s.sent, send), append(s.done, done)
}

func TestQueuesAreBounded(t *testing.T) {
	withRuntime(t, Options{MaxWaiting: 2, MaxPendingBytes: 500}, func(b *fixture) {
		log := &fakeLog{slow: true}
		b.load(log)
		first, second := b.submit(wait{}), b.submit(wait{})
		b.expect("one too many", b.submit(wait{}), nil, kerr.CoordinatorNotAvailable)
		b.expect("a request that does not wait for others", b.submit(read{"a"}), "", nil)
		b.Unload(0, -1)
		b.expect("first", first, nil, kerr.NotCoordinator)
		b.expect("second", second, nil, kerr.NotCoordinator)

		b.reload(log)
		b.submit(put{"a", "1"}) // in flight
		b.Broadcast(burst{5})
		b.expect("too many bytes", b.submit(read{"a"}), nil, kerr.CoordinatorNotAvailable)
		log.commit(nil)
		log.commit(nil)
		b.expect("capacity available again", b.submit(read{"a"}), "1", nil)
	})
}

func (b *fixture) reload(log Log) {
	b.Helper()
	b.Load(0, 2, log)
	synctest.Wait()
}

func TestStoppedRuntimeFailsRequests(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		b.load(&fakeLog{})
		waiter := b.submit(wait{})
		slow := &fakeLog{reading: make(chan struct{}), next: 1}
		b.Load(1, 1, slow)
		synctest.Wait()
		b.cancel()
		close(slow.reading)
		b.expect("waiter", waiter, nil, kerr.NotCoordinator)
		b.Load(0, 9, &fakeLog{})
		b.Unload(0, 9)
		b.expect("a load after the end", b.submit(read{"a"}), nil, kerr.NotCoordinator)
	})
}

func TestNoSuchPartition(t *testing.T) {
	withRuntime(t, Options{}, func(b *fixture) {
		for _, partition := range []int32{-1, 2} {
			b.Load(partition, 1, &fakeLog{})
			b.Unload(partition, 1)
			var err error
			b.Submit(partition, read{}, func(_ any, e error) { err = e })
			if !errors.Is(err, kerr.NotCoordinator) {
				b.Errorf("submit to %d: %v", partition, err)
			}
			if _, err := b.Query(partition, read{}); !errors.Is(err, kerr.NotCoordinator) {
				b.Errorf("query of %d: %v", partition, err)
			}
		}
	})
}

func TestObserve(t *testing.T) {
	var took time.Duration
	withRuntime(t, Options{Observe: func(_ int32, d time.Duration) { took = d }}, func(b *fixture) {
		log := &fakeLog{reading: make(chan struct{})}
		builder := record.NewBuilder(record.Options{})
		builder.Append(1, []byte("a"), []byte("1"), nil)
		log.write(builder.Build())
		b.Load(0, 1, log)
		time.Sleep(time.Second)
		close(log.reading)
		synctest.Wait()
		if took != time.Second {
			b.Errorf("the load took %v", took)
		}
	})
}

// TestPartition pins the hash to what Java computes.
func TestPartition(t *testing.T) {
	r := New(Options{Partitions: 50, Machine: newFakeMachine})
	if r.Partitions() != 50 {
		t.Error("partitions")
	}
	for key, want := range map[string]int32{
		"": 0, "g": 3, "polygenelubricants": 0, "my-group": 36, "gruppe-ä": 48, "😀": 49,
	} {
		if got := r.Partition(key); got != want {
			t.Errorf("partition of %q is %d, want %d", key, got, want)
		}
	}
}
