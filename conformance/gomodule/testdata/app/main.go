// App is a user's program: it builds a topology, and starts and stops an embedded broker.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

func main() {
	b := streams.NewBuilder()
	streams.From(b, "in", serde.String(), serde.String()).To("out", serde.String(), serde.String())
	if _, err := b.Build(); err != nil {
		log.Fatal(err)
	}

	node, err := broker.New(broker.Config{Dir: "data", Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		<-node.Ready()
		fmt.Println("the broker is ready")
		stop()
	}()
	if err := node.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
