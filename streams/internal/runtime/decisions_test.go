package runtime

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	retries "github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/internal/runtime/tasktest"
)

// A series of records fails, before or after a side effect, with a random decision for each. The handler is called once
// per record, each causes at most one rewind, and no rewind has a backoff.
func TestHandlerIsCalledOncePerFailure(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) { failInARow(t, seed) })
	}
}

func failInARow(t *testing.T, seed uint64) {
	const n = 24
	rng, exactlyOnce := rand.New(rand.NewPCG(seed, 1)), seed%2 == 0
	decisions, total := make([]task.Decision, n), map[task.Decision]int{}
	var batch []Message
	for i := range decisions {
		if decisions[i] = task.Delay; seed >= 2 {
			decisions[i] = []task.Decision{task.Continue, task.Retry, task.DeadLetter, task.Delay}[rng.IntN(4)]
		}
		total[decisions[i]]++
		batch = append(batch, Message{Topic: "in", Key: []byte("k"), Value: fmt.Append(nil, seed < 2 || rng.IntN(2) == 0)})
	}
	b := graph.NewBuilder()
	must(t, errors.Join(b.AddSource("source", "in"), b.AddProcessor("count", "source"),
		b.AddStore(graph.Store{Name: "counts", Timestamped: true, Logged: true, Cached: true, Persistent: true}),
		b.Connect("count", "counts")))
	calls, starts := make([]int, n), 0
	var started, ended time.Time
	prog := &tasktest.Counter{Topology: b.Build(), Init: func(host.Task) error { starts++; return nil }}
	prog.Hook = func(h host.Task, m *Message) error {
		if started.IsZero() {
			started = time.Now()
		}
		if m.Offset == n {
			ended = time.Now()
			return nil
		}
		if string(m.Value) == "true" {
			h.NoteEffect()
		}
		if decisions[m.Offset] == task.Retry && calls[m.Offset] > 0 {
			return nil
		}
		return errors.New("the other system is down")
	}
	sim := NewSimulation(t, prog, exactlyOnce)
	sim.o.CommitInterval = 30 * time.Second
	sim.o.ErrorPolicy = task.ErrorPolicy{Retries: 1, Backoff: time.Millisecond, DeadLetters: "dlq.app", Delay: time.Minute}
	sim.o.Book, sim.o.RefreshBook = retries.NewBook(new(sync.RWMutex), new(atomic.Uint64), 0, 0), func(context.Context) error { return nil }
	sim.o.OnError = func(e task.ErrorEvent) task.Decision {
		calls[e.Offset]++
		return decisions[e.Offset]
	}
	sim.Play(0, append(batch, Message{Topic: "in", Key: []byte("last")}))
	for offset, times := range calls {
		if times != 1 {
			t.Errorf("seed %d: handler called %d times for offset %d", seed, times, offset)
		}
	}
	if starts-1 > n-total[task.Continue] || ended.IsZero() || ended.Sub(started) > 3*n*pollWait {
		t.Errorf("seed %d: %d rewinds in %v for %v", seed, starts-1, ended.Sub(started), total)
	}
	delayed, dead := 0, len(sim.Read("dlq.app"))
	for _, m := range sim.Read(retrylog.Topic("app")) {
		if m.Value != nil { // the entry for a dead letter has no record
			delayed++
		}
	}
	right := func(got, want int) bool { return got == want || !exactlyOnce && want < got && got <= 2*want }
	if !right(delayed, total[task.Delay]) || !right(dead, total[task.DeadLetter]) {
		t.Errorf("seed %d: %d delayed and %d dead letters for %v", seed, delayed, dead, total)
	}
}

// The fake brokers accept records of any size and respond immediately.

func (l *txnLog) SendSync(o *Outgoing) error  { return l.Send(o) }
func (l *txnLog) Limits(string) (int, bool)   { return math.MaxInt, false }
func (l *txnLog) MayFit(string, []byte) bool  { return true }
func (l *txnLog) AwaitAcks() error            { return nil }
func (l *fakeLog) AwaitAcks() error           { return nil }
func (l *fakeLog) SendSync(o *Outgoing) error { return l.Send(o) }
func (l *fakeLog) Limits(string) (int, bool)  { return math.MaxInt, false }
func (l *fakeLog) MayFit(string, []byte) bool { return true }
