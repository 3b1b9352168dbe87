package streams_test

import (
	"context"
	"log"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// This app can start before the connector that creates its source topic. Once "orders" exists, it creates "order-counts" with as
// many partitions, as a compacted topic.
func ExampleOutputTopic() {
	b := streams.NewBuilder()
	orders := streams.From(b, "orders", serde.String(), serde.String())
	streams.GroupByKey(orders).Count().ToStream().To("order-counts", serde.String(), serde.Int64())
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID:  "order-counts",
		Brokers:        []string{"localhost:9092"},
		WaitForSources: true,
		CreateOutputs:  true,
		OutputTopics: map[string]streams.OutputTopic{
			"order-counts": {Config: map[string]string{"cleanup.policy": "compact"}},
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := app.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
