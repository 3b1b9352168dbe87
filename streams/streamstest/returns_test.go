package streamstest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

var errNoPrice = errors.New("the product has no price yet")

// An order waits for the row of its product, and becomes a dead letter if that does not come.
func ExampleDriver_Replay() {
	onError := func(e streams.ErrorEvent) streams.Decision {
		if errors.Is(e.Err, errNoPrice) && e.Attempts < 10 {
			return streams.Delay
		}
		return streams.DeadLetter
	}
	b, text, number := streams.NewBuilder(), serde.String(), serde.JSON[int]()
	orders, prices := streams.From(b, "orders", text, number), streams.TableFrom(b, "prices", text, number)
	joined := streams.LeftJoinTable(orders, prices, func(_ string, _ int, price *int) *int { return price })
	priced := streams.TryMapValues(joined, func(_ string, price *int) (int, error) {
		if price == nil {
			return 0, errNoPrice
		}
		return *price, nil
	})
	priced.To("priced", text, number)
	topology, err := b.Build()
	if err != nil {
		panic(err)
	}
	d, err := streamstest.New(topology, streamstest.OnError(onError))
	if err != nil {
		panic(err)
	}
	in := streamstest.Input(d, "orders", text, number)
	err = errors.Join(in.Pipe("tea", 1, 1), in.Pipe("teaa", 1, 2), streamstest.Input(d, "prices", text, number).Pipe("tea", 4, 3))
	for range 10 {
		err = errors.Join(err, d.AdvanceWallClock(time.Minute))
	}
	for _, l := range d.DeadLetters() {
		fmt.Println(string(l.Record.Key), "failed", l.Letter.Attempts, "times")
		l.Record.Key = []byte("tea")
		err = errors.Join(err, d.Replay(l))
	}
	for _, m := range d.Drain() {
		fmt.Println(string(m.Key), string(m.Value))
	}
	fmt.Println(err)
	// Output:
	// teaa failed 10 times
	// tea 4
	// tea 4
	// <nil>
}

type wordStream = *streams.Stream[string, string]

// returning is a driver whose operator check fails for the values that begin with "bad", until it is healed.
type returning struct {
	*streamstest.Driver
	t      *testing.T
	healed bool
}

func (r *returning) fault(value string) error {
	if strings.HasPrefix(value, "bad") && !r.healed {
		return errors.New("bad value")
	}
	return nil
}

func (r *returning) check(in wordStream) wordStream {
	return streams.TryMapValues(in, func(_, value string) (string, error) { return value, r.fault(value) })
}

func writeWords(in wordStream, topic string) { in.To(topic, serde.String(), serde.String()) }

func newReturning(t *testing.T, decision streams.Decision, define func(*returning, *streams.Builder)) *returning {
	t.Helper()
	r, b := &returning{t: t}, streams.NewBuilder()
	define(r, b)
	topology, err := b.Build()
	if err == nil {
		r.Driver, err = streamstest.New(topology, streamstest.OnError(func(streams.ErrorEvent) streams.Decision { return decision }))
	}
	r.ok(err)
	t.Cleanup(func() { r.ok(r.Close()) })
	return r
}

func (r *returning) ok(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *returning) pipe(value string, at int64) {
	r.t.Helper()
	r.ok(streamstest.Input(r.Driver, "in", serde.String(), serde.String()).Pipe("k", value, at))
}

// heal lets the failed records pass, and brings them back.
func (r *returning) heal() {
	r.t.Helper()
	r.healed = true
	for _, l := range r.DeadLetters() {
		r.ok(r.Replay(l))
		r.ok(r.Replay(l)) // a second replay changes nothing
	}
	r.ok(r.AdvanceWallClock(time.Minute))
}

func (r *returning) output() string {
	var got []string
	for _, m := range r.Drain() {
		got = append(got, m.Topic+":"+string(m.Value))
	}
	return strings.Join(got, " ")
}

func readWords(b *streams.Builder) wordStream {
	return streams.From(b, "in", serde.String(), serde.String())
}

