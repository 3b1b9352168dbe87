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
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		a := f.submit(put{"a", "1"})
		f.expectPending("a write before its commit", a)
		latest := f.submit(read{"a"})
		f.expectPending("a reply that depends on uncommitted records", latest)
		if v := f.query("a"); v != "" {
			f.Fatalf("a query sees %v before the commit", v)
		}
		log.commit(nil)
		f.expect("write", a, "1", nil)
		f.expect("read", latest, "1", nil)
		if v := f.query("a"); v != "1" {
			f.Fatalf("a query sees %v after the commit", v)
		}
		f.expect("read, nothing in flight", f.submit(read{"a"}), "1", nil)
	})
}

func TestBurstSharesAppends(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		first := f.submit(put{"k", "0"})
		var rest []*response
		for range 50 {
			rest = append(rest, f.submit(put{"k", "n"}))
		}
		if log.appends != 1 {
			f.Fatalf("%d appends before the first commit", log.appends)
		}
		log.commit(nil)
		f.expect("first", first, "0", nil)
		f.expectPending("second", rest[0])
		log.commit(nil)
		for _, a := range rest {
			f.expect("rest", a, "n", nil)
		}
		if log.appends != 2 || log.batches[1].Count() != 50 {
			f.Fatalf("%d appends, the second of %d records", log.appends, log.batches[1].Count())
		}
		for _, batch := range log.batches {
			if err := batch.Check(); err != nil {
				f.Fatal(err)
			}
		}
	})
}

func TestLargeDecisionIsSplit(t *testing.T) {
	withRuntime(t, Options{MaxBatchBytes: 1000}, func(f *fixture) {
		log := &fakeLog{}
		f.load(log)
		f.expect("burst", f.submit(burst{100}), nil, nil)
		for _, batch := range log.batches {
			if len(batch) > 1000 {
				f.Errorf("a batch of %d bytes", len(batch))
			}
		}
		if log.next != 100 {
			f.Errorf("%d records", log.next)
		}
	})
}

func TestTransactionsHaveTheirOwnBatches(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		f.submit(put{"a", "1"})
		for _, e := range []any{txn{7}, txn{7}, txn{8}, put{"b", "2"}} {
			f.submit(e)
		}
		for len(log.waiting) > 0 {
			log.commit(nil)
		}
		var ids []int64
		for _, batch := range log.batches {
			ids = append(ids, batch.ProducerID())
			if batch.IsTransactional() != (batch.ProducerID() >= 0) {
				f.Errorf("batch of producer %d: transactional %v", batch.ProducerID(), batch.IsTransactional())
			}
		}
		if want := []int64{-1, 7, 8, -1}; !equal(ids, want) {
			f.Errorf("batches of producers %v, want %v", ids, want)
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
			withRuntime(t, Options{}, func(f *fixture) {
				log := &fakeLog{}
				f.load(log)
				f.expect("a", f.submit(put{"a", "1"}), "1", nil)
				waiter := f.submit(wait{})
				f.expect("alarm", f.submit(alarm{time.Millisecond}), nil, nil)
				log.set(func() { test.fail(log, test.err) })
				failed := f.submit(put{"b", "2"})
				f.expect("the write that failed", failed, nil, test.wantErr)
				f.expect("waiting request", waiter, nil, kerr.NotCoordinator)
				f.expect("meanwhile", f.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
				time.Sleep(200 * time.Millisecond)
				f.expect("a after the reload", f.submit(read{"a"}), "1", nil)
				want := ""
				if test.written {
					want = "2"
				}
				f.expect("b after the reload", f.submit(read{"b"}), want, nil)
				f.expect("another write", f.submit(put{"c", "3"}), "3", nil)
			})
		})
	}
}

func TestFailedAppendFailsLaterRequests(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		first, second := f.submit(put{"a", "1"}), f.submit(put{"a", "2"})
		reader := f.submit(read{"a"})
		log.commit(errors.New("disk"))
		f.expect("first", first, nil, kerr.CoordinatorNotAvailable)
		f.expect("second, never appended", second, nil, kerr.CoordinatorNotAvailable)
		f.expect("a reader of them", reader, nil, kerr.CoordinatorNotAvailable)
		if log.appends != 1 {
			f.Errorf("%d appends", log.appends)
		}
	})
}

