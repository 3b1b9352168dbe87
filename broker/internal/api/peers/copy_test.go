package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/producer"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// leader is broker 1. It leads some partitions in epoch 5, and broker 2 is in sync with it, in life 7.
type leader struct {
	t          *testing.T
	partitions []*partition.Partition
	logs       []*commitlog.Log
	route      route.Route
	conn       uint64
	level      int16           // of the followers
	live       context.Context // of the connection
	end        context.CancelFunc
}

func newLeader(t *testing.T, partitions int) *leader {
	t.Helper()
	e := env.Real()
	e.FS = env.NewMemFS()
	dir, err := commitlog.OpenDir(e, "/data", commitlog.DirOptions{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	l := &leader{t: t}
	for i := range int32(partitions) {
		producers := producer.New()
		log, err := dir.Open("t", i, [16]byte{1}, commitlog.Config{}, producers)
		if err != nil {
			t.Fatal(err)
		}
		p := partition.New(partition.Options{Topic: "t", Index: i, TopicID: [16]byte{1}, NodeID: 1, Log: log, Producers: producers, Env: e, MaxLag: time.Minute, Config: partition.Config{Delete: true}})
		p.Lead(metadata.Partition{Leader: 1, LeaderEpoch: 5, Replicas: []int32{1, 2}, ISR: []int32{1, 2}})
		l.partitions, l.logs = append(l.partitions, p), append(l.logs, log)
	}
	l.route = copyRoute(Copying{
		Clock: e.Clock,
		Find:  l.find,
		Level: func(int32) int16 { return l.level },
		Epoch: func(node int32) int64 { return map[int32]int64{2: 7, 3: 8}[node] },
	})
	l.live, l.end = context.WithCancel(t.Context())
	t.Cleanup(l.end)
	return l
}

func (l *leader) find(id peer.PartitionID) (*partition.Partition, error) {
	if int(id.Index) < len(l.partitions) {
		return l.partitions[id.Index], nil
	}
	return nil, kerr.UnknownTopicID
}

// write appends a batch of one record to a partition.
func (l *leader) write(index int32, bytes int) {
	l.t.Helper()
	b := record.NewBuilder(record.Options{})
	b.Append(1, nil, make([]byte, bytes), nil)
	request := partition.AppendRequest{Acks: partition.AcksLeader, CurrentEpoch: -1, ProduceVersion: 9}
	l.partitions[index].Append(b.Build(), request, appended(func(err error) {
		if err != nil {
			l.t.Error(err)
		}
	}))
}

// appended takes what became of an append.
type appended func(err error)

// Appended passes it on.
func (f appended) Appended(_ int, _ partition.AppendResult, err error) { f(err) }

// wants asks for the records behind an empty log.
func wants(index int32) peer.CopyAsk {
	return peer.CopyAsk{PartitionID: peer.PartitionID{Topic: [16]byte{1}, Index: index}, LeaderEpoch: 5, Tail: isr.Tail{Epoch: -1}, Wants: true}
}

// request is one of broker 2.
func request(asks ...peer.CopyAsk) peer.CopyRequest {
	return peer.CopyRequest{Node: 2, Epoch: 7, MaxWait: 500, MaxBytes: 1 << 20, Parts: asks}
}

// ask begins a request. What it returns waits for the answer.
func (l *leader) ask(r peer.CopyRequest) func() []string {
	l.t.Helper()
	resp, pending, err := l.route.Start(l.live, &route.Session{ConnID: l.conn}, peer.Version, r.Append(nil))
	if err != nil {
		l.t.Fatal(err)
	}
	ready := make(waiter, 1)
	if pending == nil {
		ready.Ready()
	} else {
		pending.Wait(ready)
	}
	return func() []string {
		l.t.Helper()
		<-ready
		return l.read(resp)
	}
}

// waiter is told of an answer.
type waiter chan struct{}

func (w waiter) Ready() { w <- struct{}{} }

// read puts an answer into words.
func (l *leader) read(resp route.Response) (said []string) {
	l.t.Helper()
	var out wire.Out
	if err := resp.Respond(&out); err != nil {
		l.t.Fatal(err)
	}
	defer out.Reset()
	var all []byte
	err := out.Each(func(b []byte, body wire.Body) error {
		if body == nil {
			all = append(all, b...)
			return nil
		}
		at := len(all)
		all = append(all, make([]byte, body.Len())...)
		if _, err := body.ReadAt(all[at:], 0); !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	})
	if err != nil {
		l.t.Fatal(err)
	}
	answer, err := peer.ReadCopyAnswer(all)
	if err != nil {
		return []string{err.Error()}
	}
	for {
		part, records, more, err := answer.Next()
		if err != nil {
			l.t.Fatal(err)
		}
		if !more {
			return said
		}
		said = append(said, fmt.Sprintf("%d: %s", part.Index, inWords(&part, records)))
	}
}

func inWords(part *peer.CopyPart, records []byte) string {
	switch err := kerr.ErrorForCode(part.Code); {
	case err != nil:
		return strings.SplitN(err.Error(), ":", 2)[0]
	case part.Parted:
		return fmt.Sprintf("epoch %d ends at %d", part.At.Epoch, part.At.End)
	case part.Records < 0:
		return fmt.Sprintf("committed from %d to %d", part.LogStart, part.HighWatermark)
	}
	var offsets []int64
	for len(records) > 0 {
		b, rest, err := record.Split(records)
		if err != nil {
			return err.Error()
		}
		offsets, records = append(offsets, b.BaseOffset()), rest
	}
	return fmt.Sprintf("offsets %v, committed to %d", offsets, part.HighWatermark)
}

// TestAFollowerIsToldWhyItGetsNothing: each of these is something that a follower has to act on.
func TestAFollowerIsToldWhyItGetsNothing(t *testing.T) {
	change := func(f func(r *peer.CopyRequest)) peer.CopyRequest {
		r := request(wants(0))
		f(&r)
		return r
	}
	for name, c := range map[string]struct {
		request peer.CopyRequest
		want    string
	}{
		"nothing is wrong":        {request(wants(0)), "0: offsets [0], committed to 0"},
		"a life that is over":     {change(func(r *peer.CopyRequest) { r.Epoch = 6 }), "STALE_BROKER_EPOCH"},
		"a broker nobody knows":   {change(func(r *peer.CopyRequest) { r.Node = 9 }), "STALE_BROKER_EPOCH"},
		"a broker that copies it": {change(func(r *peer.CopyRequest) { r.Node, r.Epoch = 3, 8 }), "0: UNKNOWN_LEADER_EPOCH"},
		"an unknown partition":    {request(wants(4)), "4: UNKNOWN_TOPIC_ID"},
		"an earlier leader":       {change(func(r *peer.CopyRequest) { r.Parts[0].LeaderEpoch = 4 }), "0: FENCED_LEADER_EPOCH"},
		"a later leader":          {change(func(r *peer.CopyRequest) { r.Parts[0].LeaderEpoch = 6 }), "0: UNKNOWN_LEADER_EPOCH"},
		"another history":         {change(func(r *peer.CopyRequest) { r.Parts[0].Tail = isr.Tail{Epoch: 3, End: 8} }), "0: epoch 3 ends at 0"},
		"no room for an answer":   {change(func(r *peer.CopyRequest) { r.MaxBytes = -5 }), "0: offsets [0], committed to 0"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t, 1)
			l.write(0, 10)
			if got := l.ask(c.request)(); len(got) != 1 || !strings.HasPrefix(got[0], c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestARequestThatMakesNoSenseEndsTheConnection(t *testing.T) {
	r := request(wants(0))
	whole := r.Append(nil)
	count := slices.Clone(whole)
	copy(count[20:], []byte{0x7f, 0xff, 0xff, 0xff})
	negative := slices.Clone(whole)
	copy(negative[20:], []byte{0xff, 0xff, 0xff, 0xfe})
	l := newLeader(t, 1)
	for name, body := range map[string][]byte{"empty": nil, "half": whole[:40], "more": append(slices.Clone(whole), 1), "a huge count": count, "a negative count": negative} {
		if _, _, err := l.route.Start(t.Context(), &route.Session{ConnID: 2}, peer.Version, body); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestARequestWaitsForRecords until there are some, the follower has more to say, or its time is over.
func TestARequestWaitsForRecords(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(l *leader)
		after     time.Duration
		want      []string
	}{
		"nothing comes":  {func(*leader) {}, 500 * time.Millisecond, nil},
		"a record comes": {func(l *leader) { l.write(0, 10) }, 100 * time.Millisecond, []string{"0: offsets [0], committed to 0"}},
		"there is more":  {func(l *leader) { l.ask(request()) }, 100 * time.Millisecond, nil},
		"the follower was no replica for a moment": {func(l *leader) {
			l.partitions[0].Lead(metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 1, Replicas: []int32{1}, ISR: []int32{1}})
			l.partitions[0].Lead(metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 2, Replicas: []int32{1, 2}, ISR: []int32{1}})
		}, 100 * time.Millisecond, []string{"0: UNKNOWN_LEADER_EPOCH"}},
		"another one leads": {func(l *leader) { l.partitions[1].Follow(2, 6) }, 100 * time.Millisecond, []string{"1: NOT_LEADER_FOR_PARTITION"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, began := newLeader(t, 2), time.Now()
				answer := l.ask(request(wants(0), wants(1)))
				time.AfterFunc(100*time.Millisecond, func() { c.meanwhile(l) })
				if got := answer(); !cmp.Equal(got, c.want) || time.Since(began) != c.after {
					t.Errorf("%q after %v", got, time.Since(began))
				}
			})
		})
	}
}

// TestWhatDoesNotFitComesNext: nobody wakes a request for records that were there before, so they must not be forgotten.
func TestWhatDoesNotFitComesNext(t *testing.T) {
	l := newLeader(t, 4)
	var asks []peer.CopyAsk
	for i, size := range []int{300 << 10, 300 << 10, 3 << 20, 10} {
		l.write(int32(i), size)
		asks = append(asks, wants(int32(i)))
	}
	r := request(asks...)
	r.MaxBytes = 500 << 10
	got := [][]string{l.ask(r)()}
	for r.Parts = nil; len(got) < 3; {
		got = append(got, l.ask(r)())
	}
	want := [][]string{
		{"0: offsets [0], committed to 0"}, {"1: offsets [0], committed to 0"}, {"2: offsets [0], committed to 0"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if last := l.ask(r)(); !cmp.Equal(last, []string{"3: offsets [0], committed to 0"}) {
		t.Error(last)
	}
}

// stored writes a record, and returns how a follower asks that has it.
func (l *leader) stored() peer.CopyAsk {
	l.t.Helper()
	l.write(0, 10)
	if err := l.logs[0].Sync(); err != nil {
		l.t.Fatal(err)
	}
	ask := wants(0)
	ask.Tail, ask.Synced = isr.Tail{Epoch: 5, End: 1}, 1
	return ask
}

// TestAFollowerHearsOfDeletedRecords though nothing else happens to the partition: else they would be back when it leads.
func TestAFollowerHearsOfDeletedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t, 1)
		ask := l.stored()
		if got := l.ask(request(ask))(); !cmp.Equal(got, []string{"0: committed from 0 to 1"}) {
			t.Fatal(got)
		}
		answer := l.ask(request())
		if _, err := l.partitions[0].DeleteRecords(1); err != nil {
			t.Fatal(err)
		}
		if got := answer(); !cmp.Equal(got, []string{"0: committed from 1 to 1"}) {
			t.Error(got)
		}
	})
}

