package streams_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/query"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

func TestRegroupedWindowsEqualBatchInTheDriver(t *testing.T) { runInDriver(t, newRegroupPipeline) }

// newRegroupPipeline returns a pipeline that sums the facts of each key and window, and aggregates those sums within their windows.
func newRegroupPipeline(seed uint64, prefix string, start time.Time, records int) *pipeline {
	p := emptyPipeline(seed, prefix, start, records)
	p.timeless, p.unrepeatable = true, true
	kinds := []string{"tumbling", "hopping", "offset", "sliding", "session"}
	if p.IntN(5) == 0 {
		p.start, p.span = time.Date(2025, time.September, 28, 0, 0, 0, 0, time.UTC).UnixMilli(), (45 * 24 * time.Hour).Milliseconds()
		kinds = []string{"days", "weeks", "months"}
	}
	w, r := p.windowing(kinds...), p.observed(p.source())
	if p.IntN(2) == 0 {
		r = p.rekey(r)
	}
	first := p.choose("first updates", "first on close", "first suppressed")
	x := tableSummary{kind: p.choose("table top", "table top", "table count", "table aggregate", "table count distinct", "table max"), n: 1 + p.IntN(4)}
	if x.emit = p.emit(true, "suppressed"); p.IntN(3) == 0 {
		x.opts = append(x.opts, streams.NoCache())
	}
	if x.isSum() && p.IntN(2) == 0 {
		x.combined = p.choose("combined") != ""
	}
	if p.choose("twins", "twins", "no twins") == "twins" {
		r = withTwins(r)
	}
	team := func(key string) string { return fmt.Sprint("t", key[1]%2) }
	groups := map[string]facts{}
	for _, row := range w.aggregate(r.events) {
		key, span := splitKey(row.key)
		group := windowKey(team(key), span[0], span[1])
		groups[group] = append(groups[group], 1+sumOf(row.facts))
	}
	var rows []event
	for group, sums := range groups {
		rows = append(rows, summarizeSums(x, group, sums)...)
	}
	return p.endWith(r.then(rows, func(_ *streams.Builder, s factStream) factStream {
		sums := w.table(s, strings.TrimPrefix(first, "first "), x.opts...)
		g := streams.GroupWithinWindows(sums, func(key streams.Windowed[string], f facts) (string, int64) {
			return team(key.Key), int64(1 + sumOf(f))
		}, serde.String(), serde.Int64())
		switch x.kind {
		case "table top":
			return resultsOf(streams.TopTable(g, x.n, cmp.Compare[int64], x.opts...), x.emit)
		case "table max":
			return resultsOf(streams.MaxTable(g, cmp.Compare[int64], x.opts...), x.emit)
		default:
			return summarizeTable(x, g)
		}
	}))
}

// withTwins repeats each record under another key, since the sessions and sliding windows of unrelated keys never have the same bounds.
func withTwins(r relation) relation {
	twin := func(key string, f facts) (string, facts) { return key + "'", facts{2*f[0] + 1} }
	events := slices.Clone(r.events)
	for _, e := range r.events {
		e.key, e.facts = twin(e.key, e.facts)
		events = append(events, e)
	}
	return r.then(events, func(_ *streams.Builder, s factStream) factStream { return s.Merge(streams.Map(s, twin)) })
}

// summarizeSums returns the results of one group and window.
func summarizeSums(x tableSummary, group string, sums facts) []event {
	slices.Sort(sums)
	slices.Reverse(sums)
	members := map[int]bool{}
	for _, n := range sums {
		members[n%7] = true
	}
	if x.kind == "table top" {
		return ranked(group, sums, x.n)
	}
	results := map[string]int{"table count": len(sums), "table aggregate": sumOf(sums), "table count distinct": len(members), "table max": sums[0]}
	return []event{{key: group, facts: facts{results[x.kind]}}}
}

type windowedCounts = *streams.Table[streams.Windowed[string], int64]

func allInOne(counts windowedCounts) *streams.GroupedTable[streams.Windowed[string], int64] {
	return streams.GroupWithinWindows(counts, func(_ streams.Windowed[string], n int64) (string, int64) { return "all", n }, serde.String(), serde.Int64())
}