// A machine that panics is reloaded, whichever call triggered the panic. Waiting requests fail, and other partitions
// are not affected.
func TestPanicReloadsOnlyThatMachine(t *testing.T) {
	sender := &fakeSender{}
	tests := map[string]struct {
		prepare any
		call    func(f *fixture)
	}{
		"submit":    {nil, func(f *fixture) { f.expect("it", f.submit(read{"a"}), nil, kerr.NotCoordinator) }},
		"broadcast": {nil, func(f *fixture) { f.Broadcast(read{"a"}) }},
		"timer":     {alarm{time.Second}, func(*fixture) { time.Sleep(time.Second) }},
		"send":      {send{3}, func(*fixture) { sender.done[0]("ok", nil) }},
		"mark":      {nil, func(f *fixture) { f.expect("it", f.mark(machine.Marker{}), nil, kerr.CoordinatorNotAvailable) }},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			withRuntime(t, Options{Sender: sender}, func(f *fixture) {
				f.Load(1, 1, &fakeLog{})
				f.load(&fakeLog{})
				f.expect("a", f.submit(put{"a", "1"}), "1", nil)
				f.expect("prepare", f.submit(test.prepare), nil, nil)
				waiter := f.submit(wait{})
				f.expect("trap", f.submit(trap{}), nil, nil)
				test.call(f)
				synctest.Wait()
				f.expect("waiting request", waiter, nil, kerr.NotCoordinator)
				f.expect("meanwhile", f.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
				f.Submit(1, read{}, func(_ any, err error) {
					if err != nil {
						f.Errorf("another partition: %v", err)
					}
				})
				time.Sleep(200 * time.Millisecond)
				f.expect("a after the reload", f.submit(read{"a"}), "1", nil)
			})
		})
	}
}

func TestLoadInProgress(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{reading: make(chan struct{})}
		batch := record.NewBuilder(record.Options{})
		batch.Append(1, []byte("a"), []byte("old"), nil)
		batch.Append(1, []byte("bad"), []byte("?"), nil)
		log.write(batch.Build())
		f.expect("before the load", f.submit(read{"a"}), nil, kerr.NotCoordinator)
		f.Load(0, 5, log)
		f.expect("submit", f.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
		if _, err := f.Query(0, read{"a"}); !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			f.Errorf("query: %v", err)
		}
		f.Broadcast(put{"told", "later"})
		f.Load(0, 5, log)
		f.Load(0, 4, &fakeLog{})
		close(log.reading)
		synctest.Wait()
		f.expect("after the load", f.submit(read{"a"}), "old", nil)
		f.expect("broadcast during the load", f.submit(read{"told"}), "later", nil)
		f.Broadcast(put{"told", "now"})
		f.expect("broadcast after the load", f.submit(read{"told"}), "now", nil)
		if v := f.query("a"); v != "old" {
			f.Errorf("query: %v", v)
		}
	})
}

// Without a lease, another coordinator may have taken over, and a consumer would resume from stale offsets.
func TestQueryFailsWhenLeaseExpired(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{}
		f.load(log)
		log.leaseExpired.Store(true)
		if _, err := f.Query(0, read{"a"}); !errors.Is(err, kerr.NotCoordinator) {
			f.Errorf("lease expired: %v", err)
		}
		log.leaseExpired.Store(false)
		if _, err := f.Query(0, read{"a"}); err != nil {
			f.Errorf("with a lease: %v", err)
		}
	})
}

