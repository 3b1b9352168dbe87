package main

import (
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// q12 counts the bids of each bidder in periods of 10 seconds of the wall clock.
func q12(s site) {
	counts := streams.GroupBy(read[offer](s, "bids", streams.WallClockTime()), func(_ int64, b offer) int64 { return b.Bidder }, serde.Int64()).
		WindowedBy(streams.Tumbling(10 * time.Second).Grace(0)).EmitStrategy(streams.OnWindowClose).Count(streams.Combine())
	writeRows(s, counts, func(w streams.Windowed[int64], n int64) session { return session{w.Key, n, w.Start, w.End} })
}
