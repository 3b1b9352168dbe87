//go:build integration

package deploytest_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// The sizes of the oracle's windows, in milliseconds.
const (
	size = 100
	gap  = 30
	near = 25
)

// results are the outputs of a topology. An update replaces that of the same key; a final result must come once.
type results struct {
	mu      sync.Mutex
	updates map[string]string
	finals  []string
}

func (r *results) update(key, value string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.updates[key] = value; value == "" {
		delete(r.updates, key)
	}
}

func (r *results) final(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.finals = append(r.finals, fmt.Sprintf(format, args...))
}

// lines counts each result.
func (r *results) lines() map[string]int {
	lines := map[string]int{}
	for _, line := range r.finals {
		lines[line]++
	}
	for key, value := range r.updates {
		lines[key+" = "+value]++
	}
	return lines
}

func orNone(s *string) string {
	if s == nil {
		return "none"
	}
	return *s
}

func digits(n int64) string { return strings.TrimPrefix(strconv.FormatInt(n, 10), "0") }

// declareAll declares a store of every kind.
func declareAll(b *streams.Builder, out *results) {
	text, ms := serde.String(), time.Millisecond
	windows := func(name string, t *streams.Table[streams.Windowed[string], int64]) {
		t.ToStream().ForEach(func(w streams.Windowed[string], n int64) { out.final("%s %s %d = %d", name, w.Key, w.Start, n) })
	}
	counts := func(name string, t *streams.Table[string, int64]) {
		t.ToStream().ForEach(func(key string, n int64) { out.update(name+" "+key, digits(n)) })
	}
	views, clicks := streams.From(b, "views", text, text), streams.From(b, "clicks", text, text)
	byKey, tumbling := streams.GroupByKey(views), streams.Tumbling(size*ms).Grace(0)
	counts("count", byKey.Count())
	counts("fixed", streams.GroupByKey(views.Repartition(streams.Partitions(2))).Count())
	windows("final", byKey.WindowedBy(tumbling).EmitStrategy(streams.OnWindowClose).Count(streams.Retention(time.Hour)))
	windows("sliding", byKey.WindowedBy(streams.Sliding(size*ms).Grace(0)).EmitStrategy(streams.OnWindowClose).Count())
	windows("session", byKey.WindowedBySession(streams.Sessions(gap*ms)).Count().Suppress(streams.UntilWindowCloses(streams.Unbounded())))
	byPage := streams.GroupBy(views, func(_, v string) string { return v[:1] }, text)
	windows("page", byPage.WindowedBy(tumbling).EmitStrategy(streams.OnWindowClose).Count())
	streams.JoinTables(byKey.WindowedBy(tumbling).Count(), streams.GroupByKey(clicks).WindowedBy(tumbling).Count(),
		func(_ streams.Windowed[string], v, c int64) string { return fmt.Sprint(v, c) }, streams.Store("both")).
		ToStream().ForEach(func(w streams.Windowed[string], v string) { out.update(fmt.Sprint("both ", w.Key, " ", w.Start), v) })

	pairs := streams.LeftJoin(views, clicks, func(_, v string, c *string) string { return v + " " + orNone(c) }, streams.Within(near*ms).Grace(0))
	pairs.ForEach(func(key, v string) { out.final("pair %s %s", key, v) })
	windows("pairs", streams.GroupByKey(pairs).WindowedBy(tumbling).EmitStrategy(streams.OnWindowClose).Count())
	prices := streams.TableFrom(b, "prices", text, text, streams.Store("prices"), streams.Versioned(2*size*ms))
	streams.LeftJoinTable(clicks, prices, func(_, c string, p *string) string { return c + " " + orNone(p) }, streams.Grace(size*ms)).
		ForEach(func(key, v string) { out.final("priced %s %s", key, v) })

	orders, customers := streams.TableFrom(b, "orders", text, text), streams.TableFrom(b, "customers", text, text)
	cities := streams.JoinForeign(orders, customers, func(_, c string) (string, bool) { return c, true },
		func(_, _, city string) string { return city }, streams.Store("cities"))
	cities.ToStream().ForEach(func(key, city string) { out.update("order "+key, city) })
	counts("city", streams.GroupTableBy(cities, func(key, city string) (string, string) { return city, key }, text, text).Count())
}

type event struct {
	key, value string
	at         int64
}

