package streams_test

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

type Order struct {
	Item  string `json:"item"`
	Cents int64  `json:"cents"`
}

// Values can be structs. This topology reads orders as JSON, keyed by customer ID, and keeps the large ones.
func Example_structValues() {
	b := streams.NewBuilder()
	orders := streams.From(b, "orders", serde.String(), serde.JSON[Order]())
	orders.Filter(func(_ string, o Order) bool { return o.Cents >= 10_000 }).
		To("large-orders", serde.String(), serde.JSON[Order]())

	d := mustValue(streamstest.New(mustValue(b.Build())))
	defer d.Close()
	pipeOrder(d, "c1", Order{"pen", 250}, 0)
	pipeOrder(d, "c1", Order{"desk", 19_900}, 0)
	for _, m := range d.Drain() {
		fmt.Printf("%s %s\n", m.Key, m.Value)
	}
	// Output:
	// c1 {"item":"desk","cents":19900}
}

// This topology sums each customer's orders per minute, and accepts orders that are up to 10 seconds late.
func Example_windowedAggregation() {
	b := streams.NewBuilder()
	orders := streams.From(b, "orders", serde.String(), serde.JSON[Order]())
	perMinute := streams.GroupByKey(orders).WindowedBy(streams.Tumbling(time.Minute).Grace(10 * time.Second))
	totals := streams.AggregateWindow(perMinute,
		func() int64 { return 0 },
		func(_ string, o Order, total int64) int64 { return total + o.Cents },
		serde.Int64(), streams.Store("totals"))
	totals.ToStream().To("totals", serde.TimeWindowed(serde.String(), time.Minute), serde.Int64())

	d := mustValue(streamstest.New(mustValue(b.Build())))
	defer d.Close()
	pipeOrder(d, "c1", Order{"pen", 250}, 5*time.Second)
	pipeOrder(d, "c1", Order{"ink", 400}, 65*time.Second)
	pipeOrder(d, "c1", Order{"pad", 100}, 50*time.Second) // within the grace period
	pipeOrder(d, "c1", Order{"ink", 400}, 70*time.Second) // closes the first window
	pipeOrder(d, "c1", Order{"pen", 250}, 55*time.Second) // dropped
	out := streamstest.Output(d, "totals", serde.TimeWindowed(serde.String(), time.Minute), serde.Int64())
	for _, r := range mustValue(out.Drain()) {
		fmt.Printf("%s [%d,%d) %d\n", r.Key.Key, r.Key.Start, r.Key.End, r.Value)
	}
	// Output:
	// c1 [0,60000) 250
	// c1 [60000,120000) 400
	// c1 [0,60000) 350
	// c1 [60000,120000) 800
}

// This topology joins each order with the customer's current address. Orders of unknown customers are dropped.
func Example_streamTableJoin() {
	b := streams.NewBuilder()
	orders := streams.From(b, "orders", serde.String(), serde.JSON[Order]())
	addresses := streams.TableFrom(b, "addresses", serde.String(), serde.String(), streams.Store("addresses"))
	streams.JoinTable(orders, addresses, func(_ string, o Order, address string) string {
		return o.Item + " to " + address
	}).To("shipments", serde.String(), serde.String())

	d := mustValue(streamstest.New(mustValue(b.Build())))
	defer d.Close()
	if err := streamstest.Input(d, "addresses", serde.String(), serde.String()).Pipe("c1", "1 Main St", 0); err != nil {
		panic(err)
	}
	pipeOrder(d, "c1", Order{"desk", 19_900}, time.Second)
	pipeOrder(d, "c2", Order{"pen", 250}, time.Second)
	for _, m := range d.Drain() {
		fmt.Printf("%s %s\n", m.Key, m.Value)
	}
	// Output:
	// c1 desk to 1 Main St
}

func pipeOrder(d *streamstest.Driver, customer string, o Order, at time.Duration) {
	if err := streamstest.Input(d, "orders", serde.String(), serde.JSON[Order]()).Pipe(customer, o, at.Milliseconds()); err != nil {
		panic(err)
	}
}

func mustValue[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
