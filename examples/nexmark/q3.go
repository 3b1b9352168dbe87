package main

import "github.com/weirstream/weir/streams"

type localItem struct {
	Name    string `json:"name"`
	City    string `json:"city"`
	State   string `json:"state"`
	Auction int64  `json:"id"`
}

// q3 finds the sellers in category 10 in three states. A seller may register after the auction, so both sides are tables.
func q3(s site) {
	local := s.persons().Filter(func(_ int64, p person) bool { return p.State == "OR" || p.State == "ID" || p.State == "CA" })
	sellers := streams.MapValues(local, func(_ int64, p person) localItem { return localItem{Name: p.Name, City: p.City, State: p.State} })
	items := streams.MapValues(s.auctions().Filter(inCategory10), func(_ int64, a auction) int64 { return a.Seller })
	write(s, streams.JoinForeign(items.ToTable(), sellers.ToTable(),
		func(_, seller int64) (int64, bool) { return seller, true },
		func(id, _ int64, item localItem) localItem {
			item.Auction = id
			return item
		}).ToStream())
}

func inCategory10(_ int64, a auction) bool { return a.Category == 10 }
