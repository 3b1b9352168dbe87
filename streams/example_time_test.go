package streams_test

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

func ExampleOnLate() {
	b := streams.NewBuilder()
	views := streams.From(b, "views", serde.String(), serde.String())
	counts := streams.GroupByKey(views).WindowedBy(streams.Tumbling(time.Minute)).EmitStrategy(streams.OnWindowClose).
		Count(streams.OnLate(func(late *streams.Stream[string, string]) {
			late.To("late-views", serde.String(), serde.String())
		}))
	counts.ToStream().ForEach(func(w streams.Windowed[string], n int64) { fmt.Println(w.Key, w.Start, n) })

	d := mustValue(streamstest.New(mustValue(b.Build())))
	defer d.Close()
	in := streamstest.Input(d, "views", serde.String(), serde.String())
	_ = in.Pipe("/", "ada", 5_000)
	_ = in.Pipe("/", "bob", 65_000)
	_ = in.Pipe("/", "eve", 7_000)
	_ = d.Finish() // closes the last window
	for _, r := range mustValue(streamstest.Output(d, "late-views", serde.String(), serde.String()).Drain()) {
		fmt.Println("late:", r.Value)
	}
	// Output:
	// / 0 1
	// / 60000 1
	// late: eve
}

// completeness reports how far its input is complete.
type completeness struct{}

func (completeness) Init(ctx processor.Context[string, string]) error {
	ctx.Schedule(time.Minute, processor.WatermarkTime, func(watermark int64) error {
		fmt.Println("complete up to", watermark)
		return nil
	})
	return nil
}

func (completeness) Process(processor.Record[string, string]) error { return nil }
func (completeness) Close() error                                   { return nil }

func Example_watermark() {
	b := streams.NewBuilder()
	streams.Process(streams.From(b, "views", serde.String(), serde.String()).Repartition(),
		func() streams.Processor[string, string, string, string] { return completeness{} })

	d := mustValue(streamstest.New(mustValue(b.Build()), streamstest.StartAt(time.UnixMilli(100_000)), streamstest.IdleTime(time.Minute)))
	defer d.Close()
	in := streamstest.Input(d, "views", serde.String(), serde.String())
	_ = in.Pipe("/", "ada", 5_000)
	_ = in.Pipe("/", "bob", 30_000)
	_ = in.Pipe("/", "eve", 65_000)
	_ = d.AdvanceWallClock(time.Minute) // the input is idle now
	// Output:
	// complete up to 5000
	// complete up to 65000
	// complete up to 160000
}
