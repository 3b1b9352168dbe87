package patterns

import (
	"cmp"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// Trend is a series of readings that only rise, or only fall.
type Trend struct {
	First, Last float64
	Length      int
}

// Trends finds the trends of a length in the readings of each sensor. No two share a reading.
//
// A processor gets the records of a key in the order of time, also behind a repartition and in a backlog. So it needs no buffer.
func Trends(b *streams.Builder, readings *streams.Stream[string, float64], length int) *streams.Stream[string, Trend] {
	open := streams.NewStore(b, "open-trends", serde.String(), serde.JSON[Trend]())
	return streams.ProcessFunc(readings, func(ctx streams.Context[string, Trend], r streams.Record[string, float64]) error {
		trends, err := open.Open(ctx)
		if err != nil {
			return err
		}
		t, _, err := trends.Get(r.Key)
		if err != nil {
			return err
		}
		if t = t.with(r.Value); t.Length < length {
			return trends.Put(r.Key, t)
		}
		if err := trends.Delete(r.Key); err != nil {
			return err
		}
		return ctx.Forward(streams.Record[string, Trend]{Key: r.Key, Value: t, Timestamp: r.Timestamp})
	}, open)
}

// with returns the longest trend that ends at a new reading.
func (t Trend) with(reading float64) Trend {
	switch {
	case t.Length == 0 || reading == t.Last:
		return Trend{reading, reading, 1}
	case cmp.Compare(reading, t.Last) == cmp.Compare(t.Last, t.First):
		return Trend{t.First, reading, t.Length + 1}
	default:
		return Trend{t.Last, reading, 2}
	}
}
