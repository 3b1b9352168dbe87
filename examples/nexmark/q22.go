package main

import (
	"strings"

	"github.com/weirstream/weir/streams"
)

type directoryBid struct {
	Auction int64  `json:"auction"`
	Bidder  int64  `json:"bidder"`
	Price   int64  `json:"price"`
	Channel string `json:"channel"`
	First   string `json:"dir1"`
	Second  string `json:"dir2"`
	Third   string `json:"dir3"`
}

// q22 adds the first three directories of its URL to each bid.
func q22(s site) {
	write(s, streams.MapValues(s.bids(), func(_ int64, b bid) directoryBid {
		var parts [6]string // the scheme, an empty one and the host come first
		for i, rest := 0, b.URL; i < len(parts); i++ {
			parts[i], rest, _ = strings.Cut(rest, "/")
		}
		return directoryBid{b.Auction, b.Bidder, b.Price, b.Channel, parts[3], parts[4], parts[5]}
	}))
}
