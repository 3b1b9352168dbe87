package streams_test

import (
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// decodeCounter is a string serde that counts the calls to Decode for each topic.
type decodeCounter map[string]int

func (decodeCounter) Append(dst []byte, _, v string) ([]byte, error) { return append(dst, v...), nil }

func (c decodeCounter) Decode(topic string, b []byte) (string, error) {
	c[topic]++
	return string(b), nil
}

func TestRepartitionDecodesOnlyValuesThatAreRead(t *testing.T) {
	type grouped = *streams.Grouped[string, string]
	plain := func(g grouped) { g.Count().ToStream().To("out", str, serde.Int64()) }
	unwindowed := func(table *streams.Table[streams.Windowed[string], int64]) {
		streams.SelectKey(table.ToStream(), func(k streams.Windowed[string], _ int64) string { return k.Key }).To("out", str, serde.Int64())
	}
	concat := func(g grouped) { g.Reduce(func(a, v string) string { return a + v }, streams.ValueSerde(str)) }
	for name, c := range map[string]struct {
		build   func(grouped)
		decodes int
		count   int64 // only windows count a null value
	}{
		"count":         {plain, 0, 2},
		"windows":       {func(g grouped) { unwindowed(g.WindowedBy(streams.Tumbling(time.Minute)).Count()) }, 0, 3},
		"sessions":      {func(g grouped) { unwindowed(g.WindowedBySession(streams.Sessions(time.Minute)).Count()) }, 0, 3},
		"reduce before": {func(g grouped) { concat(g); plain(g) }, 2, 2},
		"reduce after":  {func(g grouped) { plain(g); concat(g) }, 2, 2},
	} {
		t.Run(name, func(t *testing.T) {
			const topic = "app-g-repartition"
			b, decodes := streams.NewBuilder(), decodeCounter{}
			in := streams.From(b, "in", str, serde.Serde[string](decodes))
			streams.GroupByKey(in).Count()
			c.build(streams.GroupBy(in, func(_, _ string) string { return "all" }, str, streams.Named("g")))
			d := pipeValues(t, b, []byte("x"), nil, []byte{})
			if decodes["in"] != 2 || decodes[topic] != c.decodes {
				t.Errorf("decoded %v, want %d of %s", decodes, c.decodes, topic)
			}
			if m := d.Internal(topic); len(m) != 3 || string(m[0].Value) != "x" || m[1].Value != nil || m[2].Value == nil {
				t.Errorf("the topic holds %v", m)
			}
			out, err := streamstest.Output(d, "out", str, serde.Int64()).Drain()
			if err != nil || len(out) == 0 || out[len(out)-1].Value != c.count {
				t.Errorf("counts %v, %v; want %d last", out, err, c.count)
			}
		})
	}
}

// A value that cannot be decoded must reach the error handler instead of being counted.
func TestCountDecodesTheValuesOfAnInputTopic(t *testing.T) {
	b, decodes := streams.NewBuilder(), decodeCounter{}
	streams.GroupByKey(streams.From(b, "in", str, serde.Serde[string](decodes))).Count()
	if pipeValues(t, b, []byte("x")); decodes["in"] != 1 {
		t.Errorf("decoded %v", decodes)
	}
}

func TestCountTakesEachTimestampFromItsOwnValue(t *testing.T) {
	b := streams.NewBuilder()
	timeOf := func(v string) time.Time { return time.UnixMilli(int64(v[0])) }
	in := streams.From(b, "in", str, serde.String(), streams.TimestampFromValue(timeOf))
	streams.GroupByKey(in).Count().ToStream().To("out", str, serde.Int64())
	d, reused := pipeValues(t, b), []byte{0}
	for range 2 {
		reused[0]++
		if err := d.PipeMessage(streams.Message{Topic: "in", Key: []byte("k"), Value: reused}); err != nil {
			t.Fatal(err)
		}
	}
	out, err := streamstest.Output(d, "out", str, serde.Int64()).Drain()
	if err != nil || len(out) != 2 || out[1].Timestamp != 2 {
		t.Errorf("counts %v, %v; want the second at time 2", out, err)
	}
}

// pipeValues runs a topology over records of the topic "in" that have the same key and timestamp.
func pipeValues(t *testing.T, b *streams.Builder, values ...[]byte) *streamstest.Driver {
	t.Helper()
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d, err := streamstest.New(topology, streamstest.ApplicationID("app"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	for _, v := range values {
		if err := d.PipeMessage(streams.Message{Topic: "in", Key: []byte("k"), Value: v}); err != nil {
			t.Fatal(err)
		}
	}
	return d
}
