//go:build integration

package streams_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams"
)

// timedLines is an app that counts all lines by minute, after a repartition, and emits final results.
type timedLines struct {
	*wordCount
	began time.Time
	peek  func(key string)
}

func newTimedLines(t *testing.T, g streams.Guarantee) *timedLines {
	t.Helper()
	return &timedLines{wordCountOn(t, embedded(t), g), time.Now().Add(-96 * time.Hour).Truncate(time.Hour), func(string) {}}
}

// send produces a line for each minute to a partition.
func (l *timedLines) send(partition int32, minutes ...int) {
	l.t.Helper()
	cl := mustValue(kgo.NewClient(kgo.SeedBrokers(l.brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1)))
	defer cl.Close()
	var records []*kgo.Record
	for _, minute := range minutes {
		records = append(records, &kgo.Record{
			Topic: l.prefix + "-lines", Partition: partition, Key: fmt.Append(nil, partition), Value: []byte("v"),
			Timestamp: l.began.Add(time.Duration(minute) * time.Minute),
		})
	}
	must(l.t, cl.ProduceSync(l.t.Context(), records...).FirstErr())
}

func (l *timedLines) app(change func(*streams.Config)) *streams.App {
	b := streams.NewBuilder()
	lines := from(b, l.prefix+"-lines").Peek(func(key, _ string) { l.peek(key) })
	counts := streams.GroupBy(lines, func(_, _ string) string { return "all" }, str).
		WindowedBy(streams.Tumbling(time.Minute).Grace(0)).EmitStrategy(streams.OnWindowClose).Count(store("minutes"))
	l.writeMinutes(counts)
	return l.appOf(b, func(c *streams.Config) {
		c.Guarantee, c.DisableTransactions = l.guarantee, l.guarantee == streams.AtLeastOnce
		change(c)
	})
}

func (l *timedLines) writeMinutes(counts *streams.Table[streams.Windowed[string], int64]) {
	streams.ToStreamBy(counts, func(w streams.Windowed[string], _ int64) string {
		return fmt.Sprint((w.Start - l.began.UnixMilli()) / 60_000)
	}).
		To(l.prefix+"-counts", str, digits{})
}

// results returns "minute=count" for each result, sorted.
func (l *timedLines) results() string {
	var results []string
	l.read("counts", func(r *kgo.Record) { results = append(results, fmt.Sprintf("%s=%s", r.Key, r.Value)) })
	slices.Sort(results)
	return strings.Join(results, " ")
}

func (l *timedLines) want(results string) {
	l.t.Helper()
	if got := l.results(); got != results {
		l.t.Errorf("got %q, want %q", got, results)
	}
}

func stopAtEnd(c *streams.Config) { c.StopAtEnd = true }

func withTimedLines(t *testing.T, test func(t *testing.T, l *timedLines)) {
	t.Helper()
	for _, g := range []streams.Guarantee{streams.AtLeastOnce, streams.ExactlyOnceV2} {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			test(t, newTimedLines(t, g))
		})
	}
}

// With at-least-once, the commit interval is longer than the test, so the watermark must not wait for it.
func TestPausedTaskHoldsTheWatermarkOnBroker(t *testing.T) {
	t.Parallel()
	withTimedLines(t, func(t *testing.T, l *timedLines) {
		var failing atomic.Bool
		failing.Store(true)
		l.peek = func(key string) {
			if key == "1" && failing.Load() {
				panic(errUser)
			}
		}
		l.send(0, 0, 1, 2, 3)
		l.send(1, 0, 1)
		app := l.app(func(c *streams.Config) {
			c.OnError = func(streams.ErrorEvent) streams.Decision { return streams.Retry }
			if c.Retries, c.RetryBackoff = 1000, time.Millisecond; l.guarantee == streams.AtLeastOnce {
				c.CommitInterval = time.Hour
			}
		})
		runApp(t, app)
		holder := regexp.MustCompile(`streams_watermark_holder\{.*task="1_\d",holder="0_1",topic=".*-lines",reason="unread"\} 1`)
		awaitCondition(t, "the holder", func() bool { return holder.MatchString(scrape(app)) })
		l.want("")
		failing.Store(false)
		awaitCondition(t, "the closed windows", func() bool { return l.results() == "0=2 1=2 2=1" })
		advanced := regexp.MustCompile(`streams_watermark_timestamp_seconds\{.*task="1_\d"\} ` + fmt.Sprint(l.began.Unix()+180))
		awaitCondition(t, "the watermark of the quiet tasks too", func() bool { return len(advanced.FindAllString(scrape(app), -1)) == 3 })
	})
}

// The wrong timestamp has passed the task before the repartition, and is not ahead of the wall clock.
func TestRecordThatFailsAfterARepartitionOnBroker(t *testing.T) {
	t.Parallel()
	withTimedLines(t, func(t *testing.T, l *timedLines) {
		var paused atomic.Bool
		var shuffled atomic.Int64
		b := streams.NewBuilder()
		lines := from(b, l.prefix+"-lines").Peek(func(key, _ string) {
			if key == "1" && paused.Load() {
				panic(errUser)
			}
		}, streams.Named("before"))
		moved := streams.Map(lines, func(key, _ string) (string, string) { return "all", key }).Repartition(streams.KeySerde(str), streams.ValueSerde(str))
		counts := streams.GroupByKey(moved.Peek(func(_, partition string) {
			if shuffled.Add(1); partition == "2" {
				panic(errUser)
			}
		})).WindowedBy(streams.Tumbling(time.Minute).Grace(0)).EmitStrategy(streams.OnWindowClose).Count()
		l.writeMinutes(counts)
		app := l.appOf(b, func(c *streams.Config) {
			c.Guarantee, c.DisableTransactions = l.guarantee, l.guarantee == streams.AtLeastOnce
			c.Retries, c.RetryBackoff = 1000, time.Millisecond
			c.OnError = func(e streams.ErrorEvent) streams.Decision {
				return map[bool]streams.Decision{true: streams.Retry, false: streams.Continue}[e.Err.Operator == "before"]
			}
		})
		runApp(t, app)
		l.send(2, 600)
		l.send(0, 0, 1)
		awaitCondition(t, "the first window", func() bool { return l.results() == "0=1" })
		paused.Store(true)
		l.send(1, 1, 2)
		l.send(0, 2, 3)
		awaitCondition(t, "the faster partition", func() bool { return shuffled.Load() >= 5 })
		paused.Store(false)
		awaitCondition(t, "all windows", func() bool { return strings.Count(l.results(), "=") == 3 })
		l.want("0=1 1=2 2=2")
	})
}

