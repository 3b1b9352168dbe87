//go:build integration

package deploytest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/schema/rows"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

var (
	text    = serde.String()
	rowJSON = serde.JSON[row]()
	epoch   = time.Now().Add(-time.Hour).Truncate(time.Hour)
)

type rowTable = *streams.Table[string, row]

// put produces rows with a Count of 1, each written as key=ref@second. A row without a ref is a tombstone.
func (c *cluster) put(topic, list string) {
	c.t.Helper()
	var records []*kgo.Record
	for field := range strings.FieldsSeq(list) {
		field, second, _ := strings.Cut(field, "@")
		key, ref, _ := strings.Cut(field, "=")
		r := &kgo.Record{Topic: topic, Key: []byte(key), Timestamp: epoch.Add(mustValue(time.ParseDuration("0" + second + "s")))}
		if ref != "" {
			r.Value = mustValue(rowJSON.Append(nil, topic, row{Ref: ref, Count: 1}))
		}
		records = append(records, r)
	}
	c.produce(records...)
}

// expect compares the table in a topic with rows that are written as key=ref*count.
func (c *cluster) expect(topic, list string) {
	c.t.Helper()
	want := table{}
	for field := range strings.FieldsSeq(list) {
		key, value, _ := strings.Cut(field, "=")
		ref, count, _ := strings.Cut(value, "*")
		r := row{Ref: ref, Count: 1}
		_, _ = fmt.Sscan(count, &r.Count) // it may be left out
		want[key] = r
	}
	if lines := differences(topic, c.readTable(topic), want); len(lines) > 0 {
		c.t.Fatal(strings.Join(lines, "\n"))
	}
}

func (c *cluster) expectRecords(topic string, want int) {
	c.t.Helper()
	got := 0
	if c.read(topic, func(*kgo.Record) { got++ }); got != want {
		c.t.Fatalf("%s has %d records, want %d", topic, got, want)
	}
}

func plus(a, b row) row  { return row{a.Ref, a.N + b.N, a.Count + b.Count} }
func minus(a, b row) row { return row{a.Ref, a.N - b.N, a.Count - b.Count} }

func byRef[K any](t *streams.Table[K, row], tick func(), opts ...streams.Option) *streams.GroupedTable[string, row] {
	return streams.GroupTableBy(t, func(_ K, r row) (string, row) { tick(); return r.Ref, r }, text, rowJSON, opts...)
}

// sumByRef writes the number of rows for each ref to a topic.
func sumByRef[K any](t *streams.Table[K, row], tick func(), topic string) {
	byRef(t, tick).Reduce(plus, minus, streams.Store("sums")).ToStream().To(topic, text, rowJSON)
}

// users returns a program that stores a table and passes it to more, if that is not nil.
func users(topic string, more func(t rowTable, tick func())) program {
	return func(b *streams.Builder, tick func()) {
		if t := streams.TableFrom(b, topic, text, rowJSON, streams.Store("users")); more != nil {
			more(t, tick)
		}
	}
}

func TestFillAddsEachRowOnceAcrossKillsOnBroker(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, g streams.Guarantee) {
		c := newCluster(t, g, 2, 1)
		in, out, n := c.topic("in"), c.topic("out"), testkit.Size(6000, 60000)
		var input strings.Builder
		for i := range n {
			fmt.Fprintf(&input, "k%d=g%d ", i, i%2)
		}
		c.put(in, input.String())
		must(t, c.run(users(in, nil)))
		kills := 0
		c.onRestart = func(*instance) {
			if kills++; kills < 3 {
				c.untilKill.Store(int64(n / 4))
			}
		}
		c.untilKill.Store(int64(n / 4))
		c.configure = func(cfg *streams.Config) { cfg.CommitInterval = time.Millisecond }
		must(t, c.run(users(in, func(t rowTable, tick func()) {
			sumByRef(t, func() {
				if tick(); c.untilKill.Load()%500 == 0 { // a round trip, in which the rows so far reach the broker
					_, _ = c.adm.ListEndOffsets(c.t.Context(), in)
				}
			}, out)
		})))
		if c.expect(out, fmt.Sprintf("g0=g0*%d g1=g1*%[1]d", n/2)); kills != 3 {
			t.Fatalf("%d kills, want 3", kills)
		}
	})
}

