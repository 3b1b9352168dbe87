package streams_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// This file adds tables with updates and deletes to the pipelines of batch_model_test.go.

// changingTable is an input table. Its values are numbers: the fact of the change that wrote them, plus one.
type changingTable struct {
	topic   string
	changes []arrival       // in the order of arrival
	placed  map[int64]int64 // the row's own time, by value
	groups  int64
	right   string // the topic of a table that it is joined with, or empty
}

// changingTable adds a table. All changes of a row, and all its own times, are within its life. Unless delay is 0, there
// are also changes that come that much later, and must not count.
func (p *pipeline) changingTable(life, delay int64) changingTable {
	t, births := changingTable{placed: map[int64]int64{}, groups: int64(p.keys)}, make([]int64, 1+p.records/(2+p.IntN(6)))
	for i := range births {
		births[i] = p.start + p.Int64N(p.span-life+1)
	}
	late := map[int64]bool{} // by fact
	t.topic, _ = p.topic(p.records, func(int) (string, int64) {
		i := p.IntN(len(births))
		t.placed[int64(len(p.input)+1)] = births[i] + p.Int64N(life)
		if late[int64(len(p.input))] = delay > 0 && p.IntN(8) == 0; late[int64(len(p.input))] {
			return fmt.Sprint("r", i), births[i] + life + delay
		}
		return fmt.Sprint("r", i), births[i] + p.Int64N(life)
	})
	for i := range p.input {
		switch p.IntN(20) {
		case 0, 1, 2, 3:
			p.input[i].facts = nil
		case 4:
			t.placed[int64(i+1)] = time.Time{}.UnixMilli()
		}
		if !late[int64(i)] {
			t.changes = append(t.changes, p.input[i])
		}
	}
	slices.SortStableFunc(t.changes, func(a, b arrival) int { return cmp.Compare(a.order, b.order) })
	return t
}

func (t changingTable) group(value int64) string {
	return fmt.Sprint("k", value*value%(1+value%t.groups))
}

func (t changingTable) build(b *streams.Builder, observe func(), opts ...streams.Option) *streams.Table[string, int64] {
	changes := streams.From(b, t.topic, serde.String(), factsSerde).Peek(func(string, facts) { observe() })
	values := streams.MapNullable(changes, func(_ string, f facts, ok bool) (int64, bool) {
		if !ok {
			return 0, false
		}
		return int64(f[0] + 1), true
	})
	rows := values.ToTable(append(opts, streams.Store("rows"))...)
	if t.right == "" {
		return rows
	}
	return streams.JoinForeign(rows, streams.TableFrom(b, t.right, serde.String(), factsSerde),
		func(_ string, v int64) (string, bool) { return fmt.Sprint(v % revision / 100), true },
		func(_ string, v int64, _ facts) int64 { observe(); return v % revision })
}

// revision is added to a value to change it in a way that its join does not pass on.
const revision = 1_000_000

const lateBeforeJoin = "late changes before a join"

// newLateJoinPipeline returns a pipeline whose rows change on time and again too late, while a join is answering them.
func newLateJoinPipeline(seed uint64, prefix string, start time.Time, records int) *pipeline {
	for seed <<= 32; ; seed++ {
		if p := newOperatorPipeline(seed, prefix, start, records); slices.Contains(p.features, lateBeforeJoin) {
			return p
		}
	}
}

// withForeignKey returns t after a join that changes no row. A late change may count there, so it must not affect the result.
func (p *pipeline) withForeignKey(t changingTable, hasLateChanges bool) changingTable {
	if p.choose("foreign-key join"); hasLateChanges {
		p.choose(lateBeforeJoin)
	}
	last, onTime := map[string]facts{}, map[int64]bool{}
	for _, c := range t.changes {
		last[c.key], onTime[c.at] = c.facts, true
	}
	for i, c := range p.input {
		if hasLateChanges && !onTime[c.at] {
			if p.input[i].facts = nil; last[c.key] != nil {
				p.input[i].facts = facts{last[c.key][0] + revision*(1+i)}
			}
		}
	}
	t.right, _ = p.topic(30, func(i int) (string, int64) {
		if i < 10 {
			return fmt.Sprint(i), p.start - 10_000
		}
		return fmt.Sprint(i % 10), p.start + p.Int64N(p.span)
	})
	return t
}

