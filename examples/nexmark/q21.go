package main

import (
	"strconv"
	"strings"

	"github.com/weirstream/weir/streams"
)

type channelBid struct {
	Auction   int64  `json:"auction"`
	Bidder    int64  `json:"bidder"`
	Price     int64  `json:"price"`
	Channel   string `json:"channel"`
	ChannelID string `json:"channelId"`
}

// q21 adds the id of its channel to each bid that has one.
func q21(s site) {
	write(s, streams.MapValues(s.bids(), func(_ int64, b bid) channelBid {
		return channelBid{b.Auction, b.Bidder, b.Price, b.Channel, channelID(b)}
	}).Filter(func(_ int64, b channelBid) bool { return b.ChannelID != "" }))
}

func channelID(b bid) string {
	for id, name := range [...]string{"apple", "google", "facebook", "baidu"} {
		if strings.EqualFold(b.Channel, name) {
			return strconv.Itoa(id)
		}
	}
	_, rest, _ := strings.Cut(b.URL, "&channel_id=")
	id, _, _ := strings.Cut(rest, "&")
	return id
}
