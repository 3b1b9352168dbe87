package main

import (
	"cmp"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// sale is an auction with its highest valid bid. Bids that come before their auction wait for it.
type sale struct {
	Auction auction `json:"auction,omitzero"`
	Best    bid     `json:"bid,omitzero"`
	Waiting []bid   `json:"waiting,omitempty"`
}

func (x sale) with(b bid) sale {
	switch {
	case x.Auction.ID == 0:
		x.Waiting = append(x.Waiting, b)
	case b.Time < x.Auction.Time || b.Time > x.Auction.Expires:
	case cmp.Or(cmp.Compare(b.Price, x.Best.Price), cmp.Compare(x.Best.Time, b.Time)) > 0:
		x.Best = b
	}
	return x
}

// sales returns the auctions that have a valid bid.
func sales(auctions *streams.Stream[int64, auction], bids *streams.Stream[int64, bid]) *streams.Table[int64, sale] {
	withBids := streams.Cogroup(streams.GroupByKey(bids), func(_ int64, b bid, x sale) sale { return x.with(b) })
	both := streams.CogroupWith(withBids, streams.GroupByKey(auctions), func(_ int64, a auction, x sale) sale {
		opened := sale{Auction: a, Best: x.Best}
		for _, b := range x.Waiting {
			opened = opened.with(b)
		}
		return opened
	})
	return both.Aggregate(zero[sale], serde.JSON[sale]()).Filter(func(_ int64, x sale) bool { return x.Best.Price > 0 })
}

// q9 finds the winning bid of each auction.
func q9(s site) { write(s, sales(s.auctions(), s.bids()).ToStream()) }
