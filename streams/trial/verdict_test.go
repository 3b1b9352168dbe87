//go:build integration

package trial_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
	"github.com/weirstream/weir/internal/tools/reset"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/trial"
)

// buy writes a purchase with a timestamp. Equal keys go to one partition.
func (a *tillApp) buy(key string, p purchase, at time.Time) {
	value := mustValue(serde.JSON[purchase]().Append(nil, "", p))
	must(a.T, a.client.ProduceSync(a.Context(), &kgo.Record{Topic: "purchases", Key: []byte(key), Value: value, Timestamp: at}).FirstErr())
}

func (a *tillApp) create(topic string, partitions int32, configs map[string]*string) {
	mustValue(kafka.EnsureTopic(a.Context(), a.client, kafka.Topic{Name: topic, Partitions: partitions, Replicas: 1, Configs: configs}))
}

func copyTo(in purchases, topic string, opts ...streams.Option) {
	in.To(topic, serde.String(), serde.JSON[purchase](), opts...)
}

func doubled(in purchases) purchases {
	return streams.MapValues(in, func(_ string, p purchase) purchase { return purchase{p.Customer, 2 * p.Cents} })
}

func countPer(in purchases, w streams.Windows, emit streams.EmitStrategy, opts ...streams.Option) {
	groups := streams.GroupBy(in, func(_ string, p purchase) string { return p.Customer }, serde.String())
	groups.WindowedBy(w).EmitStrategy(emit).Count(opts...).ToStream().To("counts", streams.WindowedSerde(serde.String(), w), serde.JSON[int64]())
}

func TestEachAnswerHasItsErrorAndExitCode(t *testing.T) {
	a := newTill(t)
	a.sell(600)
	a.catchUp(plainTill())
	for _, c := range []struct {
		args     string
		topology *streams.Topology
		err      error
		code     int
	}{
		{"-trial", plainTill(), nil, 0},
		{"-trial.json", discountingTill(), trial.ErrDiffers, 1},
		{"-trial.follow 1ms", discountingTill(), trial.ErrCannotTell, 3},
		{"-trial.by-key none", plainTill(), streams.ErrConfig, 4},
		{"-trial=false", till(func(in purchases) { in.ForEach(func(string, purchase) {}) }), trial.ErrEffects, 1},
	} {
		flags := flag.NewFlagSet("", flag.ContinueOnError)
		command := trial.Flags(flags)
		must(t, flags.Parse(strings.Fields(c.args)))
		if err := command.Run(t.Context(), c.topology, a.cfg); !errors.Is(err, c.err) || command.ExitCode(err) != c.code {
			t.Errorf("%s: got %v and the exit code %d", c.args, err, command.ExitCode(err))
		}
	}
}

func TestOpenWindowsAreNoEvidence(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour)
	app := till(func(in purchases) {
		copyTo(in, "copy")
		copyTo(in.Filter(func(_ string, p purchase) bool { return p.Cents < 0 }), "refunds")
		countPer(in, streams.Tumbling(time.Minute), streams.OnWindowClose, streams.OnLate(func(late purchases) { copyTo(late, "late") }))
	})
	a.buy("k", purchase{"c", 1}, old)
	a.catchUp(app)
	a.expect(app, trial.Options{}, "verdict: cannot tell", "counts: neither version has written a row", "!refunds: neither")
	a.buy("k", purchase{"c", 1}, old.Add(2*time.Minute))
	a.catchUp(app)
	a.expect(app, trial.Options{}, "verdict: equal", "late all records 0 0 0 0 0")
}

func TestTimestampsAndPartitionsAreCompared(t *testing.T) {
	a := newTill(t)
	version := func(from, to []streams.Option) *streams.Topology {
		b := streams.NewBuilder()
		in := streams.From(b, "purchases", serde.String(), serde.JSON[purchase](), from...)
		copyTo(in, "copy", to...)
		streams.GroupTableBy(sumSpending(in), func(string, spending) (string, int64) { return "all", 1 }, serde.String(), serde.Int64()).Count().
			ToStream().To("shoppers", serde.String(), serde.JSON[int64]())
		return mustValue(b.Build())
	}
	a.sell(30)
	a.catchUp(version(nil, nil))
	a.expect(version(nil, nil), trial.Options{}, "verdict: equal")
	seconds := streams.TimestampFrom(func(m *streams.Message) (int64, error) { return m.Timestamp / 1000, nil })
	a.expect(version([]streams.Option{seconds}, nil), trial.Options{}, "verdict: differs", "copy all records 0 30 0 0 0", "-> 1970-01-", "all rows have other timestamps")
	first := streams.PartitionBy(func(string, purchase, int32) int32 { return 0 })
	a.expect(version(nil, []streams.Option{first}), trial.Options{}, "verdict: differs", "(partition): 1 -> 0")
}

