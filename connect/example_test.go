package connect_test

import (
	"context"
	"log"

	"github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/connect/plugin"
)

// emptySource is a source without records.
type emptySource struct{}

func (emptySource) Read(ctx context.Context) (plugin.Batch, error) {
	<-ctx.Done()
	return plugin.Batch{}, ctx.Err()
}

func (emptySource) Close() error { return nil }

func myConnector() plugin.Connector {
	return plugin.Connector{
		Class:  "com.example.Nothing",
		Source: func(context.Context, plugin.Task) (plugin.Source, error) { return emptySource{}, nil },
	}
}

// This example runs a worker with a custom connector in addition to the built-in ones.
func Example() {
	w, err := connect.New(connect.Config{
		Properties: map[string]string{"bootstrap.servers": "127.0.0.1:9092"},
		Plugins:    []plugin.Connector{myConnector()},
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := w.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
