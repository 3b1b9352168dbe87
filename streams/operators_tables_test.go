package streams_test

import (
	"errors"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/op/aggregate"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

func plus(_, v, agg string) string  { return agg + "+" + v }
func minus(_, v, agg string) string { return agg + "-" + v }

func leftRight(_, l, r string) string            { return l + r }
func leftAnd(_, l string, r *string) string      { return l + orMissing(r) }
func leftAndRight(_ string, l, r *string) string { return orMissing(l) + orMissing(r) }

func orMissing(s *string) string {
	if s == nil {
		return "~"
	}
	return *s
}

// lastLetter returns a row's foreign key: its last letter, unless that is a dot.
func lastLetter(_, v string) (string, bool) {
	key := v[len(v)-1:]
	return key, key != "."
}

// callCounter appends to each value how often its row has been transformed.
type callCounter struct {
	ref  streams.StoreRef[string, int64]
	seen streams.KV[string, int64]
}

func (p *callCounter) Init(ctx processor.RowContext) (err error) {
	p.seen, err = p.ref.Open(ctx)
	return err
}

func (p *callCounter) Transform(key, value string, ok bool) (string, bool, error) {
	if value == "bad" {
		return "", false, errors.New("no row")
	}
	n, _, err := p.seen.Get(key)
	if err != nil {
		return "", false, err
	}
	return value + strconv.FormatInt(n+1, 10), ok, p.seen.Put(key, n+1)
}

func (p *callCounter) Close() error { return nil }

// tableOperators returns the transcript topologies for tables. u disables caching.
func tableOperators() map[string]func(b *builder) {
	u := streams.NoCache()
	in := func(b *builder) *streams.Table[string, string] { return tables(b, "in", store("t"), u) }
	return map[string]func(b *builder){
		"table-filter":    func(b *builder) { show(in(b).Filter(long), str) },
		"table-filternot": func(b *builder) { show(in(b).FilterNot(long), str) },
		// without old values, the filter cannot know which rows matched before
		"table-filter-bare": func(b *builder) { show(tables(b, "in").Filter(long), str) },
		"table-filter-old": func(b *builder) { // grouping requests old values, so rows that never matched produce no tombstone
			f := tables(b, "in").Filter(long)
			show(f, str)
			groups(f)
		},
		"table-filter-values": func(b *builder) { // a tombstone does not carry the rejected value
			rows := streams.MapValues(in(b).Filter(long).ToStream(), func(_, v string) string { return v + "!" })
			to(rows, "out", str)
		},
		"table-filter-store": func(b *builder) { show(in(b).Filter(long, store("f")), str) },
		"table-mapvalues": func(b *builder) {
			show(streams.MapTableValues(in(b), func(k, v string) string { return k + v }), str)
		},
		"table-tostreamby": func(b *builder) { to(streams.ToStreamBy(in(b), value), "out", str) },
		"table-transform": func(b *builder) {
			seen := streams.NewStore(b, "seen", str, serde.Int64())
			rows := func() streams.RowTransformer[string, string, string] { return &callCounter{ref: seen} }
			show(streams.TransformTableValues(in(b), rows, seen), str)
		},
		"table-count": func(b *builder) { show(groups(in(b)).Count(u), digits{}) },
		"table-reduce": func(b *builder) {
			g := streams.GroupTableBy(in(b), swap, str, str)
			show(g.Reduce(func(a, v string) string { return a + "+" + v }, func(a, v string) string { return a + "-" + v }), str)
		},
		"table-aggregate": func(b *builder) { show(streams.AggregateTable(groups(in(b)), empty, plus, minus, str, u), str) },
		"table-aggregate-derived": func(b *builder) {
			rows := streams.MapTableValues(in(b).Filter(long), func(_, v string) string { return v[:1] })
			show(streams.AggregateTable(groups(rows), empty, plus, minus, str, u), str)
		},
		"table-join": func(b *builder) {
			show(streams.JoinTables(tables(b, "l"), tables(b, "r"), leftRight), str)
		},
		"table-leftjoin":  func(b *builder) { show(streams.LeftJoinTables(tables(b, "l"), tables(b, "r"), leftAnd), str) },
		"table-outerjoin": func(b *builder) { show(streams.OuterJoinTables(tables(b, "l"), tables(b, "r"), leftAndRight), str) },
		"table-join-kept": func(b *builder) { // the inputs do not send old values
			j := streams.JoinTables(tables(b, "l", store("l"), u), tables(b, "r", store("r"), u), leftRight, store("j"), u)
			show(groups(j).Count(u), digits{})
		},
		"table-join-of-joins": func(b *builder) { // lookups pass through operators without a store
			l := streams.LeftJoinTables(tables(b, "l").Filter(long), tables(b, "r"), leftAnd)
			show(streams.AggregateTable(groups(streams.JoinTables(l, tables(b, "o"), leftRight)), empty, plus, minus, str, u), str)
		},
		"suppress-joined": func(b *builder) { // lookups return the old value of a buffered update
			l := tables(b, "l", store("l"), u).Suppress(streams.UntilTimeLimit(10*time.Millisecond, streams.Unbounded()))
			show(streams.JoinTables(l, tables(b, "r"), leftRight), str)
		},
		"join-foreign": func(b *builder) {
			show(streams.JoinForeign(tables(b, "l"), tables(b, "r"), lastLetter, leftRight), str)
		},
		"leftjoin-foreign": func(b *builder) {
			show(streams.LeftJoinForeign(tables(b, "l"), tables(b, "r"), lastLetter, leftAnd), str)
		},
		"table-join-versioned": func(b *builder) {
			l := tables(b, "l", store("l"), streams.Versioned(10*time.Millisecond))
			show(streams.JoinTables(l, tables(b, "r"), leftRight), str)
		},
		"jointable-joined": func(b *builder) { // a join result is not versioned, even if an input is
			l := tables(b, "l", store("l"), streams.Versioned(10*time.Millisecond))
			rows := streams.OuterJoinTables(l, tables(b, "r"), leftAndRight)
			to(streams.JoinTable(streams.From(b, "s", str, str), rows, leftRight), "out", str)
		},
	}
}

// TestJoinOfCachedTables updates both sides between flushes. Each subtraction from a group must match an earlier addition.
func TestJoinOfCachedTables(t *testing.T) {
	for name, join := range map[string]func(b *builder) *streams.GroupedTable[string, string]{
		"rows": func(b *builder) *streams.GroupedTable[string, string] {
			return groups(streams.JoinTables(tables(b, "l"), tables(b, "r"), leftRight))
		},
		"windows": func(b *builder) *streams.GroupedTable[string, string] {
			last := func(topic string) *streams.Table[streams.Windowed[string], string] {
				return streams.GroupByKey(streams.From(b, topic, str, str)).WindowedBy(streams.Tumbling(10 * time.Millisecond).Grace(0)).Reduce(newer)
			}
			return groupWindows(streams.JoinTables(last("l"), last("r"), leftRightOf))
		},
		"sessions": func(b *builder) *streams.GroupedTable[string, string] {
			last := func(topic string) *streams.Table[streams.Windowed[string], string] {
				return streams.GroupByKey(streams.From(b, topic, str, str)).WindowedBySession(streams.Sessions(10 * time.Millisecond)).Reduce(newer)
			}
			return groupWindows(streams.JoinTables(last("l"), last("r"), leftRightOf))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newRestartableTask(t, func(b *builder) { show(join(b).Count(), digits{}) })
			for i, rows := range [][2]string{{"1", "x"}, {"2", "y"}, {"3", "z"}} {
				l.process(t, processor.Message{Topic: "l", Offset: int64(i), Key: []byte("a"), Value: []byte(rows[0]), Timestamp: 1})
				l.process(t, processor.Message{Topic: "r", Offset: int64(i), Key: []byte("a"), Value: []byte(rows[1]), Timestamp: 1})
				if err := l.task.Flush(); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(map[string]int{"3z": 1}, sizes(t, l.sent)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func newer(_, v string) string { return v }

func leftRightOf(_ streams.Windowed[string], l, r string) string { return l + r }

func groupWindows(t *streams.Table[streams.Windowed[string], string]) *streams.GroupedTable[string, string] {
	return streams.GroupTableBy(t, func(w streams.Windowed[string], v string) (string, string) { return v, w.Key }, str, str)
}

// sizes returns the additions minus the subtractions of each group.
func sizes(t *testing.T, sent []processor.Message) map[string]int {
	t.Helper()
	sizes := map[string]int{}
	for _, m := range sent {
		if !strings.HasSuffix(m.Topic, "-repartition") {
			continue
		}
		value, err := aggregate.SwapSerde(untyped.SerdeOf(str)).Decode(new(untyped.Arena), m.Topic, m.Value, nil)
		swap := aggregate.SwapOf(value)
		if err != nil {
			t.Fatal(err)
		}
		if swap.HasNew {
			sizes[string(m.Key)]++
		}
		if swap.HasOld {
			sizes[string(m.Key)]--
		}
	}
	maps.DeleteFunc(sizes, func(_ string, n int) bool { return n == 0 })
	return sizes
}
