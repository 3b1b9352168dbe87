package main

import (
	"time"

	"github.com/weirstream/weir/streams"
)

type newSeller struct {
	ID    int64  `json:"id"`
	Name  string `json:"name"`
	Start int64  `json:"windowStart"`
}

// q8 finds the people who registered and opened an auction in the same period of 10 seconds.
func q8(s site) { findNewSellers(s, streams.Combine()) }

func findNewSellers(s site, counting ...streams.Option) {
	periods := streams.Tumbling(10 * time.Second).Grace(lateness)
	names := streams.GroupByKey(streams.MapValues(s.persons(), func(_ int64, p person) string { return p.Name })).
		WindowedBy(periods).Reduce(func(name, _ string) string { return name })
	opened := streams.GroupByKey(streams.Map(s.auctions(), func(id int64, a auction) (int64, int64) { return a.Seller, id })).
		WindowedBy(periods).EmitStrategy(streams.OnWindowClose).Count(counting...)
	write(s, streams.JoinTables(names, opened, func(w streams.Windowed[int64], name string, _ int64) newSeller {
		return newSeller{w.Key, name, w.Start}
	}).ToStream())
}