// TestAFollowerThatComesBackHearsOfDeletedRecords though it has everything.
func TestAFollowerThatComesBackHearsOfDeletedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t, 1)
		ask := l.stored()
		l.ask(request(ask))()
		if _, err := l.partitions[0].DeleteRecords(1); err != nil {
			t.Fatal(err)
		}
		l.conn++
		if got := l.ask(request(ask))(); !cmp.Equal(got, []string{"0: committed from 1 to 1"}) {
			t.Error(got)
		}
	})
}

// TestAFollowerDeletesWhatItsLeaderHas deleted, and says why where it does not.
func TestAFollowerDeletesWhatItsLeaderHas(t *testing.T) {
	l := newLeader(t, 2)
	l.write(0, 10)
	l.write(0, 10)
	l.partitions[0].Follow(2, 6)
	copies := Copying{Find: l.find}
	at := func(index, epoch int32) peer.Deletion {
		return peer.Deletion{PartitionID: peer.PartitionID{Topic: [16]byte{1}, Index: index}, LeaderEpoch: epoch, Start: 1}
	}
	early, err := copies.delete(t.Context(), peer.Delete{Parts: []peer.Deletion{at(0, 6)}})
	if err != nil || !errors.Is(early.Errs[0].Err(), kerr.ReplicaNotAvailable) {
		t.Errorf("before its log is compared with the new leader's: %v, %v", early.Errs[0], err)
	}
	if err := l.partitions[0].Copy(6, nil, 2, 0); err != nil {
		t.Fatal(err)
	}
	a, err := copies.delete(t.Context(), peer.Delete{Parts: []peer.Deletion{at(0, 5), at(1, 5), at(7, 5), at(0, 6)}})
	if err != nil {
		t.Fatal(err)
	}
	var codes []int16
	for _, r := range a.Errs {
		if r == nil {
			r = &peer.Refusal{}
		}
		codes = append(codes, r.Code)
	}
	another := kerr.NotLeaderForPartition.Code
	if !cmp.Equal(codes, []int16{another, another, kerr.UnknownTopicID.Code, 0}) || l.partitions[0].Status().Start != 1 {
		t.Errorf("%v; the log begins at %d", codes, l.partitions[0].Status().Start)
	}
}

// TestNothingIsLeftOfAConnection that ends while its request is taken.
func TestNothingIsLeftOfAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t, 1)
		s := &session{c: &Copying{Clock: env.RealClock(), Epoch: func(int32) int64 { return 7 }, Find: func(peer.PartitionID) (*partition.Partition, error) {
			return l.partitions[0], nil
		}}, feeds: map[peer.PartitionID]*feed{}}
		s.c.Level = func(int32) int16 { return 0 }
		s.end()
		r := request(wants(0))
		if _, pending, err := s.handle(r.Append(nil)); pending != nil || err != nil {
			t.Error("it waits:", err)
		}
		l.write(0, 10)
		if len(s.news) > 0 || len(s.feeds) > 0 {
			t.Errorf("the partition still tells %d", len(s.news))
		}
	})
}
