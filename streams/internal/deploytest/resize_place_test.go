//go:build integration

package deploytest_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/serde"
)

// byNumber is a partitioner for keys such as k7.
func byNumber(key []byte, partitions int32) int32 {
	n, _ := strconv.Atoi(string(key[1:]))
	return int32(n) % partitions
}

func placing(o streams.ResizeOptions, f func([]byte, int32) int32, stores ...string) streams.ResizeOptions {
	o.Place = map[string]func([]byte, int32) int32{}
	for _, store := range stores {
		o.Place[store] = f
	}
	return o
}

func (r *rig) produceByNumber(records ...*kgo.Record) {
	counts := r.counts()
	for _, record := range records {
		record.Partition = byNumber(record.Key, counts[record.Topic])
	}
	r.send(records...)
}

func TestAProducerWithAnotherPartitioner(t *testing.T) {
	t.Parallel()
	c := idleCounter(t, func(b *streams.Builder) *streams.Table[string, int64] {
		g := streams.GroupByKey(lines(b))
		g.Count(streams.Store("more"))
		return g.Count(streams.Store("counts"))
	})
	c.produceByNumber(c.records()...)
	c.verify()
	o := to(3)
	for _, o.DryRun = range []bool{true, false} {
		c.refused(o, "cannot place the keys of store counts: key", "cannot place the keys of store more", "ResizeOptions.Place")
	}
	c.refused(placing(o, func([]byte, int32) int32 { return 7 }, "counts", "more"), "returned 7 for 2 partitions")
	c.refused(placing(o, func([]byte, int32) int32 { panic("oops") }, "counts", "more"), "panicked: oops")
	c.resize(placing(o, byNumber, "counts", "more"))
	c.produceByNumber(c.records()...)
	c.verify()
}

func TestAForeignKeyJoinWithOtherPartitioners(t *testing.T) {
	t.Parallel()
	text, got := serde.String(), &results{updates: map[string]string{}}
	r := newRig(t, map[string]int32{"left": 2, "right": 1}, func(b *streams.Builder) {
		left, right := streams.TableFrom(b, "left", text, text, streams.Store("l")), streams.TableFrom(b, "right", text, text, streams.Store("r"))
		streams.JoinForeign(left, right, func(_, v string) (string, bool) { return v, true }, func(_, _, v string) string { return v },
			streams.Named("j"), streams.PartitionForeignBy(func(key string, n int32) int32 { return byNumber([]byte(key), n) })).
			ToStream().ForEach(got.update)
	})
	update := func(value string) {
		var records []*kgo.Record
		for i := range keys {
			records = append(records, record("right", fmt.Sprint("r", i), value))
		}
		r.produceByNumber(records...)
		r.drain()
		for i := range keys {
			if v := got.updates[fmt.Sprint("l", i)]; v != value {
				t.Errorf("l%d is joined with %q, want %q", i, v, value)
			}
		}
	}
	for i := range keys {
		r.produceByNumber(record("left", fmt.Sprint("l", i), fmt.Sprint("r", i*7%5)))
	}
	update("old")
	o := streams.ResizeOptions{Partitions: map[string]int32{"left": 3, "right": 2}}
	r.refused(o, "store j-subscription-store (", "store r (", "a function chooses the partitions")
	r.refused(placing(o, byNumber, "r", "j-subscription-store"), "store l:", "in the left table")
	r.resize(placing(o, byNumber, "l", "r", "j-subscription-store"))
	update("new")
}

// tally counts records under their key and a suffix.
type tally struct {
	ref  streams.StoreRef[string, int64]
	ctx  streams.Context[string, int64]
	rows streams.KV[string, int64]
}

func (p *tally) Init(ctx streams.Context[string, int64]) (err error) {
	p.ctx = ctx
	p.rows, err = p.ref.Open(ctx)
	return err
}

func (p *tally) Process(r streams.Record[string, string]) error {
	n, _, err := p.rows.Get(r.Key + "/n")
	if err == nil {
		err = p.rows.Put(r.Key+"/n", n+1)
	}
	if err != nil {
		return err
	}
	return p.ctx.Forward(streams.Record[string, int64]{Key: r.Key, Value: n + 1, Timestamp: r.Timestamp})
}

func (p *tally) Close() error { return nil }

func TestTheStoreOfAProcessor(t *testing.T) {
	t.Parallel()
	c := newCounter(t, func(b *streams.Builder) *streams.Table[string, int64] {
		ref := streams.NewStore(b, "counts", serde.String(), serde.Int64())
		return streams.Process(lines(b), func() streams.Processor[string, string, string, int64] { return &tally{ref: ref} }, ref).ToTable()
	})
	c.refused(to(3), "store counts (NewStore at ", "need not be those of its records")
	c.refused(placing(to(3), nil, "counts"), `/n" is in partition`)
	c.resize(placing(to(3), func(key []byte, n int32) int32 { return streams.KeyPartition(key[:len(key)-2], n) }, "counts"))
	c.round()
}

// another is a serde of another type.
type another struct{ serde.Serde[string] }

