//go:build integration

package reset_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
	"github.com/weirstream/weir/internal/tools/reset"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

type (
	builder = streams.Builder
	amounts = streams.Stream[string, int64]
	sums    = streams.Table[streams.Windowed[string], int64]
)

var text, number = serde.String(), serde.JSON[int64]()

func add(a, b int64) int64 { return a + b }

// sales multiplies the amounts by the number of a version. From the second on, salt is not a sale.
func sales(b *builder, version int64) *amounts {
	return scale(streams.From(b, "sales", text, number), version)
}

func scale(all *amounts, version int64) *amounts {
	s := all.Filter(func(product string, _ int64) bool { return version == 1 || product != "salt" })
	return streams.MapValues(s, func(_ string, n int64) int64 { return n * version }, streams.Named("scale"))
}

func sumIn(s *amounts, w streams.Windows) *sums {
	return streams.GroupByKey(s, streams.ValueSerde(number)).WindowedBy(w).Reduce(add)
}

// write writes rows under their keys, followed by the hour at which the window starts.
func (r *rig) write(t *sums) {
	streams.ToStreamBy(t, func(w streams.Windowed[string], _ int64) string { return fmt.Sprint(w.Key, r.hour(w.Start)) }).To("out", text, number)
}

func days() streams.Windows { return streams.Days(time.UTC) }

func (r *rig) daily(version int64) func(*builder) {
	return func(b *builder) { r.write(sumIn(sales(b, version), days())) }
}

func total(version int64) func(*builder) {
	return func(b *builder) {
		streams.GroupByKey(sales(b, version), streams.ValueSerde(number)).Reduce(add).ToStream().To("out", text, number)
	}
}

// ways returns programs that all compute the sums of each day.
func (r *rig) ways(version int64) map[string]func(*builder) {
	hours := func(b *builder) *sums { return sumIn(sales(b, version), streams.Tumbling(time.Hour)) }
	same := func(w streams.Windowed[string], n int64) (string, int64) { return w.Key, n }
	return map[string]func(*builder){
		"plain": r.daily(version),
		"combined": func(b *builder) {
			moved := streams.GroupBy(sales(b, version), func(product string, _ int64) string { return product }, text, streams.ValueSerde(number))
			r.write(moved.WindowedBy(days()).Reduce(add, streams.Combine()))
		},
		"deduplicated": func(b *builder) {
			r.write(sumIn(streams.Deduplicate(sales(b, version), func(string, int64) int { return 0 }, time.Minute, streams.PerKey()), days()))
		},
		"regrouped": func(b *builder) {
			groups := streams.GroupWithinWindows(sumIn(sales(b, version), days()), same, text, number)
			r.write(groups.Reduce(add, func(a, b int64) int64 { return a - b }))
		},
		"rolled up": func(b *builder) {
			groups := streams.GroupTableByWindow(hours(b), days(), func(w streams.Windowed[string], n int64) (string, int64, time.Time) {
				return w.Key, n, time.UnixMilli(w.Start)
			}, text, number)
			r.write(groups.Reduce(add, func(a, b int64) int64 { return a - b }))
		},
		"ahead of the timestamps": func(b *builder) {
			later := streams.TimestampFrom(func(m *processor.Message) (int64, error) { return m.Timestamp + 1, nil })
			r.write(sumIn(scale(streams.From(b, "sales", text, number, later), version), days()))
		},
		"joined": func(b *builder) {
			s := sales(b, version)
			r.write(streams.JoinTables(sumIn(s, days()), sumIn(s, days()), func(_ streams.Windowed[string], a, _ int64) int64 { return a }))
		},
	}
}

func TestWindowsBeforeTheTimeOrWithoutTheirInputStay(t *testing.T) {
	t.Parallel()
	for name := range new(rig).ways(1) {
		for cause, prepare := range map[string]func(*rig) reset.Options{
			"time":    func(r *rig) reset.Options { return r.from(30) },
			"expired": func(r *rig) reset.Options { r.expire(18); return fromStart() },
		} {
			t.Run(name+" "+cause, func(t *testing.T) {
				r := newRig(t)
				r.sell(0, 60)
				r.run(r.ways(1)[name])
				r.put("out", "by hand", 7, 40)
				r.reset(prepare(r), 24)
				r.run(r.ways(2)[name])
				r.want("by hand:7 salt0:24 tea0:24 tea24:48 tea48:24")
			})
		}
	}
}

