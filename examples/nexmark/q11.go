package main

import (
	"time"

	"github.com/weirstream/weir/streams"
)

const sessionGap = 10 * time.Second

type session struct {
	Bidder int64 `json:"bidder"`
	Bids   int64 `json:"bids"`
	Start  int64 `json:"sessionStart"`
	End    int64 `json:"sessionEnd"`
}

// q11 counts the bids in each session of a bidder. The count needs no values, so the repartition topic gets empty ones.
func q11(s site) {
	countSessions(s, streams.GroupByKey(streams.Map(s.offers(), func(_ int64, b offer) (int64, string) { return b.Bidder, "" })))
}

func countSessions[V any](s site, byBidder *streams.Grouped[int64, V]) {
	counts := byBidder.WindowedBySession(streams.Sessions(sessionGap).Grace(lateness)).EmitStrategy(streams.OnWindowClose).Count()
	writeRows(s, counts, func(w streams.Windowed[int64], n int64) session {
		return session{w.Key, n, w.Start, w.End + sessionGap.Milliseconds()}
	})
}
