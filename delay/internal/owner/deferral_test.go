package owner

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// deferralRun drives an owner's timeline and barrier without a broker, in steps of random length.
type deferralRun struct {
	t       *testing.T
	o       *Owner
	rand    *rand.Rand
	now     int64
	written int64 // of the last record
	next    int64 // offset
	fixed   int64 // the due time of records that are due long ago
	sent    map[string][]int
}

// ingest reads a few records that were written since the last call and are due immediately.
func (r *deferralRun) ingest(fixedDue bool) {
	entries := make([]timeline.Entry, 1+r.rand.IntN(4))
	for i := range entries {
		r.written += r.rand.Int64N((r.now-r.written)/2 + 1)
		e, text := &entries[i], strconv.FormatInt(r.next, 10)
		record := &kgo.Record{Key: []byte{byte(r.rand.IntN(2))}, Value: []byte(text)}
		record.Headers = []kgo.RecordHeader{{Key: delayformat.HeaderTopic, Value: []byte("orders")}}
		e.Key, e.Written, e.Data = timeline.Key{Due: r.written, Log: 1, Offset: r.next}, r.written, pack(nil, record)
		if fixedDue {
			e.Due = r.fixed
		}
		if r.rand.IntN(3) == 0 {
			e.ID = timeline.NewID(text)
		}
		r.next++
	}
	r.commit(r.o.tl.Ingest(r.now, entries, map[uint32]timeline.Log{1: {Topic: "delay-1min", Next: r.next}}))
}

// advanceRound starts a round, or completes the one in flight.
func (r *deferralRun) advanceRound() {
	if b := &r.o.barrier; b.pending == nil {
		b.begin(r.now, 0, map[uint32]int64{1: r.next}, 0)
	} else {
		b.confirm()
	}
}

// fire sends due records. With stalled, it defers those that are not cleared instead of stopping at the first.
func (r *deferralRun) fire(stalled bool) {
	due, pending, err := r.o.tl.NextDue()
	if err != nil {
		r.t.Fatal(err)
	}
	r.o.barrier.deferral.expire(r.now, due, pending)
	if n := 1 + r.rand.IntN(20); stalled {
		r.commit(r.o.tl.Fire(r.now, n, batchBytes))
	} else {
		r.commit(r.o.tl.FireWhile(r.now, n, batchBytes, r.o.barrier.cleared))
	}
}

func (r *deferralRun) commit(s *timeline.Step, err error) {
	var all []*delivery
	if s != nil && err == nil {
		if all, err = r.o.prepare(r.t.Context(), s, r.now); err == nil {
			err = r.o.tl.Apply(s, 1)
		}
	}
	if err != nil {
		r.t.Fatal(err)
	}
	for _, d := range all {
		r.sent[string(d.out.Key)] = append(r.sent[string(d.out.Key)], int(d.entry.Offset))
	}
}

// However slow the owner and its rounds are, each record is sent once and the records of a key keep their order.
func TestDeferredRecordsKeepTheOrderOfTheirKey(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(50, 2000)) {
		r := &deferralRun{t: t, o: newOwnerWith(t), rand: rand.New(rand.NewPCG(seed, 0)), now: 1000, written: 1000}
		r.fixed, r.sent = int64(seed%2), map[string][]int{}
		r.o.barrier = newBarrier()
		r.o.targets.known = map[string]target{"orders": {partitions: 1, at: time.Now().Add(time.Hour)}}
		for range 100 {
			r.now += r.rand.Int64N(4 << r.rand.IntN(6))
			switch choice := r.rand.IntN(7); choice {
			case 0, 1:
				r.ingest(seed%3 == 0)
			case 2:
				r.advanceRound()
			default:
				r.fire(choice == 3)
			}
		}
		for range r.next + 4 {
			r.now += maxDeferral
			r.advanceRound()
			r.fire(false)
		}
		count := 0
		for key, offsets := range r.sent {
			if count += len(offsets); !slices.IsSorted(offsets) {
				t.Fatalf("seed %d: key %q has offsets %v", seed, key, offsets)
			}
		}
		if count != int(r.next) {
			t.Fatalf("seed %d: %d of %d records were sent", seed, count, r.next)
		}
	}
}

// newKeyRun returns a run that has ingested records with one key and the given due times. The one at offset withID has an id.
func newKeyRun(t *testing.T, withID int, dues ...int64) *deferralRun {
	r := &deferralRun{t: t, o: newOwnerWith(t), rand: rand.New(rand.NewPCG(0, 0)), next: int64(len(dues)), sent: map[string][]int{}}
	r.o.targets.known = map[string]target{"orders": {partitions: 1, at: time.Now().Add(time.Hour)}}
	record := &kgo.Record{Key: []byte("k"), Headers: []kgo.RecordHeader{{Key: delayformat.HeaderTopic, Value: []byte("orders")}}}
	entries := make([]timeline.Entry, len(dues))
	for i, due := range dues {
		entries[i] = timeline.Entry{Key: timeline.Key{Due: due, Log: 1, Offset: int64(i)}, Data: pack(nil, record)}
	}
	entries[withID].ID = timeline.NewID("x")
	r.commit(r.o.tl.Ingest(r.now, entries, map[uint32]timeline.Log{1: {Topic: "delay-1min", Next: r.next}}))
	return r
}

// finish completes a round, sends all records, and checks their order.
func (r *deferralRun) finish(want ...int) {
	r.t.Helper()
	r.advanceRound()
	r.advanceRound()
	for range r.next {
		r.now += maxDeferral
		r.commit(r.o.tl.FireWhile(r.now, batchRecords, batchBytes, r.o.barrier.cleared))
	}
	if got := r.sent["k"]; !slices.Equal(got, want) {
		r.t.Errorf("offsets %v were sent, want %v", got, want)
	}
}

// Records that were deferred to the same time are in offset order in the index, which may differ from their due order.
func TestADeferredRecordIsNotOvertakenByALowerOffset(t *testing.T) {
	t.Parallel()
	r := newKeyRun(t, 1, 1010, 1000)
	r.now = 2000
	r.commit(r.o.tl.Fire(r.now, batchRecords, batchBytes))
	r.now += maxDeferral
	r.commit(r.o.tl.FireWhile(r.now, batchRecords, batchBytes, r.o.barrier.cleared))
	r.finish(1, 0)
}

func TestADeferredRecordIsNotOvertakenAfterARestart(t *testing.T) {
	t.Parallel()
	r := newKeyRun(t, 0, 1000, 2001)
	r.now = 2000
	r.fire(true)
	r.o.barrier = newBarrier()
	if err := r.o.barrier.deferral.restore(r.o.tl, r.now); err != nil {
		t.Fatal(err)
	}
	r.now++
	r.fire(false)
	r.finish(0, 1)
}