func TestStoresThatCanOnlyBeDiscarded(t *testing.T) {
	t.Parallel()
	text := serde.String()
	r := newRig(t, map[string]int32{"in": 1, "wide": 2}, func(b *streams.Builder) {
		in := lines(b)
		streams.GroupByKey(in).Count(streams.Store("local"), streams.NoChangelog())
		streams.GroupByKey(in, streams.KeySerde[string](another{text})).Count(streams.Store("recoded"))
		streams.GroupByKey(in.Merge(streams.From(b, "wide", text, text))).Count(streams.Store("merged"))
		streams.GroupByKey(in.Repartition(streams.PartitionBy(func(_, v string, n int32) int32 { return int32(len(v)) % n }))).
			Count(streams.Store("chosen"))
		streams.GroupByKey(in).Count(streams.Store("kept"))
	})
	r.produce(record("in", "a", "x"), record("in", "b", "xx"))
	r.drain()
	o := to(3)
	r.refused(o, "store local", "no changelog", "store recoded", "key serde is not that of topic in", "store merged", "counts differ",
		"store chosen", "a function chooses")
	o.Discard = []string{"local", "recoded", "merged", "chosen"}
	r.resize(o)
	if kept, merged := r.read("app-kept-changelog"), r.read("app-merged-changelog"); len(kept) != 2 || len(merged) != 0 {
		t.Errorf("the changelogs have %d and %d records", len(kept), len(merged))
	}
	r.drain()
}

func TestAStoreWhoseInputDoesNotGrow(t *testing.T) {
	t.Parallel()
	c := idleCounter(t, func(b *streams.Builder) *streams.Table[string, int64] {
		in := lines(b)
		in.Merge(streams.From(b, "other", serde.String(), serde.String())).ForEach(func(_, _ string) {})
		return streams.GroupByKey(in).Count(streams.Store("counts"))
	})
	_, err := c.adm.CreateTopic(c.ctx, 2, 1, nil, "other")
	c.check(err)
	c.round()
	if plan := c.resize(streams.ResizeOptions{Partitions: map[string]int32{"other": 3}}); plan.String() !=
		"other: 2 to 3 partitions\napp-counts-changelog: 2 to 3 partitions" {
		t.Errorf("the plan is\n%s", plan)
	}
	c.round()
}

func TestFinalResultsNeedKnownKeysOrAMultiple(t *testing.T) {
	t.Parallel()
	got := &results{}
	r := newRig(t, map[string]int32{"in": 2}, func(b *streams.Builder) {
		streams.GroupByKey(lines(b)).WindowedBy(streams.Tumbling(time.Second).Grace(0)).EmitStrategy(streams.OnWindowClose).Count(streams.Store("counts")).
			ToStream().ForEach(func(w streams.Windowed[string], _ int64) { got.final("%s", w.Key) })
	})
	for i, key := range []string{"k0", "k1", "k2", "k3"} {
		record := record("in", key, "x")
		record.Timestamp = time.UnixMilli(int64(5000 * (i + 1)))
		r.produceByNumber(record)
	}
	r.drain()
	r.refused(placing(to(3), byNumber, "counts"), "emitted their windows up to different times", "choose a multiple")
	r.resize(placing(to(4), byNumber, "counts"))
	r.config.StopAtEnd = true
	r.check(r.app().Run(r.ctx))
	if lines := fmt.Sprint(got.lines()); lines != "map[k0:1 k1:1 k2:1 k3:1]" {
		t.Errorf("the final results are %s", lines)
	}
}

func TestResizeIsRefusedInTheMiddleOfAWindow(t *testing.T) {
	t.Parallel()
	r := newRig(t, map[string]int32{"in": 1}, func(b *streams.Builder) {
		streams.GroupByKey(lines(b)).WindowedBy(streams.Tumbling(time.Second)).EmitStrategy(streams.OnWindowClose).Count(streams.Store("counts"))
	})
	r.produce(record("in", "k", "x"))
	r.drain()
	committed, err := r.adm.FetchOffsets(r.ctx, "app")
	r.check(err)
	o, _ := committed.Lookup("in", 0)
	m := commit.Decode(o.Metadata)
	m.Marks[op.PartlyEmittedPrefix("counts")+"0"] = 1
	o.Metadata = m.Encode()
	r.check(r.adm.CommitAllOffsets(r.ctx, "app", kadm.OffsetsList{o.Offset}.Offsets()))
	r.refused(to(2), "store counts", "a part of a closed window", "App.Drained")
	r.drain() // drops the mark, which belongs to no window
	r.resize(to(2))
}

func TestKeysThatDoNotFitTheirStore(t *testing.T) {
	t.Parallel()
	r := newRig(t, map[string]int32{"in": 1}, func(b *streams.Builder) {
		streams.GroupByKey(lines(b)).WindowedBy(streams.Tumbling(time.Second).Grace(0)).Count(streams.Store("counts"))
	})
	r.drain()
	r.send(record(changelog, "short", "x"))
	r.refused(to(2), "store counts", "too short")
}
