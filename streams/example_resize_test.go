package streams_test

import (
	"bytes"
	"context"
	"fmt"
	"log"

	"github.com/weirstream/weir/streams"
)

// Resize with the topology and the configuration of the stopped app, for example behind a flag of its program.
func ExampleApp_Resize() {
	resize := func(ctx context.Context, app *streams.App) error {
		plan, err := app.Resize(ctx, streams.ResizeOptions{
			Partitions: map[string]int32{"orders": 12, "payments": 12},
			OnProgress: func(p streams.ResizeProgress) { log.Println(p.Step, p.Topic, p.Done, "of", p.Total) },
		})
		if err == nil {
			fmt.Println(plan)
		}
		return err
	}
	_ = resize
}

// A dry run works while the app is running. Its error names every store that cannot move.
func ExampleApp_Resize_dryRun() {
	check := func(ctx context.Context, app *streams.App) error {
		plan, err := app.Resize(ctx, streams.ResizeOptions{Partitions: map[string]int32{"orders": 12, "payments": 12}, DryRun: true})
		fmt.Println(plan)
		return err
	}
	_ = check
}

// The stores of processors need a rule for their keys.
func ExampleApp_Resize_place() {
	options := streams.ResizeOptions{
		Partitions: map[string]int32{"orders": 12},
		Place: map[string]func(key []byte, partitions int32) int32{
			"last-seen": streams.KeyPartition, // its keys are those of the records
			"items": func(key []byte, partitions int32) int32 { // its keys are "order/item"
				order, _, _ := bytes.Cut(key, []byte("/"))
				return streams.KeyPartition(order, partitions)
			},
		},
		Discard: []string{"lookup-cache"},
	}
	fmt.Println(options.Place["items"]([]byte("o17/2"), 12) == options.Place["last-seen"]([]byte("o17"), 12))
	// Output: true
}
