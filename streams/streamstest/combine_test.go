package streamstest_test

import (
	"errors"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// A flush that fails in the middle leaves the partial aggregates before the failure in the combiner, although they have been sent.
func TestCombinerCountsNothingTwiceAfterAFailedFlush(t *testing.T) {
	t.Parallel()
	const partialsPerFlush = 1 << 14
	b, text, errOnce := streams.NewBuilder(), serde.String(), errors.New("once")
	var handled error
	s := streams.ProcessValuesFunc(streams.From(b, "in", text, text), func(ctx streams.FixedContext[string], _ streams.Record[string, string]) error {
		for i := range int64(partialsPerFlush) {
			handled = errors.Join(handled, ctx.ForwardAt("x", i*1000, nil))
		}
		return ctx.ForwardAt("x", 0, nil)
	})
	counts := map[int64]int64{}
	streams.GroupByKey(s).WindowedBy(streams.Tumbling(time.Second).Grace(24*time.Hour)).Count(streams.Combine(), streams.NoCache()).ToStream().
		TryFilter(func(w streams.Windowed[string], n int64) (bool, error) {
			if counts[w.Start] = n; w.Start == 1000 {
				return false, errOnce
			}
			return false, nil
		})
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d, err := streamstest.New(topology, streamstest.StartAt(time.Unix(1e9, 0)))
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := streamstest.Input(d, "in", text, text).Pipe("k", "v", 0); err != nil || !errors.Is(handled, errOnce) || counts[0] != 2 {
		t.Errorf("the first window has 2 records, and the count %d; the processor has handled %v: %v", counts[0], handled, err)
	}
}
