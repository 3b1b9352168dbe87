package streamstest_test

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

type (
	words      = streams.Stream[string, string]
	wordRecord = streams.Record[string, string]
	wordCtx    = streams.Context[string, string]
)

// startDriver runs a topology that reads the topic "in". The keys a, c and d are in different partitions.
func startDriver(t *testing.T, build func(b *streams.Builder, in *words), opts ...streamstest.Option) *streamstest.Driver {
	t.Helper()
	b := streams.NewBuilder()
	build(b, streams.From(b, "in", serde.String(), serde.String()))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d, err := streamstest.New(topology, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { check(t, d.Close()) })
	return d
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pipeAll pipes records of the form KEY=VALUE@TIME.
func pipeAll(t *testing.T, d *streamstest.Driver, topic, records string) {
	t.Helper()
	for r := range strings.FieldsSeq(records) {
		var key, value string
		var at int64
		_, err := fmt.Sscan(strings.NewReplacer("=", " ", "@", " ").Replace(r), &key, &value, &at)
		check(t, err)
		check(t, streamstest.Input(d, topic, serde.String(), serde.String()).Pipe(key, value, at))
	}
}

func wantOutput(t *testing.T, d *streamstest.Driver, want string) {
	t.Helper()
	var got []string
	for _, m := range d.Drain() {
		got = append(got, fmt.Sprintf("%s=%s", m.Key, m.Value))
	}
	if text := strings.Join(got, " "); text != want {
		t.Errorf("output %q, want %q", text, want)
	}
}

func toOut(s *words) { s.To("out", serde.String(), serde.String()) }

// withPartition replaces each value by the partition of its task.
func withPartition(s *words) *words {
	return streams.ProcessFunc(s, func(ctx wordCtx, r wordRecord) error {
		return ctx.Forward(wordRecord{Key: r.Key, NullKey: r.NullKey, Value: fmt.Sprint(ctx.TaskID().Partition), Timestamp: r.Timestamp})
	})
}

func TestRecordsGetThePartitionsOfACluster(t *testing.T) {
	byValue := func(s *words, opts ...streams.Option) *words {
		return streams.SelectKey(s, func(_, v string) string { return v }).Repartition(opts...)
	}
	among := func(count int32) func(key string) int32 {
		return func(key string) int32 { return streams.KeyPartition([]byte(key), count) }
	}
	for name, c := range map[string]struct {
		route func(*words) *words
		opts  []streamstest.Option
		want  func(key string) int32
	}{
		"input":         {func(s *words) *words { return s }, nil, among(4)},
		"seven":         {func(s *words) *words { return s }, []streamstest.Option{streamstest.Partitions(7)}, among(7)},
		"repartition":   {func(s *words) *words { return byValue(s) }, nil, among(4)},
		"fixed count":   {func(s *words) *words { return byValue(s, streams.Partitions(9)) }, nil, among(9)},
		"one partition": {func(s *words) *words { return byValue(s, streams.Partitions(9)) }, []streamstest.Option{streamstest.Partitions(1)}, among(1)},
		"partitioner": {func(s *words) *words {
			return byValue(s, streams.PartitionBy(func(_, _ string, n int32) int32 { return n - 1 }))
		}, nil, func(string) int32 { return 3 }},
	} {
		t.Run(name, func(t *testing.T) {
			d := startDriver(t, func(_ *streams.Builder, in *words) { toOut(withPartition(c.route(in))) }, c.opts...)
			for i := range 20 {
				key := fmt.Sprint("k", i)
				pipeAll(t, d, "in", fmt.Sprintf("%s=%s@1", key, key))
				wantOutput(t, d, fmt.Sprintf("%s=%d", key, c.want(key)))
			}
		})
	}
}

func TestRecordsWithoutKeysTakeTurns(t *testing.T) {
	d := startDriver(t, func(_ *streams.Builder, in *words) { toOut(withPartition(in)) })
	for range 5 {
		check(t, d.PipeMessage(processor.Message{Topic: "in", Value: []byte("x")}))
	}
	wantOutput(t, d, "=0 =1 =2 =3 =0")
}

func TestBadPartitionsAreErrors(t *testing.T) {
	b := streams.NewBuilder()
	toOut(streams.From(b, "in", serde.String(), serde.String()).Repartition(streams.PartitionBy(func(_, _ string, n int32) int32 { return n })))
	topology, err := b.Build()
	check(t, err)
	if _, err := streamstest.New(topology, streamstest.Partitions(0)); err == nil {
		t.Error("a driver without partitions has started")
	}
	d, err := streamstest.New(topology)
	check(t, err)
	if err := d.PipeMessage(processor.Message{Topic: "in", Key: []byte("a")}); err == nil || !strings.Contains(err.Error(), "partition 4") {
		t.Errorf("error %v, want one about partition 4", err)
	}
}

// The driver cannot know how the producer of the table places its rows, or how many partitions it has.
func TestJoinedTopicsFollowTheTopology(t *testing.T) {
	last := func(_, _ string, n int32) int32 { return n - 1 }
	for name, opt := range map[string]streams.Option{"count": streams.Partitions(9), "partitioner": streams.PartitionBy(last)} {
		t.Run(name, func(t *testing.T) {
			d := startDriver(t, func(b *streams.Builder, in *words) {
				rows := streams.TableFrom(b, "rows", serde.String(), serde.String())
				toOut(streams.JoinTable(in.Repartition(opt), rows, func(_, l, r string) string { return l + r }))
			})
			pipeAll(t, d, "rows", "a=1@1 c=2@1 d=3@1")
			pipeAll(t, d, "in", "a=x@2 c=y@2 d=z@2")
			wantOutput(t, d, "a=x1 c=y2 d=z3")
		})
	}
}

// total counts all records in one row of its store.
func total(b *streams.Builder, in *words) {
	totals := streams.NewStore(b, "totals", serde.String(), serde.Int64())
	toOut(streams.ProcessFunc(in, func(ctx wordCtx, r wordRecord) error {
		store, err := totals.Open(ctx)
		if err != nil {
			return err
		}
		n, _, err := store.Get("all")
		if err == nil {
			err = store.Put("all", n+1)
		}
		if err != nil {
			return err
		}
		return ctx.Forward(wordRecord{Key: r.Key, NullKey: r.NullKey, Value: fmt.Sprint(n + 1), Timestamp: r.Timestamp})
	}, totals))
}

func TestStoreThatExpectsAllKeysIsWrong(t *testing.T) {
	d := startDriver(t, total)
	pipeAll(t, d, "in", "a=x@1 c=x@2 d=x@3")
	wantOutput(t, d, "a=1 c=1 d=1")
	store, err := streamstest.KeyValue(d, "totals", serde.String(), serde.Int64())
	check(t, err)
	if _, _, err := store.Get("all"); err == nil || !strings.Contains(err.Error(), "streamstest.Partitions(1)") {
		t.Errorf("error %v, want advice", err)
	}

	for name, d := range map[string]*streamstest.Driver{
		"option":      startDriver(t, total, streamstest.Partitions(1)),
		"repartition": startDriver(t, func(b *streams.Builder, in *words) { total(b, in.Repartition(streams.Partitions(1))) }),
	} {
		t.Run(name, func(t *testing.T) {
			pipeAll(t, d, "in", "a=x@1 c=x@2 d=x@3")
			wantOutput(t, d, "a=1 c=2 d=3")
		})
	}
}

func rowsText(t *testing.T, rows iter.Seq2[statestore.Row[string, int64], error]) string {
	t.Helper()
	var texts []string
	for r, err := range rows {
		check(t, err)
		texts = append(texts, fmt.Sprintf("%s@%d=%d", r.Key, r.Start, r.Value))
	}
	return strings.Join(texts, " ")
}

func TestStoresHaveTheRowsOfAllPartitions(t *testing.T) {
	d := startDriver(t, func(_ *streams.Builder, in *words) {
		g := streams.GroupByKey(in)
		g.Count(streams.Store("kv"))
		g.WindowedBy(streams.Tumbling(10 * time.Millisecond).Grace(time.Second)).Count(streams.Store("w"))
		g.WindowedBySession(streams.Sessions(5 * time.Millisecond).Grace(time.Second)).Count(streams.Store("s"))
	})
	keys, counts := serde.String(), serde.Int64()
	kv, err := streamstest.KeyValue(d, "kv", keys, counts)
	check(t, err)
	w, err := streamstest.Window(d, "w", keys, counts)
	check(t, err)
	s, err := streamstest.Session(d, "s", keys, counts)
	check(t, err)
	check(t, kv.PutAt("e", 7, 0)) // the record of its key must find it
	pipeAll(t, d, "in", "d=x@1 c=x@2 a=x@3 e=x@4 c=x@12")
	n, _, err := kv.Get("c")
	check(t, err)
	got := []string{
		fmt.Sprint(n), rowsText(t, kv.All(statestore.Ascending)), rowsText(t, kv.Range("c", "d", statestore.Descending)),
		rowsText(t, w.Fetch("c", 0, 99, statestore.Descending)), rowsText(t, w.All(statestore.Ascending)),
		rowsText(t, s.FetchSessions("c", 0, 99, statestore.Ascending)), rowsText(t, s.FetchAll(0, 3, statestore.Ascending)),
	}
	want := []string{
		"2", "a@0=1 c@0=2 d@0=1 e@0=8", "d@0=1 c@0=2",
		"c@10=1 c@0=1", "a@0=1 c@0=1 c@10=1 d@0=1 e@0=1",
		"c@2=1 c@12=1", "a@3=1 c@2=1 d@1=1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestStoreErrorsReachTheCaller(t *testing.T) {
	d := startDriver(t, func(_ *streams.Builder, in *words) { in.ToTable(streams.Store("rows")) })
	pipeAll(t, d, "in", "a=x@1 c=y@2")
	if _, err := streamstest.KeyValue(d, "missing", serde.String(), serde.String()); err == nil {
		t.Error("a missing store was opened")
	}
	rows, err := streamstest.KeyValue(d, "rows", serde.String(), serde.Int64())
	check(t, err)
	if _, _, err := rows.Get("c"); err == nil {
		t.Error("Get has read a text as a number")
	}
	var errs []error
	for _, err := range rows.All(statestore.Ascending) {
		errs = append(errs, err)
	}
	if len(errs) != 1 || errs[0] == nil {
		t.Errorf("All has yielded %v, want one error", errs)
	}
}

// alarms sets a timer for the time in each value.
func alarms(b *streams.Builder, in *words) {
	timers := streams.NewTimers(b, "alarms", streams.WatermarkTime, serde.String(), serde.String())
	toOut(streams.ProcessFunc(in, func(ctx wordCtx, r wordRecord) error {
		var due int64
		if _, err := fmt.Sscan(r.Value, &due); err != nil {
			return ctx.Forward(r)
		}
		own, err := timers.Open(ctx)
		if err != nil {
			return err
		}
		return own.Set(r.Key, r.Value, time.UnixMilli(due))
	}, streams.OnTimer(timers, func(ctx wordCtx, r wordRecord) error { return ctx.Forward(r) })))
}

func TestTimersOfAllPartitionsFireInOrder(t *testing.T) {
	d := startDriver(t, alarms)
	pipeAll(t, d, "in", "a=30@1 e=20@2 d=20@3 c=10@4 b=99@5")
	pipeAll(t, d, "in", "a=98@9")
	wantOutput(t, d, "")
	pipeAll(t, d, "in", "b=97@50")
	wantOutput(t, d, "c=10 d=20 e=20")
	check(t, d.AdvanceWatermark(97))
	wantOutput(t, d, "b=97")
	check(t, d.AdvanceWatermark(5))
	check(t, d.Finish())
	wantOutput(t, d, "a=98")
}

func finalCounts(s *words) {
	counts := streams.GroupByKey(s).WindowedBy(streams.Tumbling(10 * time.Millisecond).Grace(0)).EmitStrategy(streams.OnWindowClose).Count()
	toOut(streams.Map(counts.ToStream(), func(w streams.Windowed[string], n int64) (string, string) { return w.Key, fmt.Sprint(n) }))
}

func TestOneClockClosesAllWindows(t *testing.T) {
	for name, route := range map[string]func(*words) *words{
		"direct":      func(s *words) *words { return s },
		"repartition": func(s *words) *words { return s.Repartition() },
	} {
		t.Run(name, func(t *testing.T) {
			d := startDriver(t, func(_ *streams.Builder, in *words) { finalCounts(route(in)) })
			pipeAll(t, d, "in", "d=x@1 c=x@1 a=x@1 a=x@1 b=x@10")
			wantOutput(t, d, "a=2 c=1 d=1")
			pipeAll(t, d, "in", "d=late@9 d=x@10")
			check(t, d.AdvanceWatermark(19))
			wantOutput(t, d, "")
			check(t, d.AdvanceWatermark(20))
			pipeAll(t, d, "in", "c=late@19")
			check(t, d.Finish())
			wantOutput(t, d, "b=1 d=1")
			if n, reasons := d.Dropped(); n != 2 {
				t.Errorf("dropped %v, want the two late records", reasons)
			}
		})
	}
}

// repeater forwards its last record at each punctuation.
type repeater struct {
	clock processor.PunctuationType
	last  wordRecord
}

func (p *repeater) Init(ctx wordCtx) error {
	ctx.Schedule(10*time.Millisecond, p.clock, func(now int64) error {
		return ctx.Forward(wordRecord{Key: p.last.Key, Value: fmt.Sprint(now), Timestamp: now})
	})
	return nil
}

func (p *repeater) Process(r wordRecord) error { p.last = r; return nil }
func (p *repeater) Close() error               { return nil }

func TestPunctuationsRunInTheTasksThatHadRecords(t *testing.T) {
	start := func(clock processor.PunctuationType) *streamstest.Driver {
		return startDriver(t, func(_ *streams.Builder, in *words) {
			toOut(streams.Process(in, func() streams.Processor[string, string, string, string] { return &repeater{clock: clock} }))
		})
	}
	for _, clock := range []processor.PunctuationType{processor.StreamTime, processor.WatermarkTime} {
		d := start(clock)
		pipeAll(t, d, "in", "d=x@0 c=x@5 d=x@12")
		wantOutput(t, d, "d=0 c=12 d=12")
	}
	d := start(processor.WallClock)
	check(t, d.AdvanceWallClock(10*time.Millisecond))
	pipeAll(t, d, "in", "d=x@0")
	check(t, d.AdvanceWallClock(10*time.Millisecond))
	pipeAll(t, d, "in", "c=x@0")
	check(t, d.AdvanceWallClock(5*time.Millisecond))
	check(t, d.AdvanceWallClock(5*time.Millisecond))
	wantOutput(t, d, "=10 d=20 c=30 d=30")
}

func TestRetryHoldsTheRecordsOfOtherPartitions(t *testing.T) {
	failures := 1
	d := startDriver(t, func(_ *streams.Builder, in *words) {
		finalCounts(in.Peek(func(key, _ string) {
			if key == "c" && failures > 0 {
				failures--
				panic("not yet")
			}
		}))
	}, streamstest.OnError(func(streams.ErrorEvent) streams.Decision { return streams.Retry }))
	pipeAll(t, d, "in", "a=x@1 c=x@2 d=x@50")
	wantOutput(t, d, "")
	check(t, d.AdvanceWallClock(time.Second))
	wantOutput(t, d, "a=1 c=1")
}

func TestDueResultsComeBeforeTheRecord(t *testing.T) {
	d := startDriver(t, alarms)
	pipeAll(t, d, "in", "c=10@1 d=10@2 a=now@10")
	wantOutput(t, d, "c=10 d=10 a=now")

	d = startDriver(t, func(_ *streams.Builder, in *words) { finalCounts(in) })
	pipeAll(t, d, "in", "d=x@1 c=x@2 a=x@3 b=x@10")
	wantOutput(t, d, "a=1 c=1 d=1")
}

func TestRecordAdvancesTheTimeOfTasksThatItDoesNotReach(t *testing.T) {
	d := startDriver(t, func(b *streams.Builder, in *words) {
		alarms(b, in.Filter(func(_, value string) bool { return value != "skip" }).Repartition())
		toOut(streams.From(b, "other", serde.String(), serde.String()))
	})
	pipeAll(t, d, "in", "c=10@1")
	pipeAll(t, d, "other", "a=unrelated@20")
	pipeAll(t, d, "in", "a=skip@10")
	wantOutput(t, d, "a=unrelated c=10")
}
