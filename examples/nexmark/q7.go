package main

import (
	"iter"
	"slices"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

const highestPeriod = 10 * time.Second

// highestBids are the candidates of a window. A bid on the bound between two windows can match in both, but sets the price of one.
type highestBids struct{ Inside, OnBounds []bid }

func addBid(_ int64, b bid, h highestBids) highestBids {
	switch {
	case b.Time%highestPeriod.Milliseconds() == 0:
		h.OnBounds = append(h.OnBounds, b)
	case len(h.Inside) == 0 || b.Price > h.Inside[0].Price:
		h.Inside = append(h.Inside[:0], b)
	case b.Price == h.Inside[0].Price:
		h.Inside = append(h.Inside, b)
	}
	return h
}

// q7 finds the highest bids of each period of 10 seconds.
func q7(s site) {
	findHighestBids(s, streams.CombineWith(func(key int64, h, other highestBids) highestBids {
		for _, b := range slices.Concat(other.Inside, other.OnBounds) {
			h = addBid(key, b, h)
		}
		return h
	}))
}

func findHighestBids(s site, opts ...streams.Option) {
	windows := streams.GroupBy(s.bids(), func(int64, bid) int64 { return 0 }, serde.Int64()).
		WindowedBy(streams.Hopping(highestPeriod+time.Millisecond, highestPeriod).Grace(lateness)).EmitStrategy(streams.OnWindowClose)
	highest := streams.AggregateWindow(windows, zero[highestBids], addBid, serde.JSON[highestBids](), opts...)
	write(s, streams.FlatMapValues(highest.ToStream(), func(w streams.Windowed[int64], h highestBids) iter.Seq[bid] {
		bids, price := slices.Concat(h.Inside, h.OnBounds), int64(-1)
		for _, b := range bids {
			if b.Time < w.Start+highestPeriod.Milliseconds() {
				price = max(price, b.Price)
			}
		}
		return slices.Values(slices.DeleteFunc(bids, func(b bid) bool { return b.Price != price }))
	}))
}
