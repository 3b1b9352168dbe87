package owner

import (
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/statestore"
)

// waiting returns an owner that has taken records, which are due at some times.
func waiting(t *testing.T, dues ...int64) *Owner {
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
	o := New(Options{Logs: []Log{l}, Clock: env.RealClock(), Watch: &Watch{}, Log: slog.New(slog.DiscardHandler)})
	o.tl = tl
	entries := make([]timeline.Entry, len(dues))
	for i, due := range dues {
		r := &kgo.Record{Value: []byte{byte(i)}, Headers: []kgo.RecordHeader{{Key: delayformat.HeaderTopic, Value: []byte("orders")}}}
		entries[i] = timeline.Entry{Key: timeline.Key{Due: due, Log: 1, Offset: int64(i)}, Data: pack(nil, r)}
	}
	s, err := tl.Take(1, entries, map[uint32]timeline.Log{1: {Topic: "delay-1min", Next: int64(len(dues))}})
	if err == nil {
		err = tl.Apply(s, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// TestATargetThatIsOffline gets its records later. They are due when they were, keep their order, and count as overdue.
func TestATargetThatIsOffline(t *testing.T) {
	o := waiting(t, 7, 5, 6)
	o.targets.known = map[string]target{"orders": {partitions: 1, at: time.Now().Add(time.Hour)}}
	fire := func(after time.Duration) []*sending {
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
	o.targets.rests("orders")
	if all := fire(0); len(all) != 0 {
		t.Fatalf("%d records are sent", len(all))
	}
	due, waits, err := o.tl.Due()
	if st := o.state(due, waits); err != nil || st.Next != 5 {
		t.Errorf("the next record is due at %d, %v", st.Next, err)
	}
	clear(o.targets.fails) // its time is over
	for i, one := range fire(offlineFor) {
		if due := string(one.out.Headers[1].Value); due != strconv.Itoa(5+i) || one.out.Headers[1].Key != delayformat.HeaderDue {
			t.Errorf("record %d comes at place %d, due at %s", one.out.Value[0], i, due)
		}
	}
}

// TestNobodyTakesARecord has a record that neither its target nor the dead letters take. It waits for another try, and others
// are sent.
func TestNobodyTakesARecord(t *testing.T) {
	o := waiting(t, 5, 5)
	tl := o.tl
	s, err := tl.Fire(o.now(), 10, 1000)
	if err != nil || len(s.Send) != 2 {
		t.Fatalf("%+v is due, %v", s, err)
	}
	sent := s.Send
	bad, good := &sending{entry: &sent[0], out: &kgo.Record{}, alone: true}, &sending{entry: &sent[1], out: &kgo.Record{}}
	refused := errors.New("refused")
	if err := o.refuse(bad, refused); err != nil || !bad.letter || bad.out.Topic != "dlq.delay" {
		t.Fatalf("first it is a dead letter: %+v, %v", bad, err)
	}
	if err := o.refuse(bad, refused); err != nil || bad.out != nil {
		t.Fatalf("then it is taken back: %+v, %v", bad, err)
	}
	left, err := o.park(s, []*sending{bad, good})
	if err != nil || len(left) != 1 || left[0] != good || len(s.Send) != 1 || s.Send[0].Offset != 1 {
		t.Fatalf("%d are left, and sent are %+v, %v", len(left), s.Send, err)
	}
	if err := tl.Apply(s, 1); err != nil {
		t.Fatal(err)
	}
	due, waits, err := tl.Due()
	if in := due - time.Now().UnixMilli(); err != nil || !waits || in < letterRefusedFor-10_000 || in > letterRefusedFor {
		t.Errorf("it is tried again in %d ms: %v, %v", in, waits, err)
	}
}