func TestLoadReadsTransactionsAndMarkers(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{}
		builder := record.NewBuilder(record.Options{Transactional: true, Producer: &record.Producer{ID: 9, Epoch: 2}})
		builder.Append(1, []byte("t"), []byte("v"), nil)
		log.write(builder.Build())
		log.write(record.NewEndTxn(9, 2, record.Control{Type: record.Commit, CoordinatorEpoch: 4}, 1))
		log.write(record.NewEndTxn(9, 2, record.Control{Type: record.LeaderChange}, 1))
		log.write(record.NewEndTxn(9, 2, record.Control{Type: record.Abort, CoordinatorEpoch: 4}, 1).Emptied(nil)) // by Kafka's compaction
		f.load(log)
		v, err := f.Query(0, nil)
		if err != nil {
			f.Fatal(err)
		}
		m := v.(*fakeMachine)
		want := machine.Marker{ProducerID: 9, ProducerEpoch: 2, CoordinatorEpoch: 4, Commit: true}
		if m.txns != 1 || len(m.markers) != 1 || m.markers[0] != want {
			f.Errorf("%d records in transactions, markers %+v", m.txns, m.markers)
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
			withRuntime(t, Options{}, func(f *fixture) {
				log := &fakeLog{}
				log.write(good)
				log.set(func() { test.inject(log) })
				f.Load(0, 1, log)
				f.expect("loading", f.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
				time.Sleep(time.Second)
				f.expect("still loading", f.submit(read{"a"}), nil, kerr.CoordinatorLoadInProgress)
				log.set(func() { test.repair(log) })
				time.Sleep(time.Second)
				f.expect("loaded", f.submit(read{"a"}), "1", nil)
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
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		waiter, writer := f.submit(wait{}), f.submit(put{"a", "1"})
		f.submit(alarm{time.Hour})
		f.Unload(0, 0)
		f.expectPending("an unload of an older epoch", waiter)
		f.Unload(0, 1)
		f.expect("request waiting for the machine", waiter, nil, kerr.NotCoordinator)
		f.expect("request waiting for a commit", writer, nil, kerr.NotCoordinator)
		f.expect("new request", f.submit(read{"a"}), nil, kerr.NotCoordinator)
		log.commit(nil) // no request waits for it
		f.Broadcast(put{"x", "y"})

		f.reload(log)
		f.expect("the write was in the log", f.submit(read{"a"}), "1", nil)
		f.Unload(0, -1)
		f.expect("unload of any epoch", f.submit(read{"a"}), nil, kerr.NotCoordinator)
	})
}

func TestNewerLoadReplacesOlder(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		slow := &fakeLog{reading: make(chan struct{}), next: 1}
		f.Load(0, 1, slow)
		synctest.Wait()
		f.reload(&fakeLog{})
		f.expect("the newer log", f.submit(put{"a", "1"}), "1", nil)
		close(slow.reading)
		synctest.Wait()
		f.expect("the older load is ignored", f.submit(read{"a"}), "1", nil)

		f.Load(0, 3, slow)
		f.Unload(0, 3)
		f.expect("unloaded before it was loaded", f.submit(read{"a"}), nil, kerr.NotCoordinator)
	})
}

