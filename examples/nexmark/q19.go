package main

import (
	"cmp"

	"github.com/weirstream/weir/streams"
)

type rankedBid struct {
	bid

	Rank int32 `json:"place"`
}

// q19 ranks the ten highest bids of each auction.
func q19(s site) {
	top := streams.Top(streams.GroupByKey(s.bids()), 10, func(a, b bid) int { return cmp.Compare(a.Price, b.Price) })
	writeRows(s, top, func(auction streams.Ranked[int64], b bid) rankedBid { return rankedBid{b, auction.Rank} })
}
