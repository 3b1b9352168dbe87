package runtime

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/global"
	"github.com/weirstream/weir/streams/internal/runtime/staleness"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
)

const (
	testRetention = 80 * time.Second
	longAbsence   = 2 * testRetention
)

// fakeLogAdmin describes one partition.
type fakeLogAdmin struct {
	offsets Offsets
	tp      TopicPartition
	cutOff  atomic.Bool
	denied  bool
	asked   int // for the config of a topic
}

func (a *fakeLogAdmin) TopicEnds(ctx context.Context, _ []string) map[TopicPartition]int64 {
	if a.cutOff.Load() {
		return nil
	}
	ends, _ := a.offsets.Ends(ctx, []TopicPartition{a.tp})
	return ends
}

func (a *fakeLogAdmin) TombstoneRetentions(_ context.Context, topics []string) (retentions map[string]int64, denied []string) {
	if a.asked += len(topics); a.denied {
		return nil, topics
	}
	if a.cutOff.Load() {
		return nil, nil
	}
	return map[string]int64{a.tp.Topic: testRetention.Milliseconds()}, nil
}

func (b *fixture) watchLogs() *fakeLogAdmin {
	admin := &fakeLogAdmin{offsets: b.cluster, tp: TopicPartition{Topic: changelogTopic}}
	b.o.Logs = NewLogWatch(b.t.Context(), admin, "app", b.prog.Topology, b.o.Logger, func(string) error { return nil })
	go b.o.Logs.Run(b.t.Context())
	return admin
}

// skipOffset appends an offset without a record to the changelog. With all, compaction has also removed the records before it, as it
// does for a tombstone.
func (b *fixture) skipOffset(all bool) {
	b.cluster.mu.Lock()
	defer b.cluster.mu.Unlock()
	tp := TopicPartition{Topic: changelogTopic}
	b.cluster.topics[tp] = append(b.cluster.topics[tp], Message{Offset: compacted})
	for i := range b.cluster.topics[tp] {
		if all {
			b.cluster.topics[tp][i].Offset = compacted
		}
	}
}

func (b *fixture) wantCount(want int64) {
	b.t.Helper()
	if n, err := b.count(true); n != want || err != nil {
		b.t.Errorf("count %d, %v; want %d", n, err, want)
	}
}

// In these tests the changelog loses all its records, so the count shows whether the store was restored again.
func TestStoreThatMayHaveMissedATombstoneIsRestoredAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		idle, away    time.Duration
		skipped       int
		transactional bool
		noAge         bool
		want          int64
		reported      int64
	}{
		"long absence":                 {away: longAbsence, skipped: 2},
		"short absence":                {away: time.Second, skipped: 2, want: 7, reported: 1},
		"short absence, after idling":  {idle: longAbsence, away: time.Second, skipped: 2, want: 7, reported: 1},
		"stopped at the end":           {away: longAbsence, want: 7, reported: 1},
		"stopped before a marker":      {away: longAbsence, skipped: 1, transactional: true, want: 7, reported: 1},
		"earlier release":              {away: longAbsence, skipped: 2, noAge: true, reported: 1},
		"earlier release, not skipped": {away: longAbsence, noAge: true, want: 7, reported: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(b *fixture) {
				if c.transactional {
					b.o.TransactionTimeout = time.Minute
				}
				sub := &b.prog.Topology.Subtopologies[0]
				sub.Stores = append(sub.Stores, graph.Store{Name: "unlogged", Persistent: true})
				b.watchLogs()
				b.writeChangelog(7)
				b.start()
				time.Sleep(time.Second + c.idle)
				b.end()
				db, row := b.disk.dbs[TaskID{}], []byte("\x7fnot in the changelog")
				var batch statestore.Batch
				batch.Put(row, row)
				must(t, db.Apply(&batch, nil))
				if c.noAge {
					must(t, db.Apply(&statestore.Batch{}, taskdb.Positions{"complete/" + changelogTopic: taskdb.None}))
				}
				for range c.skipped {
					b.skipOffset(true)
				}
				time.Sleep(c.away)
				positions, err := taskdb.ReadPositions(db)
				must(t, err)
				restarted := NewOffsetSums()
				restarted.SetFromPositions(TaskID{}, positions, b.o.Setup)
				if c.noAge {
					b.o.OffsetSums = restarted
				}
				for _, sums := range []*OffsetSums{b.o.OffsetSums, restarted} {
					if got := sums.State(b.o.Logs)[TaskID{}]; got != c.reported {
						t.Errorf("reports %d to the assignor", got)
					}
				}
				b.start()
				b.settle()
				b.wantCount(c.want)
				b.end()
				if _, kept, _ := db.Get(nil, row); !kept || b.disk.wiped > 0 {
					t.Error("more than the store was deleted")
				}
			})
		})
	}
}

func TestOldStoreThatSkipsNoOffsetIsKept(t *testing.T) {
	t.Parallel()
	inBubble(t, func(b *fixture) {
		b.watchLogs()
		b.writeChangelog(1, 2, 3)
		b.start()
		b.end()
		time.Sleep(longAbsence)
		b.writeChangelog(4, 5)
		b.start()
		if b.wantCount(5); b.status().Restored != 2 {
			t.Errorf("status %+v", b.status())
		}
		b.end()
	})
}

// cutOffLog fetches no changelog records while a flag is set.
type cutOffLog struct {
	Log
	cutOff *atomic.Bool
}

