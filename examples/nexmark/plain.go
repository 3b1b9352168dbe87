package main

import (
	"cmp"
	"slices"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// These forms of the queries use only the basic operators, and decode whole bids. They show what a topology gets without asking for anything.

func plainQ5(s site) { findHotItems(s, s.bids(), nil) }

func plainQ7(s site) { findHighestBids(s) }

func plainQ8(s site) { findNewSellers(s) }

func plainQ11(s site) {
	countSessions(s, streams.GroupBy(s.bids(), func(_ int64, b bid) int64 { return b.Bidder }, serde.Int64()))
}

func plainQ17(s site) {
	keepStatistics(s, streams.MapValues(s.bids(), func(_ int64, b bid) offer { return offer{b.Auction, b.Bidder, b.Price, b.Time} }))
}

// plainQ19 keeps the ten highest bids of an auction as one list.
func plainQ19(s site) {
	lists := streams.Aggregate(streams.GroupByKey(s.bids()), zero[[]bid], func(_ int64, b bid, top []bid) []bid {
		top = append(top, b)
		slices.SortStableFunc(top, func(a, b bid) int { return cmp.Compare(b.Price, a.Price) })
		return top[:min(len(top), 10)]
	}, serde.JSON[[]bid]())
	writeRows(s, lists, func(_ int64, top []bid) map[string][]bid { return map[string][]bid{"top": top} })
}
