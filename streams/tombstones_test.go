package streams_test

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/schema/rows"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// driveText builds a topology on the topic "in", and returns a driver for it.
func driveText(t *testing.T, define func(b *streams.Builder, in textStream)) *streamstest.Driver {
	t.Helper()
	b := streams.NewBuilder()
	define(b, streams.From(b, "in", serde.String(), serde.String()))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d, err := streamstest.New(topology)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// pipeText pipes records such as "a=1 b=~", one millisecond apart, and returns the output in that form. ~ is null.
func pipeText(t *testing.T, d *streamstest.Driver, records string) string {
	t.Helper()
	for i, record := range strings.Fields(records) {
		key, value, _ := strings.Cut(record, "=")
		m := processor.Message{Topic: "in", Key: []byte(key), Timestamp: int64(i)}
		if value != "~" {
			m.Value = []byte(value)
		}
		if err := d.PipeMessage(m); err != nil {
			t.Fatal(err)
		}
	}
	var out []string
	for _, m := range d.Drain() {
		if m.Value == nil {
			m.Value = []byte("~")
		}
		if len(m.Headers) > 0 {
			t.Errorf("an output record has the headers %q", m.Headers)
		}
		out = append(out, fmt.Sprintf("%s=%s", m.Key, m.Value))
	}
	return strings.Join(out, " ")
}

// buildText returns the result of Build for a topology on the topic "in".
func buildText(define func(in textStream)) (*streams.Topology, error) {
	b := streams.NewBuilder()
	define(streams.From(b, "in", serde.String(), serde.String()))
	return b.Build()
}

func writeText(s textStream) { s.To("out", serde.String(), serde.String()) }

func writeCounts(t *streams.Table[string, int64]) {
	t.ToStream().To("out", serde.String(), serde.JSON[int64]())
}

func mapUpper(s textStream) textStream {
	return streams.MapValues(s, func(_, v string) string { return strings.ToUpper(v) })
}

func rekeySame(s textStream) textStream {
	return streams.SelectKey(s, func(k, _ string) string { return k })
}

func TestMappedTombstones(t *testing.T) {
	t.Parallel()
	const kept, live = "a=X a=~ a=", "a=X a= a="
	constant := func(s textStream, v string) textStream {
		return streams.MapValues(s, func(_, _ string) string { return v })
	}
	counted := func(s textStream) textStream {
		return streams.MapValues(streams.GroupByKey(s).Count(streams.NoCache()).ToStream(), func(string, int64) string { return "" })
	}
	reduced := func(s textStream) textStream {
		return streams.GroupByKey(s).Reduce(func(_, v string) string { return v }, streams.NoCache()).ToStream()
	}
	for name, c := range map[string]struct {
		chain func(textStream) textStream
		want  string
	}{
		"MapValues":    {mapUpper, kept},
		"several maps": {func(s textStream) textStream { return mapUpper(mapUpper(s)) }, kept},
		"Map": {func(s textStream) textStream {
			return streams.Map(mapUpper(s), func(k, v string) (string, string) { return k, v })
		}, kept},
		"FlatMap": {func(s textStream) textStream {
			return streams.FlatMap(s, func(k, v string) iter.Seq2[string, string] {
				return func(yield func(string, string) bool) { _ = yield(k, v) && yield("n", "1") }
			})
		}, "a=x n=1 a=~ n=1 a= n=1"},
		"FlatMapValues": {func(s textStream) textStream {
			return streams.FlatMapValues(mapUpper(s), func(_, v string) iter.Seq[string] { return slices.Values([]string{"1", v}) })
		}, "a=1 a=X a=1 a=~ a=1 a="},
		"SelectKey, Filter and Peek": {func(s textStream) textStream {
			return rekeySame(mapUpper(s)).Filter(func(_, _ string) bool { return true }).Peek(func(_, _ string) {})
		}, kept},
		"Split":                    {func(s textStream) textStream { return mapUpper(s).Split().Default() }, kept},
		"Merge":                    {func(s textStream) textStream { return s.Merge(mapUpper(s)) }, "a=X a=x a=~ a=~ a= a="},
		"ToStream":                 {func(s textStream) textStream { return mapUpper(s.ToTable().ToStream()) }, kept},
		"ToTable":                  {func(s textStream) textStream { return mapUpper(s).ToTable(streams.Store("s")).ToStream() }, kept},
		"ToTable after a new key":  {func(s textStream) textStream { return rekeySame(mapUpper(s)).ToTable().ToStream() }, kept},
		"Repartition":              {func(s textStream) textStream { return mapUpper(mapUpper(s).Repartition().Repartition()) }, kept},
		"mapped to a value":        {func(s textStream) textStream { return constant(s, "v") }, "a=v a=v a=v"},
		"to a value and to zero":   {func(s textStream) textStream { return constant(constant(mapUpper(s), "v"), "") }, "a= a= a="},
		"Count":                    {func(s textStream) textStream { return counted(mapUpper(s)) }, "a= a= a="},
		"Reduce":                   {func(s textStream) textStream { return reduced(mapUpper(s)) }, live},
		"Reduce after a new key":   {func(s textStream) textStream { return reduced(rekeySame(mapUpper(s))) }, live},
		"Reduce after Repartition": {func(s textStream) textStream { return reduced(mapUpper(s).Repartition()) }, live},
		"merged with its aggregate": {func(s textStream) textStream {
			s = mapUpper(s)
			return s.Merge(reduced(s))
		}, "a=X a=X a= a=~ a= a="},
		"a sibling that maps to a value": {func(s textStream) textStream {
			s = mapUpper(s)
			constant(s, "v")
			return s
		}, kept},
		"a processor": {func(s textStream) textStream {
			return streams.ProcessFunc(mapUpper(s), func(ctx streams.Context[string, string], r streams.Record[string, string]) error {
				return ctx.Forward(r)
			})
		}, live},
		"a join": {func(s textStream) textStream {
			return streams.LeftJoinTable(mapUpper(s), s.ToTable(), func(_, v string, _ *string) string { return v })
		}, live},
		"DropTombstones": {func(s textStream) textStream { return mapUpper(s).DropTombstones() }, "a=X a="},
		"MapNullable tests": {func(s textStream) textStream {
			return streams.MapNullable(mapUpper(s), func(_, _ string, ok bool) (string, bool) { return fmt.Sprint(ok), true })
		}, "a=true a=false a=true"},
		"MapNullable decides": {func(s textStream) textStream {
			return streams.MapNullable(mapUpper(s), func(_, v string, _ bool) (string, bool) { return v, v == "" })
		}, "a=~ a= a="},
	} {
		d := driveText(t, func(_ *streams.Builder, in textStream) { writeText(c.chain(in)) })
		if got := pipeText(t, d, "a=x a=~ a="); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLateMappedTombstone(t *testing.T) {
	t.Parallel()
	d := driveText(t, func(_ *streams.Builder, in textStream) {
		streams.GroupByKey(mapUpper(in)).WindowedBy(streams.Tumbling(time.Millisecond).Grace(0)).Count(streams.OnLate(writeText))
	})
	if got := pipeText(t, d, "a=1 a=2 a=3") + pipeText(t, d, "a=~"); got != "a=~" {
		t.Errorf("got %q", got)
	}
}

// strictPointers cannot write a nil pointer, like the serde for Protobuf.
type strictPointers struct{ serde.Serde[*string] }

func (s strictPointers) Append(dst []byte, topic string, v *string) ([]byte, error) {
	if v == nil {
		return dst, errors.New("nil pointer")
	}
	return s.Serde.Append(dst, topic, v)
}

func TestNilPointerIsTombstone(t *testing.T) {
	t.Parallel()
	type pointers = streams.Stream[string, *string]
	var strict serde.Serde[*string] = strictPointers{serde.JSON[*string]()}
	point := func(_, v string) *string {
		if v == "gone" {
			return nil
		}
		return &v
	}
	for name, chain := range map[string]func(textStream) *pointers{
		"To":          func(s textStream) *pointers { return streams.MapValues(s, point) },
		"Repartition": func(s textStream) *pointers { return streams.MapValues(s, point).Repartition() },
		"Repartition with a serde that rejects nil": func(s textStream) *pointers {
			return streams.MapValues(s, point).Repartition(streams.ValueSerde(strict))
		},
		"Repartition with typed rows": func(s textStream) *pointers {
			return streams.MapValues(s, point).Repartition(streams.ValueSerde[*string](rows.Serde[*string]()))
		},
		"ToTable": func(s textStream) *pointers {
			return streams.MapValues(rekeySame(s), point).ToTable(streams.Store("s"), streams.ValueSerde(strict)).ToStream()
		},
		"MapTableValues": func(s textStream) *pointers { return streams.MapTableValues(s.ToTable(), point).ToStream() },
	} {
		d := driveText(t, func(_ *streams.Builder, in textStream) { chain(in).To("out", serde.String(), strict) })
		if got, want := pipeText(t, d, "a=x a=gone"), `a="x" a=~`; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	d := driveText(t, func(_ *streams.Builder, in textStream) {
		writeCounts(streams.GroupByKey(streams.MapValues(rekeySame(in), point), streams.ValueSerde(strict)).Count())
	})
	if got := pipeText(t, d, "a=gone"); got != "a=1" {
		t.Errorf("Count: got %q", got)
	}
}

func TestMappedTombstoneKeepsItsHeaders(t *testing.T) {
	t.Parallel()
	d := driveText(t, func(_ *streams.Builder, in textStream) { writeText(mapUpper(in).Repartition()) })
	err := d.PipeMessage(processor.Message{Topic: "in", Key: []byte("a"), Headers: []processor.Header{{Key: "trace", Value: []byte("1")}}})
	if out := d.Drain(); err != nil || len(out) != 1 || out[0].Value != nil || fmt.Sprintf("%s", out[0].Headers) != "[{trace 1}]" {
		t.Errorf("got %v, %v", out, err)
	}
}

func TestDeleteWhen(t *testing.T) {
	t.Parallel()
	empty := func() string { return "" }
	add := func(_, v, all string) string { return all + v }
	join := func(a, b string) string { return a + b }
	merge := func(_, a, b string) string { return a + b }
	plain := func(t *streams.Table[streams.Windowed[string], string]) textStream {
		return streams.ToStreamBy(t, func(w streams.Windowed[string], _ string) string { return w.Key })
	}
	type grouped = *streams.Grouped[string, string]
	hour, gap := streams.Tumbling(time.Hour), streams.Sessions(time.Hour)
	for name, aggregate := range map[string]func(grouped, ...streams.Option) textStream{
		"Reduce": func(g grouped, o ...streams.Option) textStream { return g.Reduce(join, o...).ToStream() },
		"Aggregate": func(g grouped, o ...streams.Option) textStream {
			return streams.Aggregate(g, empty, add, nil, o...).ToStream()
		},
		"windows": func(g grouped, o ...streams.Option) textStream { return plain(g.WindowedBy(hour).Reduce(join, o...)) },
		"sessions": func(g grouped, o ...streams.Option) textStream {
			return plain(g.WindowedBySession(gap).Reduce(join, o...))
		},
		"cogroup": func(g grouped, o ...streams.Option) textStream {
			return streams.Cogroup(g, add).Aggregate(empty, nil, o...).ToStream()
		},
		"cogroup with windows": func(g grouped, o ...streams.Option) textStream {
			return plain(streams.Cogroup(g, add).WindowedBy(hour).Aggregate(empty, nil, o...))
		},
		"cogroup with sessions": func(g grouped, o ...streams.Option) textStream {
			return plain(streams.Cogroup(g, add).WindowedBySession(gap).Aggregate(empty, merge, nil, o...))
		},
	} {
		for _, cache := range []streams.Option{nil, streams.NoCache()} {
			d := driveText(t, func(_ *streams.Builder, in textStream) {
				done := streams.DeleteWhen(func(all string) bool { return strings.HasSuffix(all, ".") })
				writeText(mapUpper(aggregate(streams.GroupByKey(in), done, cache)))
			})
			got := strings.Join(slices.Compact(strings.Fields(pipeText(t, d, "a=x a=. a=y"))), " ")
			if want := "a=X a=~ a=Y"; got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

func TestDeleteWhenInGroupedTable(t *testing.T) {
	t.Parallel()
	zero := streams.DeleteWhen(func(n int64) bool { return n == 0 })
	sum := func(a, b int64) int64 { return a + b }
	difference := func(a, b int64) int64 { return a - b }
	type grouped = *streams.GroupedTable[string, int64]
	for name, c := range map[string]struct {
		aggregate func(grouped) *streams.Table[string, int64]
		want      string
	}{
		"Count": {func(g grouped) *streams.Table[string, int64] { return g.Count(zero, streams.NoCache()) }, "g=1 g=1 g=2 g=1 g=~"},
		// The sum is 0 while the group has two rows, one of which is then subtracted.
		"Reduce": {func(g grouped) *streams.Table[string, int64] { return g.Reduce(sum, difference, zero) }, "g=2 g=1 g=~ g=-1 g=~"},
		"AggregateTable": {func(g grouped) *streams.Table[string, int64] {
			return streams.AggregateTable(g, func() int64 { return 10 },
				func(_ string, v, a int64) int64 { return a + v }, func(_ string, v, a int64) int64 { return a - v },
				nil, streams.DeleteWhen(func(n int64) bool { return n == 10 }))
		}, "g=12 g=11 g=~ g=9 g=~"},
	} {
		d := driveText(t, func(_ *streams.Builder, in textStream) {
			group := func(_, v string) (string, int64) { return "g", int64(len(v) - 2) }
			writeCounts(c.aggregate(streams.GroupTableBy(in.ToTable(), group, serde.String(), serde.Int64())))
		})
		if got := pipeText(t, d, "a=xxxx a=xxx b=x a=~ b=~"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestDeleteWhenIsRejected(t *testing.T) {
	t.Parallel()
	zero := streams.DeleteWhen(func(n int64) bool { return n == 0 })
	for want, define := range map[string]func(textStream){
		"has a func(string) bool": func(s textStream) {
			streams.GroupByKey(s).Count(streams.DeleteWhen(func(string) bool { return true }))
		},
		"that is not nil":   func(s textStream) { streams.GroupByKey(s).Count(streams.DeleteWhen[int64](nil)) },
		"Versioned":         func(s textStream) { streams.GroupByKey(s).Count(zero, streams.Versioned(time.Hour)) },
		"sliding":           func(s textStream) { streams.GroupByKey(s).WindowedBy(streams.Sliding(time.Hour)).Count(zero) },
		"apply: DeleteWhen": func(s textStream) { s.ToTable(zero) },
	} {
		if _, err := buildText(define); !errors.Is(err, streams.ErrOption) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrOption with %q", err, want)
		}
	}
}
