package main

import "github.com/weirstream/weir/streams"

// q20 adds its auction to each bid in category 10. A bid may come before its auction, so both are kept.
func q20(s site) {
	write(s, streams.Join(s.bids(), s.auctions().Filter(inCategory10), func(_ int64, b bid, a auction) sale {
		return sale{Auction: a, Best: b}
	}, streams.Within(streams.Forever)))
}
