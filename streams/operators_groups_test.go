package streams_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

func showText[K, V any](t *streams.Table[K, V]) {
	streams.ProcessFunc(t.ToStream(), func(ctx streams.Context[string, string], r streams.Record[K, V]) error {
		return ctx.Forward(streams.Record[string, string]{Key: keyText(r.Key), Value: fmt.Sprint(r.Value), NullValue: r.NullValue, Timestamp: r.Timestamp})
	}).To("out", str, str)
}

// byTens compares numbers without their last digits. It panics for 13.
func byTens(a, b int64) int {
	if a == 13 || b == 13 {
		panic("unlucky")
	}
	return cmp.Compare(a/10, b/10)
}

func numberTable(b *builder) *streams.Table[string, int64] {
	return streams.TableFrom(b, "in", str, serde.Serde[int64](digits{}))
}

// byParity groups the rows of a table of numbers.
func byParity(b *builder) *streams.GroupedTable[string, int64] {
	by := func(_ string, n int64) (string, int64) { return []string{"even", "odd"}[n%2], n }
	return streams.GroupTableBy(numberTable(b), by, str, serde.Int64())
}

// byOwnTime groups the rows of a table whose values are their times.
func byOwnTime(b *builder, w streams.Windows) *streams.GroupedTable[streams.Windowed[string], int64] {
	by := func(_ string, n int64) (string, int64, time.Time) { return "all", n, time.UnixMilli(n) }
	return streams.GroupTableByWindow(numberTable(b), w, by, str, serde.Int64())
}

// groupOperators returns the topologies of the transcripts for distinct counts, rankings and the windows of tables.
func groupOperators() map[string]func(b *builder) {
	ten, closed := streams.Tumbling(ms(10)).Grace(0), streams.UntilWindowCloses(streams.Unbounded())
	none := streams.DeleteWhen(func(n int64) bool { return n == 0 })
	return map[string]func(b *builder){
		"countdistinct": func(b *builder) { showText(streams.CountDistinct(streams.GroupByKey(from(b, "in")), value)) },
		"countdistinct-window": func(b *builder) {
			late := streams.OnLate(func(s *strs) { to(s, "late", str) })
			showText(streams.CountDistinctWindow(streams.GroupByKey(from(b, "in")).WindowedBy(ten), value, late))
		},
		"countdistinct-table": func(b *builder) {
			showText(streams.CountDistinctTable(byParity(b), func(_ string, n int64) int64 { return n / 10 }))
		},
		"countdistinct-nil": func(b *builder) {
			showText(streams.CountDistinctTable(byParity(b), func(_ string, n int64) *int64 { return map[bool]*int64{true: &n}[n > 0] }))
		},
		"top":       func(b *builder) { showText(streams.Top(streams.GroupByKey(num(b, "in")), 2, byTens)) },
		"top-table": func(b *builder) { showText(streams.TopTable(byParity(b), 2, byTens)) },
		"top-lookup": func(b *builder) {
			ranks := streams.TopTable(byParity(b), 2, byTens)
			asked := streams.SelectKey(num(b, "ask"), func(k string, n int64) streams.Ranked[string] { return streams.Ranked[string]{Key: k, Rank: int32(n)} })
			answers := streams.JoinTable(asked, ranks, func(_ streams.Ranked[string], _, n int64) int64 { return n }, streams.KeySerde(serde.WithRank(str)))
			answers.To("out", serde.JSON[streams.Ranked[string]](), digits{})
		},
		"tablewindows":      func(b *builder) { showText(byOwnTime(b, streams.Hopping(ms(10), ms(5))).Count(none)) },
		"tablewindows-held": func(b *builder) { showText(byOwnTime(b, ten).Count(none).Suppress(closed)) },
		"tablewindows-final": func(b *builder) {
			late := streams.OnLate(func(s *streams.Stream[streams.Windowed[string], int64]) { s.To("late", windowText{}, digits{}) })
			showText(byOwnTime(b, ten.Grace(ms(2))).Count(none, late).Suppress(closed))
		},
		"offset": func(b *builder) { showText(streams.GroupByKey(from(b, "in")).WindowedBy(ten.Offset(ms(3))).Count()) },
		"combine": func(b *builder) {
			showText(streams.GroupBy(num(b, "in"), func(k string, _ int64) string { return k }, str).Reduce(sum, streams.Combine()))
		},
	}
}

