package main

import (
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// bands has a count for all prices, and one for each price band.
type bands [4]int64

// bandsOf counts one price.
func bandsOf(price int64) bands {
	switch {
	case price < 10_000:
		return bands{1, 1, 0, 0}
	case price < 1_000_000:
		return bands{1, 0, 1, 0}
	default:
		return bands{1, 0, 0, 1}
	}
}

func (a bands) plus(b bands) bands { return bands{a[0] + b[0], a[1] + b[1], a[2] + b[2], a[3] + b[3]} }

func (a bands) minus(b bands) bands { return bands{a[0] - b[0], a[1] - b[1], a[2] - b[2], a[3] - b[3]} }

func (a bands) present() bands { return bands{min(a[0], 1), min(a[1], 1), min(a[2], 1), min(a[3], 1)} }

// activity is the report of a day.
type activity struct {
	Day      int64  `json:"day"`
	Channel  string `json:"channel,omitempty"`
	Latest   int64  `json:"latest,omitempty"`
	Bids     bands  `json:"bids"`
	Bidders  bands  `json:"bidders"`
	Auctions bands  `json:"auctions"`
}

func (a activity) plus(b activity) activity {
	return activity{Latest: max(a.Latest, b.Latest), Bids: a.Bids.plus(b.Bids), Bidders: a.Bidders.plus(b.Bidders), Auctions: a.Auctions.plus(b.Auctions)}
}

func (a activity) minus(b activity) activity {
	return activity{Bids: a.Bids.minus(b.Bids), Bidders: a.Bidders.minus(b.Bidders), Auctions: a.Auctions.minus(b.Auctions)}
}

// q15 counts the bids, bidders and auctions of each day, in total and for each price band. It first counts the bids of each auction and
// bidder, which takes one row for each where eight CountDistinct would take up to four.
func q15(s site) {
	perDay := func(bids *streams.Stream[int64, bands], share func(bands) activity) *streams.Table[int64, activity] {
		counts := streams.GroupByKey(bids).WindowedBy(streams.Days(time.UTC).Grace(lateness)).Reduce(bands.plus, streams.Combine())
		return streams.GroupTableBy(counts, func(w streams.Windowed[int64], n bands) (int64, activity) {
			return w.Start, share(n)
		}, serde.Int64(), serde.JSON[activity]()).Reduce(activity.plus, activity.minus, streams.Combine())
	}
	offers := s.offers()
	auctions := perDay(streams.MapValues(offers, func(_ int64, b offer) bands { return bandsOf(b.Price) }),
		func(n bands) activity { return activity{Bids: n, Auctions: n.present()} })
	bidders := perDay(streams.Map(offers, func(_ int64, b offer) (int64, bands) { return b.Bidder, bandsOf(b.Price) }),
		func(n bands) activity { return activity{Bidders: n.present()} })
	write(s, streams.JoinTables(auctions, bidders, func(day int64, a, b activity) activity {
		a.Day, a.Bidders = day, b.Bidders
		return a
	}).ToStream())
}