func TestFillIsNotRepeatedWhenOffsetsAreLostOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 2, 1)
	in, out := c.topic("in"), c.topic("out")
	c.put(in, "a=eu b=eu c=eu d=us")
	must(t, c.run(users(in, nil)))
	counting := users(in, func(t rowTable, tick func()) { sumByRef(t, tick, out) })
	must(t, c.run(counting))
	for _, partitions := range [][]int32{{0}, {1}, {0, 1}} {
		c.setOffsets(in, partitions...)
		must(t, c.run(counting))
		c.expect(out, "eu=eu*3 us=us")
	}
}

func TestFillLeavesExistingOperatorsAloneOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 2, 1)
	in, changes, out := c.topic("in"), c.topic("changes"), c.topic("out")
	version := func(stored bool) program {
		return func(b *streams.Builder, tick func()) {
			var opts []streams.Option
			if stored {
				opts = append(opts, streams.Store("users"), streams.NoCache())
			}
			t := streams.TableFrom(b, in, text, rowJSON, opts...)
			if t.ToStream().To(changes, text, rowJSON); stored {
				sumByRef(t, tick, out)
			}
		}
	}
	c.put(in, "a=eu b=eu c=us a=us b= d=eu")
	must(t, c.run(version(false)))
	c.put(in, "e=eu c=")
	must(t, c.run(version(true)))
	c.expect(out, "eu=eu*2 us=us")
	c.expectRecords(changes, 8)
}

func TestFillPassesTheRepartitionOfASourceOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 3, 1)
	in, out, keys := c.topic("in"), c.topic("out"), rows.Serde[string]()
	for _, key := range []string{"a", "b", "c", "d", "e"} {
		c.produce(&kgo.Record{Topic: in, Key: mustValue(keys.Append(nil, in, key)), Value: mustValue(rowJSON.Append(nil, in, row{"eu", 0, 1}))})
	}
	must(t, c.run(func(b *streams.Builder, _ func()) { streams.TableFrom(b, in, keys, rowJSON, streams.Named("users")) }))
	c.produce(&kgo.Record{Topic: in, Key: mustValue(keys.Append(nil, in, "a"))})
	must(t, c.run(func(b *streams.Builder, tick func()) {
		sumByRef(streams.TableFrom(b, in, keys, rowJSON, streams.Named("users"), streams.Store("users")), tick, out)
	}))
	c.expect(out, "eu=eu*4")
}

// perMinute returns the sums of a topic's rows per key and minute.
func perMinute(b *streams.Builder, topic string, emit streams.EmitStrategy, opts ...streams.Option) *streams.Table[streams.Windowed[string], row] {
	return streams.GroupByKey(streams.From(b, topic, text, rowJSON)).WindowedBy(streams.Tumbling(time.Minute).Grace(0)).EmitStrategy(emit).
		Reduce(plus, append(opts, streams.Store("minutes"), streams.Retention(time.Hour))...)
}

func TestFillFromWindowsEmitsNoOpenWindowAsFinalOnBroker(t *testing.T) {
	t.Parallel()
	for _, emit := range []streams.EmitStrategy{streams.OnWindowClose, streams.OnWindowUpdate} {
		c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
		in, out := c.topic("in"), c.topic("out")
		c.put(in, "a=eu@1 a=eu@2 b=us@3 a=eu@61")
		must(t, c.run(func(b *streams.Builder, _ func()) { perMinute(b, in, emit) }))
		final := func(b *streams.Builder, tick func()) {
			windows := perMinute(b, in, emit)
			if emit == streams.OnWindowUpdate {
				windows = windows.Suppress(streams.UntilWindowCloses(streams.Unbounded()), streams.Named("final"))
			}
			sumByRef(windows, tick, out)
		}
		must(t, c.run(final))
		c.put(in, "c=eu@62")
		must(t, c.run(final))
		c.expect(out, "eu=eu*2 us=us")
		c.put(in, "c=eu@121")
		must(t, c.run(final))
		c.expect(out, "eu=eu*4 us=us")
	}
}

