//go:build integration

package streams_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// keysRig runs bounded apps on topics whose partitions the test chooses.
type keysRig struct {
	t          *testing.T
	brokers    []string
	client     *kgo.Client
	partitions int32
	began      time.Time
	at         time.Time // of the next record
	accept     []string
}

func newKeysRig(t *testing.T, partitions int32) *keysRig {
	t.Helper()
	t.Parallel()
	r := &keysRig{t: t, brokers: testcluster.Start(t), partitions: partitions, began: time.Now(), at: time.Now().Add(-time.Minute)}
	r.client = mustValue(kgo.NewClient(kgo.SeedBrokers(r.brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	t.Cleanup(r.client.Close)
	_, err := kafka.Check(kadm.NewClient(r.client).CreateTopics(t.Context(), partitions, 1, nil, "left", "right", "out"))
	must(t, err)
	return r
}

func asLibrdkafka(key []byte, n int32) int32 { return int32(crc32.ChecksumIEEE(key) % uint32(n)) }
func byLastByte(key []byte, n int32) int32   { return int32(key[len(key)-1]) % n }

// put writes a record for each number in [from, to). Its value is the number, and its key the number in a format.
func (r *keysRig) put(topic, format string, from, to int, partitioner func([]byte, int32) int32) {
	r.t.Helper()
	var records []*kgo.Record
	for i := from; i < to; i++ {
		key := fmt.Appendf(nil, format, i)
		records = append(records, &kgo.Record{Topic: topic, Key: key, Value: fmt.Append(nil, i), Partition: partitioner(key, r.partitions), Timestamp: r.at})
	}
	r.at = r.at.Add(time.Millisecond)
	must(r.t, r.client.ProduceSync(r.t.Context(), records...).FirstErr())
}

// run runs a new instance until it has read its input. It returns the last committed value of each key in the output.
func (r *keysRig) run(define func(b *builder)) (map[string]string, error) {
	r.t.Helper()
	b := streams.NewBuilder()
	define(b)
	topology, err := b.Build()
	must(r.t, err)
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: "app", Brokers: r.brokers, StateDir: r.t.TempDir(), StopAtEnd: true, KeepWindowsOpen: true, AcceptChanges: r.accept,
		OnError: func(streams.ErrorEvent) streams.Decision { return streams.Continue }, // it must not be asked
		Logger:  slog.New(slog.DiscardHandler),
	})
	must(r.t, err)
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Minute)
	defer cancel()
	failure := app.Run(ctx)
	ends, err := kafka.Check(kadm.NewClient(r.client).ListCommittedOffsets(ctx, "out"))
	must(r.t, err)
	rows := map[string]string{}
	for partition, end := range ends["out"] {
		s := kafka.Scanner{Client: r.client, Topic: "out", Partition: partition, Committed: true}
		must(r.t, s.Scan(ctx, 0, end.Offset, func(record *kgo.Record) bool {
			rows[string(record.Key)] = string(record.Value)
			return true
		}))
	}
	return rows, failure
}

// want runs an app, whose output must then have n keys that all have one value.
func (r *keysRig) want(define func(b *builder), n int, value string) {
	r.t.Helper()
	rows, err := r.run(define)
	maps.DeleteFunc(rows, func(_, v string) bool { return v != value })
	if err != nil || len(rows) != n {
		r.t.Fatalf("%d keys have the value %q, want %d; error: %v", len(rows), value, n, err)
	}
}

// wantStop runs an app, which must stop with an error that has all parts, before any result but right. It returns the error's ID.
func (r *keysRig) wantStop(define func(b *builder), right string, parts ...string) (id string) {
	r.t.Helper()
	rows, err := r.run(define)
	if maps.DeleteFunc(rows, func(_, v string) bool { return v == right }); err == nil || len(rows) > 0 {
		r.t.Fatalf("error %v, and the wrong results %v", err, rows)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			r.t.Fatalf("the error lacks %q: %v", part, err)
		}
	}
	return regexp.MustCompile(`add "(.*?)" to Config.AcceptChanges`).FindStringSubmatch(err.Error())[1]
}

