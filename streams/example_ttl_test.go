package streams_test

import (
	"fmt"
	"log"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

func ExampleTTL() {
	b := streams.NewBuilder()
	carts := streams.TableFrom(b, "carts", serde.String(), serde.String(), streams.Store("carts"), streams.TTL(24*time.Hour))
	carts.ToStream().To("out", serde.String(), serde.String())
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	d, err := streamstest.New(topology)
	if err != nil {
		log.Fatal(err)
	}
	in := streamstest.Input(d, "carts", serde.String(), serde.String())
	fmt.Println(in.Pipe("ada", "tea", 0), in.Pipe("bob", "milk", (25*time.Hour).Milliseconds()))
	for _, m := range d.Drain() {
		fmt.Printf("%s %q\n", m.Key, m.Value)
	}
	fmt.Println(d.Close())
	// Output:
	// <nil> <nil>
	// ada "tea"
	// ada ""
	// bob "milk"
	// <nil>
}