func TestChangesThatAFillCannotFollowAreRefusedOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 2, 1)
	in, out, second := c.topic("in"), c.topic("out"), c.topic("second")
	version := func(filtered, shared bool) program {
		return users(in, func(t rowTable, tick func()) {
			if filtered {
				t = t.Filter(func(key string, _ row) bool { return key != "a" })
			}
			groups := byRef(t, tick, streams.Named("regions"))
			if groups.Reduce(plus, minus, streams.Store("sums")).ToStream().To(out, text, rowJSON); shared {
				groups.Reduce(plus, minus, streams.Store("second")).ToStream().To(second, text, rowJSON)
			}
		})
	}
	c.put(in, "a=eu b=eu c=us")
	must(t, c.run(version(false, false)))
	accepted := c.refusal(c.run(version(true, false)), "the operators that compute its rows change")
	must(t, c.run(version(true, false), accepted...))
	c.expect(out, "eu=eu us=us")
	accepted = c.refusal(c.run(version(true, true)), "shares its grouping")
	for range 2 { // an accepted change may stay in the program
		must(t, c.run(version(true, true), accepted...))
		c.expect(out, "eu=eu us=us")
		c.expect(second, "eu=eu us=us")
	}
}

func TestTableOfUnstoredResultsIsRefusedOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
	in, orders, out := c.topic("in"), c.topic("orders"), c.topic("out")
	version := func(counted bool) program {
		return func(b *streams.Builder, tick func()) {
			t := streams.TableFrom(b, in, text, rowJSON, streams.Store("users"))
			joined := streams.JoinTable(streams.From(b, orders, text, rowJSON), t, func(_ string, _, user row) row { return user })
			if counted {
				sumByRef(joined.ToTable(streams.Store("latest")), tick, out)
			}
		}
	}
	c.put(in, "a=eu b=eu")
	c.put(orders, "a=tea@1")
	must(t, c.run(version(false)))
	accepted := c.refusal(c.run(version(true)), "are not stored anywhere")
	c.put(orders, "b=hat@2")
	must(t, c.run(version(true), accepted...))
	c.expect(out, "eu=eu")
}

func TestSourceThatHasGrownFillsNoStoreOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
	in := c.topic("in")
	unstored := func(b *streams.Builder, _ func()) {
		streams.TableFrom(b, in, text, rowJSON).ToStream().ForEach(func(string, row) {})
	}
	c.put(in, "a=eu b=eu c=eu")
	must(t, c.run(unstored))
	mustValue(kafka.Check(c.adm.UpdatePartitions(t.Context(), 2, in)))
	must(t, c.await("see the partition", func() bool {
		ends, _ := c.adm.ListEndOffsets(t.Context(), in) // it is asked again
		return len(ends[in]) == 2 && ends.Error() == nil
	}))
	c.put(in, "a=us")
	must(t, c.run(unstored))
	c.refusal(c.run(users(in, nil)), "has gained partitions")
}

func TestOffsetsThatAUserHasSetAreKeptOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
	in, out := c.topic("in"), c.topic("out")
	c.put(in, "a=eu")
	c.trim(in)
	c.put(in, "b=eu c=us")
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: in, At: 2, LeaderEpoch: -1})
	mustValue(kafka.Check(c.adm.CommitOffsets(t.Context(), c.id, offsets)))
	sums := users(in, func(t rowTable, tick func()) { sumByRef(t, tick, out) })
	must(t, c.run(sums, c.refusal(c.run(sums), "table_incomplete")...))
	c.expect(out, "us=us")
}

func TestStoreWithoutChangelogIsFilledOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
	in, out := c.topic("in"), c.topic("out")
	c.put(in, "a=eu b=eu")
	must(t, c.run(users(in, nil)))
	must(t, c.run(users(in, func(t rowTable, tick func()) {
		sumByRef(t.Filter(func(string, row) bool { return true }, streams.Store("copy"), streams.NoChangelog()), tick, out)
	})))
	c.expect(out, "eu=eu*2")
}

func TestAggregationBehindARefilledJoinIsRebuiltOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 2, 1)
	in, regions, out := c.topic("in"), c.topic("regions"), c.topic("out")
	version := func(store string) program {
		return func(b *streams.Builder, tick func()) {
			left, right := streams.TableFrom(b, in, text, rowJSON, streams.Store("users")), streams.TableFrom(b, regions, text, rowJSON, streams.Store("regions"))
			sumByRef(streams.JoinForeign(left, right, func(_ string, r row) (string, bool) { return r.Ref, true },
				func(_ string, _, region row) row { return region }, streams.Named("j"), streams.Store(store)), tick, out)
		}
	}
	c.put(regions, "eu=north")
	c.put(in, "a=eu b=eu")
	must(t, c.run(version("first")))
	must(t, c.run(version("second"), c.refusal(c.run(version("second")), "would add its rows again")...))
	c.expect(out, "north=north*2")
}