func TestOutputWithMorePartitionsOrItsOwnClock(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour)
	a.create("stamped", 1, map[string]*string{"message.timestamp.type": new("LogAppendTime")})
	app := till(func(in purchases) {
		copyTo(in, "copy")
		copyTo(in, "stamped")
	})
	for i := range 20 {
		a.buy(fmt.Sprint(i), purchase{"c", 1}, old)
	}
	a.catchUp(app)
	before := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	mustValue(kafka.Check(kadm.NewClient(a.client).UpdatePartitions(t.Context(), 5, "copy")))
	a.expect(app, trial.Options{}, "verdict: cannot tell", "records are in other partitions", "stamped all records 20 0 0 0 0")
	a.sell(50)
	a.catchUp(app)
	a.expect(app, trial.Options{}, "verdict: cannot tell", "records are in other partitions")
	a.takePoint()
	a.expect(app, before, "verdict: cannot tell", "more partitions between the points")
}

func TestEveryVersionIsComparedAsAStream(t *testing.T) {
	a := newTill(t)
	alerts := func(threshold int64) *streams.Topology {
		return till(func(in purchases) {
			sumSpending(in).ToStream(streams.EveryVersion()).Filter(func(_ string, s spending) bool { return s.Orders > threshold }).
				To("alerts", serde.String(), serde.JSON[spending]())
		})
	}
	for i := range 20 {
		a.buy("k", purchase{fmt.Sprint("c", i%5), 1}, time.Now())
	}
	a.catchUp(alerts(3))
	a.expect(alerts(3), trial.Options{}, "verdict: equal")
	a.expect(alerts(1), trial.Options{}, "verdict: differs", "alerts all records 5 0 10 0 0")
}

func TestRowsThatShareAKey(t *testing.T) {
	a := newTill(t)
	version := func(change func(purchases) purchases) *streams.Topology {
		return till(func(in purchases) {
			streams.ToStreamBy(sumSpending(change(in)), func(string, spending) string { return "any" }).To("totals", serde.String(), serde.JSON[spending]())
		})
	}
	same := func(in purchases) purchases { return in }
	for range 2 {
		a.sell(400)
		a.catchUp(version(same))
	}
	a.expect(version(same), trial.Options{}, "verdict: equal")
	a.expect(version(doubled), trial.Options{}, "verdict: differs")
}

func TestRecordsThatWereLateByTheWatermark(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour)
	app := till(func(in purchases) { countPer(in, streams.Tumbling(time.Second).Grace(0), streams.OnWindowUpdate) })
	a.buy("1", purchase{"c", 1}, old)
	a.buy("1", purchase{"c", 1}, old.Add(time.Minute))
	a.catchUp(app)
	a.buy("2", purchase{"c", 1}, old) // it is the first in its partition
	a.catchUp(app)
	a.expect(app, trial.Options{}, "verdict: cannot tell", "can differ without a change) changed c@", "were overtaken")
	start := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	a.buyEachMinute(old.Add(time.Minute), 10)
	a.catchUp(app)
	a.buy("k", purchase{"c", 1}, old.Add(time.Minute)) // its own partition makes it late
	a.catchUp(app)
	a.takePoint()
	a.expect(app, trial.Options{}, "verdict: cannot tell", "1 differ")
	a.expect(app, start, "verdict: equal")
}

func TestWindowsAfterInputHasExpired(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour).Truncate(time.Minute)
	version := func(minimum int64) *streams.Topology {
		return till(func(in purchases) {
			countPer(in.Filter(func(_ string, p purchase) bool { return p.Cents >= minimum }), streams.Tumbling(time.Minute), streams.OnWindowUpdate)
		})
	}
	for i := range 10 {
		if a.buy("k", purchase{"c", int64(i)}, old.Add(time.Duration(i)*30*time.Second)); i == 2 {
			a.catchUp(version(0))
			a.expire("purchases")
		}
	}
	a.catchUp(version(0))
	a.expect(version(0), trial.Options{}, "verdict: equal", "counts last of each key 2 0 0 0 0", "topic purchases lacks records from before")
	a.expect(version(7), trial.Options{}, "verdict: differs", "counts last of each key 1 1 0 0 0")
}

