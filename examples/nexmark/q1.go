package main

import (
	"encoding/json"
	"strconv"

	"github.com/weirstream/weir/streams"
)

type convertedBid struct {
	Auction int64       `json:"auction"`
	Bidder  int64       `json:"bidder"`
	Price   json.Number `json:"price"`
	Time    int64       `json:"dateTime"`
	Extra   string      `json:"extra"`
}

// q1 converts the price of each bid from dollars to euros.
func q1(s site) {
	write(s, streams.MapValues(s.bids(), func(_ int64, b bid) convertedBid { return convert(b) }))
}

// rate is the price of a dollar in thousandths of a euro.
const rate = 908

func convert(b bid) convertedBid {
	thousandths := b.Price * rate
	price := strconv.AppendInt(make([]byte, 0, 24), thousandths/1000, 10)
	point := len(price)
	price = strconv.AppendInt(price, 1000+thousandths%1000, 10) // the point replaces the 1
	price[point] = '.'
	return convertedBid{b.Auction, b.Bidder, json.Number(price), b.Time, b.Extra}
}
