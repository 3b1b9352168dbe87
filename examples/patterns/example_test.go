package patterns_test

import (
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/weirstream/weir/examples/patterns"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// run pipes values of one key, a step apart, into the topic "in", and ends the input.
func run[V any](b *streams.Builder, value serde.Serde[V], step time.Duration, values ...V) {
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	d, err := streamstest.New(topology)
	if err != nil {
		log.Fatal(err)
	}
	for i, v := range values {
		err = errors.Join(err, streamstest.Input(d, "in", serde.String(), value).Pipe("a", v, int64(i)*step.Milliseconds()))
	}
	if err := errors.Join(err, d.Finish(), d.Close()); err != nil {
		log.Fatal(err)
	}
}

func ExampleTrends() {
	b, degrees := streams.NewBuilder(), serde.JSON[float64]()
	patterns.Trends(b, streams.From(b, "in", serde.String(), degrees), 3).
		ForEach(func(_ string, t patterns.Trend) { fmt.Println(t.First, "to", t.Last) })
	run(b, degrees, time.Second, 20, 22, 21, 19, 19, 19, 20, 24)
	// Output:
	// 22 to 19
	// 19 to 24
}

func ExampleSumsWithoutGaps() {
	b := streams.NewBuilder()
	patterns.SumsWithoutGaps(b, streams.From(b, "in", serde.String(), serde.Int64()), time.Unix(4*60, 0)).ToStream().
		ForEach(func(w streams.Windowed[string], sum int64) { fmt.Printf("minute %d: %d\n", w.Start/60_000, sum) })
	run(b, serde.Int64(), 3*time.Minute, 7, 9)
	// Output:
	// minute 0: 7
	// minute 1: 0
	// minute 2: 0
	// minute 3: 9
}

func ExampleTopGenres() {
	b := streams.NewBuilder()
	patterns.TopGenres(streams.From(b, "in", serde.String(), serde.String())).
		ForEach(func(hour time.Time, g patterns.Genre) { fmt.Println(hour.Format("15:04"), g.Name, g.Views) })
	run(b, serde.String(), 20*time.Minute, "crime", "drama", "drama", "comedy")
	// Output:
	// 00:00 drama 2
	// 01:00 comedy 1
}