func TestUnchangedVersionDeletesNothing(t *testing.T) {
	r := newRig(t)
	r.sell(0, 60)
	r.run(r.daily(1))
	r.reset(fromStart(), -1)
	r.run(r.daily(1))
	if rows, tombstones := r.rows(); len(rows) != 6 || tombstones > 0 {
		t.Errorf("%d tombstones, and the rows %v", tombstones, rows)
	}
}

func TestRowsThatTheChangelogHasLostAreDeletedWithOrWithoutTransactions(t *testing.T) {
	t.Parallel()
	for _, without := range []bool{false, true} {
		t.Run(fmt.Sprint(without), func(t *testing.T) {
			r := newRig(t)
			run := func(version int64) {
				must(0, r.newApp(r.daily(version), func(c *streams.Config) { bounded(c); c.DisableTransactions = without }).Run(t.Context()))
			}
			r.sell(0, 30)
			run(1)
			for topic := range must(r.admin.ListTopics(t.Context())) {
				if strings.HasSuffix(topic, "-changelog") {
					must(kafka.Check(r.admin.DeleteRecords(t.Context(), must(r.admin.ListEndOffsets(t.Context(), topic)).Offsets())))
				}
			}
			r.reset(fromStart(), -1)
			run(2)
			r.want("tea0:48 tea24:12")
		})
	}
}

func TestLiveAppDeletesOldRowsOnceItHasCaughtUp(t *testing.T) {
	t.Parallel()
	for _, plain := range []bool{false, true} {
		t.Run(fmt.Sprint("without transactions: ", plain), func(t *testing.T) {
			r := newRig(t)
			r.sell(0, 30)
			must(0, r.newApp(total(1), func(c *streams.Config) { bounded(c); c.DisableTransactions = plain }).Run(t.Context()))
			r.reset(r.from(20), -1)
			ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
			ended := make(chan error, 1)
			app := r.newApp(total(2), func(c *streams.Config) { c.DisableTransactions, c.CommitInterval = plain, 100*time.Millisecond })
			go func() { ended <- app.Run(ctx) }()
			for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
				if rows, _ := r.rows(); len(rows) == 1 {
					stop()
				}
			}
			stop()
			must(0, <-ended)
			r.want("tea:60")
		})
	}
}

func TestTotalThatLacksInputIsRefusedUntilItStartsOver(t *testing.T) {
	r := newRig(t)
	r.sell(0, 30)
	r.run(total(1))
	r.wantRefusal(reset.Options{To: inspect.Position{End: true}})
	r.expire(20)
	r.wantRefusal(r.from(25))
	anyway := reset.Options{To: inspect.Position{Start: true}, StartOver: true}
	if inexact := r.plan(anyway).Inexact; len(inexact) != 1 || !strings.Contains(inexact[0].Reason, "topic sales lacks records") {
		t.Errorf("the plan announces %v", inexact)
	}
	r.reset(anyway, -1)
	r.run(total(1))
	r.want("salt:10 tea:10")
}

func TestOpenWindowThatLacksInputIsRefused(t *testing.T) {
	r := newRig(t)
	r.sell(0, 40)
	r.run(r.daily(1))
	r.expire(30)
	r.wantRefusal(fromStart())
	r.reset(reset.Options{To: inspect.Position{Start: true}, StartOver: true}, 24)
	r.run(r.daily(1))
	r.want("salt0:24 salt24:10 tea0:24 tea24:10")
}

// The command knows only the hours of the old version.
func TestVersionWithLargerWindowsGoesFurtherBack(t *testing.T) {
	r := newRig(t)
	r.sell(0, 26)
	r.run(func(b *builder) { r.write(sumIn(sales(b, 2), streams.Tumbling(6*time.Hour))) })
	r.reset(r.from(20), 18)
	r.run(r.daily(2))
	r.want("tea0:48 tea24:4")
}

func TestVersionThatNeedsExpiredInputDoesNotStart(t *testing.T) {
	r := newRig(t)
	r.sell(0, 60)
	r.run(r.daily(1))
	r.expire(18)
	r.reset(fromStart(), 24)
	if err := r.try(total(1)); !errors.Is(err, recompute.ErrRefused) || !strings.Contains(err.Error(), "--start-over") {
		t.Errorf("got %v", err)
	}
}

func TestInputThatExpiresAfterTheResetCounts(t *testing.T) {
	r := newRig(t)
	r.sell(0, 60)
	r.run(r.daily(1))
	r.reset(fromStart(), -1)
	r.expire(18)
	r.run(r.daily(2))
	r.want("salt0:24 tea0:24 tea24:48 tea48:24")
}