func TestStreamThatWouldGetItsHistoryAgainIsRefused(t *testing.T) {
	version := func(table bool) *streams.Topology {
		b := streams.NewBuilder()
		moved := streams.From(b, "in", text, rowJSON).Repartition(streams.Named("moved"))
		if moved.To("out", text, rowJSON); table {
			moved.ToTable(streams.Store("latest"))
		}
		return mustValue(b.Build())
	}
	if err := version(true).CheckUpgrade(version(false).Snapshot()); err == nil || !strings.Contains(err.Error(), "would also send them to To") {
		t.Fatal(err)
	}
}

// setOffsets commits the first offsets of a topic without metadata, as a tool does.
func (c *cluster) setOffsets(topic string, partitions ...int32) {
	offsets := kadm.Offsets{}
	for _, p := range partitions {
		offsets.Add(kadm.Offset{Topic: topic, Partition: p, LeaderEpoch: -1})
	}
	mustValue(kafka.Check(c.adm.CommitOffsets(c.t.Context(), c.id, offsets)))
}

func TestErasedMarksDoNotHideAnOutdatedAggregationOnBroker(t *testing.T) {
	t.Parallel()
	for _, interrupted := range []bool{false, true} {
		c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
		in, out := c.topic("in"), c.topic("out")
		counting := users(in, func(t rowTable, tick func()) { sumByRef(t, tick, out) })
		if c.put(in, "a=eu b=eu"); interrupted {
			must(t, c.run(users(in, nil)))
			c.configure = func(cfg *streams.Config) { cfg.Guarantee, cfg.DisableTransactions = streams.AtLeastOnce, true }
			calls := 0
			if err := c.run(users(in, func(t rowTable, _ func()) {
				sumByRef(t, func() {
					for calls++; calls == 2; { // once the first row has reached the broker
						if ends, _ := c.adm.ListEndOffsets(c.t.Context(), c.id+"-sums-repartition"); ends[c.id+"-sums-repartition"][0].Offset > 0 {
							panic("stop")
						}
					}
				}, out)
			})); err == nil {
				t.Fatal("the fill was not interrupted")
			}
		} else {
			must(t, c.run(counting))
			c.put(in, "c=eu")
			must(t, c.run(users(in, nil)))
			c.put(in, "c=")
			must(t, c.run(users(in, nil)))
		}
		c.setOffsets(in, 0)
		must(t, c.run(counting, c.refusal(c.run(counting), "is out of date")...))
		c.expect(out, "eu=eu*2")
	}
}

func TestAggregationFollowsEveryChangeBeforeItOnBroker(t *testing.T) {
	t.Parallel()
	type versions struct {
		before, after func(users, others rowTable, tick func(), out string)
		want          string
	}
	plain := func(users, _ rowTable, tick func(), out string) { sumByRef(users, tick, out) }
	for name, v := range map[string]versions{
		"a filter that passed nothing is removed": {func(users, _ rowTable, tick func(), out string) {
			sumByRef(users.Filter(func(string, row) bool { return false }), tick, out)
		}, plain, "eu=eu*2"},
		"a map is added": {plain, func(users, _ rowTable, tick func(), out string) {
			sumByRef(streams.MapTableValues(users, func(_ string, r row) row { return plus(r, r) }), tick, out)
		}, "eu=eu*4"},
		"it reads another table": {plain, func(_, others rowTable, tick func(), out string) { sumByRef(others, tick, out) }, "eu=eu"},
		"it gets the generated name of another": {func(users, others rowTable, tick func(), out string) {
			byRef(others, tick).Reduce(plus, minus)
			byRef(users, tick).Reduce(plus, minus).ToStream().To(out, text, rowJSON)
		}, func(users, _ rowTable, tick func(), out string) {
			byRef(users, tick).Reduce(plus, minus).ToStream().To(out, text, rowJSON)
		}, "eu=eu*2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, streams.ExactlyOnceV2, 2, 1)
			in, other, out := c.topic("in"), c.topic("other"), c.topic("out")
			version := func(f func(users, others rowTable, tick func(), out string)) program {
				return func(b *streams.Builder, tick func()) {
					f(streams.TableFrom(b, in, text, rowJSON, streams.Store("users")), streams.TableFrom(b, other, text, rowJSON, streams.Store("others")), tick, out)
				}
			}
			c.put(in, "a=eu b=eu c=eu")
			c.put(other, "x=eu")
			must(t, c.run(version(v.before)))
			c.put(in, "c=")
			if err := c.run(version(v.after)); err != nil {
				must(t, c.run(version(v.after), c.refusal(err, "")...))
			}
			c.expect(out, v.want)
		})
	}
}