type numbered = streams.Stream[int64, string]

// byNumber gives the records of the left topic their values as keys, for which no serde is named.
func byNumber(b *builder) *numbered {
	return streams.SelectKey(from(b, "left"), func(_, v string) int64 { return mustValue(strconv.ParseInt(v, 10, 64)) })
}

func met[K, L, R any](K, L, R) string { return "met" }

func metRows[K any](s *streams.Stream[K, string], name string) {
	streams.SelectKey(s, func(key K, _ string) string { return fmt.Sprint(name, " ", key) }).To("out", str, str)
}

// joinsOfNumbers returns joins of the left topic, by the number in its values, with the right one, whose keys are in a given serde.
func joinsOfNumbers(keys serde.Serde[int64]) map[string]func(b *builder) {
	hour := streams.Within(time.Hour)
	records := func(b *builder) *numbered { return streams.From(b, "right", keys, str) }
	rows := func(b *builder) *streams.Table[int64, string] { return streams.TableFrom(b, "right", keys, str) }
	add := func(n int64) func(int64, string, int64) int64 {
		return func(_ int64, _ string, sum int64) int64 { return sum | n }
	}
	both := func(t *streams.Table[int64, int64], want int64) *numbered {
		return streams.MapValues(t.ToStream().Filter(func(_, n int64) bool { return n >= want }), func(int64, int64) string { return "met" })
	}
	cogroup := func(x, y *numbered) *numbered {
		members := streams.CogroupWith(streams.Cogroup(streams.GroupByKey(x), add(1)), streams.GroupByKey(y), add(2))
		return both(members.Aggregate(func() int64 { return 0 }, serde.Int64()), 3)
	}
	all := map[string]func(b *builder) *numbered{
		"table":              func(b *builder) *numbered { return streams.JoinTable(byNumber(b), rows(b), met) },
		"table, repartition": func(b *builder) *numbered { return streams.JoinTable(byNumber(b).Repartition(), rows(b), met) },
		"table of new keys":  func(b *builder) *numbered { return streams.JoinTables(rows(b), byNumber(b).ToTable(), met).ToStream() },
		"tables":             func(b *builder) *numbered { return streams.JoinTables(byNumber(b).ToTable(), rows(b), met).ToStream() },
		"streams":            func(b *builder) *numbered { return streams.Join(byNumber(b).Repartition(), records(b), met, hour) },
		"streams with option": func(b *builder) *numbered {
			return streams.Join(byNumber(b), records(b), met, hour, streams.KeySerde(serde.Int64()))
		},
		"cogroup": func(b *builder) *numbered { return cogroup(byNumber(b), records(b)) },
		"cogroup of new keys": func(b *builder) *numbered {
			return cogroup(streams.SelectKey(records(b), func(n int64, _ string) int64 { return n }), byNumber(b))
		},
		"counts": func(b *builder) *numbered {
			return streams.JoinTables(streams.GroupByKey(byNumber(b)).Count(), rows(b), met).ToStream()
		},
		"merge": func(b *builder) *numbered {
			return both(streams.GroupByKey(byNumber(b).Repartition().Merge(records(b))).Count(), 2)
		},
		"foreign key": func(b *builder) *numbered {
			right := records(b).ToTable(streams.KeySerde(serde.Int64()))
			return streams.JoinForeign(byNumber(b).ToTable(), right, func(n int64, _ string) (int64, bool) { return n, true }, met).ToStream()
		},
		"windows": func(b *builder) *numbered {
			count := func(s *numbered) *streams.Table[streams.Windowed[int64], int64] {
				return streams.GroupByKey(s, streams.KeySerde(serde.Int64())).WindowedBy(streams.Tumbling(1000 * 24 * time.Hour)).Count()
			}
			joined := streams.JoinTables(count(byNumber(b)), count(records(b)), met)
			return streams.ToStreamBy(joined, func(w streams.Windowed[int64], _ string) int64 { return w.Key })
		},
	}
	joins := map[string]func(b *builder){}
	for name, join := range all {
		joins[name] = func(b *builder) { metRows(join(b), name) }
	}
	return joins
}