func TestTotalsAfterInputHasExpired(t *testing.T) {
	a := newTill(t)
	a.sell(10)
	a.catchUp(plainTill())
	a.expire("purchases")
	a.expect(plainTill(), trial.Options{}, "verdict: cannot tell", "totals: topic purchases lacks records")

	runApp(t, mustValue(streams.NewApp(plainTill(), a.cfg)))
	ctx, stop := context.WithCancel(t.Context())
	var selling sync.WaitGroup
	defer selling.Wait()
	defer stop()
	selling.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			a.sell(20) //nolint:contextcheck // a sale that has begun must end
		}
	})
	awaitCondition(t, "new results", func() bool {
		return mustValue(kadm.NewClient(a.client).ListCommittedOffsets(t.Context(), "totals"))["totals"][0].Offset > 50
	})
	brief := trial.WithDefaultFollow(trial.Options{}, 3*time.Second)
	a.expect(till(func(in purchases) { writeTotals(sumSpending(doubled(in))) }), brief, "verdict: differs", "from the state of")
	a.expect(plainTill(), brief, "!verdict: differs") // whether it can tell depends on how far production gets
	a.expect(till(func(in purchases) {
		streams.GroupByKey(in).WindowedBy(streams.Tumbling(time.Hour)).Count(streams.Store("totals")).ToStream().
			To("totals", serde.TimeWindowed(serde.String(), time.Hour), serde.JSON[int64]())
	}), brief, "verdict: cannot tell", "a start from production's state has failed")
}

func TestTableAfterItsInputWasCompacted(t *testing.T) {
	a, text, old := newTill(t), serde.String(), time.Now().Add(-time.Hour)
	a.create("prices", 1, map[string]*string{"segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0")})
	version := func(suffix string) *streams.Topology {
		b := streams.NewBuilder()
		prices := streams.TableFrom(b, "prices", text, text)
		streams.MapValues(prices.ToStream(streams.EveryVersion()), func(_, price string) string { return price + suffix }).To("versions", text, text)
		return mustValue(b.Build())
	}
	set := func(n int) {
		for range n {
			old = old.Add(time.Second)
			must(t, a.client.ProduceSync(t.Context(), &kgo.Record{Topic: "prices", Key: []byte("k"), Value: []byte(old.String()), Timestamp: old}).FirstErr())
		}
	}
	configure := func(key, value string) {
		must(t, mustValue(kadm.NewClient(a.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, "prices"))[0].Err)
	}
	set(5)
	a.catchUp(version(""))
	configure("cleanup.policy", "compact")
	awaitCondition(t, "compaction", func() bool {
		return mustValue(kadm.NewClient(a.client).ListOffsetsAfterMilli(t.Context(), 1, "prices"))["prices"][0].Offset >= 3
	})
	configure("min.cleanable.dirty.ratio", "1")
	set(5)
	a.catchUp(version(""))
	a.expect(version(""), trial.Options{}, "verdict: equal", "compaction has removed versions from topic prices")
	a.expect(version("!"), trial.Options{}, "verdict: differs")
}

func TestResultsFromBeforeAReset(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour).Truncate(time.Minute)
	version := func(minimum int64) *streams.Topology {
		return till(func(in purchases) {
			in = in.Filter(func(_ string, p purchase) bool { return p.Cents >= minimum })
			copyTo(in, "copy")
			countPer(in, streams.Tumbling(time.Minute), streams.OnWindowUpdate)
		})
	}
	buy := func(from, to int) {
		for i := from; i < to; i++ {
			a.buy("k", purchase{"c", int64(i % 2)}, old.Add(time.Duration(i)*30*time.Second))
		}
	}
	buy(0, 8)
	a.catchUp(version(0))
	before := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	a.reset(&reset.Options{To: inspect.Position{After: old.Add(2 * time.Minute)}})
	a.catchUp(version(1))
	a.expect(version(1), trial.Options{}, "verdict: cannot tell", "copy: 4 rows are equal", "counts: 2 rows are equal")
	after := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	buy(8, 30)
	a.catchUp(version(1))
	a.expect(version(0), trial.Options{}, "verdict: differs")
	a.takePoint()
	a.expect(version(1), trial.Options{Backup: a.backupDir}, "verdict: cannot tell", "before it was reset")
	a.expect(version(1), after, "verdict: equal")
	a.expect(version(1), before, "verdict: cannot tell", "reset between the points")
}

func TestCompactedStreamKeepsResultsFromBeforeAReset(t *testing.T) {
	a := newTill(t)
	a.create("copy", 1, map[string]*string{"cleanup.policy": new("compact")})
	version := func(minimum int64) *streams.Topology {
		return till(func(in purchases) {
			copyTo(in.Filter(func(_ string, p purchase) bool { return p.Cents >= minimum }), "copy")
		})
	}
	a.buy("test", purchase{"c", 0}, time.Now())
	a.buy("k", purchase{"c", 1}, time.Now())
	a.catchUp(version(0))
	a.reset(&reset.Options{To: inspect.Position{Start: true}})
	a.catchUp(version(1))
	a.expect(version(1), trial.Options{}, "verdict: equal")
	a.expect(version(0), trial.Options{}, "verdict: cannot tell", "before it was reset")
}

