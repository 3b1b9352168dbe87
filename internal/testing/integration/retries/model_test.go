//go:build integration

package retries_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// The places at which an order can fail, in the order in which it passes them.
const (
	inFirstTask = 1 + iota // behind the deduplication and one branch
	afterJoin              // behind a repartition, a join and another branch
	inPart                 // for the second of its three parts
	afterStore             // behind a processor that has counted it
	atEnd                  // behind a second repartition
	nowhere
)

// What becomes of an order that fails.
const (
	delayed  = "delayed"
	replayed = "replayed"
	edited   = "edited"
	resolved = "resolved"
	open     = "open"
)

type order struct {
	ID, User, Product string
	Amount            int64
	FailsAt           int
	Fate              string
	Part              int
	Price             int64

	at time.Time
}

var errLater = errors.New("try later")

// shop is the app of the model.
type shop struct {
	healed atomic.Bool // the delayed and the replayed orders pass
	fixed  bool        // all orders pass, and the operators have other generated names
}

func (s *shop) check(in *streams.Stream[string, order], place int) *streams.Stream[string, order] {
	fixed := s.fixed
	return streams.TryMap(in, func(key string, o order) (string, order, error) {
		switch {
		case place == afterJoin && o.Price == 0:
			return key, o, errLater
		case o.FailsAt != place, place == inPart && o.Part != 1, fixed, s.healed.Load() && (o.Fate == delayed || o.Fate == replayed):
			return key, o, nil
		case o.Fate == delayed:
			return key, o, errLater
		default:
			return key, o, errors.New("bad order")
		}
	})
}

func (s *shop) define(b *streams.Builder, c *streams.Config) {
	c.Workers, c.OnError = 2, func(e streams.ErrorEvent) streams.Decision {
		if errors.Is(e.Err, errLater) {
			return streams.Delay
		}
		return streams.DeadLetter
	}
	orders, number := serde.JSON[order](), serde.JSON[int64]()
	write := func(in *streams.Stream[string, order], topic string) {
		streams.Map(in, func(_ string, o order) (string, int64) { return o.ID + "." + strconv.Itoa(o.Part), o.Amount }).To(topic, text, number)
	}
	in := streams.From(b, "orders", text, orders)
	if s.fixed {
		in = in.Filter(func(string, order) bool { return true })
	}
	in = streams.Deduplicate(in, func(_ string, o order) string { return o.ID }, time.Hour)
	write(in, "audit")
	byProduct := streams.SelectKey(s.check(in, inFirstTask), func(_ string, o order) string { return o.Product })
	priced := streams.LeftJoinTable(byProduct, streams.TableFrom(b, "products", text, number), func(_ string, o order, price *int64) order {
		if price != nil {
			o.Price = *price
		}
		return o
	})
	write(priced, "joined")
	priced = s.check(priced, afterJoin)
	write(s.check(streams.FlatMapValues(priced, func(_ string, o order) iter.Seq[order] {
		parts := []order{o, o, o}
		parts[1].Part, parts[2].Part = 1, 2
		return slices.Values(parts)
	}), inPart), "parts")
	counts := streams.NewStore(b, "counts", text, number)
	counted := streams.ProcessValuesFunc(priced, func(ctx streams.FixedContext[order], r streams.Record[string, order]) error {
		store := must(counts.Open(ctx))
		n, _, err := store.Get(r.Value.ID)
		r.Value.Part = int(n)
		return errors.Join(err, store.Put(r.Value.ID, n+1), ctx.Forward(r.Value))
	}, counts)
	counted = s.check(counted, afterStore)
	write(counted, "counted")
	byUser := s.check(streams.SelectKey(counted, func(_ string, o order) string { return o.User }).Repartition(), atEnd)
	sums := streams.GroupByKey(streams.MapValues(byUser, func(_ string, o order) int64 { return o.Amount * o.Price })).
		WindowedBy(streams.Tumbling(time.Hour).Grace(time.Hour)).Reduce(func(a, b int64) int64 { return a + b })
	streams.ToStreamBy(sums, func(w streams.Windowed[string], _ int64) string { return fmt.Sprint(w.Key, "@", w.Start) }).To("sums", text, number)
	ids := streams.MapValues(priced, func(_ string, o order) string { return o.ID })
	streams.GroupByKey(ids).Reduce(func(a, b string) string { return a + " " + b }).ToStream().To("history", text, text)
}

func price(product string) int64 { return int64(product[1]-'0') + 1 }

// expected computes the outputs. An order gets its edit from the place of its failure on, and one that does not return ends there.
func expected(orders []order, openPass bool) map[string][]string {
	want, sums := map[string][]string{}, map[string]int64{}
	for _, o := range orders {
		reach := func(after int, topic string, part int) (amount int64) {
			switch amount = o.Amount; {
			case o.FailsAt > after:
			case o.Fate == resolved, o.Fate == open && !openPass:
				return 0
			case o.Fate == edited:
				amount += 1000
			}
			want[topic] = append(want[topic], fmt.Sprintf("%s.%d=%d", o.ID, part, amount))
			return amount
		}
		reach(0, "audit", 0)
		reach(inFirstTask, "joined", 0)
		reach(afterJoin, "parts", 0)
		reach(inPart, "parts", 1)
		reach(inPart, "parts", 2)
		reach(afterStore, "counted", 0)
		if amount := reach(atEnd, "", 0); amount > 0 {
			sums[fmt.Sprint(o.User, "@", o.at.Truncate(time.Hour).UnixMilli())] += amount * price(o.Product)
		}
	}
	for key, sum := range sums {
		want["sums"] = append(want["sums"], fmt.Sprint(key, "=", sum))
	}
	delete(want, "")
	return want
}