func TestSidesWithOtherKeySerdesMeet(t *testing.T) {
	t.Parallel()
	for name, join := range joinsOfNumbers(serde.JSON[int64]()) {
		t.Run(name, func(t *testing.T) {
			r := newKeysRig(t, 4)
			r.put("right", "%d", 0, 20, streams.KeyPartition)
			r.put("left", "play %d", 0, 20, streams.KeyPartition)
			r.want(join, 20, "met")
		})
	}
}

// untried is a serde for which Build cannot tell that its bytes differ from others. It thus builds the topology of an earlier release.
type untried struct{ serde.Serde[int64] }

func (s untried) Append(dst []byte, topic string, n int64) ([]byte, error) {
	if topic == "" {
		return dst, errors.ErrUnsupported
	}
	return s.Serde.Append(dst, topic, n)
}

// On one partition, earlier releases were right without a common placement.
func TestStateOfSidesWithOtherKeySerdesContinues(t *testing.T) {
	t.Parallel()
	before, after := joinsOfNumbers(untried{serde.JSON[int64]()}), joinsOfNumbers(serde.JSON[int64]())
	for name := range after {
		t.Run(name, func(t *testing.T) {
			r := newKeysRig(t, 1)
			r.put("right", "%d", 0, 20, streams.KeyPartition)
			r.put("left", "play %d", 0, 10, streams.KeyPartition)
			r.want(before[name], 10, "met")
			r.put("left", "play %d", 10, 20, streams.KeyPartition)
			r.want(after[name], 20, "met")
		})
	}
}

func orMissed[K any](_ K, _ string, row *string) string {
	if row == nil {
		return "missed"
	}
	return "met"
}

func joinByKey(b *builder) {
	streams.LeftJoinTable(from(b, "left"), streams.TableFrom(b, "right", str, str), orMissed).To("out", str, str)
}

func countByKey(b *builder) {
	to(streams.GroupByKey(from(b, "left")).Count().ToStream(), "out", serde.JSON[int64]())
}

func TestTableOfAnotherPartitionerStopsAJoinUntilItIsRepartitioned(t *testing.T) {
	r := newKeysRig(t, 4)
	r.put("right", "%d", 0, 40, asLibrdkafka)
	r.put("left", "order %d", 0, 40, asLibrdkafka)
	join := func(fix func(*streams.Table[string, string]) *streams.Table[string, string]) func(*builder) {
		return func(b *builder) {
			orders, customers := rekeyed(from(b, "left")), fix(streams.TableFrom(b, "right", str, str))
			streams.LeftJoinTable(orders, customers, orMissed, named("join")).To("out", str, str)
		}
	}
	r.wantStop(join(func(t *streams.Table[string, string]) *streams.Table[string, string] { return t }),
		"", "LeftJoinTable", "placement_broker_test.go", "of right", "ToStream().Repartition().ToTable()")
	r.want(join(func(t *streams.Table[string, string]) *streams.Table[string, string] {
		return t.ToStream().Repartition().ToTable()
	}), 40, "met")
}

// The Java client's partitioner has hashed other bytes than the app writes for the key.
func TestTableWithOtherBytesForItsKeysStopsAJoin(t *testing.T) {
	r := newKeysRig(t, 4)
	r.put("right", " %d", 0, 40, streams.KeyPartition)
	r.put("left", "order %d", 0, 40, streams.KeyPartition)
	r.wantStop(func(b *builder) {
		metRows(streams.LeftJoinTable(byNumber(b), streams.TableFrom(b, "right", serde.JSON[int64](), str), orMissed), "")
	}, "", "Repartition()")
}

