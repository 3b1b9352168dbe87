package main

import (
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// person, auction and bid are the events. Times are in milliseconds since the epoch, and are also the timestamps of the records.
// Persons and auctions have their id as their key, and bids that of their auction.
type (
	person struct {
		ID         int64  `json:"id"`
		Name       string `json:"name"`
		Email      string `json:"emailAddress"`
		CreditCard string `json:"creditCard"`
		City       string `json:"city"`
		State      string `json:"state"`
		Time       int64  `json:"dateTime"`
		Extra      string `json:"extra"`
	}
	auction struct {
		ID          int64  `json:"id"`
		Item        string `json:"itemName"`
		Description string `json:"description"`
		InitialBid  int64  `json:"initialBid"`
		Reserve     int64  `json:"reserve"`
		Time        int64  `json:"dateTime"`
		Expires     int64  `json:"expires"`
		Seller      int64  `json:"seller"`
		Category    int64  `json:"category"`
		Extra       string `json:"extra"`
	}
	bid struct {
		Auction int64  `json:"auction"`
		Bidder  int64  `json:"bidder"`
		Price   int64  `json:"price"`
		Channel string `json:"channel"`
		URL     string `json:"url"`
		Time    int64  `json:"dateTime"`
		Extra   string `json:"extra"`
	}
	// offer is a bid without its texts, which cost less to skip than to decode.
	offer struct {
		Auction int64 `json:"auction"`
		Bidder  int64 `json:"bidder"`
		Price   int64 `json:"price"`
		Time    int64 `json:"dateTime"`
	}
)

// lateness is how far events may be out of order.
const lateness = 4 * time.Second

// site is where a query reads its events and writes its results.
type site struct {
	*streams.Builder

	prefix string // of the input topics
	output string
}

// read reads the events of a topic. V needs only the fields that a query uses.
func read[V any](s site, topic string, opts ...streams.Option) *streams.Stream[int64, V] {
	return streams.From(s.Builder, s.prefix+topic, serde.Int64(), serde.JSON[V](), opts...)
}

func (s site) persons() *streams.Stream[int64, person]   { return read[person](s, "persons") }
func (s site) auctions() *streams.Stream[int64, auction] { return read[auction](s, "auctions") }
func (s site) bids() *streams.Stream[int64, bid]         { return read[bid](s, "bids") }
func (s site) offers() *streams.Stream[int64, offer]     { return read[offer](s, "bids") }

// write writes the results of a query as JSON.
func write[K, V any](s site, results *streams.Stream[K, V]) {
	results.To(s.output, serde.JSON[K](), serde.JSON[V]())
}

// writeRows writes the changes of a table. row makes a result from a key and its value.
func writeRows[K, V, R any](s site, t *streams.Table[K, V], row func(K, V) R) {
	write(s, streams.MapTableValues(t, row).ToStream())
}

// zero is the initial value of most aggregates.
func zero[T any]() (value T) { return value }
