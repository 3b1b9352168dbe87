package streams_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/streamstest"
)

// finalCounts counts the records of each key in windows of 10 ms.
func finalCounts(in *strs, opts ...streams.Option) {
	streams.GroupByKey(in).WindowedBy(streams.Tumbling(ms(10)).Grace(0)).EmitStrategy(streams.OnWindowClose).Count(opts...).
		ToStream().To("out", windowText{}, digits{})
}

func wantOutput(t *testing.T, got string, want ...string) {
	t.Helper()
	if got = strings.ReplaceAll(strings.TrimSpace(got), "\n", ", "); got != strings.Join(want, ", ") {
		t.Errorf("got  %s\nwant %s", got, strings.Join(want, ", "))
	}
}

func lateTo(topic string) streams.Option {
	return streams.OnLate(func(late *strs) { to(late, topic, str) })
}

func TestOnLate(t *testing.T) {
	t.Parallel()
	for name, build := range map[string]func(b *builder, late streams.Option){
		"tumbling": func(b *builder, late streams.Option) {
			single(b).WindowedBy(streams.Tumbling(ms(10)).Grace(0)).Count(late)
		},
		"hopping": func(b *builder, late streams.Option) {
			single(b).WindowedBy(streams.Hopping(ms(10), ms(5)).Grace(0)).Count(late)
		},
		"sliding": func(b *builder, late streams.Option) {
			single(b).WindowedBy(streams.Sliding(ms(10)).Grace(0)).Count(late)
		},
		"sessions": func(b *builder, late streams.Option) {
			single(b).WindowedBySession(streams.Sessions(ms(10))).Count(late)
		},
		"cogroup": func(b *builder, late streams.Option) {
			double(b).WindowedBy(streams.Tumbling(ms(10)).Grace(0)).Aggregate(zero, digits{}, late)
		},
		"hopping cogroup": func(b *builder, late streams.Option) {
			double(b).WindowedBy(streams.Hopping(ms(10), ms(5)).Grace(0)).Aggregate(zero, digits{}, late)
		},
		"join": func(b *builder, late streams.Option) {
			streams.Join(from(b, "in"), from(b, "other"), joinPlus, streams.Within(ms(10)), late)
		},
		"self join": func(b *builder, late streams.Option) {
			in := from(b, "in")
			streams.Join(in, in, joinPlus, streams.Within(ms(10)), late)
		},
	} {
		t.Run(name, func(t *testing.T) {
			const input = "in a=v@106 a=v@101 b=v@3" // the second is late for one of its hopping windows
			d := start(t, func(b *builder) { build(b, lateTo("late")) })
			wantOutput(t, pipe(t, d, input, new([]string)), "late b=v@3")

			d = start(t, func(b *builder) { build(b, streams.DeadLetterLate()) })
			if got := pipe(t, d, input, new([]string)); !strings.HasPrefix(got, "dlq.test b=v@") || strings.Count(got, "\n") != 1 {
				t.Errorf("got %q, want one dead letter", got)
			}
		})
	}
}

func TestOnLateChangesNoGeneratedName(t *testing.T) {
	t.Parallel()
	internalTopics := func(opts ...streams.Option) (names []string) {
		b := streams.NewBuilder()
		finalCounts(from(b, "in"), opts...)
		finalCounts(from(b, "other").Repartition())
		for _, sub := range mustValue(b.Build()).Graph().Subtopologies {
			for _, s := range sub.Stores {
				names = append(names, s.Name)
			}
		}
		return names
	}
	wantOutput(t, strings.Join(internalTopics(lateTo("late")), "\n"), internalTopics()...)
}

func TestOnLateMustFitAnInput(t *testing.T) {
	t.Parallel()
	for _, option := range []streams.Option{streams.OnLate(func(*streams.Stream[string, int]) {}), streams.OnLate[string, string](nil)} {
		b := streams.NewBuilder()
		finalCounts(from(b, "in"), option)
		if _, err := b.Build(); !errors.Is(err, streams.ErrOption) {
			t.Errorf("got %v, want ErrOption", err)
		}
	}
}

func TestIdleTimeClosesTheLastWindowInTheDriver(t *testing.T) {
	t.Parallel()
	d := start(t, func(b *builder) { finalCounts(from(b, "in").Repartition()) }, streamstest.StartAt(time.UnixMilli(8)), streamstest.IdleTime(ms(50)))
	wantOutput(t, pipe(t, d, "in a=v@1 a=v@7", new([]string)))
	must(t, d.AdvanceWallClock(ms(49)))
	wantOutput(t, drained(d))
	must(t, d.AdvanceWallClock(ms(1)))
	wantOutput(t, drained(d), "out a[0,10)=2@7")
	wantOutput(t, pipe(t, d, "in a=v@30 a=v@55 a=v@60", new([]string)), "out a[50,60)=1@55")
}

func TestInputContinuesAfterFinish(t *testing.T) {
	t.Parallel()
	d := start(t, func(b *builder) { finalCounts(from(b, "in").Repartition()) })
	pipe(t, d, "in a=v@1", new([]string))
	must(t, d.Finish())
	wantOutput(t, drained(d), "out a[0,10)=1@1")
	wantOutput(t, pipe(t, d, "in a=v@2 a=v@21 a=v@22 a=v@30", new([]string)), "out a[20,30)=2@22")
}

