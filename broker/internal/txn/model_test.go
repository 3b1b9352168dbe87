package txn

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"github.com/weirstream/weir/broker/internal/machine"
)

// TestTransactionsAreAtomic lets clients share one transactional id, on a coordinator that crashes
// before and after its appends, with markers that are lost or written twice. The model knows nothing about states and
// epochs. It tracks which client owns the id and which outcomes were acknowledged, and checks that a transaction ends the
// same way on all partitions, matches the acknowledged outcome, and is never ended by a fenced client.
func TestTransactionsAreAtomic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		clients := []*client{{w: w}, {w: w, v1: true}, {w: w}}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch c := rapid.SampledFrom(clients).Draw(t, "client"); rapid.IntRange(0, 11).Draw(t, "step") {
			case 0:
				c.init(false)
			case 1:
				c.init(true)
			case 2, 3, 4, 5:
				c.add()
			case 6, 7, 8, 9:
				c.end(rapid.Bool().Draw(t, "commit"))
			case 10:
				w.wait(time.Duration(rapid.IntRange(0, 4000).Draw(t, "ms")) * time.Millisecond)
			default:
				w.crash()
			}
		}
		w.drainAndCheck()
	})
}

const modelTimeout = 5 * time.Second

// modelTxn is a transaction as the model sees it.
type modelTxn struct {
	endable bool   // its owner sent EndTxn, or it timed out
	outcome string // the outcome that the partitions saw
	acked   string // outcome acknowledged to the client
}

// world is a coordinator, its log, and the partitions.
type world struct {
	t       *rapid.T
	m       *Machine
	o       Options
	now     time.Time
	epoch   int32
	log     []machine.Record
	timers  map[machine.TimerKey]time.Time
	sends   []machine.Send
	token   machine.Token
	replies map[machine.Token]machine.Reply

	open     map[TopicPartition]*modelTxn
	txns     []*modelTxn
	owner    *client // the client whose requests may succeed; nil if none has a valid epoch
	timedOut *client // the last owner, if a timeout has fenced it; it gets the id back by aborting too (KIP-890)
	nextID   int64
	noFaults bool // nothing fails any more
}

func newWorld(t *rapid.T) *world {
	w := &world{t: t, o: DefaultOptions(), now: time.Unix(1_700_000_000, 0), open: map[TopicPartition]*modelTxn{}, nextID: 100}
	w.o.AbortCheck = time.Second
	x := &transaction{producerID: 1, previousID: 1, nextID: noProducer, epoch: rapid.Int16Range(maxClientEpoch-6, maxClientEpoch).Draw(t, "epoch"), started: -1}
	w.log = append(w.log, machine.Record{Key: encodeKey("tx"), Value: x.encode()})
	w.crash()
	return w
}

// crash loses everything but the log.
func (w *world) crash() {
	w.epoch++
	w.m, w.timers, w.sends, w.replies = New(w.o, w.epoch), map[machine.TimerKey]time.Time{}, nil, map[machine.Token]machine.Reply{}
	for _, r := range w.log {
		if err := w.m.Replay(r); err != nil {
			w.t.Fatal(err)
		}
	}
	w.input(machine.Input{Event: machine.Loaded{}}, 0)
}

// input runs one decision and reports whether its records reached the log. With crashPoint 1 the coordinator crashes
// before the append; with 2, after the append but before any reply or send.
func (w *world) input(in machine.Input, crashPoint int) (logged bool) {
	fx := w.m.Decide(w.now, in)
	if crashPoint == 1 {
		w.crash()
		return false
	}
	w.log = append(w.log, fx.Records...)
	if crashPoint == 2 {
		w.crash()
		return len(fx.Records) > 0
	}
	for _, r := range fx.Records {
		if err := w.m.Replay(r); err != nil {
			w.t.Fatal(err)
		}
	}
	for _, timer := range fx.Timers {
		if delete(w.timers, timer.Key); !timer.At.IsZero() {
			w.timers[timer.Key] = timer.At
		}
	}
	for _, r := range fx.Replies {
		w.replies[r.Token] = r
	}
	w.sends = append(w.sends, fx.Sends...)
	return len(fx.Records) > 0
}

