// Command consumer prints the records of the topic greetings.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/weirstream/weir/consumer"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	err := consumer.Run(ctx, consumer.Config{
		Brokers: []string{"localhost:9092"},
		Group:   "printer",
		Topics:  []string{"greetings"},
	}, func(_ context.Context, r *consumer.Record, _ *consumer.Output) error {
		if len(r.Value) == 0 {
			return consumer.Dead(errors.New("empty greeting"))
		}
		fmt.Printf("%s says %s\n", r.Key, r.Value)
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}
