//go:build integration

package main

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// secret is in every key and value, and must not get into a report.
const secret = "s3cret"

// runReporting runs a topology as the application "app". The result of Run is sent to done.
func (f *streamsFixture) runReporting(b *streams.Builder, change func(*streams.Config)) (stop func(), done <-chan error) {
	f.t.Helper()
	built, err := b.Build()
	must(f.t, err)
	cfg := streams.Config{
		ApplicationID: "app", Brokers: f.brokers, StateDir: f.t.TempDir(), CommitInterval: 10 * time.Millisecond, LeaveOnStop: true,
		Logger: slog.New(slog.DiscardHandler),
	}
	change(&cfg)
	app, err := streams.NewApp(built, cfg)
	must(f.t, err)
	ctx, cancel := context.WithCancel(f.t.Context())
	result, ended := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(ended)
		result <- app.Run(ctx)
	}()
	stop = func() {
		cancel()
		<-ended
	}
	f.t.Cleanup(stop)
	return stop, result
}

// awaitReport reads the reports of "app" until ok accepts one.
func (f *streamsFixture) awaitReport(ok func(*appreport.App) bool) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), 30*time.Second)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(f.brokers...), kgo.ConsumeTopics(appreport.Topic))
	must(f.t, err)
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) {
			if bytes.Contains(r.Value, []byte(secret)) {
				f.t.Errorf("a report has a part of a record: %s", r.Value)
			}
		})
		apps, err := appreport.Read(f.t.Context(), kafka.Cluster{Brokers: f.brokers})
		must(f.t, err)
		if len(apps) == 1 && ok(apps[0]) {
			return
		}
		if ctx.Err() != nil {
			f.t.Fatalf("the report did not arrive:\n%s", f.weir(0, "", "list", "-o", "json"))
		}
	}
}

func (f *streamsFixture) produce(records ...*kgo.Record) {
	f.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(f.brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	must(f.t, err)
	defer cl.Close()
	must(f.t, cl.ProduceSync(f.t.Context(), records...).FirstErr())
}

func event(partition int32, minute int64) *kgo.Record {
	at := time.UnixMilli(minute * 60_000)
	return &kgo.Record{Topic: "in", Partition: partition, Key: fmt.Append(nil, secret, partition), Value: []byte(secret), Timestamp: at}
}

func TestWhyFindsTheQuietPartition(t *testing.T) {
	t.Parallel()
	s := newStreamsFixture(t)
	s.weir(1, "--create-topic", "list")
	s.weir(0, "No application has reported", "list", "--create-topic")
	s.weir(1, "group app does not exist", "why", "app")
	_, err := kafka.Check(s.adm.UpdatePartitions(t.Context(), 2, "in"))
	must(t, err)
	s.produce(event(0, 30), event(0, 10), event(1, 10))
	b := streams.NewBuilder()
	counts := streams.GroupByKey(streams.From(b, "in", serde.String(), serde.String())).WindowedBy(streams.Tumbling(time.Minute).Grace(0)).
		EmitStrategy(streams.OnWindowClose).Count(streams.Named("count"), streams.Store("counts")).ToStream()
	streams.Map(counts, func(k streams.Windowed[string], _ int64) (string, string) { return k.Key, "" }).
		To("out", serde.String(), serde.String())
	stop, _ := s.runReporting(b, func(c *streams.Config) { c.Guarantee = streams.ExactlyOnceV2 })
	// A task can process its records before the app has left the state rebalancing.
	s.awaitReport(func(a *appreport.App) bool {
		return a.State == appreport.Running && a.OperatorsByName()["count"].In == 3
	})

	s.weir(0, "app  running  1", "list")
	s.weir(0, "1970-01-01T00:10:00Z  1970-01-01T00:11:00Z", "describe", "app")
	s.weir(0, "  Count at streams_reports_test.go:", "describe", "app")
	s.weir(0, "problem: in/1 holds stream time back: it has no new records for Count at streams_reports_test.go:", "why", "app")
	s.weir(0, "(count), so task 0_1 stays at 1970-01-01 00:10:00 UTC, 20m behind", "why", "app")
	s.weir(0, `"operator":"count","call":"Count","pos":"streams_reports_test.go:`, "why", "app", "-o", "json")
	s.weir(0, `(count) has dropped 1 record, with the reason late.`, "why", "app", "-o", "json")
	stop()
	s.weir(0, "app  stopped  0", "list")
	s.weir(0, "problem: Group app has no members", "why", "app")
}

func TestWarningsAreShownWithAndWithoutReports(t *testing.T) {
	t.Parallel()
	for _, reports := range []bool{true, false} {
		s := newStreamsFixture(t)
		s.weir(0, "", "list", "--create-topic")
		run := func() {
			b := streams.NewBuilder()
			streams.GroupByKey(streams.From(b, "in", serde.String(), serde.String())).Count().ToStream().To("out", serde.String(), serde.JSON[int64]())
			_, done := s.runReporting(b, func(c *streams.Config) { c.StopAtEnd, c.DisableReports = true, !reports })
			must(t, <-done)
		}
		s.produce(&kgo.Record{Topic: "in"})
		run()
		s.produce(&kgo.Record{Topic: "in"})
		_, err := kafka.Check(s.adm.DeleteRecords(t.Context(), kadm.Offsets{"in": {0: {Topic: "in", At: 2}}}))
		must(t, err)
		run()
		s.weir(0, "warning input_expired: records of topic in were deleted", "describe", "app")
		s.weir(0, `"code":"input_expired"`, "describe", "app", "-o", "json")
		s.weir(0, "warning: The app warns that records of topic in", "why", "app")
		s.weir(0, `"kind":"input_expired"`, "why", "app", "-o", "json")
		if reports {
			s.weir(0, "stopped (warnings: 1)", "list")
		}
	}
}

func TestWhyLocatesAFailureWithoutQuotingIt(t *testing.T) {
	t.Parallel()
	for decision, want := range map[streams.Decision]string{streams.Retry: "Task 0_0 is paused", streams.Fail: "failed"} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s := newStreamsFixture(t)
			must(t, appreport.CreateTopic(t.Context(), s.cl))
			s.produce(event(0, 1))
			b := streams.NewBuilder()
			streams.From(b, "in", serde.String(), serde.String()).ForEach(func(k, _ string) { panic(k) }, streams.Named("check"))
			s.runReporting(b, func(c *streams.Config) {
				c.OnError, c.RetryBackoff = func(streams.ErrorEvent) streams.Decision { return decision }, time.Hour
			})
			s.awaitReport(func(a *appreport.App) bool {
				return a.State == appreport.Failed || slices.ContainsFunc(a.Tasks, func(t appreport.Task) bool { return t.Paused != nil })
			})
			s.weir(0, want, "why", "app")
			s.weir(0, ": a record could not be processed in ForEach at streams_reports_test.go:", "why", "app")
			s.weir(0, " (check), for the record in in/0 at offset 0.", "why", "app")
			s.weir(0, "check", "describe", "app") // it has no saved topology
		})
	}
}

