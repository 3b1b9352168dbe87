// Command connector runs a custom sink connector that posts the records of a topic to a URL:
//
//	connector 127.0.0.1:9092 orders http://127.0.0.1:8080/orders
package main

import (
	"context"
	"log"
	"os"
	"os/signal"

	"github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/connect/plugin"
)

// newWorker returns a worker with one connector. Instances share the partitions of the topic.
func newWorker(brokers, topic, url string) (*connect.Worker, error) {
	return connect.New(connect.Config{
		Properties: map[string]string{"bootstrap.servers": brokers, "group.id": "webhook-worker", "listeners": ""},
		Plugins:    []plugin.Connector{webhook()},
		Connectors: map[string]map[string]string{"webhook": {
			"connector.class": "com.example.Webhook", "topics": topic, "url": url,
			"value.converter":  "org.apache.kafka.connect.storage.StringConverter",
			"errors.tolerance": "all", "errors.deadletterqueue.topic.name": topic + "-refused",
		}},
	})
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: connector BROKERS TOPIC URL")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	w, err := newWorker(os.Args[1], os.Args[2], os.Args[3])
	if err == nil {
		err = w.Run(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
}