func rekey(in wordStream) wordStream {
	return streams.SelectKey(in, func(key, _ string) string { return key + "2" })
}

func concat(a, b string) string { return a + "+" + b }

func TestRecordsReturnOnce(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		define func(*returning, *streams.Builder)
		in     string
		want   string
	}{
		"between branches": {func(r *returning, b *streams.Builder) {
			in := rekey(readWords(b)).Repartition()
			writeWords(in, "a")
			writeWords(r.check(in), "b")
			writeWords(in, "c")
		}, "bad ok", "a:bad a:ok b:ok c:ok b:bad c:bad"},
		"in a split": {func(r *returning, b *streams.Builder) {
			split := readWords(b).Split()
			long := split.Branch(func(_, v string) bool { return len(v) > 2 })
			writeWords(long, "a")
			writeWords(r.check(long), "b")
			writeWords(split.Default(), "c")
		}, "bad ok", "a:bad c:ok b:bad"},
		"with a copy behind a deduplication": {func(r *returning, b *streams.Builder) {
			in := streams.Deduplicate(readWords(b), func(_, v string) string { return v }, time.Hour)
			writeWords(in, "a")
			writeWords(r.check(in), "b")
		}, "bad bad", "a:bad b:bad"},
		"behind an aggregate": {func(r *returning, b *streams.Builder) {
			in := readWords(b)
			writeWords(in, "a")
			writeWords(r.check(streams.GroupByKey(in).Reduce(concat).ToStream(streams.EveryVersion())), "b")
		}, "bad ok", "a:bad a:ok b:ok b:ok+bad"},
		"in a call": {func(r *returning, b *streams.Builder) {
			in := readWords(b)
			writeWords(in, "a")
			writeWords(streams.MapValuesAsync(in, func(_ context.Context, _, v string) (string, error) { return v, r.fault(v) }), "b")
			writeWords(in, "c")
		}, "bad", "a:bad b:bad c:bad"},
	} {
		for _, decision := range []streams.Decision{streams.Delay, streams.DeadLetter} {
			r := newReturning(t, decision, test.define)
			for i, value := range strings.Fields(test.in) {
				r.pipe(value, int64(i+1))
			}
			r.ok(r.AdvanceWallClock(time.Minute)) // a delayed record fails a second time
			r.heal()
			if got := r.output(); got != test.want {
				t.Errorf("%s, decision %d: got %s, want %s", name, decision, got, test.want)
			}
		}
	}
}

func TestAReturnToAClosedWindowIsADeadLetter(t *testing.T) {
	t.Parallel()
	for name, group := range map[string]func(wordStream) wordStream{"in the task": func(in wordStream) wordStream { return in }, "behind a repartition": rekey} {
		for _, combined := range []bool{false, true} {
			r := newReturning(t, streams.Delay, func(r *returning, b *streams.Builder) {
				in := r.check(readWords(b))
				if windows := streams.GroupByKey(group(in)).WindowedBy(streams.Tumbling(time.Second).Grace(0)); combined {
					windows.Count()
				} else {
					windows.Reduce(concat)
				}
				writeWords(in, "all")
			})
			r.pipe("bad", 1)
			r.pipe("ok", 5000)
			r.heal()
			for replays := range 2 {
				letters := r.DeadLetters()
				if len(letters) != 1 || !strings.Contains(letters[0].Letter.Error.Message, "after its window had closed") {
					t.Fatalf("%s, combined %v, %d replays: %+v", name, combined, replays, letters)
				}
				r.ok(r.Replay(letters[0]))
			}
			if r.DeadLetters(); r.output() != "all:ok all:bad" {
				t.Errorf("%s, combined %v: another branch has not got the record once", name, combined)
			}
		}
	}
}