// rowsByGroup returns the last values of the rows in each group, ordered by the rows' keys.
func (t changingTable) rowsByGroup(w windowing) map[string]facts {
	last, groups := map[string]facts{}, map[string]facts{}
	for _, c := range t.changes {
		last[c.key] = c.facts
	}
	for _, key := range slices.Sorted(maps.Keys(last)) {
		if last[key] == nil {
			continue
		}
		value := last[key][0] + 1
		row := event{t.group(int64(value)), t.placed[int64(value)], facts{value}}
		if w.kind == "no windows" {
			groups[row.key] = append(groups[row.key], value)
		} else if row.at > 0 {
			for _, window := range w.aggregate([]event{row}) {
				groups[window.key] = append(groups[window.key], value)
			}
		}
	}
	return groups
}

// tableSummary is an aggregation of a table.
type tableSummary struct {
	kind, emit  string
	n           int
	combined    bool
	closesAfter int64 // the time from the start of a window until its ranks are final too, or 0
	opts        []streams.Option
}

func (p *pipeline) tableStage(w windowing) relation {
	x := tableSummary{emit: "updates", n: 1 + p.IntN(4), kind: p.choose(
		"table count", "table sum", "table aggregate", "table count distinct", "table top", "table top", "table min", "table max", "top of sums",
		"top of sums", "skip unchanged")}
	if x.kind == "skip unchanged" {
		p.features = slices.DeleteFunc(p.features, func(f string) bool { return f == w.kind })
		return p.skipUnchanged()
	}
	life, delay, isFinal := p.span, int64(0), false
	if p.updates = true; w.kind != "no windows" {
		p.choose("windows over a table")
		mode := p.choose("corrections", "held, then corrections", "held and final")
		x.emit, isFinal = map[bool]string{true: "updates", false: "suppressed"}[mode == "corrections"], mode == "held and final"
	}
	if isFinal {
		life = 3000
		if w.grace += life + int64(p.records); w.zone == nil {
			delay, x.closesAfter = w.size+w.grace, w.size+w.grace
		}
		x.opts, p.updates = append(x.opts, streams.DropLate()), x.kind == "top of sums" && x.closesAfter == 0
	} else if x.isSum() && p.IntN(2) == 0 {
		x.combined = p.choose("combined "+x.kind) != ""
	}
	if p.IntN(3) == 0 {
		x.opts = append(x.opts, streams.NoCache())
	}
	p.unrepeatable = true
	t, join := p.changingTable(life, delay), p.IntN(2) == 0
	if join {
		t = p.withForeignKey(t, delay > 0)
	}
	return relation{events: x.rows(t.rowsByGroup(w)), build: func(b *streams.Builder) factStream {
		rows := t.build(b, p.observe)
		if w.kind == "no windows" {
			by := func(_ string, v int64) (string, int64) { return t.group(v), v }
			return summarizeTable(x, streams.GroupTableBy(rows, by, serde.String(), serde.Int64()))
		}
		by := func(_ string, v int64) (string, int64, time.Time) { return t.group(v), v, time.UnixMilli(t.placed[v]) }
		return summarizeTable(x, streams.GroupTableByWindow(rows, w.windows(), by, serde.String(), serde.Int64()))
	}}
}

func (x tableSummary) isSum() bool {
	return slices.Contains([]string{"table count", "table sum", "table aggregate", "top of sums"}, x.kind)
}

func sumOf(values facts) (n int) {
	for _, v := range values {
		n += v
	}
	return n
}

// byScore sorts values by their scores, and keeps the order of equal ones.
func byScore(values facts, sign int) facts {
	return slices.SortedStableFunc(slices.Values(values), func(a, b int) int { return sign * (score(b) - score(a)) })
}

// periodOf returns the group in which the sums of one window compete.
func (x tableSummary) periodOf(key string) string {
	_, span := splitKey(key)
	if x.closesAfter > 0 {
		return windowKey("all", span[0], span[0]+1)
	}
	return fmt.Sprint("from ", span[0])
}