func TestOnePartitionerNeedsNoRepartition(t *testing.T) {
	t.Parallel()
	for name, partitioner := range map[string]func([]byte, int32) int32{"librdkafka": asLibrdkafka, "custom": byLastByte} {
		for app, define := range map[string]func(*builder){"met": joinByKey, "2": countByKey} {
			t.Run(name+" "+app, func(t *testing.T) {
				r := newKeysRig(t, 4)
				r.put("right", "%d", 0, 200, partitioner)
				r.put("left", "%d", 0, 200, partitioner)
				_, err := r.run(define)
				must(t, err)
				r.put("left", "%d", 0, 200, partitioner)
				r.want(define, 200, app)
			})
		}
	}
}

func TestTwoPartitionersWithTheirOwnKeysAreCounted(t *testing.T) {
	r := newKeysRig(t, 4)
	r.put("left", "%d", 0, 200, streams.KeyPartition)
	r.put("left", "%d", 200, 400, asLibrdkafka)
	r.want(countByKey, 400, "1")
}

// The second instance has not seen the first records. Neither would one that runs only some of the tasks.
func TestKeyInTwoPartitionsStopsACount(t *testing.T) {
	r := newKeysRig(t, 4)
	r.put("left", "%d", 0, 100, streams.KeyPartition)
	r.want(countByKey, 100, "1")
	r.put("left", "%d", 0, 100, asLibrdkafka)
	before := mustValue(kafka.Check(kadm.NewClient(r.client).FetchOffsets(t.Context(), "app"))).Offsets()
	id := r.wantStop(countByKey, "1", "Count", "has also come in partition", "Repartition()")
	mustValue(kafka.Check(kadm.NewClient(r.client).FetchOffsets(t.Context(), "app"))).Each(func(o kadm.OffsetResponse) {
		if was := before[o.Topic][o.Partition].At; o.At != was {
			t.Errorf("partition %d was committed from %d to %d", o.Partition, was, o.At)
		}
	})
	r.accept = []string{id}
	_, err := r.run(countByKey)
	must(t, err)
}

// marksAndLooksUp has two processors that share a store.
func marksAndLooksUp[K any](keys serde.Serde[K], keyOf func(string) K) func(*builder) {
	return func(b *builder) {
		marks := streams.NewStore(b, "marks", keys, str)
		streams.ProcessFunc(from(b, "right"), func(ctx streams.Context[string, string], r streams.Record[string, string]) error {
			return mustValue(marks.Open(ctx)).Put(keyOf(r.Key), "met")
		}, marks)
		streams.ProcessFunc(from(b, "left"), func(ctx streams.Context[string, string], r streams.Record[string, string]) (err error) {
			r.Value, _, err = mustValue(marks.Open(ctx)).Get(keyOf(r.Key))
			return cmp.Or(err, ctx.Forward(r))
		}, marks).To("out", str, str)
	}
}

func TestProcessorsThatKeepRowsByKeyAreChecked(t *testing.T) {
	t.Parallel()
	byKey := marksAndLooksUp(str, func(key string) string { return key })
	for name, c := range map[string]struct {
		define func(*builder)
		left   func([]byte, int32) int32
		stops  bool
	}{
		"one partitioner":  {byKey, asLibrdkafka, false},
		"two partitioners": {byKey, streams.KeyPartition, true},
		"other keys":       {marksAndLooksUp(serde.Int64(), func(string) int64 { return 0 }), streams.KeyPartition, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeysRig(t, 4)
			r.put("right", "%d", 0, 100, asLibrdkafka)
			if r.put("left", "%d", 0, 100, c.left); c.stops {
				r.wantStop(c.define, "met", "ProcessFunc", "Repartition()", "weir streams reset")
			} else {
				r.want(c.define, 100, "met")
			}
		})
	}
}

// Only the stores still have the first records.
func TestKeyInTwoPartitionsIsFoundAfterItsRecordsHaveExpired(t *testing.T) {
	t.Parallel()
	for name, define := range map[string]func(*builder){"count": countByKey, "windows": func(b *builder) {
		counts := streams.GroupByKey(from(b, "left")).WindowedBy(streams.Tumbling(1000 * 24 * time.Hour)).Count()
		to(streams.ToStreamBy(counts, func(w streams.Windowed[string], _ int64) string { return w.Key }), "out", serde.JSON[int64]())
	}} {
		t.Run(name, func(t *testing.T) {
			r := newKeysRig(t, 4)
			r.put("left", "%d", 0, 100, byLastByte)
			r.want(define, 100, "1")
			admin := kadm.NewClient(r.client)
			mustValue(kafka.Check(admin.DeleteRecords(t.Context(), mustValue(admin.ListEndOffsets(t.Context(), "left")).Offsets())))
			r.put("left", "%d", 7, 8, func(key []byte, n int32) int32 { return (byLastByte(key, n) + 1) % n })
			r.wantStop(define, "1", `key "7"`, "has also come in partition")
		})
	}
}

