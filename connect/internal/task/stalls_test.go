package task

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
)

type memoryHistory struct {
	atomic.Bool
	unknown bool
}

func (h *memoryHistory) Unknown() bool                { return h.unknown }
func (h *memoryHistory) Delivered() bool              { return h.Load() }
func (h *memoryHistory) SetDelivered(context.Context) { h.Store(true) }

func TestAStreakIsAProblemOnlyWithEnoughEvidence(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind   stall.Kind
		events string // - a record is lost, + one passes, d another task or run delivers, ? the history is unknown, . a minute passes
		want   string // the last report, and whether it is tentative
	}{
		{stall.NothingPasses, "-.", "the only record so far true"},
		{stall.NothingPasses, "-----", "all 5 records so far true"},
		{stall.NothingPasses, "-----.", "all 5 records so far false"},
		{stall.NothingPasses, "-.---", "all 4 records so far true"},
		{stall.NothingPasses, "-.-----", "all 6 records so far false"},
		{stall.NothingPasses, "-----+.", " false"},
		{stall.NothingPasses, "-----d.", " false"},
		{stall.NothingPasses, "-d-", " false"},
		{stall.NothingPasses, "+-------.", "none"},
		{stall.NothingPasses, "d-------.", "none"},
		{stall.NothingPasses, "d---------.", "the last 8 records or more true"},
		{stall.NothingPasses, "-----.d.", " false"},
		{stall.NothingPasses, "---------.d.", "the last 8 records or more true"},
		{stall.NothingPasses, "?-----.", "all 5 records so far true"},
		{stall.NothingPasses, "?---------.", "all 8 or more records so far true"},
		{stall.Unconvertible, "?-----.", "all 5 records so far false"},
		{stall.Unconvertible, "d--.", "none"},
		{stall.Unconvertible, "d---.", "the last 3 records true"},
		{stall.Rejected, "+-------.", "the last 7 records true"},
		{stall.Rejected, "+---+", " false"},
		{stall.Rejected, "-----.d.", "the last 5 records true"},
		{stall.Unconvertible, "d--------", "the last 8 records or more false"},
		{stall.Unconvertible, "---------", "all 8 or more records so far false"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s streak
			var h memoryHistory
			got := "none"
			ctx := stall.WithReporter(t.Context(), func(c stall.Cause) { got = fmt.Sprint(c.Text, " ", c.Tentative()) })
			for _, event := range c.events {
				switch event {
				case '+':
					s.end(ctx)
				case '?':
					h.unknown = true
				case 'd':
					h.SetDelivered(ctx)
				case '-':
					s.add(ctx, &h, 8, func(records string) stall.Cause { return stall.Cause{Kind: c.kind, Text: records} })
				default:
					<-time.After(time.Minute)
					synctest.Wait()
				}
			}
			if got != c.want {
				t.Errorf("%+v: got %q", c, got)
			}
			s.end(ctx)
		})
	}
}

// slowSink takes a minute for each call.
type slowSink struct{ plugin.Sink }

func (slowSink) Write(context.Context, []*plugin.Record) error {
	<-time.After(time.Minute)
	return nil
}

func (s slowSink) Flush(ctx context.Context, _ bool) (map[plugin.Place]int64, error) {
	return nil, s.Write(ctx, nil)
}

func TestASinkReportsEachSlowCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var got []string
		ctx := stall.WithReporter(t.Context(), func(c stall.Cause) { got = append(got, c.Text) })
		s := &Sink{Open: func(ctx context.Context) (plugin.Sink, error) { return slowSink{}, slowSink{}.Write(ctx, nil) }}
		for _, err := range []error{s.open(ctx), s.write(ctx, []item{{record: &plugin.Record{}}}), s.flush(ctx, true)} {
			if err != nil {
				t.Error(err)
			}
		}
		const slow = " has not finished after 15 seconds"
		want := []string{"the task's start" + slow, "", "a write to the target" + slow, "", "a flush to the target" + slow, ""}
		if got = slices.Compact(got); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
