package streams_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

func untilClosed(t windowedCounts) windowedCounts {
	return t.Suppress(streams.UntilWindowCloses(streams.Unbounded()))
}

// TestDefaultGrace sends one record in the last millisecond of a window's grace period, and one after it. Only the first may count.
func TestDefaultGrace(t *testing.T) {
	second := streams.Tumbling(time.Second)
	count := func(b *builder, w streams.Windows, opts ...streams.Option) windowedCounts {
		return single(b).WindowedBy(w).Count(opts...)
	}
	rowsByTime := func(b *builder) windowedCounts {
		rows := streams.SelectKey(from(b, "in"), value).ToTable()
		byTime := func(_, v string) (string, string, time.Time) {
			var at int64
			_, _ = fmt.Sscan(v, &at)
			return "a", v, time.UnixMilli(at)
		}
		return streams.GroupTableByWindow(rows, second, byTime, str, str).Count(streams.DropLate())
	}
	rows := func(t windowedCounts) windowedCounts {
		return streams.GroupWithinWindows(t, func(w streams.Windowed[string], n int64) (string, int64) { return w.Key, n }, str, serde.Int64()).
			Reduce(sum, func(a, b int64) int64 { return a - b })
	}
	left := func(_ streams.Windowed[string], l, _ int64) int64 { return l }
	for name, tc := range map[string]struct {
		grace int64
		build func(b *builder) windowedCounts
	}{
		"updates":         {60_000, func(b *builder) windowedCounts { return count(b, second) }},
		"zero":            {0, func(b *builder) windowedCounts { return count(b, second.Grace(0)) }},
		"short retention": {60_000, func(b *builder) windowedCounts { return count(b, second, streams.Retention(time.Second)) }},
		"combined":        {60_000, func(b *builder) windowedCounts { return count(b, second, streams.Combine()) }},
		"cogroup": {60_000, func(b *builder) windowedCounts {
			return streams.Cogroup(single(b), countOne).WindowedBy(second).Aggregate(zero, digits{})
		}},
		"distinct": {60_000, func(b *builder) windowedCounts {
			return streams.CountDistinctWindow(single(b).WindowedBy(second), value)
		}},
		"regrouped": {60_000, func(b *builder) windowedCounts { return rows(count(b, second)) }},
		"table":     {60_000, rowsByTime},
		"time limit": {60_000, func(b *builder) windowedCounts {
			return count(b, second).Suppress(streams.UntilTimeLimit(time.Millisecond, streams.Unbounded()))
		}},
		"beside a final one": {60_000, func(b *builder) windowedCounts {
			w := single(b).WindowedBy(second)
			untilClosed(w.Count())
			return w.Count()
		}},
		"on close": {2000, func(b *builder) windowedCounts {
			return single(b).WindowedBy(second).EmitStrategy(streams.OnWindowClose).Count()
		}},
		"suppressed":            {2000, func(b *builder) windowedCounts { return untilClosed(count(b, second)) }},
		"suppressed, given":     {5000, func(b *builder) windowedCounts { return untilClosed(count(b, second.Grace(5*time.Second))) }},
		"suppressed, combined":  {2000, func(b *builder) windowedCounts { return untilClosed(count(b, second, streams.Combine())) }},
		"suppressed, regrouped": {2000, func(b *builder) windowedCounts { return untilClosed(rows(count(b, second))) }},
		"suppressed, table":     {2000, func(b *builder) windowedCounts { return untilClosed(rowsByTime(b)) }},
		"suppressed, joined": {2000, func(b *builder) windowedCounts {
			return untilClosed(streams.JoinTables(count(b, second), count(b, second.Grace(time.Second)), left))
		}},
		"suppressed, joined and regrouped": {5000, func(b *builder) windowedCounts {
			return untilClosed(rows(streams.JoinTables(count(b, second.Grace(5*time.Second)), count(b, second), left)))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var counts []int64
			d := start(t, func(b *builder) {
				tc.build(b).ToStream().ForEach(func(w streams.Windowed[string], n int64) {
					if w.Start == 0 {
						counts = append(counts, n)
					}
				})
			})
			in := streamstest.Input(d, "in", str, str)
			for _, at := range []int64{1, 999 + tc.grace, 2, 1000 + tc.grace, 3, 200_000} {
				must(t, in.Pipe("a", fmt.Sprint(at), at))
			}
			want := int64(2)
			if tc.grace == 0 { // the second record is in the window too
				want = 3
			}
			once := strings.HasPrefix(name, "suppressed") || name == "on close"
			if len(counts) == 0 || counts[len(counts)-1] != want || once && len(counts) != 1 {
				t.Errorf("the first window has the results %v, want %d last", counts, want)
			}
		})
	}
}