// recordOperators returns the topologies of the transcripts for deduplication, timers and calls.
func recordOperators() map[string]func(b *builder) {
	return map[string]func(b *builder){
		"deduplicate": func(b *builder) { to(streams.Deduplicate(from(b, "in"), value, ms(10)), "out", str) },
		"deduplicate-per-key": func(b *builder) {
			to(streams.Deduplicate(from(b, "in"), value, streams.Forever, streams.PerKey()), "out", str)
		},
		"timers":            func(b *builder) { commandTimers(b, streams.WatermarkTime) },
		"timers-grace":      func(b *builder) { commandTimers(b, streams.WatermarkTime, streams.Grace(ms(5))) },
		"timers-wall-clock": func(b *builder) { commandTimers(b, streams.WallClock) },
		"async": func(b *builder) {
			to(streams.MapValuesAsync(from(b, "in"), func(_ context.Context, _, v string) (string, error) {
				if v == "panic" {
					panic("boom")
				}
				return v + "!", map[string]error{"bad": errBadFact}[v]
			}), "out", str)
		},
		"async-branches": func(b *builder) {
			in := from(b, "in")
			to(in, "before", str)
			to(streams.MapValuesAsync(in, func(_ context.Context, _, v string) (string, error) { return v, map[string]error{"bad": errBadFact}[v] }), "out", str)
			to(in, "after", str)
		},
		"async-timeout": func(b *builder) {
			to(streams.MapValuesAsync(from(b, "in"), func(ctx context.Context, _, v string) (string, error) {
				<-ctx.Done()
				return v, nil
			}, streams.CallTimeout(ms(1))), "out", str)
		},
	}
}

// commandTimers adds a processor for records whose value is the time of a timer, "cancel" or "get". The timer of the key "bad" fails.
func commandTimers(b *builder, clock processor.PunctuationType, opts ...streams.Option) {
	ref := streams.NewTimers(b, "timers", clock, str, str, opts...)
	to(streams.ProcessFunc(from(b, "in"), func(ctx streams.Context[string, string], r streams.Record[string, string]) error {
		switch timers := mustValue(ref.Open(ctx)); r.Value {
		case "cancel":
			return timers.Cancel(r.Key)
		case "get":
			v, at, ok, err := timers.Get(r.Key)
			if r.Value = "none"; ok {
				r.Value = fmt.Sprint(v, ",due:", at.UnixMilli())
			}
			return cmp.Or(err, ctx.Forward(r))
		default:
			return timers.Set(r.Key, fmt.Sprint("set:", r.Timestamp), time.UnixMilli(int64(mustValue(strconv.Atoi(r.Value)))))
		}
	}, streams.OnTimer(ref, func(ctx streams.Context[string, string], timer streams.Record[string, string]) error {
		if timer.Key == "bad" {
			return errBadFact
		}
		return ctx.Forward(timer)
	})), "out", str)
}

func TestInvalidOperatorsAreRefused(t *testing.T) {
	t.Parallel()
	type call = func(b *builder)
	grouped := func(b *builder) *streams.Grouped[string, string] { return byValue(from(b, "in")) }
	window := func(w streams.Windows) call { return func(b *builder) { grouped(b).WindowedBy(w) } }
	count := func(opts ...streams.Option) call { return func(b *builder) { grouped(b).Count(opts...) } }
	ignore := func(streams.Context[string, string], streams.Record[string, string]) error { return nil }
	echo := func(_ context.Context, _, v string) (string, error) { return v, nil }
	timers := func(b *builder) streams.TimersRef[string, string] {
		return streams.NewTimers(b, "t", streams.WatermarkTime, str, str)
	}
	for want, build := range map[string]call{
		"must be from 1 to 1000": func(b *builder) { streams.TopTable(byParity(b), 1001, byTens) },
		"the function is nil":    func(b *builder) { streams.MinTable(byParity(b), nil) },
		"has no sliding windows": func(b *builder) {
			streams.CountDistinctWindow(grouped(b).WindowedBy(streams.Sliding(time.Second)), value)
		},
		"does not apply: Versioned":  func(b *builder) { streams.CountDistinct(grouped(b), value, streams.Versioned(time.Hour)) },
		"Combine excludes TTL":       count(streams.Combine(), streams.TTL(time.Hour)),
		"CombineWith is for":         count(streams.CombineWith(func(_ string, a, _ int64) int64 { return a })),
		"pass CombineWith a func":    func(b *builder) { streams.Aggregate(grouped(b), empty, keep, str, streams.Combine()) },
		"function is nil":            func(b *builder) { grouped(b).Reduce(nil, streams.Combine()) },
		"Combine excludes sliding":   func(b *builder) { grouped(b).WindowedBy(streams.Sliding(time.Second)).Count(streams.Combine()) },
		"does not apply: Combine":    func(b *builder) { grouped(b).WindowedBySession(streams.Sessions(time.Second)).Count(streams.Combine()) },
		"Combine excludes DropLate":  func(b *builder) { byOwnTime(b, streams.Days(time.UTC)).Count(streams.Combine(), streams.DropLate()) },
		"does not apply: DropLate":   func(b *builder) { byParity(b).Count(streams.DropLate()) },
		"no sliding or unlimited":    func(b *builder) { byOwnTime(b, streams.Sliding(time.Second)) },
		"nil or time.Local":          window(streams.Days(time.Local)),
		"is not less than a day":     window(streams.Months(time.UTC).Offset(24 * time.Hour)),
		"not a day of the week":      window(streams.Weeks(time.UTC, 7)),
		"have no offset":             window(streams.Sliding(time.Second).Offset(time.Second)),
		"is negative, or not":        func(b *builder) { streams.Deduplicate(from(b, "in"), value, -time.Second) },
		"is shorter than the time":   func(b *builder) { streams.Deduplicate(from(b, "in"), value, time.Hour, streams.Retention(time.Minute)) },
		"needs each update":          func(b *builder) { streams.SkipUnchanged(tables(b, "in", store("t"), streams.Versioned(time.Hour))) },
		"MaxInFlight is 0":           func(b *builder) { streams.MapValuesAsync(from(b, "in"), echo, streams.MaxInFlight(0)) },
		"CallTimeout is 0s":          func(b *builder) { streams.MapValuesAsync(from(b, "in"), echo, streams.CallTimeout(0)) },
		"WatermarkTime or WallClock": func(b *builder) { streams.NewTimers(b, "t", streams.StreamTime, str, str) },
		"have no Grace":              func(b *builder) { streams.NewTimers(b, "t", streams.WallClock, str, str, streams.Grace(time.Second)) },
		"0 processors have":          func(b *builder) { streams.ProcessFunc(from(b, "in"), ignore, timers(b)) },
		"2 processors have": func(b *builder) {
			fire := streams.OnTimer(timers(b), ignore)
			streams.ProcessFunc(streams.ProcessFunc(from(b, "in"), ignore, fire), ignore, fire)
		},
		"is not the processor's": func(b *builder) {
			other := func(factContext, streams.Record[string, string]) error { return nil }
			streams.ProcessFunc(from(b, "in"), ignore, streams.OnTimer(timers(b), other))
		},
	} {
		b := streams.NewBuilder()
		build(b)
		if _, err := b.Build(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("got %v, want one error with %q", err, want)
		}
	}
}

