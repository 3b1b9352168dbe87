package task

import (
	"errors"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/internal/runtime/tasktest"
	"github.com/weirstream/weir/streams/processor"
)

// newDelayFixture is like newFailureFixture, with a retry log and a source that also reads the retry topic of the group.
func newDelayFixture(t *testing.T, decide ErrorHandler) (*fixture, *refusingCollector) {
	t.Helper()
	r, out := newFailureFixture(t, decide)
	b := graph.NewBuilder()
	must(t, errors.Join(
		b.AddSource("source", "in", "app.retry"), b.AddProcessor("count", "source"),
		b.AddStore(graph.Store{Name: "counts", Timestamped: true, Logged: true, Cached: true, Persistent: true}), b.Connect("count", "counts"), b.AddSink("sink", "out", "count"),
	))
	r.prog.Topology = b.Build()
	r.o.Delay, r.o.Book = 5*time.Minute, retry.NewBook(new(sync.RWMutex), new(atomic.Uint64), 0, 0)
	r.open(t)
	return r, out
}

// A record that the last release has delayed comes from the delay service, and goes on through the retry log.
func TestDelayedRecordsKeepTheirPast(t *testing.T) {
	var events []ErrorEvent
	r, out := newDelayFixture(t, func(e ErrorEvent) Decision {
		e.Message = new(*e.Message) // it is valid during the call
		if events = append(events, e); e.Attempts == 4 {
			return DeadLetter
		}
		return Delay
	})
	m := &processor.Message{Topic: "app.retry", Key: []byte("k"), Value: []byte("bad"), Timestamp: 99}
	before := dlqheaders.DeadLetter{Origin: dlqheaders.Origin{Topic: "in", Offset: 7, Timestamp: 5}, Attempts: 1, FirstFailedAt: 3}
	for _, h := range before.Append([]dlqheaders.Header{{Key: delayformat.EscapeHeader(delayformat.HeaderID), Value: []byte("mine")}}, dlqheaders.Weir) {
		m.Headers = append(m.Headers, processor.Header(h))
	}
	m.Headers = append(m.Headers, processor.Header{Key: delayformat.HeaderDue, Value: []byte("1")})
	want := []processor.Header{{Key: delayformat.HeaderID, Value: []byte("mine")}}
	must(t, r.Enqueue(m))
	for attempt, applied := 0, 0; attempt < 3; attempt++ {
		more, err := r.ProcessNext()
		must(t, err)
		e := events[attempt]
		if !more || len(events) != attempt+1 || e.Attempts != attempt+2 || e.Message.Timestamp != 5 || !reflect.DeepEqual(e.Message.Headers, want) || e.FirstFailed.UnixMilli() != 3 {
			t.Fatalf("attempt %d: %v, event %+v of %+v", attempt, more, e, e.Message)
		}
		_, err = r.PrepareCommit(nil)
		must(t, errors.Join(err, r.Applied(nil)))
		for ; applied < len(out.sent); applied++ {
			o := &out.sent[applied]
			r.o.Book.Apply(&processor.Message{Offset: int64(applied), Key: o.Key, Value: o.Value, Headers: o.Headers})
		}
		due := r.o.Now().Add(r.o.Delay).UnixMilli()
		isSorted := func(string) bool { return true }
		if early, batch := r.o.Book.Due(due-1, isSorted), r.o.Book.Due(due, isSorted); early != nil || (batch != nil) != (attempt < 2) {
			t.Fatalf("attempt %d: %v is due early, and %v in time", attempt, early, batch)
		} else if batch != nil {
			r.o.Book.Release(batch, new(retry.Release))
		}
	}
	l, own := tasktest.DeadLetter(t, out.deadLetters()[0].Headers)
	if l.Origin != before.Origin || l.Attempts != 4 || l.Group != "app" || retrylog.TicketOf(&l) == nil || len(own) != len(want) {
		t.Errorf("dead letter %+v with original headers %v", l, own)
	}
	if _, waits := r.RetryAt(); waits || len(r.o.History) != 0 {
		t.Errorf("%d retry states are left", len(r.o.History))
	}
}

// A record that has changed the operator which fails is delayed only after a rewind, so that it does not do so twice.
func TestDelayRollsBackSideEffects(t *testing.T) {
	r, out := newDelayFixture(t, func(ErrorEvent) Decision { return Delay })
	must(t, r.Enqueue(bad("late")))
	if _, err := r.ProcessNext(); !errors.Is(err, ErrRetry) {
		t.Fatalf("got %v, want ErrRetry", err)
	}
	must(t, r.Close())
	out.sent = nil
	r.open(t)
	must(t, r.Enqueue(bad("late")))
	more, err := r.ProcessNext()
	must(t, err)
	offsets, err := r.PrepareCommit(nil)
	must(t, err)
	if !more || len(out.sent) != 1 || out.sent[0].Topic != retrylog.Topic("app") || len(offsets) != 1 || offsets[0].Offset != 8 {
		t.Errorf("%v, sent %+v, offsets %v", more, out.sent, offsets)
	}
}

func TestDelayNeedsTheRetryLog(t *testing.T) {
	r, out := newFailureFixture(t, func(ErrorEvent) Decision { return Delay })
	must(t, r.Enqueue(bad("bad")))
	if _, err := r.ProcessNext(); err == nil || !strings.Contains(err.Error(), "needs the topic app-weir-retries") {
		t.Errorf("%v, sent %v", err, out.sent)
	}
}