func TestRecordsThatHaveReturnedFromADelay(t *testing.T) {
	a := newTill(t)
	a.cfg.ErrorDelay, a.cfg.OnError = time.Millisecond, func(streams.ErrorEvent) streams.Decision { return streams.Delay }
	version := func(isDown bool) *streams.Topology {
		return till(func(in purchases) {
			checked := in.Filter(func(_ string, p purchase) bool { return !isDown || 1/(p.Cents-2) < 2 })
			streams.GroupByKey(checked).Reduce(func(a, b purchase) purchase { return purchase{a.Customer, 10*a.Cents + b.Cents} }).ToStream().
				To("digits", serde.String(), serde.JSON[purchase]())
		})
	}
	for n := range int64(3) {
		a.buy("k", purchase{"c", n + 1}, time.Now())
	}
	a.catchUp(version(true))
	waiting := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	a.catchUp(version(false))
	a.takePoint()
	a.expect(version(false), trial.Options{Explain: []string{"digits:k"}}, "verdict: equal", `"Cents":132`)
	a.expect(version(false), waiting, "verdict: cannot tell", "had failed before the start")
}

func TestSkippedInputIsNoDifference(t *testing.T) {
	a := newTill(t)
	a.cfg.ResetToEnd = true
	a.buy("k", purchase{"c", 1}, time.Now().Add(-time.Minute))
	a.catchUp(copying(0))
	a.sell(3)
	a.catchUp(copying(0))
	a.expect(copying(0), trial.Options{}, "verdict: cannot tell", "3 rows are equal; 1 differ", "skipped")
}

// ticking is a processor with a punctuation by the wall clock.
type ticking struct {
	ctx processor.FixedContext[purchase]
}

func (p *ticking) Init(ctx processor.FixedContext[purchase]) error {
	p.ctx = ctx
	ctx.Schedule(time.Hour, processor.WallClock, func(int64) error { return nil })
	return nil
}

func (p *ticking) Process(r processor.Record[string, purchase]) error { return p.ctx.Forward(r.Value) }
func (*ticking) Close() error                                         { return nil }

func TestDifferencesThatNoStartExplains(t *testing.T) {
	a := newTill(t)
	a.sell(10)
	a.catchUp(plainTill())
	start := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	a.sell(10)
	a.catchUp(plainTill())
	a.takePoint()
	changed := func(before func(purchases) purchases) *streams.Topology {
		return till(func(in purchases) { writeTotals(sumSpending(before(doubled(in)))) })
	}
	a.expect(changed(func(in purchases) purchases {
		return streams.MapValuesAsync(in, func(_ context.Context, _ string, p purchase) (purchase, error) { return p, nil })
	}), trial.Options{AllowEffects: true}, "verdict: cannot tell", "may give other answers", "can differ without a change) changed c1")
	a.expect(changed(func(in purchases) purchases {
		return streams.ProcessValues(in, func() streams.FixedProcessor[string, purchase, purchase] { return &ticking{} })
	}), trial.Options{}, "verdict: cannot tell", "follows the wall clock")

	b := streams.NewBuilder()
	writeTotals(sumSpending(doubled(streams.From(b, "purchases", serde.String(), serde.JSON[purchase](), streams.WallClockTime()))))
	a.expect(mustValue(b.Build()), start, "verdict: cannot tell", "follows the wall clock")

	a.cfg.ApplicationID = "other"
	a.catchUp(changed(doubled))
	a.cfg.ApplicationID = "till"
	a.expect(plainTill(), trial.Options{}, "verdict: equal")
	a.takePoint()
	a.expect(plainTill(), trial.Options{Backup: a.backupDir}, "verdict: cannot tell", "another app writes this topic too")
}

func TestProductionThatRunsAtLeastOnce(t *testing.T) {
	a := newTill(t)
	a.cfg.DisableTransactions = true
	a.sell(600)
	a.catchUp(plainTill())
	a.expect(plainTill(), trial.Options{}, "verdict: equal")
	a.expect(discountingTill(), trial.Options{}, "verdict: differs")
	app := mustValue(streams.NewApp(plainTill(), a.cfg))
	runApp(t, app)
	awaitCondition(t, "the start", func() bool { return app.State() == streams.Running })
	a.expect(discountingTill(), trial.WithDefaultFollow(trial.Options{}, time.Millisecond), "verdict: cannot tell", "at least once")
}
