//go:build integration

package integration_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

type (
	stream = streams.Stream[string, string]
	table  = streams.Table[string, string]
)

func streamFrom(b *streams.Builder, topic string) *stream {
	return streams.From(b, topic, serde.String(), serde.String())
}

func tableFrom(b *streams.Builder, topic string, opts ...streams.Option) *table {
	return streams.TableFrom(b, topic, serde.String(), serde.String(), opts...)
}

func concat(a, b string) string { return a + b }

func joinValues(_, a, b string) string { return a + b }

func tumbling(b *streams.Builder) *streams.TimeWindowed[string, string] {
	return streams.GroupByKey(streamFrom(b, "l")).WindowedBy(streams.Tumbling(10 * time.Millisecond).Grace(0))
}

func unwindowed(t *streams.Table[streams.Windowed[string], string]) *stream {
	return streams.ToStreamBy(t, func(k streams.Windowed[string], _ string) string { return k.Key })
}

// ticker forwards a record at each punctuation.
type ticker struct{}

func (ticker) Init(ctx streams.Context[string, string]) error {
	ctx.Schedule(time.Millisecond, streams.StreamTime, func(int64) error { return ctx.Forward(streams.Record[string, string]{Value: "tick"}) })
	return nil
}
func (ticker) Process(streams.Record[string, string]) error { return nil }
func (ticker) Close() error                                 { return nil }

// TestWhichContextAResultCarries checks the table in docs/messaging/tracing.md. An input is topic/key/value/timestamp, and its traceparent
// is its value. An output is its value and its headers.
func TestWhichContextAResultCarries(t *testing.T) {
	within := streams.Within(10 * time.Millisecond)
	for _, c := range []struct {
		name, inputs, want string
		build              func(b *streams.Builder) *stream
	}{
		{"repartition", "l/k/a/1 l/k/b/2", "a[a] b[b]", func(b *streams.Builder) *stream {
			return streams.Map(streamFrom(b, "l"), func(_, v string) (string, string) { return v, v }).
				Repartition(streams.KeySerde(serde.String()), streams.ValueSerde(serde.String()))
		}},
		{"cached aggregate", "l/k/a/1 l/j/b/2 l/k/c/3", "a[a] b[b] ac[c]", func(b *streams.Builder) *stream {
			return streams.GroupByKey(streamFrom(b, "l")).Reduce(concat).ToStream()
		}},
		{"window", "l/k/a/1 l/k/b/2", "a[a] ab[b]", func(b *streams.Builder) *stream { return unwindowed(tumbling(b).Reduce(concat)) }},
		{"session", "l/k/a/1 l/k/b/2", "a[a] [b] ab[b]", func(b *streams.Builder) *stream {
			return unwindowed(streams.GroupByKey(streamFrom(b, "l")).WindowedBySession(streams.Sessions(time.Second)).Reduce(concat))
		}},
		{"suppress", "l/k/a/1 l/k/b/2 l/j/c/99", "ab[b]", func(b *streams.Builder) *stream {
			return unwindowed(tumbling(b).Reduce(concat).Suppress(streams.UntilWindowCloses(streams.Unbounded())))
		}},
		{"emit on close", "l/k/a/1 l/j/c/99", "a[]", func(b *streams.Builder) *stream {
			return unwindowed(tumbling(b).EmitStrategy(streams.OnWindowClose).Reduce(concat))
		}},
		{"streams", "l/k/a/1 r/k/b/2 l/k/c/3", "ab[b] cb[c]", func(b *streams.Builder) *stream {
			return streams.Join(streamFrom(b, "l"), streamFrom(b, "r"), joinValues, within)
		}},
		{"unmatched", "l/k/a/1 r/j/b/99", "a[]", func(b *streams.Builder) *stream {
			return streams.LeftJoin(streamFrom(b, "l"), streamFrom(b, "r"), func(_, v string, _ *string) string { return v }, within)
		}},
		{"table with grace", "r/k/b/1 l/k/a/2 l/j/c/99", "ab[a]", func(b *streams.Builder) *stream {
			versioned := tableFrom(b, "r", streams.Store("r"), streams.Versioned(time.Hour))
			return streams.JoinTable(streamFrom(b, "l"), versioned, joinValues, streams.Grace(10*time.Millisecond))
		}},
		{"tables", "l/k/a/1 r/k/b/2 l/k/c/3", "ab[b] cb[c]", func(b *streams.Builder) *stream {
			return streams.JoinTables(tableFrom(b, "l"), tableFrom(b, "r"), joinValues).ToStream()
		}},
		{"foreign key", "r/f/b/1 l/k/a/2 r/f/c/3", "ab[a] ac[c]", func(b *streams.Builder) *stream {
			return streams.JoinForeign(tableFrom(b, "l"), tableFrom(b, "r"), func(_, _ string) (string, bool) { return "f", true }, joinValues).ToStream()
		}},
		{"punctuation", "l/k/a/1", "tick[]", func(b *streams.Builder) *stream {
			return streams.Process(streamFrom(b, "l"), func() streams.Processor[string, string, string, string] { return ticker{} })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := streams.NewBuilder()
			c.build(b).To("out", serde.String(), serde.String())
			d, err := streamstest.New(valueOf(b.Build()))
			must(t, err)
			defer d.Close()
			for input := range strings.FieldsSeq(c.inputs) {
				f := strings.Split(input, "/")
				must(t, d.PipeMessage(streams.Message{
					Topic: f[0], Key: []byte(f[1]), Value: []byte(f[2]), Timestamp: valueOf(strconv.ParseInt(f[3], 10, 64)),
					Headers: []streams.Header{{Key: "traceparent", Value: []byte(f[2])}},
				}))
			}
			var got []string
			for _, m := range d.Drain() {
				var values [][]byte
				for _, h := range m.Headers {
					values = append(values, h.Value)
				}
				got = append(got, fmt.Sprintf("%s%s", m.Value, values))
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("got %v, want %s", got, c.want)
			}
		})
	}
}
