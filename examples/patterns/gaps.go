package patterns

import (
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

type (
	countContext = streams.Context[string, int64]
	count        = streams.Record[string, int64]
)

// SumsWithoutGaps sums the counts of each device by minute. A minute without a record gets the sum 0, up to the end of the report.
//
// Without a record there is no window. So each device has a timer, which sends a 0 and sets itself for the next minute.
func SumsWithoutGaps(b *streams.Builder, counts *streams.Stream[string, int64], end time.Time) *streams.Table[streams.Windowed[string], int64] {
	silence := streams.NewTimers(b, "silence", streams.WatermarkTime, serde.String(), serde.Int64())
	forwardAndWait := func(ctx countContext, r count) error {
		timers, err := silence.Open(ctx)
		if err != nil {
			return err
		}
		if next := time.UnixMilli(r.Timestamp).Add(time.Minute); next.Before(end) {
			if err := timers.Set(r.Key, 0, next); err != nil {
				return err
			}
		}
		return ctx.Forward(r)
	}
	filled := streams.ProcessFunc(counts, forwardAndWait, streams.OnTimer(silence, forwardAndWait))
	return streams.GroupByKey(filled).WindowedBy(streams.Tumbling(time.Minute)).EmitStrategy(streams.OnWindowClose).
		Reduce(func(a, b int64) int64 { return a + b })
}
