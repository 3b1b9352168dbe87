package main

import (
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// sideRows is the size of the side table.
const sideRows = 10_000

type enrichedBid struct {
	Auction int64  `json:"auction"`
	Bidder  int64  `json:"bidder"`
	Price   int64  `json:"price"`
	Time    int64  `json:"dateTime"`
	Value   string `json:"value"`
}

// q13 looks up each bid in a small table, of which every instance has a copy.
func q13(s site) {
	side := streams.GlobalTableFrom(s.Builder, s.prefix+"side", serde.Int64(), serde.String())
	write(s, streams.JoinGlobal(s.offers(), side,
		func(_ int64, b offer) (int64, bool) { return b.Auction % sideRows, true },
		func(_ int64, b offer, value string) enrichedBid {
			return enrichedBid{b.Auction, b.Bidder, b.Price, b.Time, value}
		}))
}
