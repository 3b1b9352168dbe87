package main

import "github.com/weirstream/weir/streams"

type passedBid struct {
	Auction int64  `json:"auction"`
	Bidder  int64  `json:"bidder"`
	Price   int64  `json:"price"`
	Time    int64  `json:"dateTime"`
	Extra   string `json:"extra"`
}

// q0 passes each bid on.
func q0(s site) {
	write(s, streams.MapValues(s.bids(), func(_ int64, b bid) passedBid {
		return passedBid{b.Auction, b.Bidder, b.Price, b.Time, b.Extra}
	}))
}