func TestFastClock(t *testing.T) {
	t.Parallel()
	limited := []streamstest.Option{streamstest.StartAt(time.UnixMilli(100)), streamstest.LimitToWallClock()}
	for name, tc := range map[string]struct {
		opts  []streamstest.Option
		input string
		want  []string
	}{
		"one record is ahead":    {limited, "in a=v@81 b=v@5000 a=v@82 a=v@95", []string{"out a[80,90)=2@82"}},
		"the first one is ahead": {limited, "in b=v@5000 a=v@81 a=v@82 a=v@95", []string{"out a[80,90)=2@82"}},
		"all records are ahead":  {limited, "in a=v@5001 a=v@5002 a=v@5015", []string{"out a[5000,5010)=2@5002"}},
		"without the option":     {limited[:1], "in a=v@81 b=v@5000 a=v@82 a=v@95", []string{"out a[80,90)=1@81"}},
	} {
		t.Run(name, func(t *testing.T) {
			d := start(t, func(b *builder) { finalCounts(from(b, "in").Repartition()) }, tc.opts...)
			wantOutput(t, pipe(t, d, tc.input, new([]string)), tc.want...)
		})
	}
}

func TestFailedRecordDoesNotAdvanceTime(t *testing.T) {
	t.Parallel()
	d := start(t, func(b *builder) {
		in := from(b, "in")
		finalCounts(in.Filter(yes))
		in.Peek(func(k, _ string) {
			if k == "bad" {
				panic(errUser)
			}
		})
	}, streamstest.SkipErrors(func(*processor.Error) {}))
	wantOutput(t, pipe(t, d, "in a=v@1 bad=v@5000 a=v@2 a=v@11", new([]string)), "out a[0,10)=2@2")
}

func TestTombstoneGetsThePartitionTime(t *testing.T) {
	t.Parallel()
	d := start(t, func(b *builder) {
		at := streams.TimestampFromValue(func(v string) time.Time { return time.UnixMilli(int64(len(v))) })
		out(streams.TableFrom(b, "in", str, str, at, store("rows"), streams.Versioned(time.Hour)), "out", str)
	})
	wantOutput(t, pipe(t, d, "in a=xx@900 a=~@901 a=yy@902", new([]string)), "out a=xx@2", "out a=~@2", "out a=yy@2")
}

func TestClosedWindowsAreJoinedOnce(t *testing.T) {
	t.Parallel()
	d := start(t, func(b *builder) {
		count := func(topic string) *streams.Table[streams.Windowed[string], int64] {
			return streams.GroupByKey(from(b, topic)).WindowedBy(streams.Tumbling(ms(10)).Grace(0)).EmitStrategy(streams.OnWindowClose).Count()
		}
		streams.JoinTables(count("l"), count("r"), func(_ streams.Windowed[string], l, r int64) int64 { return 10*l + r }).
			ToStream().To("out", windowText{}, digits{})
	})
	wantOutput(t, pipe(t, d, "l a=v@1\nr a=v@2\nl a=v@11 a=v@21\nr a=v@3 a=v@12", new([]string)), "out a[0,10)=12@3")
}

func TestForeignKeyResultBeforeAWindowHasTheLaterTimestamp(t *testing.T) {
	t.Parallel()
	for _, windowed := range []bool{false, true} {
		d := start(t, func(b *builder) {
			table := func(topic string) *textTable { return streams.TableFrom(b, topic, str, str) }
			joined := streams.JoinForeign(table("l"), table("r"), func(_, v string) (string, bool) { return v, true }, joinPlus).ToStream()
			if to(joined, "joined", str); windowed {
				finalCounts(joined)
			}
		})
		wantOutput(t, pipe(t, d, "l a=x@100\nr x=R@50", new([]string)), map[bool]string{false: "joined a=x+R@50", true: "joined a=x+R@100"}[windowed])
	}
}

func TestEachRecordCountsOrIsLate(t *testing.T) {
	t.Parallel()
	for name, w := range map[string]streams.Windows{
		"tumbling": streams.Tumbling(ms(10)), "hopping": streams.Hopping(ms(10), ms(3)), "sliding": streams.Sliding(ms(10)),
	} {
		for _, emit := range []streams.EmitStrategy{streams.OnWindowUpdate, streams.OnWindowClose} {
			counted, late := map[string]bool{}, map[string]bool{}
			d := start(t, func(b *builder) {
				add := func(_, v string, n int64) int64 { counted[v] = true; return n + 1 }
				streams.AggregateWindow(single(b).WindowedBy(w.Grace(ms(2))).EmitStrategy(emit), zero, add, digits{},
					streams.OnLate(func(s *strs) { s.ForEach(func(_, v string) { late[v] = true }) }))
			})
			random, input := rand.New(rand.NewPCG(1, 2)), "in"
			for i := range 500 {
				input += fmt.Sprintf(" %c=%d@%d", 'a'+random.IntN(4), i, 100+2*i-random.IntN(20))
			}
			pipe(t, d, input, new([]string))
			for i := range 500 {
				if v := strconv.Itoa(i); counted[v] == late[v] {
					t.Fatalf("%s, strategy %v: record %s has counted: %t, is late: %t", name, emit, v, counted[v], late[v])
				}
			}
		}
	}
}
