package streams_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/schema/rows"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// headerEdit needs a schema header.
type headerEdit struct{ serde.Serde[edit] }

func (headerEdit) DecodeWithHeaders(_ string, b []byte, header func(string) []byte) (edit, error) {
	return edit{Op: "set", Text: string(header("__value_schema_id")) + string(b)}, nil
}

func TestSchemaHeaderStaysWithItsBytes(t *testing.T) {
	t.Parallel()
	type stream = *streams.Stream[string, string]
	const both, onlyKey = "[__key_schema_id __value_schema_id trace]", "[__key_schema_id trace]"
	text := serde.String()
	from := func(b *streams.Builder) stream { return streams.From(b, "in", text, text) }
	cached := func(b *streams.Builder) stream { return from(b).ToTable(streams.Store("rows")).ToStream() }
	add := func(s stream, suffix string) stream {
		return streams.MapValues(s, func(_, v string) string { return v + suffix })
	}
	for name, c := range map[string]struct {
		want   string
		source func(*streams.Builder) stream
	}{
		"copy":             {"v " + both, from},
		"repartitioned":    {"v " + both, func(b *streams.Builder) stream { return from(b).Repartition() }},
		"cached":           {"v " + both, cached},
		"same value":       {"v " + both, func(b *streams.Builder) stream { return add(from(b), "") }},
		"new value":        {"v2 " + onlyKey, func(b *streams.Builder) stream { return add(from(b), "2") }},
		"cached new value": {"v2 " + onlyKey, func(b *streams.Builder) stream { return add(cached(b), "2") }},
		"aggregate": {"av " + onlyKey, func(b *streams.Builder) stream {
			return streams.MapValues(streams.GroupByKey(from(b)).Count().ToStream(), func(string, int64) string { return "av" })
		}},
		"new key": {"v [__value_schema_id trace]", func(b *streams.Builder) stream {
			return streams.SelectKey(from(b), func(_, v string) string { return v })
		}},
		"decoded": {"7v [trace]", func(b *streams.Builder) stream {
			return streams.From[string, string](b, "in", schemaHeaderSerde{text}, schemaHeaderSerde{text}).Repartition()
		}},
		"changes": {"7v [trace]", func(b *streams.Builder) stream {
			return streams.TableFromChanges[string, string, edit](b, "in", schemaHeaderSerde{text}, headerEdit{}).ToStream()
		}},
	} {
		b := streams.NewBuilder()
		c.source(b).To("out", text, text)
		topology, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		d, err := streamstest.New(topology)
		if err != nil {
			t.Fatal(err)
		}
		err = d.PipeMessage(streams.Message{Topic: "in", Key: []byte("k"), Value: []byte("v"), Headers: []streams.Header{
			{Key: "__key_schema_id", Value: []byte("6")}, {Key: "__value_schema_id", Value: []byte("7")}, {Key: "trace"},
		}})
		got := ""
		for _, m := range d.Drain() {
			var names []string
			for _, h := range m.Headers {
				names = append(names, h.Key)
			}
			got += fmt.Sprintf("%s %v", m.Value, names)
		}
		if closeErr := d.Close(); err != nil || closeErr != nil || got != c.want {
			t.Errorf("%s: got %q, %v, %v; want %q", name, got, err, closeErr, c.want)
		}
	}
}

func TestWindowedKeysReadHeaders(t *testing.T) {
	t.Parallel()
	text := serde.String()
	for _, key := range []serde.Serde[streams.Windowed[string]]{
		serde.TimeWindowed[string](schemaHeaderSerde{text}, time.Hour), serde.SessionWindowed[string](schemaHeaderSerde{text}),
	} {
		b := streams.NewBuilder()
		streams.SelectKey(streams.From(b, "in", key, text), func(w streams.Windowed[string], _ string) string { return w.Key }).
			To("out", text, text)
		encoded, _ := key.Append(nil, "in", streams.Windowed[string]{Key: "k"})
		got := driveSource(t, b, streams.Message{Key: encoded, Headers: []streams.Header{{Key: "__value_schema_id", Value: []byte("7")}}})
		if len(got) != 1 || got[0] != "7k=@0" {
			t.Errorf("%T: got %q", key, got)
		}
	}
}

// joinTopics joins a table with another, which is the only join that can need a second repartition of an input.
func joinTopics[K any](left, right serde.Serde[K]) func(*streams.Builder) {
	return func(b *streams.Builder) {
		streams.JoinTables(streams.TableFrom(b, "l", left, serde.String()), streams.TableFrom(b, "r", right, serde.String()),
			func(_ K, l, _ string) string { return l })
	}
}

func TestRepartitionsForEncodings(t *testing.T) {
	t.Parallel()
	text, client := serde.String(), registrytest.New().Client()
	row := func(opts ...rows.Option) serde.Serde[string] { return rows.Serde[string](opts...) }
	hours := func(s serde.Serde[string]) serde.Serde[streams.Windowed[string]] {
		return serde.TimeWindowed(s, time.Hour)
	}
	id, registered := rows.Column("id"), avro.Serde[string](client, schema.ForKey())
	for name, c := range map[string]struct {
		want    int
		declare func(*streams.Builder)
	}{
		"same bytes":      {0, joinTopics[string](text, struct{ serde.Serde[string] }{text})},
		"same windows":    {0, joinTopics(hours(text), serde.SessionWindowed(text))},
		"plain":           {1, joinTopics(text, serde.JSON[string]())},
		"plain windows":   {1, joinTopics(hours(text), serde.SessionWindowed(serde.JSON[string]()))},
		"windows":         {2, joinTopics(hours(row()), hours(row()))},
		"sessions":        {3, joinTopics(serde.SessionWindowed(row()), serde.SessionWindowed(row(id)))},
		"registry":        {2, joinTopics[string](registered, registered)},
		"equal options":   {2, joinTopics(row(id), row(rows.Column("id")))},
		"other options":   {3, joinTopics(row(id), row(id, rows.Name("Key")))},
		"equal formats":   {2, joinTopics(row(avro.Rows(client, schema.ForKey())), row(rows.ForKey(), avro.Rows(client)))},
		"format and JSON": {3, joinTopics(row(avro.Rows(client)), row())},
		"other id":        {3, joinTopics(row(avro.Rows(client)), row(avro.Rows(client, schema.UseID(1))))},
		"other registry":  {3, joinTopics(row(avro.Rows(client)), row(avro.Rows(registrytest.New().Client())))},
		"merge": {2, func(b *streams.Builder) {
			streams.GroupByKey(streams.From(b, "l", text, text).Merge(streams.From(b, "r", row(), text).Repartition())).Count()
		}},
		"key serde of a group": {1, func(b *streams.Builder) {
			streams.GroupByKey(streams.From(b, "l", text, text), streams.KeySerde(row())).Count()
		}},
		"key serde of a table": {1, func(b *streams.Builder) { streams.From(b, "l", text, text).ToTable(streams.KeySerde(row())) }},
	} {
		b := streams.NewBuilder()
		c.declare(b)
		topology, err := b.Build()
		if err != nil {
			t.Fatal(name, err)
		}
		if got := strings.Count(topology.Describe(), "Sink: "); got != c.want {
			t.Errorf("%s: got %d repartition topics, want %d", name, got, c.want)
		}
	}
}