func TestRegroupedWindowsExpire(t *testing.T) {
	t.Parallel()
	text := serde.String()
	for _, sessions := range []bool{false, true} {
		b := streams.NewBuilder()
		views := streams.GroupByKey(streams.From(b, "in", text, text))
		if sessions {
			streams.TopTable(allInOne(views.WindowedBySession(streams.Sessions(time.Second)).Count()), 2, cmp.Compare[int64], streams.Store("top"))
		} else {
			streams.TopTable(allInOne(views.WindowedBy(streams.Tumbling(time.Minute).Grace(0)).Count()), 2, cmp.Compare[int64], streams.Store("top"))
		}
		d := mustValue(streamstest.New(mustValue(b.Build())))
		defer d.Close()
		for minute := range int64(100) {
			must(t, streamstest.Input(d, "in", text, text).Pipe("a", "view", minute*60_000))
		}
		rows := mustValue(query.NewWindow(d, "top-rows", serde.Bytes(), serde.Bytes()).FetchAll(0, 1<<40, statestore.Ascending))
		var rankings []query.Row[string, []byte]
		if sessions {
			rankings = mustValue(query.NewSession(d, "top", text, serde.Bytes()).All(statestore.Ascending))
		} else {
			rankings = mustValue(query.NewWindow(d, "top", text, serde.Bytes()).FetchAll(0, 1<<40, statestore.Ascending))
		}
		if len(rows) != 1 || len(rankings) != 1 {
			t.Errorf("sessions %v: %d rows and %d rankings remain, want 1 of each", sessions, len(rows), len(rankings))
		}
	}
}

func TestRegroupedWindowsThatNeverExpire(t *testing.T) {
	t.Parallel()
	text := serde.String()
	for want, counts := range map[string]func(b *streams.Builder) windowedCounts{
		"all|0|9223372036854775807=1 all|0|9223372036854775807=2 all|0|9223372036854775807=3": func(b *streams.Builder) windowedCounts {
			return streams.GroupByKey(streams.From(b, "in", text, text)).WindowedBy(streams.Unlimited(time.UnixMilli(0))).Count()
		},
		// The last row corrects windows that have closed long ago.
		"all|0|10=1 all|5|15=1 all|9990|10000=1 all|9995|10005=1 all|0|10=2 all|5|15=2": func(b *streams.Builder) windowedCounts {
			return streams.GroupTableByWindow(streams.TableFrom(b, "in", text, serde.JSON[int64]()), streams.Hopping(ms(10), ms(5)),
				func(key string, at int64) (string, int64, time.Time) { return key, 1, time.UnixMilli(at) }, text, serde.Int64()).Count()
		},
	} {
		b := streams.NewBuilder()
		streams.ToStreamBy(allInOne(counts(b)).Count(), func(w streams.Windowed[string], _ int64) string { return keyText(w) }).
			To("out", text, serde.JSON[int64]())
		d := mustValue(streamstest.New(mustValue(b.Build())))
		defer d.Close()
		var got []string
		for i, at := range []string{"7", "9997", "8"} {
			must(t, streamstest.Input(d, "in", text, text).Pipe(fmt.Sprint("k", i), at, int64(i)*1e6))
		}
		for _, m := range d.Drain() {
			got = append(got, fmt.Sprintf("%s=%s", m.Key, m.Value))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

// Each side of the join has a clock of its own, so the right one still accepts a window that has closed after the join.
func TestRegroupingDropsTheChangesOfAClosedWindow(t *testing.T) {
	t.Parallel()
	b, text := streams.NewBuilder(), serde.String()
	count := func(topic string) windowedCounts {
		return streams.GroupByKey(streams.From(b, topic, text, text)).WindowedBy(streams.Tumbling(ms(10)).Grace(0)).Count()
	}
	both := streams.OuterJoinTables(count("left"), count("right"), func(streams.Windowed[string], *int64, *int64) int64 { return 1 })
	streams.ToStreamBy(allInOne(both).Count(), func(w streams.Windowed[string], _ int64) string { return keyText(w) }).To("out", text, serde.JSON[int64]())
	d := mustValue(streamstest.New(mustValue(b.Build())))
	defer d.Close()
	must(t, streamstest.Input(d, "left", text, text).Pipe("a", "view", 1))
	must(t, streamstest.Input(d, "left", text, text).Pipe("a", "view", 10))
	must(t, streamstest.Input(d, "right", text, text).Pipe("b", "view", 2))
	if dropped, reasons := d.Dropped(); len(d.Drain()) != 2 || dropped != 1 {
		t.Errorf("dropped %v, want one late change and two results", reasons)
	}
}

func TestGroupWithinWindowsRejects(t *testing.T) {
	t.Parallel()
	text := serde.String()
	b := streams.NewBuilder()
	allInOne(streams.TableFrom(b, "counts", serde.TimeWindowed(text, time.Minute), serde.Int64())).Count()
	counts := streams.GroupByKey(streams.From(b, "in", text, text)).WindowedBy(streams.Tumbling(time.Minute)).Count()
	allInOne(counts).Count(streams.Versioned(time.Hour))
	allInOne(counts).Count(streams.Retention(time.Second))
	_, err := b.Build()
	for _, want := range []string{"use GroupTableByWindow", "Versioned", "shorter than the windows need"} {
		if !errors.Is(err, streams.ErrWindow) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