func TestDefaultGraceOfSlidingWindows(t *testing.T) {
	l := newRestartableTask(t, func(b *builder) {
		showWindows(untilClosed(single(b).WindowedBy(streams.Sliding(ms(10))).Count()), digits{})
	})
	for r := range strings.FieldsSeq("a@100 b@2100 a@99 b@2101 a@98 b@9000") {
		l.pipe(t, r)
		l.commit(t)
	}
	if got := slices.DeleteFunc(l.out, func(r string) bool { return !strings.HasPrefix(r, "a[90,") }); !slices.Equal(got, []string{"a[90,100)=2@100"}) {
		t.Errorf("the window has the results %v, want one with 2 records", got)
	}
}

// TestClosedWindowsStayClosedWithTheDefaultGrace continues the state of windows without a grace period, which is also what the releases
// without a default have stored. A window that had closed must get no other result, and the others get the default.
func TestClosedWindowsStayClosedWithTheDefaultGrace(t *testing.T) {
	type windowed = *streams.TimeWindowed[string, string]
	for name, aggregate := range map[string]func(w windowed) windowedCounts{
		"updates":    func(w windowed) windowedCounts { return w.Count() },
		"retained":   func(w windowed) windowedCounts { return w.Count(streams.Retention(time.Hour)) },
		"distinct":   func(w windowed) windowedCounts { return streams.CountDistinctWindow(w, value) },
		"on close":   func(w windowed) windowedCounts { return w.EmitStrategy(streams.OnWindowClose).Count() },
		"suppressed": func(w windowed) windowedCounts { return untilClosed(w.Count()) },
	} {
		for _, wipe := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s wipe=%v", name, wipe), func(t *testing.T) {
				version := func(w streams.Windows) func(*builder) {
					return func(b *builder) { showWindows(aggregate(single(b).WindowedBy(w)), digits{}) }
				}
				minutes := streams.Tumbling(5 * time.Minute) // long enough for the segments to depend on the retention
				l := newRestartableTask(t, version(minutes.Grace(0)))
				l.pipe(t, "a=1@1 a=2@2 a=3@300000")
				l.commit(t)
				before, next := len(l.out), newRestartableTask(t, version(minutes)).topo
				for i, s := range l.topo.Graph().Subtopologies[0].Stores {
					if now := next.Graph().Subtopologies[0].Stores[i]; taskdb.RowOrder(&now) != taskdb.RowOrder(&s) {
						t.Errorf("a migration of %s could not continue", s.Name)
					}
				}
				l.topo = next
				for _, records := range []string{"a=4@3 b=5@4", "a=6@5 a=7@600001", "a=8@300001 a=9@999999"} {
					l.crash(t, wipe)
					l.pipe(t, records)
					l.commit(t)
				}
				if i := slices.IndexFunc(l.out[before:], func(r string) bool { return strings.Contains(r, "[0,") }); i >= 0 {
					t.Errorf("the closed window has another result: %s", l.out[before+i])
				}
				rows := l.last()
				if diff := cmp.Diff([]string{"2", "2"}, []string{rows["a[0,300000)"], rows["a[300000,600000)"]}); diff != "" {
					t.Errorf("counts (-want +got):\n%s", diff)
				}
			})
		}
	}
}
