package task

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/tasktest"
	"github.com/weirstream/weir/streams/processor"
)

// newDelaying is a failing task whose source reads the retry topic too.
func newDelaying(t *testing.T, decide ErrorHandler) (*rig, *picky) {
	t.Helper()
	r, out := newFailing(t, decide)
	b := graph.NewBuilder()
	must(t, errors.Join(
		b.AddSource("source", "in", "app.retry"), b.AddProcessor("count", "source"),
		b.AddStore(graph.Store{Name: "counts", Timestamped: true, Logged: true, Cached: true, Persistent: true}), b.Connect("count", "counts"), b.AddSink("sink", "out", "count"),
	))
	r.prog.Topology = b.Build()
	r.o.Delay = 5 * time.Minute
	r.open(t)
	return r, out
}

// arrived is what the delay service makes of a record.
func arrived(t *testing.T, o *processor.Outgoing) *processor.Message {
	t.Helper()
	var h delayformat.Headers
	m := &processor.Message{Key: o.Key, Value: o.Value, Timestamp: o.Timestamp}
	for _, one := range o.Headers {
		if !h.Add(one.Key, one.Value) {
			m.Headers = append(m.Headers, one)
		}
	}
	to, err := h.Read(delayformat.Tier{}, o.Timestamp)
	must(t, err)
	if o.Topic != "delay-5min" || to.ID != "" || to.Due != o.Timestamp+5*time.Minute.Milliseconds() {
		t.Errorf("it waits in %s until %d", o.Topic, to.Due)
	}
	m.Topic, m.Partition = to.Topic, to.Partition
	m.Headers = append(m.Headers, processor.Header{Key: delayformat.HeaderDue, Value: []byte("1")})
	return m
}

func TestDelayedRecordsComeAgain(t *testing.T) {
	var events []ErrorEvent
	r, out := newDelaying(t, func(e ErrorEvent) Decision {
		m := *e.Message // it is valid during the call
		e.Message = &m
		events = append(events, e)
		if e.Attempts == 3 {
			return DeadLetter
		}
		return Delay
	})
	m := bad("bad")
	m.Headers = append(m.Headers, processor.Header{Key: delayformat.HeaderDue, Value: []byte("4")}, processor.Header{Key: delayformat.HeaderID, Value: []byte("mine")}) // it has waited before
	want := slices.Clone(m.Headers)
	must(t, r.Enqueue(m))
	for try := range 3 {
		more, err := r.ProcessNext()
		must(t, err)
		e := events[try]
		if !more || len(events) != try+1 || e.Attempts != try+1 || e.Message.Timestamp != 5 || !reflect.DeepEqual(e.Message.Headers, want) || !e.FirstFailed.Equal(events[0].FirstFailed) {
			t.Fatalf("try %d: %v, event %+v of %+v", try, more, e, e.Message)
		}
		if try < 2 {
			again := arrived(t, &out.sent[try])
			again.Offset = int64(try)
			must(t, r.Enqueue(again))
		}
	}
	l, own := tasktest.Letter(t, out.letters()[0].Headers)
	if l.Origin.Topic != "in" || l.Origin.Offset != 7 || l.Origin.Timestamp != 5 || l.Attempts != 3 || l.Group != "app" || len(own) != len(want) {
		t.Errorf("the letter says %+v, and has %v", l, own)
	}
	must(t, r.Flush())
	must(t, r.Applied(nil))
	if _, waits := r.RetryAt(); waits || len(r.o.Trials) != 0 {
		t.Errorf("%d trials are left", len(r.o.Trials))
	}
}

// A record that did something before it failed is sent away from the last commit, so that this does not count twice.
func TestDelayTakesBackWhatWasDone(t *testing.T) {
	r, out := newDelaying(t, func(ErrorEvent) Decision { return Delay })
	must(t, r.Enqueue(bad("late")))
	if _, err := r.ProcessNext(); !errors.Is(err, ErrRetry) {
		t.Fatalf("it goes on: %v", err)
	}
	must(t, r.Close())
	out.sent = nil
	r.open(t)
	must(t, r.Enqueue(bad("late")))
	more, err := r.ProcessNext()
	must(t, err)
	if !more || len(out.sent) != 1 || arrived(t, &out.sent[0]).Topic != "app.retry" {
		t.Errorf("%v, sent %+v", more, out.sent)
	}
	if o := r.Offsets(); len(o) != 1 || o[0].Offset != 8 {
		t.Errorf("offsets %v", o)
	}
}

func TestDelayNeedsAWayBack(t *testing.T) {
	r, out := newFailing(t, func(ErrorEvent) Decision { return Delay })
	must(t, r.Enqueue(bad("bad")))
	if _, err := r.ProcessNext(); err == nil || !strings.Contains(err.Error(), "their source has to read app.retry too") {
		t.Errorf("%v, sent %v", err, out.sent)
	}
}
