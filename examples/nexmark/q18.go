package main

import (
	"cmp"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

type auctionBidder struct{ Auction, Bidder int64 }

// q18 keeps the latest bid of each bidder in each auction.
func q18(s site) {
	byPair := streams.GroupBy(s.bids(), func(_ int64, b bid) auctionBidder { return auctionBidder{b.Auction, b.Bidder} }, serde.JSON[auctionBidder]())
	write(s, byPair.Reduce(func(a, b bid) bid {
		if cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Price, b.Price)) > 0 {
			return a
		}
		return b
	}, streams.Combine()).ToStream())
}
