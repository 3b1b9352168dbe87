package main

import (
	"strconv"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// q10 makes a line of CSV from each bid, under the directory of its day and minute. A sink connector can write these to files.
func q10(s site) {
	streams.MapValues(s.bids(), func(_ int64, b bid) string {
		line := time.UnixMilli(b.Time).UTC().AppendFormat(make([]byte, 0, 256), "2006-01-02/15:04,")
		for _, n := range [...]int64{b.Auction, b.Bidder, b.Price, b.Time} {
			line = append(strconv.AppendInt(line, n, 10), ',')
		}
		return string(append(line, b.Extra...))
	}).To(s.output, serde.Int64(), serde.String())
}
