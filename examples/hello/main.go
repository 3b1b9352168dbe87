// Command hello is the program in the README. It counts the words of the topic lines on the broker at 127.0.0.1:9092.
package main

import (
	"context"
	"iter"
	"log"
	"strings"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

func main() {
	b, text := streams.NewBuilder(), serde.String()
	lines := streams.From(b, "lines", text, text)
	words := streams.FlatMapValues(lines, func(_, line string) iter.Seq[string] {
		return strings.FieldsSeq(line)
	})
	streams.GroupBy(words, func(_, word string) string { return word }, text).
		Count().ToStream().To("counts", text, serde.JSON[int64]())
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	config := streams.Config{ApplicationID: "hello", Brokers: []string{"127.0.0.1:9092"}}
	app, err := streams.NewApp(topology, config)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(app.Run(context.Background()))
}