func TestAnAppThatCannotStartReportsWhyUnlessDisabled(t *testing.T) {
	t.Parallel()
	s := newStreamsFixture(t)
	must(t, appreport.CreateTopic(t.Context(), s.cl))
	_, err := kafka.Check(s.adm.UpdatePartitions(t.Context(), 2, "out"))
	must(t, err)
	for _, disabled := range []bool{true, false} {
		b := streams.NewBuilder()
		streams.Join(streams.From(b, "in", serde.String(), serde.String()), streams.From(b, "out", serde.String(), serde.String()),
			func(_, l, _ string) string { return l }, streams.Within(time.Second))
		if _, done := s.runReporting(b, func(c *streams.Config) { c.DisableReports = disabled }); <-done == nil {
			t.Fatal("the app ran")
		}
		if disabled {
			s.weir(0, "No application has reported", "list")
		}
	}
	s.weir(0, "the inputs of a join are not co-partitioned", "why", "app")
}

func TestWhyKnowsOfOutputWhileTheRateIsZero(t *testing.T) {
	t.Parallel()
	s := newStreamsFixture(t)
	must(t, appreport.CreateTopic(t.Context(), s.cl))
	s.produce(&kgo.Record{Topic: "in"})
	b := streams.NewBuilder()
	streams.From(b, "in", serde.String(), serde.String()).To("out", serde.String(), serde.String())
	s.runReporting(b, func(*streams.Config) {})
	s.awaitReport(func(a *appreport.App) bool { return a.Instances[0].OutputMs > 0 && a.OutRate == 0 })
	s.weir(0, "info: There is output: the app last wrote to out ", "why", "app")
}

func TestWhyNamesARefusal(t *testing.T) {
	t.Parallel()
	s := newStreamsFixture(t)
	must(t, appreport.CreateTopic(t.Context(), s.cl))
	s.produce(event(0, 1))
	b := streams.NewBuilder()
	streams.From(b, "in", serde.String(), serde.String()).To("out", serde.String(), serde.String())
	if _, done := s.runReporting(b, func(*streams.Config) {}); <-done == nil {
		t.Fatal("the app has written a result from 1970")
	}
	s.weir(0, "results_expire for topic out", "why", "app")
}

func TestWhyExplainsAPlainGroup(t *testing.T) {
	t.Parallel()
	s := newStreamsFixture(t)
	var offsets kadm.Offsets
	offsets.AddOffset("in", 0, 0, -1)
	must(t, s.adm.CommitAllOffsets(t.Context(), "my group", offsets))
	s.weir(0, "problem: There is no input: no records are in in.", "why", "my group")
	s.produce(event(0, 1))
	s.weir(0, "See: weir group describe 'my group'", "why", "my group")
}

func TestWhyNamesTheMissingSource(t *testing.T) {
	t.Parallel()
	s := newStreamsFixture(t)
	s.weir(0, "No application has reported", "list", "--create-topic")
	b := streams.NewBuilder()
	streams.From(b, "orders", serde.String(), serde.String()).To("totals", serde.String(), serde.String())
	s.runReporting(b, func(c *streams.Config) { c.WaitForSources, c.CreateOutputs = true, true })
	s.awaitReport(func(a *appreport.App) bool { return a.State == appreport.Waiting })
	s.weir(0, "waiting for orders", "describe", "app")
	s.weir(0, "problem: The app is waiting for source topics that do not exist: orders.", "why", "app")
}
