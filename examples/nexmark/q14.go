package main

import (
	"strings"
	"time"

	"github.com/weirstream/weir/streams"
)

type labelledBid struct {
	convertedBid

	TimeOfDay string `json:"timeOfDay"`
	Cs        int    `json:"cs"`
}

// q14 computes a few columns for the bids between 1 and 50 million euros.
func q14(s site) {
	selected := s.bids().Filter(func(_ int64, b bid) bool { return b.Price*rate > 1e9 && b.Price*rate < 50e9 })
	write(s, streams.MapValues(selected, func(_ int64, b bid) labelledBid {
		label := "other"
		switch hour := time.UnixMilli(b.Time).UTC().Hour(); {
		case hour >= 8 && hour <= 18:
			label = "day"
		case hour <= 6 || hour >= 20:
			label = "night"
		}
		return labelledBid{convert(b), label, strings.Count(b.Extra, "c")}
	}))
}
