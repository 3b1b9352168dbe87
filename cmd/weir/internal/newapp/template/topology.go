package main

import (
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// Order is a record of the topic orders.
type Order struct {
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

// topology writes the total of each customer's orders to the topic totals.
//
// The names become those of the app's own topics. With them, you can add operators later and keep the state.
func topology() (*streams.Topology, error) {
	b := streams.NewBuilder()
	orders := streams.From(b, "orders", serde.String(), serde.JSON[Order]())
	byCustomer := streams.GroupBy(orders, func(_ string, o Order) string { return o.Customer }, serde.String(), streams.Named("by-customer"))
	totals := streams.Aggregate(byCustomer,
		func() int64 { return 0 },
		func(_ string, o Order, total int64) int64 { return total + o.Cents },
		serde.JSON[int64](), streams.Store("totals"))
	totals.ToStream().To("totals", serde.String(), serde.JSON[int64]())
	return b.Build()
}