func TestAggregationIsFilledByTasksWithoutOffsetsOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 4, 2)
	in, out := c.topic("in"), c.topic("out")
	c.put(in, "a=eu b=eu c=eu d=us e=us f=us g=us")
	must(t, c.run(users(in, nil)))
	mustValue(c.adm.DeleteGroup(t.Context(), c.id))
	must(t, c.run(users(in, func(t rowTable, tick func()) { sumByRef(t, tick, out) })))
	c.expect(out, "eu=eu*3 us=us*4")
}

func TestStoreBeforeAnAggregationIsNotFilledFromACompactedBacklogOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
	in, out := c.topic("in"), c.topic("out")
	mustValue(c.adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, in))
	version := func(store string) program {
		return func(b *streams.Builder, tick func()) {
			byRef(streams.TableFrom(b, in, text, rowJSON, streams.Store(store)), tick, streams.Named("refs")).
				Reduce(plus, minus, streams.Store("sums")).ToStream().To(out, text, rowJSON)
		}
	}
	c.put(in, "a=eu b=eu")
	must(t, c.run(version("users")))
	c.put(in, "a=us")
	c.refusal(c.run(version("people")), "unread records may have replaced rows")
	must(t, c.run(version("users")))
	if err := c.run(version("people")); err != nil {
		must(t, c.run(version("people"), c.refusal(err, "the new store is filled")...))
	}
	c.put(in, "b=us")
	must(t, c.run(version("people")))
	c.expect(out, "eu=eu*0 us=us*2")
}

func TestForeignKeyJoinThatMissedChangesOfItsRightTableIsRebuiltOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 2, 1)
	left, right := c.topic("left"), c.topic("right")
	joined := c.writing(func(left, right rowTable) rowTable {
		return streams.JoinForeign(left, right, func(_ string, l row) (string, bool) { return l.Ref, true },
			func(_ string, _, r row) row { return r }, streams.Named("refs"))
	})
	c.put(left, "a=x")
	c.put(right, "x=old")
	must(t, c.run(joined))
	c.put(right, "x=new")
	must(t, c.run(func(b *streams.Builder, _ func()) { streams.TableFrom(b, right, text, rowJSON, streams.Store("right")) }))
	must(t, c.run(joined, c.refusal(c.run(joined), "it was missing from a version")...))
	c.expect(c.topic("out"), "a=new")
}

func TestEmptyKeyIsAGroupOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 1, 1)
	in, out := c.topic("in"), c.topic("out")
	total := users(in, func(t rowTable, _ func()) {
		streams.GroupTableBy(t, func(_ string, r row) (string, row) { return "", r }, text, rowJSON).
			Reduce(plus, minus, streams.Store("total")).ToStream().To(out, text, rowJSON)
	})
	c.put(in, "=eu a=eu")
	must(t, c.run(total))
	mustValue(c.newApp(c.instances[0]).Resize(t.Context(), streams.ResizeOptions{Partitions: map[string]int32{in: 3}, Force: true}))
	c.cl.Close() // it has the old partition counts
	c.connect()
	c.put(in, "=eu b=eu")
	must(t, c.run(total))
	c.expect(out, "=eu*3")
}

func TestStoreThatMovesToAnotherTableIsRebuiltOnBroker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, streams.ExactlyOnceV2, 2, 1)
	a, b, out := c.topic("a"), c.topic("b"), c.topic("out")
	version := func(i int) program {
		return func(builder *streams.Builder, tick func()) {
			tables := []rowTable{
				streams.TableFrom(builder, a, text, rowJSON, streams.Store("a")), streams.TableFrom(builder, b, text, rowJSON, streams.Store("b")),
			}
			sumByRef(tables[i].Filter(inEurope, streams.Store("eu")), tick, out)
		}
	}
	c.put(a, "a=eu")
	c.put(b, "b=eu c=eu d=us")
	must(t, c.run(version(0)))
	must(t, c.run(version(1), c.refusal(c.run(version(1)), "now follows another one")...))
	c.expect(out, "eu=eu*2")
}
