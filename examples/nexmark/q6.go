package main

import (
	"cmp"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

type closingPrice struct{ Expires, Auction, Price int64 }

type sellerPrice struct {
	Seller int64 `json:"seller"`
	Price  int64 `json:"price"`
}

// q6 computes the mean winning price of each seller's ten auctions that end last.
func q6(s site) {
	bySeller := streams.GroupTableBy(prices(s), func(id int64, x sale) (int64, closingPrice) {
		return x.Auction.Seller, closingPrice{x.Auction.Expires, id, x.Best.Price}
	}, serde.Int64(), serde.JSON[closingPrice]())
	lastTen := streams.TopTable(bySeller, 10, func(a, b closingPrice) int {
		return cmp.Or(cmp.Compare(a.Expires, b.Expires), cmp.Compare(a.Auction, b.Auction))
	})
	grouped := streams.GroupTableBy(lastTen, func(seller streams.Ranked[int64], c closingPrice) (int64, int64) {
		return seller.Key, c.Price
	}, serde.Int64(), serde.Int64())
	means := streams.AggregateTable(grouped, zero[mean], addPrice, subtractPrice, serde.JSON[mean]())
	writeRows(s, means, func(seller int64, m mean) sellerPrice { return sellerPrice{seller, m.Sum / max(m.Count, 1)} })
}