func TestTopicsOfTwoPartitionersStopAJoin(t *testing.T) {
	r := newKeysRig(t, 4)
	r.put("right", "%d", 0, 100, asLibrdkafka)
	r.put("left", "%d", 0, 100, streams.KeyPartition)
	r.wantStop(joinByKey, "met", "LeftJoinTable", "Repartition()")
}

// putUncommitted writes a row into a partition that its key does not belong to, in a transaction that stays open. No task can see it.
func (r *keysRig) putUncommitted(key string) {
	r.t.Helper()
	producer := mustValue(kgo.NewClient(kgo.SeedBrokers(r.brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionalID("rows"), kgo.TransactionTimeout(5*time.Minute)))
	r.t.Cleanup(producer.Close)
	must(r.t, producer.BeginTransaction())
	partition := (streams.KeyPartition([]byte(key), r.partitions) + 1) % r.partitions
	must(r.t, kafka.Produce(r.t.Context(), producer, &kgo.Record{Topic: "right", Key: []byte(key), Value: []byte("row"), Partition: partition, Timestamp: r.at}))
}

func TestMissOfAMisplacedRowIsNeverCommitted(t *testing.T) {
	r := newKeysRig(t, 4)
	r.put("left", "%d", 7, 8, streams.KeyPartition)
	r.putUncommitted("7")
	r.wantStop(joinByKey, "met", "LeftJoinTable", "Repartition()")
}

func TestMisplacedKeysStopAnAppBeforeItsFirstRecord(t *testing.T) {
	r := newKeysRig(t, 4)
	r.put("left", "%d", 0, 100, streams.KeyPartition)
	r.put("left", "%d", 0, 100, asLibrdkafka)
	r.wantStop(func(b *builder) {
		streams.GroupByKey(streams.FromPattern(b, regexp.MustCompile("lef."), str, str).Peek(func(key, _ string) { t.Errorf("got %s", key) })).Count()
	}, "", "Count", "has also come in partition")
}

// rounded returns a float that is -0 for odd numbers, and else 0.
func rounded(_, v string) float64 {
	return math.Round(0.25 - 0.5*float64(mustValue(strconv.Atoi(v))%2))
}

func countRounded(b *builder) {
	streams.GroupBy(from(b, "left"), rounded, serde.Float64()).Count().ToStream().To("out", serde.JSON[float64](), serde.JSON[int64]())
}

func TestZeroIsOneKey(t *testing.T) {
	r := newKeysRig(t, 4)
	r.put("left", "%d", 0, 10, streams.KeyPartition)
	r.want(countRounded, 1, "10")
}

// negativeZeros is the ID with which an app writes the keys of an earlier release.
const negativeZeros = "@negative-zeros"

// newEarlierRig returns a rig whose app is that of an earlier release, until accept is cleared.
func newEarlierRig(t *testing.T) *keysRig {
	t.Helper()
	r := newKeysRig(t, 4)
	app := &saved.App{ID: "app", Cluster: kafka.Cluster{Brokers: r.brokers, Logger: slog.New(slog.DiscardHandler)}}
	app.Client = mustValue(app.Cluster.Client(t.Context()))
	defer app.Client.Close()
	must(t, app.Put(t.Context(), 1, map[string]any{saved.RulesKey: saved.NewRules &^ saved.EqualKeys}))
	r.accept = []string{negativeZeros}
	return r
}

// countRoundedMembers has one row, with the number of distinct floats.
func countRoundedMembers(b *builder) {
	one := streams.GroupBy(from(b, "left"), func(string, string) string { return "all" }, str)
	to(streams.CountDistinct(one, rounded).ToStream(), "out", serde.JSON[int64]())
}

func TestZeroIsOneKeyInAnAppOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	for want, define := range map[string]func(*builder){"2": countRounded, "1": countRoundedMembers} {
		t.Run(want, func(t *testing.T) {
			r := newEarlierRig(t)
			r.put("left", "%d", 0, 1, streams.KeyPartition)
			r.want(define, 1, "1")
			r.accept = nil
			r.put("left", "%d", 1, 2, streams.KeyPartition)
			r.want(define, 1, want)
		})
	}
}

