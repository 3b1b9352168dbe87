//go:build integration

package deploytest_test

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// doubling is a migration whose result shows how often it was applied.
func doubling(version int, tick func()) streams.Option {
	return streams.Migrate(version, rowJSON, func(_ string, r row) (row, bool) {
		tick()
		r.Count *= 2
		return r, true
	})
}

func TestMigrationConvertsEachRowOnceAcrossKillsOnBroker(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, g streams.Guarantee) {
		c := newCluster(t, g, 1, 1)
		in, n := c.topic("in"), testkit.Size(3000, 30000)
		var input strings.Builder
		for i := range n {
			fmt.Fprintf(&input, "k%d=eu@%d ", i, i*600/n)
		}
		c.put(in, input.String())
		must(t, c.run(func(b *streams.Builder, _ func()) { perMinute(b, in, streams.OnWindowUpdate) }))
		kills := 0
		c.onRestart = func(i *instance) {
			if kills++; kills < 4 {
				c.untilKill.Store(int64(n / 3))
			}
			if kills%2 == 0 {
				must(t, i.app.CleanUp())
			}
		}
		c.untilKill.Store(int64(n / 3))
		c.configure = func(cfg *streams.Config) { cfg.CommitInterval = time.Millisecond }
		changelog := c.id + "-minutes-changelog"
		must(t, c.run(func(b *streams.Builder, tick func()) {
			slow := func() {
				if tick(); c.untilKill.Load()%200 == 0 { // a round trip, in which the rows so far reach the broker
					_, _ = c.adm.ListEndOffsets(t.Context(), in)
				}
			}
			perMinute(b, in, streams.OnWindowUpdate, doubling(1, slow), doubling(2, slow))
		}))
		latest := map[string]int64{}
		c.read(changelog, func(r *kgo.Record) { latest[string(r.Key)] = mustValue(rowJSON.Decode(changelog, r.Value)).Count })
		for key, count := range latest {
			if count != 4 {
				t.Fatalf("row %q has the count %d, want 4", key, count)
			}
		}
		if len(latest) != n || kills != 4 {
			t.Fatalf("%d rows and %d kills, want %d and 4", len(latest), kills, n)
		}
	})
}

func TestStandbyFollowsAMigrationOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 1, 2)
	c.configure = func(cfg *streams.Config) { cfg.Standbys = 1 }
	in, out := c.topic("in"), c.topic("out")
	var calls atomic.Int64
	version := func(opts ...streams.Option) program {
		return func(b *streams.Builder, _ func()) {
			streams.GroupByKey(streams.From(b, in, text, rowJSON)).Reduce(plus, append(opts, streams.Store("sums"))...).ToStream().To(out, text, rowJSON)
		}
	}
	c.put(in, "a=eu b=us")
	must(t, c.run(version()))
	migrated := version(doubling(1, func() { calls.Add(1) }))
	must(t, c.run(migrated))
	for i, both := range []*instance{c.instances[0], c.instances[1]} {
		c.instances = []*instance{both}
		c.put(in, "a=eu")
		must(t, c.run(migrated))
		c.expect(out, fmt.Sprintf("a=eu*%d b=us", 3+i))
	}
	if calls.Load() != 2 {
		t.Fatalf("the function was called %d times for 2 rows", calls.Load())
	}
	c.refusal(c.run(version()), "the program reads version 0")
	c.refusal(c.run(version(doubling(3, nil))), "put back streams.Migrate to version 2")
	saved := c.id + "-weir-topology"
	mustValue(c.adm.DeleteTopics(t.Context(), saved))
	for mustValue(c.adm.ListTopics(t.Context())).Has(saved) { // Apache Kafka responds before its brokers know
		env.Sleep(t.Context(), env.RealClock(), 10*time.Millisecond)
	}
	c.start(version(), nil)
	if err := c.await("fail", func() bool { return false }); err == nil || !strings.Contains(err.Error(), "has rows of version 1") {
		t.Fatalf("without a saved topology, an older program got %v", err)
	}
}

func TestFailedMigrationLosesNothingOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
	in, out := c.topic("in"), c.topic("out")
	version := func(f func(string, row) (row, bool)) program {
		return func(b *streams.Builder, tick func()) {
			opts := []streams.Option{streams.Store("users")}
			if f != nil {
				opts = append(opts, streams.Migrate(1, rowJSON, f))
			}
			sumByRef(streams.TableFrom(b, in, text, rowJSON, opts...), tick, out)
		}
	}
	c.put(in, "a=eu b=eu c=us")
	must(t, c.run(version(nil)))
	for want, f := range map[string]func(string, row) (row, bool){
		"key a: panic: no":                   func(string, row) (row, bool) { panic("no") },
		"return the converted row and false": func(string, row) (row, bool) { return row{}, false },
	} {
		if err := c.run(version(f)); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	must(t, c.run(version(func(key string, r row) (row, bool) { return r, key != "a" })))
	c.expect(out, "eu=eu us=us")
}

func TestMigrationContinuesOnlyInTheOrderThatItBeganInOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.AtLeastOnce, 1, 1)
	in, changelog, n := c.topic("in"), c.id+"-minutes-changelog", 3000
	version := func(retention time.Duration, opts ...streams.Option) program {
		return func(b *streams.Builder, _ func()) {
			streams.GroupByKey(streams.From(b, in, text, rowJSON)).WindowedBy(streams.Tumbling(time.Minute).Grace(0)).
				Reduce(plus, append(opts, streams.Store("minutes"), streams.Retention(retention))...)
		}
	}
	var input strings.Builder
	for i := range n {
		fmt.Fprintf(&input, "k%d=eu@%d ", n-i, i*600/n)
	}
	c.put(in, input.String())
	must(t, c.run(version(12*time.Minute)))
	calls, unmigratedEnd := 0, mustValue(kafka.Check(c.adm.ListEndOffsets(t.Context(), changelog)))[changelog][0].Offset
	if err := c.run(version(12*time.Minute, doubling(1, func() {
		// The migration has begun only once the changelog has a migrated row, so the failure waits for one.
		for calls++; calls == n-1; {
			if ends, _ := c.adm.ListEndOffsets(t.Context(), changelog); ends[changelog][0].Offset > unmigratedEnd || t.Context().Err() != nil {
				panic("halfway")
			}
		}
	}))); err == nil {
		t.Fatal("the migration did not fail")
	}
	for range 2 { // from the changelog, and from the state directory
		if err := c.run(version(time.Hour, doubling(1, func() {}))); err == nil || !strings.Contains(err.Error(), "another retention") {
			t.Fatalf("got %v, want an error about the retention", err)
		}
	}
	must(t, c.run(version(12*time.Minute, doubling(1, func() {}))))
	latest := map[string]int64{}
	c.read(changelog, func(r *kgo.Record) { latest[string(r.Key)] = mustValue(rowJSON.Decode(changelog, r.Value)).Count })
	if counts := slices.Compact(slices.Sorted(maps.Values(latest))); len(latest) != n || !slices.Equal(counts, []int64{2}) {
		t.Fatalf("%d rows with the counts %v, want %d with 2", len(latest), counts, n)
	}
}

