package runtime

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// listedEnds gives all partitions one end offset. It fails while that is negative.
type listedEnds struct {
	Offsets
	end, calls atomic.Int64
}

func (l *listedEnds) Ends(_ context.Context, tps []TopicPartition) (map[TopicPartition]int64, error) {
	if l.calls.Add(1); l.end.Load() < 0 {
		return nil, ErrRetry
	}
	ends := map[TopicPartition]int64{}
	for _, tp := range tps {
		ends[tp] = l.end.Load()
	}
	return ends, nil
}

func TestGlobalEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log testkit.LogBuffer
		e, offsets := newGlobalEnds(slog.New(slog.NewTextHandler(&log, nil))), new(listedEnds)
		a, b := TopicPartition{Topic: "a"}, TopicPartition{Topic: "b"}
		e.begin(map[TopicPartition]int64{a: 5, b: 9})
		go e.run(t.Context(), offsets)
		want := func(when, topic string, listing int64, reached bool, calls int64) {
			t.Helper()
			e.Reached(topic, listing)
			time.Sleep(globalCheckInterval)
			if got := e.Reached(topic, listing); got != reached || calls >= 0 && offsets.calls.Load() != calls {
				t.Errorf("%s: reached is %v after %d requests, want %v after %d", when, got, offsets.calls.Load(), reached, calls)
			}
		}
		offsets.end.Store(7)
		first := e.Next()
		want("behind", "a", first, false, 1)
		want("another topic", "b", first, true, 2)
		time.Sleep(slowGlobalWait)
		if want("still behind", "a", first, false, 2); !strings.Contains(log.String(), "topic=a") {
			t.Errorf("the log does not name the topic: %s", log.String())
		}
		offsets.end.Store(9)
		e.advance(a, 7)
		want("the end has moved on", "a", first, true, 2)

		second := e.Next()
		want("a later record", "a", second, false, 3)
		offsets.end.Store(-1)
		e.begin(map[TopicPartition]int64{a: 0, b: 9})
		want("a failed request", "a", second, false, -1)
		offsets.end.Store(0)
		time.Sleep(2 * globalCheckInterval)
		want("a recreated topic", "a", second, true, -1)
	})
}