func (x tableSummary) rows(groups map[string]facts) (rows []event) {
	periods := map[string]facts{}
	plainKey := func(key string) string { plain, _ := splitKey(key); return plain }
	for _, key := range slices.SortedFunc(maps.Keys(groups), func(a, b string) int { return cmp.Compare(plainKey(a), plainKey(b)) }) {
		values, members := groups[key], map[int]bool{}
		for _, v := range values {
			members[v%7] = true
		}
		switch x.kind {
		case "table top":
			rows = append(rows, ranked(key, byScore(values, 1), x.n)...)
		case "top of sums":
			periods[x.periodOf(key)] = append(periods[x.periodOf(key)], sumOf(values))
		default:
			rows = append(rows, event{key: key, facts: facts{map[string]int{
				"table count": len(values), "table sum": sumOf(values), "table aggregate": sumOf(values), "table count distinct": len(members),
				"table max": byScore(values, 1)[0], "table min": byScore(values, -1)[0],
			}[x.kind]}})
		}
	}
	for period, sums := range periods {
		rows = append(rows, ranked(period, byScore(sums, 1), x.n)...)
	}
	return rows
}

func summarizeTable[K any](x tableSummary, g *streams.GroupedTable[K, int64]) factStream {
	compare := func(a, b int64) int { return score(int(a)) - score(int(b)) }
	add, subtract := func(_ K, v, n int64) int64 { return n + v }, func(_ K, v, n int64) int64 { return n - v }
	sums := append(slices.Clone(x.opts), streams.DeleteWhen(func(n int64) bool { return n == 0 }))
	if x.combined {
		sums = append(sums, map[bool]streams.Option{true: streams.CombineWith(add), false: streams.Combine()}[x.kind == "table aggregate"])
	}
	var t *streams.Table[K, int64]
	switch x.kind {
	case "table top":
		return resultsOf(streams.TopTable(g, x.n, compare, x.opts...), x.emit)
	case "table count":
		t = g.Count(sums...)
	case "table aggregate":
		t = streams.AggregateTable(g, func() int64 { return 0 }, add, subtract, serde.Int64(), sums...)
	case "table count distinct":
		t = streams.CountDistinctTable(g, func(_ K, v int64) int64 { return v % 7 }, x.opts...)
	case "table max":
		t = streams.MaxTable(g, compare, x.opts...)
	case "table min":
		t = streams.MinTable(g, compare, x.opts...)
	default:
		t = g.Reduce(func(n, v int64) int64 { return n + v }, func(n, v int64) int64 { return n - v }, sums...)
	}
	if x.kind != "top of sums" {
		return resultsOf(t, x.emit)
	}
	if x.emit == "suppressed" {
		t = t.Suppress(streams.UntilWindowCloses(streams.Unbounded()))
	}
	if x.closesAfter > 0 {
		atStart := func(key K, n int64) (string, int64, time.Time) {
			_, span := splitKey(keyText(key))
			return "all", n, time.UnixMilli(span[0])
		}
		periods := streams.GroupTableByWindow(t, streams.Tumbling(ms(1)).Grace(ms(x.closesAfter-1)), atStart, serde.String(), serde.Int64())
		return resultsOf(streams.TopTable(periods, x.n, compare, streams.DropLate()), x.emit)
	}
	periods := streams.GroupTableBy(t, func(key K, n int64) (string, int64) { return x.periodOf(keyText(key)), n }, serde.String(), serde.Int64())
	return resultsOf(streams.TopTable(periods, x.n, compare), "updates")
}

// skipUnchanged returns the changes of a table with few different values.
func (p *pipeline) skipUnchanged() relation {
	t, current := p.changingTable(p.span, 0), map[string]facts{}
	p.idempotent = true
	var changes []event
	for _, c := range t.changes {
		if c.facts != nil {
			c.facts = facts{(c.facts[0] + 1) % 3}
		}
		if !slices.Equal(current[c.key], c.facts) {
			changes, current[c.key] = append(changes, c.event), c.facts
		}
	}
	return relation{events: changes, build: func(b *streams.Builder) factStream {
		few := streams.MapTableValues(t.build(b, p.observe, streams.NoCache()), func(_ string, v int64) int64 { return v % 3 })
		return resultsOf(streams.SkipUnchanged(few), "updates")
	}}
}