func TestMigrateIsChecked(t *testing.T) {
	for want, opts := range map[string][]streams.Option{
		"consecutive, and 3 is not": {doubling(1, nil), doubling(3, nil)},
		"and 0 is not":              {doubling(0, nil)},
		"not for versioned":         {doubling(1, nil), streams.Versioned(time.Hour)},
		"takes a key of type int":   {streams.Migrate(1, rowJSON, func(_ int, r row) (row, bool) { return r, true })},
		"returns a string":          {streams.Migrate(1, rowJSON, func(_ string, r row) (string, bool) { return r.Ref, true })},
		"is nil":                    {streams.Migrate[string, row, row](1, nil, nil)},
	} {
		b := streams.NewBuilder()
		streams.TableFrom(b, "in", text, rowJSON, append(opts, streams.Store("users"))...)
		_, err := b.Build()
		if _, ok := errors.AsType[*streams.TopologyError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestBufferedRowsInTheOldFormatAreRefused(t *testing.T) {
	version := func(suppressed bool, opts ...streams.Option) *streams.Topology {
		b := streams.NewBuilder()
		users := streams.TableFrom(b, "in", text, rowJSON, append(opts, streams.Store("users"))...)
		if suppressed {
			users = users.Suppress(streams.UntilTimeLimit(time.Minute, streams.Unbounded()), streams.Named("calm"))
		}
		users.ToStream().To("out", text, rowJSON)
		return mustValue(b.Build())
	}
	for _, kept := range []bool{true, false} {
		err := version(kept, doubling(1, nil)).CheckUpgrade(version(true).Snapshot())
		if err == nil || !strings.Contains(err.Error(), "that its migration does not reach") {
			t.Errorf("with the suppression kept (%t): %v", kept, err)
		}
	}
}

func TestUnreadRowsInTheOldFormatAreRefused(t *testing.T) {
	type wrapped struct{ Rows []*row }
	group := func(_ string, r row) string { return r.Ref }
	for name, v := range map[string]struct {
		declare func(b *streams.Builder, opts ...streams.Option)
		refused bool
	}{
		"before the store": {func(b *streams.Builder, opts ...streams.Option) {
			streams.GroupBy(streams.From(b, "in", text, rowJSON), group, text).Reduce(plus, opts...)
		}, true},
		"behind it": {func(b *streams.Builder, opts ...streams.Option) {
			sumByRef(streams.TableFrom(b, "in", text, rowJSON, opts...), nil, "out")
		}, true},
		"in a field": {func(b *streams.Builder, opts ...streams.Option) {
			streams.GroupTableBy(streams.TableFrom(b, "in", text, rowJSON, opts...),
				func(_ string, r row) (string, wrapped) { return r.Ref, wrapped{[]*row{&r}} }, text, serde.JSON[wrapped]()).Count()
		}, true},
		"of another type": {func(b *streams.Builder, opts ...streams.Option) {
			streams.GroupTableBy(streams.TableFrom(b, "in", text, rowJSON, opts...), func(k string, r row) (string, string) { return r.Ref, k }, text, text).Count()
		}, false},
	} {
		old, next := streams.NewBuilder(), streams.NewBuilder()
		v.declare(old, streams.Store("users"))
		v.declare(next, streams.Store("users"), doubling(1, nil))
		err := mustValue(next.Build()).CheckUpgrade(mustValue(old.Build()).Snapshot())
		if (err != nil) != v.refused || err != nil && !strings.Contains(err.Error(), "pause the input") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestStoreThatInheritsTheNewSerdeNeedsAMigration(t *testing.T) {
	type former struct{ Region string }
	before := streams.NewBuilder()
	streams.TableFrom(before, "in", text, serde.JSON[former](), streams.Store("users")).Filter(func(string, former) bool { return true }, streams.Store("some"))
	migration := streams.Migrate(1, serde.JSON[former](), func(_ string, f former) (row, bool) { return row{Ref: f.Region}, true })
	deployed := mustValue(before.Build()).Snapshot()
	for _, opts := range [][]streams.Option{nil, {migration}} {
		b := streams.NewBuilder()
		streams.TableFrom(b, "in", text, rowJSON, streams.Store("users"), migration).Filter(inEurope, append(opts, streams.Store("some"))...)
		err := mustValue(b.Build()).CheckUpgrade(deployed)
		if (err != nil) != (opts == nil) || err != nil && !strings.Contains(err.Error(), "pass it a streams.Migrate too") {
			t.Errorf("with %d migrations: %v", len(opts), err)
		}
	}
}

func TestRenamedResultsOfAForeignKeyJoinAreNamedAtTheJoin(t *testing.T) {
	version := func(shifted bool, opts ...streams.Option) *streams.Topology {
		b := streams.NewBuilder()
		users := streams.TableFrom(b, "in", text, rowJSON, streams.Store("users"))
		if shifted {
			users.ToStream().To("copy", text, rowJSON)
		}
		joined := streams.JoinForeign(users, users, func(_ string, l row) (string, bool) { return l.Ref, true },
			func(_ string, l, _ row) row { return l }, append(opts, streams.Named("refs"))...)
		byRef(joined, nil, streams.Named("groups")).Reduce(plus, minus, streams.Store("sums"))
		return mustValue(b.Build())
	}
	advice := regexp.MustCompile(`streams.Store\("(.*?)"\) to JoinForeign`).FindStringSubmatch(fmt.Sprint(version(true).CheckUpgrade(version(false).Snapshot())))
	if advice == nil {
		t.Fatalf("no advice in %v", version(true).CheckUpgrade(version(false).Snapshot()))
	}
	must(t, version(true, streams.Store(advice[1])).CheckUpgrade(version(false).Snapshot()))
}