func (l cutOffLog) PollRestore(ctx context.Context, wait time.Duration, limit int) ([]Fetched, error) {
	if l.cutOff.Load() {
		time.Sleep(wait)
		return nil, nil
	}
	return l.Log.PollRestore(ctx, wait, limit)
}

func TestReaderThatWasCutOffRestoresAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		standby, memory, cutOff bool
		want                    int64
	}{
		"idle standby":      {standby: true, want: 7},
		"standby":           {standby: true, cutOff: true},
		"standby in memory": {standby: true, memory: true, cutOff: true},
		"restore":           {cutOff: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(b *fixture) {
				b.prog.Topology.Subtopologies[0].Stores[0].Persistent = !c.memory
				admin := b.watchLogs()
				dial := b.o.Dial
				b.o.Dial = func(ctx context.Context, r Rebalancer, topics []string) (Log, error) {
					log, err := dial(ctx, r, topics)
					return cutOffLog{log, &admin.cutOff}, err
				}
				b.writeChangelog(7)
				if c.standby {
					b.launch()
					b.setStandbys(firstTask(), nil)
				} else {
					b.writeChangelog(7)
					b.o.PollRecords = 1
					b.o.OnRestore = func(e RestoreEvent) { admin.cutOff.Store(e.Step == RestoreBatch && e.Next == 1 && e.End == 2) }
					b.start()
				}
				admin.cutOff.Store(c.cutOff)
				time.Sleep(longAbsence)
				b.skipOffset(true)
				admin.cutOff.Store(false)
				b.settle()
				b.settle()
				b.wantCount(c.want)
				b.end()
			})
		})
	}
}

func TestLoadThatOutlastsTheRetentionIsRefused(t *testing.T) {
	t.Parallel()
	logs := &LogWatch{onSlowLoad: func(topic string) error { return errors.New(topic) }}
	var tracker staleness.Tracker
	tracker.Begin(-1, false, staleness.Sample{At: 1000, End: 100, Retention: 1000})
	for _, read := range []struct {
		at, offset int64
		topic      string
	}{{3000, 5, "first"}, {3900, 5, "in time"}, {4100, 0, "no gap"}, {4200, 5, "too late"}} {
		f := &Fetched{TopicPartition: TopicPartition{Topic: read.topic}, Messages: []Message{{Offset: read.offset}}, Next: read.offset + 1}
		if ok, err := logs.mayRead(&tracker, read.at, 0, f); ok == (read.topic == "too late") || ok != (err == nil) {
			t.Errorf("%s: got %t, %v", read.topic, ok, err)
		}
	}
}

func TestUnreadableRetentionIsAssumedAndNotAskedForAgain(t *testing.T) {
	t.Parallel()
	inBubble(t, func(b *fixture) {
		admin := &fakeLogAdmin{offsets: b.cluster, tp: TopicPartition{Topic: changelogTopic}, denied: true}
		logs := NewLogWatch(b.t.Context(), admin, "app", b.prog.Topology, b.o.Logger, func(string) error { return nil })
		logs.sample(b.t.Context())
		if got := logs.samples().of(admin.tp).Retention; got != staleness.AssumedRetention || admin.asked != 1 {
			t.Errorf("retention %d after %d requests", got, admin.asked)
		}
	})
}

func TestGlobalTableThatMayHaveMissedATombstoneIsReadAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		idle, away   time.Duration
		cutOff, kept bool
	}{
		"long absence":                {away: longAbsence},
		"short absence":               {away: time.Second, kept: true},
		"short absence, after idling": {idle: longAbsence, away: time.Second, kept: true},
		"idle":                        {idle: longAbsence, kept: true},
		"cut off":                     {idle: longAbsence, cutOff: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b, tp, log := graph.NewBuilder(), TopicPartition{Topic: "g"}, slog.New(slog.DiscardHandler)
				must(t, b.AddGlobal("source", "table", graph.Global{Topic: "g", Store: "rows"}))
				g := b.Build()
				db, err := statestore.Memory().Open("")
				must(t, err)
				f := &fakeTopicReader{log: map[TopicPartition][]Message{tp: {{Key: []byte("a"), Value: []byte("v")}}}}
				admin := &fakeLogAdmin{offsets: f, tp: tp}
				logs := NewLogWatch(t.Context(), admin, "app", g, log, func(string) error { return nil })
				var tables *global.Tables
				run := func(steps ...func()) {
					ctx, cancel := context.WithCancel(t.Context())
					steps = append(steps, cancel)
					f.idle = func() { steps[0](); steps = steps[1:] }
					tables = global.New(g, NewGlobalDB(db))
					must(t, ReadGlobals(ctx, tables, f, &Setup{Globals: []TopicPartition{tp}}, logs, log, func() {}))
				}
				idle := func() {
					admin.cutOff.Store(c.cutOff)
					time.Sleep(c.idle)
					logs.sample(t.Context())
				}
				compact := func() {
					f.log[tp] = []Message{{Offset: compacted}, {Offset: compacted}, {Key: []byte("b"), Value: []byte("v")}}
				}
				if c.away > 0 {
					run(idle)
					time.Sleep(c.away)
					compact()
					run()
				} else {
					run(idle, compact)
				}
				want := map[string]string{"b": "v@0"}
				if c.kept {
					want["a"] = "v@0"
				}
				if diff := cmp.Diff(want, rowsOfGlobal(t, tables, "a", "b")); diff != "" || tables.Reloading() {
					t.Errorf("reloading: %v, %s", tables.Reloading(), diff)
				}
			})
		})
	}
}
