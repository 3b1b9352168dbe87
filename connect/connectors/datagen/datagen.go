// Package datagen generates sample orders, clicks and sensor readings.
package datagen

import (
	"context"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// Source returns a connector that generates records at a given rate. The same seed gives the same records, even across
// restarts, except that timestamps are the current time.
func Source() plugin.Connector {
	return plugin.Connector{
		Class:   "weir.Datagen",
		Aliases: []string{"io.confluent.kafka.connect.datagen.DatagenConnector", "datagen"},
		Doc:     "Generates sample orders, clicks or sensor readings.",
		Keys: []plugin.Key{
			{
				Name: "kind", Aliases: []string{"quickstart"}, Default: "orders", Importance: plugin.High,
				Doc: "Kind of records to generate: " + strings.Join(kinds(), ", ") + ".", Refuse: validateKind,
			},
			{Name: "topic", Aliases: []string{"kafka.topic"}, Required: true, Importance: plugin.High, Doc: "Topic for the records."},
			{Name: "rate", Type: plugin.Number, Default: "10", Doc: "Records per second."},
			{
				Name: "count", Aliases: []string{"iterations"}, Type: plugin.Long, Default: "0",
				Doc: "Number of records to generate; 0 for no limit.",
			},
			{
				Name: "seed", Aliases: []string{"random.seed"}, Type: plugin.Long, Default: "1", Importance: plugin.Low,
				Doc: "Random seed; the same seed gives the same records.",
			},
		},
		Source: func(_ context.Context, t plugin.Task) (plugin.Source, error) {
			c := t.Config
			s := &source{
				topic: c.String("topic"), rate: c.Float("rate"), count: c.Int("count"), seed: uint64(c.Int("seed")),
				kind: all()[c.String("kind")], partition: map[string]any{"kind": c.String("kind")},
			}
			if s.rate <= 0 {
				return nil, fmt.Errorf("rate=%v: want a number above 0", s.rate)
			}
			if at := t.Position(s.partition); at != nil {
				s.generated, _ = at["made"].(int64)
			}
			return s, nil
		},
	}
}

func kinds() []string { return slices.Sorted(maps.Keys(all())) }

func validateKind(kind string) string {
	if _, ok := all()[kind]; ok {
		return ""
	}
	return "want one of " + strings.Join(kinds(), ", ")
}

type source struct {
	topic     string
	kind      kind
	rate      float64
	count     int64
	seed      uint64
	partition map[string]any

	generated int64
	started   time.Time // start of this run
	thisRun   int64     // records generated in this run
}

// minInterval is the minimum time between two batches.
const minInterval = 10 * time.Millisecond

// Read implements plugin.Source.
func (s *source) Read(ctx context.Context) (plugin.Batch, error) {
	if s.started.IsZero() {
		s.started = time.Now()
	}
	if s.count > 0 && s.generated >= s.count {
		<-ctx.Done()
		return plugin.Batch{}, ctx.Err()
	}
	due := s.started.Add(time.Duration(float64(s.thisRun+1) / s.rate * float64(time.Second)))
	t := time.NewTimer(max(time.Until(due), minInterval))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return plugin.Batch{}, ctx.Err()
	case now := <-t.C:
		want := int64(now.Sub(s.started).Seconds() * s.rate)
		if s.count > 0 {
			want = min(want, s.thisRun+s.count-s.generated)
		}
		var b plugin.Batch
		for ; s.thisRun < want && len(b.Records) < 10_000; s.thisRun++ {
			random := rand.New(rand.NewPCG(s.seed, uint64(s.generated))) //nolint:gosec // sample data must be reproducible
			s.generated++
			key, value := s.kind.generate(random, s.generated, now)
			b.Records = append(b.Records, &plugin.Record{
				Topic: s.topic, Partition: plugin.AnyPartition, Time: now,
				Key: plugin.Value{Schema: s.kind.key, Data: key}, Value: plugin.Value{Schema: s.kind.value, Data: value},
			})
		}
		b.Positions = []plugin.Position{{Partition: s.partition, Offset: map[string]any{"made": s.generated}}}
		return b, nil
	}
}

// Close implements plugin.Source.
func (s *source) Close() error { return nil }

// kind describes one kind of record.
type kind struct {
	key, value *plugin.Schema
	generate   func(r *rand.Rand, n int64, now time.Time) (key any, value plugin.Struct)
}

func all() map[string]kind {
	text, long := &plugin.Schema{Kind: plugin.String}, &plugin.Schema{Kind: plugin.Int64}
	timestamp := &plugin.Schema{Kind: plugin.Int64, Name: plugin.TimestampName, Version: 1}
	record := func(name string, fields ...plugin.Field) *plugin.Schema {
		return &plugin.Schema{Kind: plugin.Object, Name: name, Fields: fields}
	}
	pick := func(r *rand.Rand, words ...string) string { return words[r.IntN(len(words))] }
	return map[string]kind{
		"orders": {
			key: long,
			value: record("order",
				plugin.Field{Name: "id", Schema: long}, plugin.Field{Name: "customer", Schema: text},
				plugin.Field{Name: "item", Schema: text},
				plugin.Field{Name: "quantity", Schema: &plugin.Schema{Kind: plugin.Int32}},
				plugin.Field{Name: "price", Schema: &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName, Version: 1, Params: map[string]string{plugin.ScaleParam: "2"}}},
				plugin.Field{Name: "ordered_at", Schema: timestamp}),
			generate: func(r *rand.Rand, n int64, now time.Time) (any, plugin.Struct) {
				return n, plugin.Struct{
					n, fmt.Sprintf("customer-%d", 1+r.IntN(1000)),
					pick(r, "tea", "coffee", "bread", "apples", "soap", "lamp", "book", "umbrella"),
					int32(1 + r.IntN(5)),
					plugin.Decimal{Unscaled: big.NewInt(int64(99 + 50*r.IntN(200))), Scale: 2},
					now.UTC(),
				}
			},
		},
		"clicks": {
			key: text,
			value: record("click", plugin.Field{Name: "user", Schema: text}, plugin.Field{Name: "page", Schema: text},
				plugin.Field{Name: "referrer", Schema: text.OrNull()}, plugin.Field{Name: "clicked_at", Schema: timestamp}),
			generate: func(r *rand.Rand, _ int64, now time.Time) (any, plugin.Struct) {
				user := fmt.Sprintf("user-%d", 1+r.IntN(500))
				var from any
				if r.IntN(3) > 0 {
					from = pick(r, "search", "mail", "friend")
				}
				return user, plugin.Struct{user, pick(r, "/", "/products", "/cart", "/checkout", "/help"), from, now.UTC()}
			},
		},
		"readings": {
			key: text,
			value: record("reading", plugin.Field{Name: "sensor", Schema: text},
				plugin.Field{Name: "celsius", Schema: &plugin.Schema{Kind: plugin.Float64}},
				plugin.Field{Name: "measured_at", Schema: timestamp}),
			generate: func(r *rand.Rand, _ int64, now time.Time) (any, plugin.Struct) {
				sensor := fmt.Sprintf("sensor-%d", 1+r.IntN(50))
				return sensor, plugin.Struct{sensor, float64(r.IntN(400))/10 - 5, now.UTC()}
			},
		},
	}
}
