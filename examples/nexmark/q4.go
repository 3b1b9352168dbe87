package main

import (
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// mean is the sum and the number of some prices.
type mean struct{ Sum, Count int64 }

func addPrice(_, price int64, m mean) mean      { return mean{m.Sum + price, m.Count + 1} }
func subtractPrice(_, price int64, m mean) mean { return mean{m.Sum - price, m.Count - 1} }

type categoryPrice struct {
	Category int64 `json:"category"`
	Price    int64 `json:"price"`
}

// prices returns the sales without their texts.
func prices(s site) *streams.Table[int64, sale] {
	return sales(streams.MapValues(s.auctions(), func(_ int64, a auction) auction {
		a.Item, a.Description, a.Extra = "", "", ""
		return a
	}), streams.MapValues(s.offers(), func(_ int64, b offer) bid { return bid{Price: b.Price, Time: b.Time} }))
}

// q4 computes the mean winning price in each category.
func q4(s site) {
	grouped := streams.GroupTableBy(prices(s), func(_ int64, x sale) (int64, int64) {
		return x.Auction.Category, x.Best.Price
	}, serde.Int64(), serde.Int64())
	means := streams.AggregateTable(grouped, zero[mean], addPrice, subtractPrice, serde.JSON[mean](),
		streams.CombineWith(func(_ int64, a, b mean) mean { return mean{a.Sum + b.Sum, a.Count + b.Count} }))
	writeRows(s, means, func(category int64, m mean) categoryPrice { return categoryPrice{category, m.Sum / max(m.Count, 1)} })
}
