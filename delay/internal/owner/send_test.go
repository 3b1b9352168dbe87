package owner

import (
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/statestore"
)

// newOwnerWith returns an owner that has ingested one record for each due time.
func newOwnerWith(t *testing.T, dues ...int64) *Owner {
	t.Helper()
	db, err := statestore.Memory().Open("")
	if err != nil {
		t.Fatal(err)
	}
	tl, err := timeline.Open(db)
	if err != nil {
		t.Fatal(err)
	}
	l := Log{Tier: delayformat.Tier{Topic: "delay-1min"}, Number: 1}
	o := New(Options{Logs: []Log{l}, Clock: env.RealClock(), StableClock: &StableClock{}, Log: slog.New(slog.DiscardHandler)})
	o.tl = tl
	entries := make([]timeline.Entry, len(dues))
	for i, due := range dues {
		r := &kgo.Record{Value: []byte{byte(i)}, Headers: []kgo.RecordHeader{{Key: delayformat.HeaderTopic, Value: []byte("orders")}}}
		entries[i] = timeline.Entry{Key: timeline.Key{Due: due, Log: 1, Offset: int64(i)}, Data: pack(nil, r)}
	}
	s, err := tl.Ingest(1, entries, map[uint32]timeline.Log{1: {Topic: "delay-1min", Next: int64(len(dues))}})
	if err == nil {
		err = tl.Apply(s, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// TestAnOfflineTargetDefersRecords checks that the records keep their due times and their order, and count as overdue.
func TestAnOfflineTargetDefersRecords(t *testing.T) {
	o := newOwnerWith(t, 7, 5, 6)
	o.targets.known = map[string]target{"orders": {partitions: 1, at: time.Now().Add(time.Hour)}}
	fire := func(after time.Duration) []*delivery {
		t.Helper()
		now := o.now() + after.Milliseconds()
		s, err := o.tl.Fire(now, 10, 1000)
		if err != nil || s == nil || len(s.Send) != 3 {
			t.Fatalf("%+v is due, %v", s, err)
		}
		all, err := o.prepare(t.Context(), s, now)
		if err == nil {
			err = o.tl.Apply(s, 1)
		}
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	o.targets.backoffUntil("orders")
	if all := fire(0); len(all) != 0 {
		t.Fatalf("%d records are sent", len(all))
	}
	due, pending, err := o.tl.NextDue()
	if st := o.snapshot(due, pending); err != nil || st.Next != 5 {
		t.Errorf("the next record is due at %d, %v", st.Next, err)
	}
	clear(o.targets.backoffs) // end the backoff
	for i, one := range fire(offlineBackoff) {
		if due := string(one.out.Headers[1].Value); due != strconv.Itoa(5+i) || one.out.Headers[1].Key != delayformat.HeaderDue {
			t.Errorf("record %d is at position %d, due at %s", one.out.Value[0], i, due)
		}
	}
}

// TestARecordRejectedTwiceIsDeferred has both the target and the dead-letter topic reject a record. It is retried later,
// and other records are sent.
func TestARecordRejectedTwiceIsDeferred(t *testing.T) {
	o := newOwnerWith(t, 5, 5)
	tl := o.tl
	s, err := tl.Fire(o.now(), 10, 1000)
	if err != nil || len(s.Send) != 2 {
		t.Fatalf("%+v is due, %v", s, err)
	}
	sent := s.Send
	bad, good := &delivery{entry: &sent[0], out: &kgo.Record{}, alone: true}, &delivery{entry: &sent[1], out: &kgo.Record{}}
	rejected := errors.New("rejected")
	if err := o.handleRejection(bad, rejected); err != nil || !bad.isDeadLetter || bad.out.Topic != "dlq.delay" {
		t.Fatalf("not dead-lettered after the first rejection: %+v, %v", bad, err)
	}
	if err := o.handleRejection(bad, rejected); err != nil || bad.out != nil {
		t.Fatalf("not deferred after the second rejection: %+v, %v", bad, err)
	}
	left, err := o.deferRejected(s, []*delivery{bad, good})
	if err != nil || len(left) != 1 || left[0] != good || len(s.Send) != 1 || s.Send[0].Offset != 1 {
		t.Fatalf("%d are left, and the step sends %+v, %v", len(left), s.Send, err)
	}
	if err := tl.Apply(s, 1); err != nil {
		t.Fatal(err)
	}
	due, pending, err := tl.NextDue()
	if in := due - time.Now().UnixMilli(); err != nil || !pending || in < deadLetterBackoff-10_000 || in > deadLetterBackoff {
		t.Errorf("it is retried in %d ms: %v, %v", in, pending, err)
	}
}
