package main

import "github.com/weirstream/weir/streams"

type auctionPrice struct {
	Auction int64 `json:"auction"`
	Price   int64 `json:"price"`
}

// q2 selects the bids of a few auctions.
func q2(s site) {
	selected := s.offers().Filter(func(_ int64, b offer) bool { return b.Auction%123 == 0 })
	write(s, streams.MapValues(selected, func(_ int64, b offer) auctionPrice { return auctionPrice{b.Auction, b.Price} }))
}
