package main

import (
	"encoding/binary"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// q16 is q15 for each channel, with the time of its latest bid. Most bids are the first of their bidder or auction in a channel, so
// nothing can be combined. A processor finds out what each bid adds.
func q16(s site) {
	byChannel := streams.Map(s.bids(), func(_ int64, b bid) (string, offer) {
		return b.Channel, offer{b.Auction, b.Bidder, b.Price, b.Time}
	}).Repartition()
	seen := streams.NewStore(s.Builder, "seen", serde.String(), serde.Int32(), streams.NoCache())
	added := streams.ProcessValuesFunc(byChannel, func(ctx streams.FixedContext[activity], r streams.Record[string, offer]) error {
		store, err := seen.Open(ctx)
		if err != nil {
			return err
		}
		b, key := r.Value, func(kind byte, id int64) string { // ids come in order, which makes their rows cheap to write
			prefix := binary.BigEndian.AppendUint32(append(make([]byte, 0, 32), kind), uint32(r.Timestamp/(24*time.Hour).Milliseconds()))
			return string(binary.BigEndian.AppendUint64(prefix, uint64(id))) + r.Key
		}
		a := activity{Latest: b.Time, Bids: bandsOf(b.Price)}
		if a.Bidders, err = unseen(store, key('b', b.Bidder), a.Bids); err != nil {
			return err
		}
		if a.Auctions, err = unseen(store, key('a', b.Auction), a.Bids); err != nil {
			return err
		}
		return ctx.Forward(a)
	}, seen)
	days := streams.GroupByKey(added).WindowedBy(streams.Days(time.UTC).Grace(lateness)).Reduce(activity.plus)
	writeRows(s, days, func(w streams.Windowed[string], a activity) activity {
		a.Day, a.Channel = w.Start, w.Key
		return a
	})
}

// unseen returns those of a bid's bands that are new for a key. The store has a bit for each that is not.
func unseen(store streams.KV[string, int32], key string, bid bands) (bands, error) {
	before, _, err := store.Get(key)
	now := before
	for i := range bid {
		now |= int32(bid[i]) << i
		bid[i] &^= int64(before >> i)
	}
	if err == nil && now != before {
		err = store.Put(key, now)
	}
	return bid, err
}