func TestInterruptedResetIsRepeatedWithItsFacts(t *testing.T) {
	r := newRig(t)
	r.sell(0, 60)
	r.run(r.daily(1))
	r.expire(18)
	r.reset(fromStart(), 24)
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "sales", LeaderEpoch: -1, Metadata: saved.Resetting})
	must(0, r.admin.CommitAllOffsets(t.Context(), "app", offsets))
	r.reset(r.from(50), 48)
	r.run(r.daily(2))
	r.want("salt0:24 salt24:24 tea0:24 tea24:24 tea48:24")
}

func TestTablesAreReadWhole(t *testing.T) {
	t.Parallel()
	for name, join := range map[string]func(*builder, *amounts) *amounts{
		"table": func(b *builder, s *amounts) *amounts {
			return streams.JoinTable(s, streams.TableFrom(b, "prices", text, number), func(_ string, n, price int64) int64 { return n * price })
		},
		"global": func(b *builder, s *amounts) *amounts {
			byKey := func(product string, _ int64) (string, bool) { return product, true }
			return streams.JoinGlobal(s, streams.GlobalTableFrom(b, "prices", text, number), byKey, func(_ string, n, price int64) int64 { return n * price })
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			revenue := func(version int64) func(*builder) {
				return func(b *builder) { r.write(sumIn(join(b, sales(b, version)), days())) }
			}
			r.put("prices", "tea", 5, -10)
			r.sell(0, 30)
			r.run(revenue(1))
			r.put("prices", "tea", 9, 30)
			r.sell(30, 60)
			r.run(revenue(1))
			if name == "table" {
				r.reset(r.from(25), 24)
				r.run(revenue(2))
				r.want("tea0:120 tea24:384 tea48:216")
				return
			}
			r.reset(r.from(25), 48) // the table no longer has the price of the morning
			r.run(revenue(2))
			r.want("tea0:120 tea24:192 tea48:216")
		})
	}
}

func TestRecordsBeforeTheTimeAreNotWrittenAgainButLateOnesAre(t *testing.T) {
	r := newRig(t)
	alerts := func(version int64) func(*builder) {
		return func(b *builder) {
			counts := streams.GroupByKey(sales(b, 2)).Count().ToStream().Filter(func(_ string, n int64) bool { return n%2 == 0 })
			streams.Map(counts, func(_ string, n int64) (string, int64) { return fmt.Sprint(n), version }).To("out", text, number)
		}
	}
	r.sell(0, 7)
	r.run(alerts(1))
	r.reset(r.from(3), 3)
	r.put("sales", "tea", 1, 0)
	r.run(alerts(2))
	r.want("2:1 4:2 6:2 8:2")
}

func TestSessionsWithoutTheirInputStayUnlessTheyAreOpen(t *testing.T) {
	r := newRig(t)
	sessions := func(version int64) func(*builder) {
		return func(b *builder) {
			r.write(streams.GroupByKey(sales(b, version), streams.ValueSerde(number)).WindowedBySession(streams.Sessions(90 * time.Minute)).Reduce(add))
		}
	}
	r.sell(0, 10)
	r.run(sessions(1))
	r.expire(5)
	r.wantRefusal(fromStart())
	r.sell(20, 23)
	r.sell(30, 31)
	r.run(sessions(1))
	r.reset(fromStart(), 6)
	r.run(sessions(2))
	r.want("salt0:10 tea0:10 tea20:6 tea30:2")
}

func TestAppWithoutASavedFlowIsResetOnlyWithAllItsInput(t *testing.T) {
	r := newRig(t)
	r.sell(0, 60)
	r.run(r.daily(1))
	must(0, r.app.Put(t.Context(), 1, map[string]any{recompute.FlowKey: nil}))
	r.reset(r.from(30), 0)
	r.run(r.daily(2))
	r.want("salt0:24 salt24:24 salt48:12 tea0:24 tea24:48 tea48:24")
	must(0, r.app.Put(t.Context(), 1, map[string]any{recompute.FlowKey: nil}))
	r.expire(18)
	r.wantRefusal(fromStart())
}

func TestWindowsFromBeforeATopicWasCreatedAgainStay(t *testing.T) {
	r := newRig(t)
	r.sell(0, 10)
	r.run(r.daily(2))
	r.reset(fromStart(), -1)
	must(kafka.Check(r.admin.DeleteTopics(t.Context(), "sales")))
	must(kafka.Check(r.admin.CreateTopics(t.Context(), partitions, 1, nil, "sales")))
	r.app.Client.PurgeTopicsFromClient("sales")
	r.sell(48, 50)
	r.run(r.daily(2))
	r.want("tea0:20 tea48:4")
}
