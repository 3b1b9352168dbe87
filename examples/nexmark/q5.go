package main

import (
	"slices"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// hotItems are the auctions with the most bids in a window.
type hotItems struct {
	Start    int64   `json:"windowStart"`
	Bids     int64   `json:"num"`
	Auctions []int64 `json:"auctions"`
}

func hotter(_ int64, a, b hotItems) hotItems {
	switch {
	case b.Bids > a.Bids:
		return hotItems{b.Start, b.Bids, slices.Clone(b.Auctions)}
	case b.Bids == a.Bids:
		a.Auctions = append(a.Auctions, b.Auctions...)
	}
	return a
}

// q5 finds the auctions with the most bids in the last 10 seconds, every 2 seconds.
func q5(s site) {
	findHotItems(s, s.offers(), []streams.Option{streams.Combine()}, streams.CombineWith(hotter))
}

func findHotItems[V any](s site, bids *streams.Stream[int64, V], counting []streams.Option, comparing ...streams.Option) {
	counts := streams.GroupByKey(bids).WindowedBy(streams.Hopping(10*time.Second, 2*time.Second).Grace(lateness)).
		EmitStrategy(streams.OnWindowClose).Count(counting...)
	byWindow := streams.Map(counts.ToStream(), func(w streams.Windowed[int64], n int64) (int64, hotItems) {
		return w.Start, hotItems{w.Start, n, []int64{w.Key}}
	})
	write(s, streams.Aggregate(streams.GroupByKey(byWindow), zero[hotItems], hotter, serde.JSON[hotItems](), comparing...).ToStream())
}