// crashPoint draws where a step crashes; usually 0, for no crash.
func (w *world) crashPoint() int {
	if w.noFaults {
		return 0
	}
	return max(0, rapid.IntRange(-12, 2).Draw(w.t, "crash point"))
}

// wait advances the clock and fires expired timers.
func (w *world) wait(d time.Duration) {
	end := w.now.Add(d)
	for {
		var next machine.TimerKey
		var at time.Time
		for key, when := range w.timers {
			if at.IsZero() || when.Before(at) || when.Equal(at) && key.Kind < next.Kind {
				next, at = key, when
			}
		}
		if at.IsZero() || at.After(end) {
			w.now = end
			return
		}
		w.now = at
		delete(w.timers, next)
		ongoing := w.m.durable["tx"].state == Ongoing
		if w.input(machine.Input{Event: machine.Fired{Key: next}}, w.crashPoint()) && next.Kind == timerAbort && ongoing {
			owner := w.owner
			w.fenceOwner()
			w.timedOut = owner
		}
	}
}

// fenceOwner fences the current owner and allows the open transactions to end.
func (w *world) fenceOwner() {
	w.owner, w.timedOut = nil, nil
	for _, j := range w.open {
		j.endable = true
	}
}

// deliver completes the oldest send. A marker may be written even though its response is an error.
func (w *world) deliver() {
	s := w.sends[0]
	w.sends = w.sends[1:]
	m, ok := s.Request.(*WriteMarkers)
	if !ok {
		w.t.Fatalf("%T is sent", s.Request)
	}
	errs := make([]error, len(m.Partitions))
	for i, p := range m.Partitions {
		if !w.noFaults && rapid.IntRange(0, 4).Draw(w.t, "marker") == 0 {
			errs[i] = kerr.NotLeaderForPartition
			if rapid.Bool().Draw(w.t, "lost") {
				continue
			}
		}
		w.mark(p, m)
	}
	w.input(machine.Input{Event: machine.SendResult{Send: s, Value: errs}}, w.crashPoint())
}

// backOff simulates a client's retry backoff, during which one send completes.
func (w *world) backOff() {
	if len(w.sends) > 0 {
		w.deliver()
	}
	w.wait(100 * time.Millisecond)
}

// mark applies a marker as a partition would.
func (w *world) mark(p TopicPartition, m *WriteMarkers) {
	j := w.open[p]
	if j == nil {
		return // a duplicate marker
	}
	outcome := map[bool]string{true: "commit", false: "abort"}[m.Commit]
	switch {
	case !j.endable:
		w.t.Fatalf("%s ends a transaction that was not ended", outcome)
	case j.outcome != "" && j.outcome != outcome:
		w.t.Fatalf("torn: %s after %s", outcome, j.outcome)
	}
	j.outcome = outcome
	delete(w.open, p)
}

// request submits an event and waits until it gets a reply or a crash loses the reply.
func (w *world) request(event any) (r machine.Reply, logged, lost bool) {
	w.token++
	token, epoch := w.token, w.epoch
	logged = w.input(machine.Input{Token: token, Event: event}, w.crashPoint())
	for w.epoch == epoch {
		if r, ok := w.replies[token]; ok {
			return r, logged, false
		}
		if len(w.sends) > 0 {
			w.deliver()
		} else {
			w.wait(50 * time.Millisecond)
		}
	}
	return machine.Reply{}, logged, true
}

// drainAndCheck runs without failures until everything completes, then checks the outcomes.
func (w *world) drainAndCheck() {
	w.noFaults = true
	for range 40 {
		for len(w.sends) > 0 {
			w.deliver()
		}
		w.wait(modelTimeout / 10)
	}
	if len(w.open) > 0 {
		w.t.Fatalf("%d partitions hang", len(w.open))
	}
	if s := w.m.durable["tx"].state; s == Ongoing || s.completing() {
		w.t.Fatalf("settled in %s", s)
	}
	for _, j := range w.txns {
		if j.acked != "" && j.acked != j.outcome {
			w.t.Fatalf("acknowledged %s, partitions saw %s", j.acked, j.outcome)
		}
	}
}

// client is a producer that uses the transactional id. It retries each request until the result is final.
type client struct {
	w       *world
	p       Producer
	v1      bool
	current *modelTxn // its transaction; nil before the first partition
}