func TestMachinesGetTheLeaderEpoch(t *testing.T) {
	var got [][2]int32
	withRuntime(t, Options{Machine: func(partition, epoch int32) machine.Machine {
		got = append(got, [2]int32{partition, epoch})
		return newFakeMachine(partition, epoch)
	}}, func(f *fixture) {
		log := &fakeLog{}
		for _, epoch := range []int32{7, 9} {
			f.Load(1, epoch, log)
			synctest.Wait()
		}
		if want := [][2]int32{{1, 7}, {1, 9}}; !slices.Equal(got, want) {
			f.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestTimers(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		f.load(&fakeLog{})
		waiter := f.submit(wait{})
		f.submit(alarm{time.Second})
		f.submit(alarm{3 * time.Second}) // instead of the first
		time.Sleep(2 * time.Second)
		f.expectPending("before the alarm", waiter)
		time.Sleep(2 * time.Second)
		f.expect("after the alarm", waiter, "woken", nil)

		waiter = f.submit(wait{})
		f.submit(alarm{time.Second})
		f.submit(alarm{-1})
		time.Sleep(2 * time.Second)
		f.expectPending("a stopped alarm", waiter)
		f.expect("wake", f.submit(wake{}), "woken", nil)
		f.expect("waiter", waiter, "woken", nil)
	})
}

func TestSends(t *testing.T) {
	s := &fakeSender{}
	withRuntime(t, Options{Sender: s}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		f.submit(send{3})
		synctest.Wait()
		if len(s.sent) != 0 {
			f.Fatal("sent before the commit")
		}
		log.commit(nil)
		synctest.Wait()
		if len(s.sent) != 1 || s.sent[0].Broker != 3 {
			f.Fatalf("sent %+v", s.sent)
		}
		s.done[0]("ok", nil)
		log.commit(nil)
		f.expect("the outcome", f.submit(read{"sent"}), "ok<nil>", nil)

		f.submit(send{4})
		log.commit(nil)
		f.Unload(0, 1)
		s.done[1]("late", nil)
		f.Load(0, 2, log)
		synctest.Wait()
		f.expect("a result from an earlier term", f.submit(read{"sent"}), "ok<nil>", nil)

		f.submit(send{5})
		log.commit(errors.New("disk"))
		synctest.Wait()
		if len(s.sent) != 2 {
			f.Errorf("sent after a failed append: %+v", s.sent)
		}
	})
}

// The partition moves away and back between the commit of a decision and its send.
func TestSendFromEarlierTermIsDropped(t *testing.T) {
	s := &fakeSender{}
	withRuntime(t, Options{Sender: s}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		f.Submit(0, send{3}, func(any, error) {
			f.Unload(0, 1)
			f.Load(0, 2, log)
			synctest.Wait()
		})
		log.commit(nil)
		f.expect("the next term", f.submit(read{"?"}), "", nil)
		if len(s.sent) != 0 {
			f.Errorf("sent %+v", s.sent)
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
	withRuntime(t, Options{MaxWaiting: 2, MaxPendingBytes: 500}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		first, second := f.submit(wait{}), f.submit(wait{})
		f.expect("one too many", f.submit(wait{}), nil, kerr.CoordinatorNotAvailable)
		f.expect("a request that does not wait for others", f.submit(read{"a"}), "", nil)
		f.Unload(0, -1)
		f.expect("first", first, nil, kerr.NotCoordinator)
		f.expect("second", second, nil, kerr.NotCoordinator)

		f.reload(log)
		f.submit(put{"a", "1"}) // in flight
		f.Broadcast(burst{5})
		f.expect("too many bytes", f.submit(read{"a"}), nil, kerr.CoordinatorNotAvailable)
		log.commit(nil)
		log.commit(nil)
		f.expect("capacity available again", f.submit(read{"a"}), "1", nil)
	})
}

func (f *fixture) reload(log Log) {
	f.Helper()
	f.Load(0, 2, log)
	synctest.Wait()
}

func TestStoppedRuntimeFailsRequests(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		f.load(&fakeLog{})
		waiter := f.submit(wait{})
		slow := &fakeLog{reading: make(chan struct{}), next: 1}
		f.Load(1, 1, slow)
		synctest.Wait()
		f.cancel()
		close(slow.reading)
		f.expect("waiter", waiter, nil, kerr.NotCoordinator)
		f.Load(0, 9, &fakeLog{})
		f.Unload(0, 9)
		f.expect("a load after the end", f.submit(read{"a"}), nil, kerr.NotCoordinator)
	})
}

func TestNoSuchPartition(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		for _, partition := range []int32{-1, 2} {
			f.Load(partition, 1, &fakeLog{})
			f.Unload(partition, 1)
			var err error
			f.Submit(partition, read{}, func(_ any, e error) { err = e })
			if !errors.Is(err, kerr.NotCoordinator) {
				f.Errorf("submit to %d: %v", partition, err)
			}
			if _, err := f.Query(partition, read{}); !errors.Is(err, kerr.NotCoordinator) {
				f.Errorf("query of %d: %v", partition, err)
			}
		}
	})
}

func TestObserve(t *testing.T) {
	var took time.Duration
	withRuntime(t, Options{Observe: func(_ int32, d time.Duration) { took = d }}, func(f *fixture) {
		log := &fakeLog{reading: make(chan struct{})}
		builder := record.NewBuilder(record.Options{})
		builder.Append(1, []byte("a"), []byte("1"), nil)
		log.write(builder.Build())
		f.Load(0, 1, log)
		time.Sleep(time.Second)
		close(log.reading)
		synctest.Wait()
		if took != time.Second {
			f.Errorf("the load took %v", took)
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
