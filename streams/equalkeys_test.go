package streams_test

import (
	"math"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// reading has parts that can be equal with different bytes.
type reading struct {
	Degrees float64
	At      time.Time
}

func TestEqualValuesHaveEqualBytes(t *testing.T) {
	degrees := func(_ string, r reading) float64 { return r.Degrees }
	whole := func(_ string, r reading) reading { return r }
	type readings = streams.Stream[string, reading]
	last := func(t *streams.Table[float64, int64]) *streams.Stream[string, int64] {
		return streams.ToStreamBy(t, func(float64, int64) string { return "" })
	}
	for name, c := range map[string]struct {
		define func(*builder, *readings) *streams.Stream[string, int64]
		want   int64
	}{
		"members": {func(_ *builder, s *readings) *streams.Stream[string, int64] {
			return streams.CountDistinct(streams.GroupByKey(s), whole).ToStream()
		}, 1},
		"estimated members": {func(_ *builder, s *readings) *streams.Stream[string, int64] {
			return streams.EstimateDistinct(streams.GroupByKey(s), whole).ToStream()
		}, 1},
		"ids": {func(_ *builder, s *readings) *streams.Stream[string, int64] {
			return streams.GroupByKey(streams.Deduplicate(s, whole, time.Hour)).Count().ToStream()
		}, 1},
		"keys": {func(_ *builder, s *readings) *streams.Stream[string, int64] {
			return last(streams.GroupBy(s, degrees, serde.Float64()).Count())
		}, 2},
		"combined keys": {func(_ *builder, s *readings) *streams.Stream[string, int64] {
			return last(streams.GroupByKey(streams.SelectKey(s, degrees)).Count(streams.Combine()))
		}, 2},
		"groups of a table": {func(_ *builder, s *readings) *streams.Stream[string, int64] {
			rows := streams.SelectKey(s, func(_ string, r reading) string { return r.At.String() }).ToTable()
			group := func(_ string, r reading) (float64, string) { return r.Degrees, "" }
			return last(streams.GroupTableBy(rows, group, serde.Float64(), str).Count())
		}, 2},
		"keys of a global table": {func(b *builder, s *readings) *streams.Stream[string, int64] {
			key := func(_ string, r reading) (float64, bool) { return r.Degrees, true }
			return streams.GroupByKey(streams.JoinGlobal(s, streams.GlobalTableFrom(b, "names", serde.Float64(), str), key,
				func(_ string, _ reading, name string) string { return name })).Count().ToStream()
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			b, values := streams.NewBuilder(), serde.JSON[reading]()
			c.define(b, streams.From(b, "in", str, values)).To("out", str, serde.Int64())
			d := mustValue(streamstest.New(mustValue(b.Build())))
			defer d.Close()
			_ = streamstest.Input(d, "names", serde.Float64(), str).Pipe(0, "freezing", 0) // only one topology reads it
			for _, r := range []reading{{0, time.Unix(0, 0).UTC()}, {math.Copysign(0, -1), time.Unix(0, 0).In(time.FixedZone("", 3600))}} {
				if err := streamstest.Input(d, "in", str, values).Pipe("roof", r, 1); err != nil {
					t.Fatal(err)
				}
			}
			if got := mustValue(streamstest.Output(d, "out", str, serde.Int64()).Drain()); got[len(got)-1].Value != c.want {
				t.Errorf("got %v, want %d at the end", got, c.want)
			}
		})
	}
}