func TestBoundedRunOnBroker(t *testing.T) {
	t.Parallel()
	withTimedLines(t, func(t *testing.T, l *timedLines) {
		must(t, l.app(stopAtEnd).Run(t.Context())) // the input topic is empty
		l.send(0, 0, 1)
		l.send(2, 1)
		var sent atomic.Bool
		l.peek = func(string) {
			if !sent.Swap(true) {
				l.send(0, 1, 5)
			}
		}
		must(t, l.app(stopAtEnd).Run(t.Context()))
		l.want("0=1 1=2")
		must(t, l.app(stopAtEnd).Run(t.Context()))
		l.want("0=1 1=2 5=1")
	})
}

func TestBoundedRunDoesNotSaveAFastClockOnBroker(t *testing.T) {
	t.Parallel()
	l := newTimedLines(t, streams.ExactlyOnceV2)
	ahead := int(time.Since(l.began).Minutes()) + 50
	l.send(0, 0, ahead, 1)
	must(t, l.app(stopAtEnd).Run(t.Context()))
	l.want(fmt.Sprintf("0=1 1=1 %d=1", ahead))
	l.send(0, 3, 3)
	must(t, l.app(stopAtEnd).Run(t.Context()))
	l.want(fmt.Sprintf("0=1 1=1 3=2 %d=1 %d=1", ahead, ahead))
}

func TestFastClockAtTheStartOfAPartitionOnBroker(t *testing.T) {
	t.Parallel()
	l := newTimedLines(t, streams.ExactlyOnceV2)
	ahead := int(time.Since(l.began).Minutes()) + 50
	l.send(0, ahead, ahead+1, ahead+2, 0, 0, 1)
	runApp(t, l.app(func(*streams.Config) {}))
	awaitCondition(t, "the first window", func() bool { return l.results() == "0=2" })
}

func TestBoundedRunReleasesWhatIsNotAWindowOnBroker(t *testing.T) {
	t.Parallel()
	l := newTimedLines(t, streams.ExactlyOnceV2)
	l.send(0, 0, 5, 1)
	b := streams.NewBuilder()
	lines := from(b, l.prefix+"-lines")
	out(streams.GroupByKey(lines).Count().Suppress(streams.UntilTimeLimit(time.Hour, streams.Unbounded())), l.prefix+"-counts", digits{})
	streams.GroupByKey(lines).WindowedBy(streams.Tumbling(time.Minute).Grace(0)).Count(streams.DeadLetterLate())
	must(t, l.appOf(b, stopAtEnd).Run(t.Context()))
	l.want("0=3")
	letters := 0
	if l.readTopic("dlq."+l.prefix, func(*kgo.Record) { letters++ }); letters != 1 {
		t.Errorf("%d dead letters, want the late record", letters)
	}
}

func TestBoundedRunRefusesToReadItsOwnOutput(t *testing.T) {
	t.Parallel()
	b := streams.NewBuilder()
	to(from(b, "in"), "between", str)
	finalCounts(from(b, "between"))
	_, err := streams.NewApp(mustValue(b.Build()), streams.Config{ApplicationID: "app", Brokers: []string{"127.0.0.1:1"}, StopAtEnd: true})
	if !errors.Is(err, streams.ErrConfig) || !strings.Contains(err.Error(), "between") {
		t.Errorf("got %v, want ErrConfig with the topic", err)
	}
}

func TestChangelogExpiresByEventTimeOnBroker(t *testing.T) {
	t.Parallel()
	l := newTimedLines(t, streams.ExactlyOnceV2)
	const days = 3 * 24 * 60
	l.send(0, 0, 1, days, days)
	app := l.app(func(c *streams.Config) { c.PurgeInterval = 20 * time.Millisecond })
	running := runApp(t, app)
	awaitCondition(t, "the purge", l.isPurged)
	must(t, running.shutdown())
	l.send(0, days)
	must(t, l.app(stopAtEnd).Run(t.Context())) // with an empty state directory
	l.want(fmt.Sprintf("0=1 1=1 %d=3", days))
}

func TestShortBoundedRunPurgesItsChangelogOnBroker(t *testing.T) {
	t.Parallel()
	l := newTimedLines(t, streams.AtLeastOnce)
	l.send(0, 0, 1, 3*24*60)
	must(t, l.app(stopAtEnd).Run(t.Context()))
	if !l.isPurged() {
		t.Error("the changelog has its expired windows")
	}
}

func (l *timedLines) isPurged() (purged bool) {
	starts, _ := kadm.NewClient(l.cl).ListStartOffsets(l.t.Context(), l.prefix+"-minutes-changelog") // it may not exist yet
	starts.Each(func(o kadm.ListedOffset) { purged = purged || o.Offset > 0 })
	return purged
}
