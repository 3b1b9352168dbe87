package streams_test

import (
	"fmt"
	"log"
	"strings"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// pipeAndPrint pipes records such as "key=value" into a topic, and prints the output. A record without "=" is a tombstone.
func pipeAndPrint(b *streams.Builder, topic string, records ...string) {
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	d, err := streamstest.New(topology)
	if err != nil {
		log.Fatal(err)
	}
	defer d.Close()
	in := streamstest.Input(d, topic, serde.String(), serde.String())
	for _, record := range records {
		key, value, live := strings.Cut(record, "=")
		if err := in.PipeRecord(streams.Record[string, string]{Key: key, Value: value, NullValue: !live}); err != nil {
			fmt.Println(err)
		}
	}
	for _, m := range d.Drain() {
		if m.Value == nil {
			fmt.Printf("%s is deleted\n", m.Key)
		} else {
			fmt.Printf("%s: %s\n", m.Key, m.Value)
		}
	}
}

func ExampleMapNullable() {
	b, text := streams.NewBuilder(), serde.String()
	accounts := streams.From(b, "accounts", text, text)
	streams.MapNullable(accounts, func(_, status string, ok bool) (string, bool) {
		return status, ok && status != "closed"
	}).To("open-accounts", text, text)
	pipeAndPrint(b, "accounts", "ada=new", "ada=closed", "bob")
	// Output:
	// ada: new
	// ada is deleted
	// bob is deleted
}

func ExampleStream_DropTombstones() {
	b, text := streams.NewBuilder(), serde.String()
	streams.From(b, "accounts", text, text).DropTombstones().To("history", text, text)
	pipeAndPrint(b, "accounts", "ada=new", "ada")
	// Output: ada: new
}

func ExampleDeleteWhen() {
	b, text := streams.NewBuilder(), serde.String()
	cities := streams.TableFrom(b, "cities", text, text)
	residents := streams.GroupTableBy(cities, func(user, city string) (string, string) { return city, user }, text, text).
		Count(streams.DeleteWhen(func(n int64) bool { return n == 0 }))
	residents.ToStream().To("residents", text, serde.JSON[int64]())
	pipeAndPrint(b, "cities", "ada=Oslo", "ada=Rome")
	// Output:
	// Oslo: 1
	// Oslo is deleted
	// Rome: 1
}

func ExampleProcessValuesFunc() {
	b, text := streams.NewBuilder(), serde.String()
	last := streams.NewStore(b, "last", text, text)
	changes := streams.ProcessValuesFunc(streams.From(b, "states", text, text),
		func(ctx streams.FixedContext[string], r streams.Record[string, string]) error {
			store, err := last.Open(ctx)
			if err != nil {
				return err
			}
			if old, ok, err := store.Get(r.Key); err != nil || ok && old == r.Value {
				return err
			}
			if err := store.Put(r.Key, r.Value); err != nil {
				return err
			}
			return ctx.Forward(r.Value)
		}, last)
	changes.To("changes", text, text)
	pipeAndPrint(b, "states", "door=open", "door=open", "door=shut")
	// Output:
	// door: open
	// door: shut
}

func ExampleProcessFunc() {
	b, text := streams.NewBuilder(), serde.String()
	streams.ProcessFunc(streams.From(b, "lines", text, text), func(ctx streams.Context[string, int], r streams.Record[string, string]) error {
		return ctx.Forward(streams.Record[string, int]{Key: r.Value, Value: len(r.Value), Timestamp: r.Timestamp})
	}).To("lengths", text, serde.JSON[int]())
	pipeAndPrint(b, "lines", "1=weir")
	// Output: weir: 4
}

func ExampleTopology_Warnings() {
	type visit struct {
		Page  string
		agent string
	}
	b, text := streams.NewBuilder(), serde.String()
	streams.MapValues(streams.From(b, "visits", text, text), func(_, page string) visit { return visit{page, "curl"} }).Repartition()
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	for _, w := range topology.Warnings() {
		fmt.Println(strings.Contains(w.Error(), "field agent is not exported"))
	}
	// Output: true
}