// TestEstimateHasItsStatedError counts enough members for a dense sketch. It allows three standard errors.
func TestEstimateHasItsStatedError(t *testing.T) {
	t.Parallel()
	const members = 200_000
	d := start(t, func(b *builder) {
		all := streams.FlatMapValues(from(b, "in"), func(_, salt string) iter.Seq[string] {
			return func(yield func(string) bool) {
				for i := 0; i < members && yield(salt+strconv.Itoa(i)); i++ {
				}
			}
		})
		show(streams.EstimateDistinct(streams.GroupByKey(all), value), digits{})
	})
	for i, salt := range []string{"a", "b", "b", "a"} {
		must(t, d.PipeMessage(streams.Message{Topic: "in", Key: []byte("k"), Value: []byte(salt)}))
		got, want := mustValue(strconv.ParseFloat(string(d.Drain()[0].Value), 64)), float64(members*min(i+1, 2))
		if math.Abs(got/want-1) > 0.025 {
			t.Errorf("the estimate is %v, want about %v", got, want)
		}
	}
}

// TestTopTableOfALargeGroup changes a group that is large enough for its next best rows to be kept in memory.
func TestTopTableOfALargeGroup(t *testing.T) {
	t.Parallel()
	d := start(t, func(b *builder) { showText(streams.TopTable(byParity(b), 3, cmp.Compare[int64])) })
	random, rows, ranks := rand.New(rand.NewPCG(1, 2)), map[string]int{}, map[string]string{}
	for i := range 3000 {
		best := slices.SortedFunc(maps.Keys(rows), func(a, b string) int { return cmp.Or(rows[b]-rows[a], cmp.Compare(a, b)) })
		for rank := range min(3, len(best)) {
			if got := ranks[rankKey("even", rank+1)]; got != strconv.Itoa(rows[best[rank]]) {
				t.Fatalf("after %d changes, rank %d is %s, want %d", i, rank+1, got, rows[best[rank]])
			}
		}
		key := strconv.Itoa(random.IntN(400))
		if i > 500 && random.IntN(3) == 0 {
			key = best[random.IntN(min(10, len(best)))]
		}
		m := streams.Message{Topic: "in", Key: []byte(key)}
		if delete(rows, key); random.IntN(4) > 0 {
			rows[key] = 2 * random.IntN(1000)
			m.Value = []byte(strconv.Itoa(rows[key]))
		}
		must(t, d.PipeMessage(m))
		for _, out := range d.Drain() {
			ranks[string(out.Key)] = string(out.Value)
		}
	}
}

// TestTopTableWithTwoRegistryKeys has two key schemas in the keys of one store. The registry client allows one for each subject.
func TestTopTableWithTwoRegistryKeys(t *testing.T) {
	t.Parallel()
	r := registrytest.New()
	d := start(t, func(b *builder) {
		names := avro.Serde[customer](r.Client(), schema.ForKey())
		customers := streams.TableFrom(b, "customers", avro.Serde[customerKey](r.Client(), schema.ForKey()), avro.Serde[customer](r.Client()))
		byName := streams.GroupTableBy(customers, func(k customerKey, c customer) (customer, int64) { return c, k.ID }, names, serde.Int64())
		streams.MaxTable(byName, cmp.Compare[int64]).ToStream().To("out", serde.JSON[customer](), digits{})
	})
	must(t, errors.Join(d.PipeMessage(foreignCustomer(t, r, 1, "ada", false)), d.PipeMessage(foreignCustomer(t, r, 2, "ada", true))))
	if got := drained(d); got != "out {\"Name\":\"ada\"}=1@0\nout {\"Name\":\"ada\"}=2@0\n" {
		t.Error(got)
	}
}