// expect computes the results of [declareAll] from the whole input.
func expect(input map[string][]event) *results {
	want := &results{updates: map[string]string{}}
	counts, finals := map[string]int64{}, map[string]int64{}
	window := func(name, key string, at int64) string { return fmt.Sprintf("%s %s %d", name, key, at/size*size) }
	between := func(topic, key string, from, to int64) []event {
		return slices.DeleteFunc(slices.Clone(input[topic]), func(e event) bool { return e.key != key || e.at < from || e.at > to })
	}
	sessions := map[string][2]int64{}
	for _, v := range input["views"] {
		counts["count "+v.key]++
		counts["fixed "+v.key]++
		finals[window("final", v.key, v.at)]++
		finals[window("page", v.value[:1], v.at)]++
		for _, start := range []int64{v.at - size, v.at + 1} {
			if n := len(between("views", v.key, start, start+size)); n > 0 {
				finals[fmt.Sprint("sliding ", v.key, " ", start)] = int64(n)
			}
		}
		s := sessions[v.key]
		if v.at-s[1] > gap {
			s[0] = v.at
		}
		sessions[v.key] = [2]int64{s[0], v.at}
		finals[fmt.Sprint("session ", v.key, " ", s[0])]++
		start := v.at / size * size
		if n := len(between("clicks", v.key, start, start+size-1)); n > 0 {
			want.update(window("both", v.key, v.at), fmt.Sprint(len(between("views", v.key, start, start+size-1)), n))
		}
		matches := between("clicks", v.key, v.at-near, v.at+near)
		if len(matches) == 0 {
			matches = []event{{value: "none"}}
		}
		for _, c := range matches {
			want.final("pair %s %s %s", v.key, v.value, c.value)
			finals[window("pairs", v.key, max(v.at, c.at))]++
		}
	}
	for _, c := range input["clicks"] {
		known := append([]event{{value: "none"}}, between("prices", c.key, 0, c.at)...)
		want.final("priced %s %s %s", c.key, c.value, known[len(known)-1].value)
	}
	rows := map[string]string{}
	for _, e := range slices.Concat(input["orders"], input["customers"]) {
		rows[e.key] = e.value
	}
	for key, customer := range rows {
		if city := rows[customer]; key[0] == 'o' && city != "" {
			want.update("order "+key, city)
			counts["city "+city]++
		}
	}
	for key, n := range counts {
		want.update(key, digits(n))
	}
	for key, n := range finals {
		want.final("%s = %d", key, n)
	}
	return want
}

// generate adds events in time order. Keys fall quiet one after the other, so the tasks stop at different times.
func generate(rng *rand.Rand, input map[string][]event, now *int64) (records []*kgo.Record) {
	const events = 240
	keys := rng.Perm(12)
	for i := range events {
		*now += 1 + rng.Int64N(6)
		topic := []string{"views", "views", "views", "clicks", "clicks", "prices", "orders", "customers"}[rng.IntN(8)]
		e := event{fmt.Sprint("k", keys[rng.IntN(1+len(keys)*(events-1-i)/events)]), fmt.Sprintf("%c%d", 'a'+rng.IntN(5), *now), *now}
		switch topic {
		case "orders":
			e.key, e.value = fmt.Sprint("o", rng.IntN(30)), fmt.Sprint("c", rng.IntN(10))
		case "customers":
			e.key, e.value = fmt.Sprint("c", rng.IntN(10)), fmt.Sprint("town", rng.IntN(5))
		}
		r := record(topic, e.key, e.value)
		if r.Timestamp = time.UnixMilli(e.at); e.key[0] != 'k' && rng.IntN(6) == 0 {
			e.value, r.Value = "", nil
		}
		input[topic], records = append(input[topic], e), append(records, r)
	}
	return records
}

var brokers = flag.String("brokers", "", "an empty cluster for one seed of TestResultsEqualThoseOfABatch")

func TestResultsEqualThoseOfABatch(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(2, 24)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			rng, got := rand.New(rand.NewPCG(seed, 56)), &results{updates: map[string]string{}}
			n := []int32{2, 1, 3}[seed%3]
			counts := map[string]int32{"views": n, "clicks": n, "prices": n, "orders": 1 + rng.Int32N(2), "customers": 1 + rng.Int32N(2)}
			cluster := strings.Split(*brokers, ",")
			if *brokers == "" {
				cluster = testcluster.Start(t)
			}
			r := newRigOn(t, cluster, counts, func(b *streams.Builder) { declareAll(b, got) })
			if seed%2 == 1 {
				r.config.Guarantee, r.config.DisableTransactions = streams.ExactlyOnceV2, false
			}
			// Brokers would compact the history of a versioned table whose timestamps are more than a day old.
			input, now := map[string][]event{}, time.Now().Add(-time.Hour).Truncate(time.Second).UnixMilli()
			for round := range 2 {
				r.produce(generate(rng, input, &now)...)
				r.drain()
				n += 1 + rng.Int32N(2)*int32(round)
				counts["views"], counts["clicks"], counts["prices"] = n, n, n
				counts[[]string{"orders", "customers"}[(round+int(seed))%2]]++
				counts["orders"] += rng.Int32N(4) / 3
				o, reports := streams.ResizeOptions{Partitions: maps.Clone(counts)}, rng.IntN(250)
				r.interrupt(o, func(streams.ResizeProgress) bool { reports--; return reports < 0 })
				r.resize(o)
			}
			r.produce(generate(rng, input, &now)...)
			r.config.StopAtEnd = true
			r.check(r.app().Run(r.ctx))

			lines, want := got.lines(), expect(input).lines()
			for line := range lines {
				want[line] += 0
			}
			for _, line := range slices.Sorted(maps.Keys(want)) {
				if lines[line] != want[line] {
					t.Errorf("%s: got it %d times, want %d", line, lines[line], want[line])
				}
			}
		})
	}
}