func TestNegativeZeroOfAnEarlierReleaseStopsAnApp(t *testing.T) {
	t.Parallel()
	for name, define := range map[string]func(*builder){"key": countRounded, "member": countRoundedMembers} {
		t.Run(name, func(t *testing.T) {
			r := newEarlierRig(t)
			r.accept = nil // the first run finds none
			r.want(define, 0, "")
			r.accept = []string{negativeZeros}
			r.put("left", "%d", 1, 2, streams.KeyPartition)
			r.want(define, 1, "1")
			r.accept = nil
			r.put("left", "%d", 2, 3, streams.KeyPartition)
			r.wantStop(define, "1", "open store", "negative zero", negativeZeros)
		})
	}
}

func TestNegativeZeroInFlightStopsAnApp(t *testing.T) {
	r := newEarlierRig(t)
	count := func(b *builder) {
		keyed := streams.SelectKey(from(b, "left"), rounded).Repartition(named("zeros"), streams.KeySerde(serde.Float64()))
		streams.GroupByKey(keyed).Count().ToStream().To("out", serde.JSON[float64](), serde.JSON[int64]())
	}
	r.want(count, 0, "")
	key := mustValue(serde.Float64().Append(nil, "", math.Copysign(0, -1)))
	written := &kgo.Record{Topic: "app-zeros-repartition", Key: key, Value: []byte("1"), Partition: streams.KeyPartition(key, r.partitions)}
	must(t, kafka.Produce(t.Context(), r.client, written))
	r.accept = nil
	r.put("left", "%d", 0, 1, streams.KeyPartition)
	_, err := r.run(count)
	if !strings.Contains(fmt.Sprint(err), negativeZeros) {
		t.Fatalf("got %v", err)
	}
}

func TestAppOfAnEarlierReleaseKeepsItsNegativeZeroWhileThatIsRight(t *testing.T) {
	r := newEarlierRig(t)
	r.put("left", "%d", 1, 2, streams.KeyPartition)
	if rows, err := r.run(countRounded); err != nil || rows["-0"] != "1" {
		t.Fatalf("got %v, %v", rows, err)
	}
	r.put("left", "%d", 2, 4, streams.KeyPartition)
	if _, err := r.run(countRounded); err == nil || !strings.Contains(err.Error(), "add 0 to a float") {
		t.Fatalf("got %v", err)
	}
}

func TestInstantKeepsItsZoneUntilItComesInAnother(t *testing.T) {
	r := newKeysRig(t, 4)
	count := func(b *builder) {
		day := func(_, v string) time.Time { return time.Unix(0, 0).In(time.FixedZone("", -3600*(1+len(v)))) }
		days := streams.GroupBy(from(b, "left"), day, serde.JSON[time.Time]()).Count()
		streams.ToStreamBy(days, func(t time.Time, _ int64) string { return t.Format(time.DateOnly) }).To("out", str, serde.JSON[int64]())
	}
	r.put("left", "%d", 0, 9, streams.KeyPartition)
	if rows, err := r.run(count); err != nil || rows["1969-12-31"] != "9" {
		t.Fatalf("got %v, %v", rows, err)
	}
	r.put("left", "%d", 9, 11, streams.KeyPartition)
	_, err := r.run(count)
	if err == nil || !strings.Contains(err.Error(), "call UTC") {
		t.Fatalf("got %v", err)
	}
}