func TestTheChangeOfATableDoesNotReturn(t *testing.T) {
	t.Parallel()
	define := func(_ *returning, b *streams.Builder) {
		streams.TableFrom(b, "in", serde.String(), serde.JSON[int]()).ToStream().To("out", serde.String(), serde.JSON[int]())
	}
	r := newReturning(t, streams.DeadLetter, define)
	r.pipe("bad", 1)
	if err := r.Replay(r.DeadLetters()[0]); err == nil || !strings.Contains(err.Error(), "could overwrite a newer one") {
		t.Errorf("replay: %v", err)
	}
	if err := r.Replay(streamstest.DeadLetter{}); err == nil {
		t.Error("replayed a dead letter without a ticket")
	}
	r = newReturning(t, streams.Delay, define)
	if err := streamstest.Input(r.Driver, "in", serde.String(), serde.String()).Pipe("k", "bad", 1); err == nil || !strings.Contains(err.Error(), "cannot be delayed") {
		t.Errorf("delay: %v", err)
	}
}

// The next change subtracts this one, so an aggregation that had missed it would stay wrong.
func TestChangeThatFailsInOneChildOfATableReachesTheOthers(t *testing.T) {
	t.Parallel()
	for _, decision := range []streams.Decision{streams.Continue, streams.DeadLetter} {
		r := newReturning(t, decision, func(r *returning, b *streams.Builder) {
			words := streams.TableFrom(b, "in", serde.String(), serde.String())
			r.check(words.ToStream())
			lengths := streams.GroupTableBy(words, func(key, word string) (string, int) { return key, len(word) }, serde.String(), serde.JSON[int]())
			lengths.Reduce(func(a, b int) int { return a + b }, func(a, b int) int { return a - b }).ToStream().To("sum", serde.String(), serde.JSON[int]())
		})
		for i, word := range []string{"a", "bad word", "ok"} {
			r.pipe(word, int64(i))
		}
		if got := r.output(); !strings.HasSuffix(got, " sum:2") {
			t.Errorf("%v: %s", decision, got)
		}
	}
}

func TestReturnDoesNotReplaceALaterRow(t *testing.T) {
	t.Parallel()
	for _, decision := range []streams.Decision{streams.Delay, streams.DeadLetter} {
		for later, want := range map[int64]string{3: "out:ok", 1: "out:ok out:bad"} {
			r := newReturning(t, decision, func(r *returning, b *streams.Builder) {
				writeWords(r.check(readWords(b)).ToTable(streams.Store("rows")).ToStream(), "out")
			})
			r.pipe("bad", 2)
			r.pipe("ok", later)
			r.heal()
			if got := r.output(); got != want || len(r.DeadLetters()) > 0 {
				t.Errorf("%v, with a row of time %d: got %s, want %s", decision, later, got, want)
			}
		}
	}
}

func TestReturnThatMayReplaceALaterChangeIsADeadLetter(t *testing.T) {
	t.Parallel()
	stored := []streams.Option{streams.Store("rows")}
	for _, c := range []struct {
		name    string
		options []streams.Option
		later   []byte
		at      int64
		counts  bool
	}{
		{"a later deletion", stored, nil, 3, false},
		{"an earlier deletion", stored, nil, 1, true},
		{"a row of the same time", stored, []byte("ok"), 2, false},
		{"no store", nil, []byte("ok"), 3, true},
	} {
		for _, decision := range []streams.Decision{streams.Delay, streams.DeadLetter} {
			r := newReturning(t, decision, func(r *returning, b *streams.Builder) {
				writeWords(r.check(readWords(b)).ToTable(c.options...).ToStream(), "out")
			})
			r.pipe("bad", 2)
			r.ok(r.PipeMessage(streams.Message{Topic: "in", Key: []byte("k"), Value: c.later, Timestamp: c.at}))
			r.heal()
			letters, got := r.DeadLetters(), r.output()
			isRefused := len(letters) == 1 && strings.Contains(letters[0].Letter.Error.Message, "later change")
			if strings.HasSuffix(got, "out:bad") != c.counts || isRefused == c.counts {
				t.Errorf("%s, %v: got %q and the dead letters %+v", c.name, decision, got, letters)
			}
		}
	}
}
