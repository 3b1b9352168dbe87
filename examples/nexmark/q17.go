package main

import (
	"math"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

type statistics struct {
	Auction int64 `json:"auction"`
	Day     int64 `json:"day"`
	Bids    bands `json:"bids"`
	Min     int64 `json:"minPrice"`
	Max     int64 `json:"maxPrice"`
	Mean    int64 `json:"meanPrice"`
	Sum     int64 `json:"sumPrice"`
}

func mergeStatistics(_ int64, a, b statistics) statistics {
	return statistics{Bids: a.Bids.plus(b.Bids), Min: min(a.Min, b.Min), Max: max(a.Max, b.Max), Sum: a.Sum + b.Sum}
}

// q17 keeps statistics for each auction and day.
func q17(s site) { keepStatistics(s, s.offers(), streams.CombineWith(mergeStatistics)) }

func keepStatistics(s site, bids *streams.Stream[int64, offer], opts ...streams.Option) {
	days := streams.GroupByKey(bids).WindowedBy(streams.Tumbling(24 * time.Hour).Grace(lateness))
	all := streams.AggregateWindow(days, func() statistics { return statistics{Min: math.MaxInt64} },
		func(auction int64, b offer, x statistics) statistics {
			return mergeStatistics(auction, x, statistics{Bids: bandsOf(b.Price), Min: b.Price, Max: b.Price, Sum: b.Price})
		}, serde.JSON[statistics](), opts...)
	writeRows(s, all, func(w streams.Windowed[int64], x statistics) statistics {
		x.Auction, x.Day, x.Mean = w.Key, w.Start, x.Sum/x.Bids[0]
		return x
	})
}
