package registry

import (
	"context"
	"log/slog"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/protobuf"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"

	"github.com/weirstream/weir/conformance/registry/testdata/shoppb"
	"github.com/weirstream/weir/conformance/rig"
)

// flows adds the operators of [addFlows] to a topology, with one kind of serde.
type flows func(b *streams.Builder, client *schema.Client, input string)

func flowsOf[S serde.Serde[Order]](newSerde func(*schema.Client, ...schema.Option) S) flows {
	return func(b *streams.Builder, client *schema.Client, input string) {
		addFlows(b, input, newSerde(client, schema.ForKey()), newSerde(client), func(sum, o Order) Order {
			return Order{ID: sum.ID + o.ID, Name: o.Name}
		})
	}
}

func generatedFlows(b *streams.Builder, client *schema.Client, input string) {
	keys, values := protobuf.Serde[*shoppb.Order](client, schema.ForKey()), protobuf.Serde[*shoppb.Order](client)
	addFlows(b, input, keys, values, func(sum, o *shoppb.Order) *shoppb.Order {
		return &shoppb.Order{Id: sum.GetId() + o.GetId(), Name: o.GetName()}
	})
}

// addFlows copies the input, and sums it twice: by its own keys, and after a repartition. Records keep their headers on
// the way, so a schema id that was left in one would contradict the new bytes.
func addFlows[T any](b *streams.Builder, input string, keys, values serde.Serde[T], add func(sum, v T) T) {
	in := streams.From(b, input, keys, values)
	in.To(input+"-copy", keys, values)
	streams.GroupByKey(in).Reduce(add).ToStream().To(input+"-sums", keys, values)
	streams.GroupBy(in, func(key, _ T) T { return key }, keys).Reduce(add).ToStream().To(input+"-regrouped", keys, values)
}

// throughStreams runs a topology of [addFlows] on a client's records, and reads the results with that client. Each key
// and value arrives with its schema id in the prefix and in a header, and both forms of a key must count as one.
func throughStreams(t *testing.T, c *rig.Cluster, b *streams.Builder, driver clientDriver, format, input string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	outputs := []string{input + "-copy", input + "-sums", input + "-regrouped"}
	kafka := c.Client(t, kgo.ConsumeTopics(outputs...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer kafka.Close()
	_, err := kadm.NewClient(kafka).CreateTopics(ctx, 1, 1, nil, append(outputs, input)...)
	succeed(t, err)

	type result struct {
		topic string
		key   Order
	}
	want, got := map[result]Order{}, map[result]Order{}
	for i := range 8 {
		key := Order{ID: 7, Name: []string{"чай", "tea"}[i%2]}
		value, r := Order{ID: 1 << (40 + i), Name: key.Name}, &kgo.Record{Topic: input}
		driver.write(t, clientJob{Format: format, Order: key, Key: true, Header: i&2 != 0}, r)
		driver.write(t, clientJob{Format: format, Order: value, Header: i&4 != 0}, r)
		succeed(t, kafka.ProduceSync(ctx, r).FirstErr())
		want[result{outputs[0], key}] = value
		for _, topic := range outputs[1:] {
			want[result{topic, key}] = Order{ID: want[result{topic, key}].ID + value.ID, Name: key.Name}
		}
	}

	topology, err := b.Build()
	succeed(t, err)
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: input, Brokers: []string{c.Addr()}, StateDir: t.TempDir(), Guarantee: streams.ExactlyOnceV2,
		Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	succeed(t, err)
	stopped := make(chan error, 1)
	go func() {
		stopped <- app.Run(ctx)
		cancel()
	}()
	defer func() {
		cancel()
		if err := <-stopped; err != nil {
			t.Errorf("the application failed: %v", err)
		}
	}()
	for !maps.Equal(got, want) {
		if ctx.Err() != nil {
			t.Fatalf("the last values are\n%v, want\n%v", got, want)
		}
		for _, r := range kafka.PollFetches(ctx).Records() {
			got[result{r.Topic, driver.read(t, format, r, true)}] = driver.read(t, format, r, false)
		}
	}
}