func (r *rig) differs(want map[string][]string) (problem string) {
	for topic, records := range want {
		got := r.stream(topic)
		if topic == "sums" {
			got = r.table(topic)
		}
		if slices.Sort(records); !slices.Equal(got, records) {
			problem += fmt.Sprintf("%s:\n got %v\nwant %v\n", topic, got, records)
		}
	}
	return problem
}

// TestModel lets orders fail everywhere, handles them in every way, and compares the outputs with those that follow from the orders: live
// and with kills and a second instance, after a reset that follows one to a time, and after one with a version that no longer fails.
func TestModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(3, 24)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runModel(t, rand.New(rand.NewPCG(seed, 58))) })
	}
}

type model struct {
	*rig
	shop
	rng      *rand.Rand
	running  *instance
	second   *instance // may be nil
	orders   []order
	last     time.Time
	failures int // that make dead letters
}

func (m *model) now() time.Time {
	m.last = time.UnixMilli(max(time.Now().UnixMilli(), m.last.UnixMilli()+1))
	return m.last
}

// sell writes orders, some of them twice. The product p3 has no row at first.
func (m *model) sell(n int, mayFail bool) {
	for range n {
		o := order{
			ID: fmt.Sprint("o", len(m.orders)), User: fmt.Sprint("u", m.rng.IntN(5)), Product: fmt.Sprint("p", m.rng.IntN(4)),
			Amount: 1 + m.rng.Int64N(9), FailsAt: nowhere, at: m.now(),
		}
		if mayFail && m.rng.IntN(3) > 0 {
			o.FailsAt, o.Fate = 1+m.rng.IntN(atEnd), []string{delayed, replayed, edited, resolved, open}[m.rng.IntN(5)]
		}
		if o.Fate != "" && o.Fate != delayed {
			m.failures++
		}
		m.orders = append(m.orders, o)
		for range 1 + m.rng.IntN(2) {
			m.put("orders", o.User, string(must(json.Marshal(o))), o.at)
		}
	}
}

func (m *model) mayKill() {
	if m.rng.IntN(3) == 0 {
		m.running.kill()
		m.running = m.start(m.define)
	}
}

// moveTasks starts a second instance, in place of the last one.
func (m *model) moveTasks() {
	if m.second != nil {
		must(0, m.second.stop())
	}
	m.second = m.start(func(b *streams.Builder, c *streams.Config) {
		m.define(b, c)
		c.StateDir, c.LeaveOnStop = testkit.MemDir(m.t), true
	})
}

func (m *model) stop() { must(0, errors.Join(m.second.stop(), m.running.stop())) }

func (m *model) handle(letters []letter) {
	var back []letter
	for _, l := range letters {
		var o order
		must(0, json.Unmarshal([]byte(l.Value), &o))
		switch o.Fate {
		case replayed:
			back = append(back, l)
		case edited:
			o.Amount, o.FailsAt = o.Amount+1000, nowhere
			back = append(back, m.edit(l, `"value": `+strconv.Quote(string(must(json.Marshal(o))))))
		case resolved:
			m.setState(l, "resolved")
		}
	}
	m.replay(back[:len(back)/2]...)
	m.sell(5, false)
	m.mayKill()
	m.replay(back[len(back)/2:]...)
}

func (m *model) check(phase string, openPass bool, letters int) {
	m.t.Helper()
	want := expected(m.orders, openPass)
	m.await(m.running, func() string {
		if problem := m.differs(want); problem != "" {
			return phase + ": " + problem
		}
		return ""
	})
	m.drain(m.running)
	if problem := m.differs(want); problem != "" {
		m.t.Fatalf("%s, when drained: %s", phase, problem)
	}
	if got := len(m.records("dlq.app")); got != letters {
		m.t.Fatalf("%s: %d dead letters, want %d: %v", phase, got, letters, m.openLetters())
	}
}

func runModel(t *testing.T, rng *rand.Rand) {
	m := &model{rig: newRig(t, 1+rng.Int32N(3), "audit", "joined", "parts", "counted", "sums", "history"), rng: rng}
	for _, product := range []string{"p0", "p1", "p2"} {
		m.put("products", product, fmt.Sprint(price(product)), m.now())
	}
	m.sell(20, true)
	m.running = m.start(m.define)
	m.moveTasks()
	m.sell(20, true)
	m.drain(m.running)
	m.mayKill()
	m.put("products", "p3", fmt.Sprint(price("p3")), m.now())
	m.await(m.running, func() string {
		if got := len(m.records("dlq.app")); got != m.failures {
			return fmt.Sprintf("%d dead letters, want %d", got, m.failures)
		}
		return ""
	})
	m.moveTasks()
	m.healed.Store(true)
	m.handle(m.openLetters())
	m.sell(5, false)
	letters := len(m.records("dlq.app"))
	m.check("live", false, letters)
	history := m.table("history")

	m.stop()
	m.resetTo(inspect.Position{After: m.orders[rng.IntN(len(m.orders))].at})
	m.running = m.start(m.define)
	m.drain(m.running)
	must(0, m.running.stop())
	m.reset()
	m.running = m.start(m.define)
	<-m.running.Ready()
	m.moveTasks()
	m.mayKill()
	m.check("after a reset", false, letters)
	m.want("the order of the records after a reset", m.table("history"), history...)

	m.stop()
	m.reset()
	stillOpen := m.openLetters()
	m.replay(stillOpen[:len(stillOpen)/2]...)
	m.fixed = true
	m.running = m.start(m.define)
	m.check("after a reset with a corrected version", true, letters)
	m.replay(stillOpen[len(stillOpen)/2:]...)
	m.check("after a replay of what that has counted", true, letters)
}