// retry resends a request while the reply is lost or retriable. It returns nil or a fatal error, which the owner of the
// id must never get.
func (c *client) retry(event func(newID int64) any, then func(value any)) error {
	fresh := int64(noProducer)
	for {
		wasOwner := c.w.owner == c
		e := event(fresh)
		r, _, lost := c.w.request(e)
		end, isEnd := e.(*EndTxn)
		switch {
		case lost:
		case errors.Is(r.Err, ErrProducerIDNeeded):
			c.w.nextID++
			fresh = c.w.nextID
		case errors.Is(r.Err, kerr.ConcurrentTransactions):
			c.w.backOff()
		case r.Err == nil && c.w.timedOut == c && isEnd && end.Bump && !end.Commit:
			c.w.owner, c.w.timedOut = c, nil
			then(r.Value)
			return nil
		case r.Err == nil && !wasOwner:
			c.w.t.Fatalf("a fenced client got %v", r.Value)
		case r.Err == nil:
			then(r.Value)
			return nil
		case wasOwner && c.w.owner == c:
			c.w.t.Fatalf("the owner of the id got %v", r.Err)
		default:
			c.current, c.p = nil, Producer{noProducer, noEpoch}
			return r.Err
		}
	}
}

// init takes over the id. With keep it passes its current id and epoch, which may fail after a crash because the
// coordinator forgets the previous epoch.
func (c *client) init(keep bool) {
	if keep && (c.w.owner != c || c.current != nil) {
		return
	}
	e := &InitProducer{TransactionalID: "tx", Timeout: modelTimeout, ProducerID: noProducer, ProducerEpoch: noEpoch, NewProducerID: noProducer}
	if keep {
		e.ProducerID, e.ProducerEpoch = c.p.ID, c.p.Epoch
	}
	for {
		again := *e
		r, logged, lost := c.w.request(&again)
		if logged {
			c.w.fenceOwner()
		}
		switch {
		case lost:
		case errors.Is(r.Err, ErrProducerIDNeeded):
			c.w.nextID++
			e.NewProducerID = c.w.nextID
		case errors.Is(r.Err, kerr.ConcurrentTransactions):
			c.w.backOff()
		case r.Err == nil:
			c.p, c.current, c.w.owner = r.Value.(Producer), nil, c
			return
		case keep && errors.Is(r.Err, kerr.ProducerFenced):
			c.w.owner = nil
			return
		default:
			c.w.t.Fatalf("init: %v", r.Err)
		}
	}
}

func (c *client) add() {
	p := TopicPartition{"t", rapid.Int32Range(0, 2).Draw(c.w.t, "partition")}
	_ = c.retry(func(int64) any {
		return &AddPartitions{TransactionalID: "tx", ProducerID: c.p.ID, ProducerEpoch: c.p.Epoch, Partitions: []TopicPartition{p}, Explicit: c.v1}
	}, func(value any) {
		if errs, ok := value.([]error); !ok || len(errs) != 1 || errs[0] != nil {
			c.w.t.Fatalf("added: %v", value)
		}
		if c.current == nil {
			c.current = &modelTxn{}
			c.w.txns = append(c.w.txns, c.current)
		}
		if j := c.w.open[p]; j != nil && j != c.current {
			c.w.t.Fatal("two transactions are open on a partition")
		}
		c.w.open[p] = c.current
	})
}

func (c *client) end(commit bool) {
	if c.current == nil && (commit || c.v1) {
		return // a client knows that there is nothing to end
	}
	j := c.current
	err := c.retry(func(newID int64) any {
		if j != nil && c.w.owner == c {
			j.endable = true
		}
		return &EndTxn{TransactionalID: "tx", ProducerID: c.p.ID, ProducerEpoch: c.p.Epoch, Commit: commit, Bump: !c.v1, NewProducerID: newID}
	}, func(value any) {
		if p, ok := value.(Producer); !ok {
			c.w.t.Fatalf("ended: %v", value)
		} else if !c.v1 {
			c.p = p
		}
		c.current = nil
	})
	if err == nil && j != nil {
		j.acked = map[bool]string{true: "commit", false: "abort"}[commit]
	}
}
