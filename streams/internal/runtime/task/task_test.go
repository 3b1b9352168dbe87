package task

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/sorter"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/internal/runtime/tasktest"
	"github.com/weirstream/weir/streams/processor"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// recordingCollector is a collector that records what it receives.
type recordingCollector struct {
	out []string
	err error
}

func (c *recordingCollector) Send(o *host.Outgoing) error {
	if c.err != nil {
		return c.err
	}
	value := string(o.Value)
	if strings.HasSuffix(o.Topic, "-changelog") {
		value = "#"
	}
	c.out = append(c.out, o.Topic+":"+string(o.Key)+"="+value)
	return nil
}

func TestTruncationBehindACursorRewinds(t *testing.T) {
	t.Parallel()
	r, tp := newFixture(t, nil), TopicPartition{Topic: "in"}
	metadata := commit.Metadata{Cursor: sorter.Cursor{Position: sorter.Position{Time: 5}, Next: 8, End: 9}}.Encode()
	r.OpenInput(InputStart{From: Offset{TopicPartition: tp, Offset: 4, Metadata: metadata}, Committed: true, End: 9, Readable: 9, Stop: -1})
	r.SetEnd(tp, 2, 2)
	if _, err := r.ProcessNext(); !errors.Is(err, ErrRetry) {
		t.Errorf("got %v", err)
	}
}

func memory(t *testing.T) statestore.DB {
	t.Helper()
	db, err := statestore.Memory().Open("")
	must(t, err)
	return db
}

type fixture struct {
	*Task
	out  *recordingCollector
	db   statestore.DB
	o    Options
	prog *tasktest.Counter
	now  time.Time
}

func newFixture(t *testing.T, change func(*fixture)) *fixture {
	t.Helper()
	r := &fixture{out: &recordingCollector{}, db: memory(t), prog: tasktest.NewCounter(t), now: time.UnixMilli(1000)}
	r.o = Options{ApplicationID: "app", Disk: r.db, Collector: r.out, Now: func() time.Time { return r.now }}
	if change != nil {
		change(r)
	}
	r.open(t)
	return r
}

func (r *fixture) open(t *testing.T) {
	t.Helper()
	task, err := New(r.prog, processor.TaskID{}, r.o)
	must(t, err)
	must(t, task.Start())
	r.Task = task
}

func (r *fixture) put(t *testing.T, topic string, offset int64, key string, at int64) {
	t.Helper()
	must(t, r.Enqueue(&processor.Message{Topic: topic, Offset: offset, Key: []byte(key), Value: []byte("v"), Timestamp: at}))
}

func (r *fixture) drain(t *testing.T) {
	t.Helper()
	for {
		more, err := r.ProcessNext()
		must(t, err)
		if !more {
			return
		}
	}
}

func TestTaskPicksTheSmallestTimestamp(t *testing.T) {
	var order []string
	r := newFixture(t, func(r *fixture) {
		r.prog.Hook = func(h host.Task, m *processor.Message) error {
			topic, _, offset, ok := h.Meta()
			if !ok || topic != m.Topic || offset != m.Offset {
				t.Errorf("meta is %s %d %v", topic, offset, ok)
			}
			order = append(order, string(m.Key))
			return nil
		}
	})
	for i, at := range []int64{10, 30, 20} {
		r.put(t, "in", int64(i), string(rune('a'+i)), at)
	}
	for i, at := range []int64{5, 25, 26} {
		r.put(t, "in2", int64(i), string(rune('x'+i)), at)
	}
	r.drain(t)
	if diff := cmp.Diff([]string{"x", "a", "y", "z", "b", "c"}, order); diff != "" {
		t.Error(diff)
	}
	if r.Host().StreamTime() != 30 {
		t.Errorf("stream time %d", r.Host().StreamTime())
	}
	if _, _, _, ok := r.Host().Meta(); ok {
		t.Error("meta outside of a message")
	}
}

func TestTaskWaitsForPartitionsThatHaveMore(t *testing.T) {
	r := newFixture(t, func(r *fixture) { r.o.Wait = true })
	in, in2 := TopicPartition{Topic: "in", Partition: 0}, TopicPartition{Topic: "in2", Partition: 0}
	step := func(want bool) {
		t.Helper()
		if got, err := r.ProcessNext(); err != nil || got != want {
			t.Fatalf("processed %v, %v", got, err)
		}
	}
	r.put(t, "in", 0, "a", 1)
	r.SetEnd(in, 1, 1)
	step(false) // the end offset of in2 is unknown
	r.SetEnd(in2, 0, 1)
	step(false) // in2 has a record that was not fetched
	r.put(t, "in2", 0, "b", 0)
	step(true)
	r.SetEnd(in2, 1, 1)
	step(true)
	r.put(t, "in", 1, "c", 2)
	r.SetEnd(in2, -1, 9)
	step(false)
	r.SetEnd(in2, 9, 9)
	step(true)
}

func TestTaskDropsDuplicates(t *testing.T) {
	r := newFixture(t, nil)
	r.Resume(Offset{TopicPartition: TopicPartition{Topic: "in", Partition: 0}, Offset: 5, Metadata: commit.Metadata{Time: 77}.Encode()}, true)
	if r.Host().StreamTime() != 77 {
		t.Errorf("stream time %d", r.Host().StreamTime())
	}
	if r.NeedsCommit() {
		t.Error("a committed offset is no progress")
	}
	r.put(t, "in", 4, "a", 1)
	r.put(t, "in", 5, "a", 1)
	r.put(t, "in", 5, "a", 1)
	if n := r.Input(TopicPartition{Topic: "in", Partition: 0}).Buffered; n != 1 {
		t.Errorf("%d messages are queued", n)
	}
	if err := r.Enqueue(&processor.Message{Topic: "other"}); err == nil {
		t.Error("accepted a message from an unknown topic")
	}
}

func TestDatabaseIsNeverAheadOfTheCommit(t *testing.T) {
	r := newFixture(t, nil)
	changelog := "app-counts-changelog"
	r.put(t, "in", 0, "a", 10)
	r.put(t, "in", 1, "a", 11)
	r.put(t, "in", 2, "b", 12)
	for range 2 {
		_, err := r.ProcessNext()
		must(t, err)
	}
	must(t, r.Flush())
	if diff := cmp.Diff([]string{changelog + ":a=#", "out:a=2"}, r.out.out); diff != "" {
		t.Error(diff)
	}
	want := []Offset{{TopicPartition: TopicPartition{Topic: "in", Partition: 0}, Offset: 2, Metadata: commit.Metadata{Time: 11}.Encode()}}
	if diff := cmp.Diff(want, r.offsets()); diff != "" {
		t.Error(diff)
	}
	positions, err := r.db.Position()
	must(t, err)
	if len(positions) != 0 {
		t.Errorf("the database is ahead of the commit: %v", positions)
	}
	must(t, r.Applied(map[string]int64{changelog: 41}))
	positions, err = r.db.Position()
	must(t, err)
	if diff := cmp.Diff(map[string]int64{changelog: 42}, positions); diff != "" {
		t.Error(diff)
	}
	if r.NeedsCommit() || r.PendingBytes() != 0 {
		t.Error("something is left after the commit")
	}
	must(t, r.Close())
	r.open(t)
	if logs := r.Changelogs(); len(logs) != 1 || logs[0].Position != 42 {
		t.Errorf("reopened with %v", logs)
	}
}

func TestUncommittedChangesAreDiscarded(t *testing.T) {
	r := newFixture(t, nil)
	r.put(t, "in", 0, "a", 10)
	r.drain(t)
	must(t, r.Flush())
	must(t, r.Close())
	r.open(t)
	r.put(t, "in", 0, "a", 10)
	r.drain(t)
	must(t, r.Flush())
	if got := r.out.out[len(r.out.out)-1]; got != "out:a=1" {
		t.Errorf("counted %s", got)
	}
}

func TestRestoreResumesFromTheCheckpoint(t *testing.T) {
	r := newFixture(t, nil)
	topic := "app-counts-changelog"
	eight := func(n byte) []byte { return []byte{0, 0, 0, 0, 0, 0, 0, n} }
	must(t, r.Restore(topic, []processor.Message{
		{Offset: 0, Key: []byte("a"), Value: eight(7), Timestamp: 5},
		{Offset: 1, Key: []byte("b"), Value: eight(1), Timestamp: 5},
		{Offset: 3, Key: []byte("b"), Timestamp: 6},
	}, 5))
	if held := r.Changelogs()[0].OnDisk; held != 0 {
		t.Errorf("offset sum is %d before Load", held)
	}
	must(t, r.Load())
	if held := r.Changelogs()[0].OnDisk; held != 5 {
		t.Errorf("offset sum is %d", held)
	}
	if logs := r.Changelogs(); logs[0].Position != 5 {
		t.Errorf("position %d", logs[0].Position)
	}
	must(t, r.Restore(topic, []processor.Message{{Offset: 4, Key: []byte("a"), Value: eight(1)}}, 5)) // again
	r.put(t, "in", 0, "a", 10)
	r.put(t, "in", 1, "b", 10)
	r.drain(t)
	must(t, r.Flush())
	if got := strings.Join(r.out.out, " "); !strings.Contains(got, "out:a=8") || !strings.Contains(got, "out:b=1") {
		t.Errorf("sent %s", got)
	}
	if err := r.Restore("other", nil, 1); err == nil {
		t.Error("restored a foreign changelog")
	}
}

func TestStateOfAnotherChangelogIsStale(t *testing.T) {
	r := newFixture(t, func(r *fixture) { r.o.TopicIDs = map[string]string{"app-counts-changelog": "one"} })
	r.put(t, "in", 0, "a", 10)
	r.drain(t)
	must(t, r.Flush())
	must(t, r.Applied(map[string]int64{"app-counts-changelog": 0}))
	must(t, r.Close())
	r.o.TopicIDs = map[string]string{"app-counts-changelog": "two"}
	if _, err := New(r.prog, processor.TaskID{}, r.o); !errors.Is(err, taskdb.ErrStale) {
		t.Errorf("opened with %v", err)
	}
	r.o.TopicIDs = map[string]string{"app-counts-changelog": "one"}
	r.open(t)
}

func TestProduceFailureIsNeverHandled(t *testing.T) {
	boom := errors.New("boom")
	handled := 0
	r := newFixture(t, func(r *fixture) {
		r.prog.Hook = func(h host.Task, _ *processor.Message) error { return h.Send(host.Outgoing{Topic: "out"}) }
		r.o.OnError = func(ErrorEvent) Decision { handled++; return Continue }
	})
	r.out.err = boom
	r.put(t, "in", 0, "a", 1)
	if _, err := r.ProcessNext(); !errors.Is(err, boom) {
		t.Errorf("got %v", err)
	}
	if err := r.Flush(); !errors.Is(err, boom) {
		t.Errorf("flush after a lost record: %v", err)
	}
	if handled != 0 {
		t.Error("the user's handler was called for a broker error")
	}
}

func TestErrorHandlerDecides(t *testing.T) {
	for name, test := range map[string]struct {
		at       int64
		value    string
		decision Decision
		stage    processor.Stage
		fails    bool
	}{
		"bad time, continue": {-1, "v", Continue, processor.Deserialize, false},
		"bad time, fail":     {-1, "v", Fail, processor.Deserialize, true},
		"bad work, continue": {1, "bad", Continue, processor.Process, false},
		"bad work, fail":     {1, "bad", Fail, processor.Process, true},
	} {
		t.Run(name, func(t *testing.T) {
			var events []ErrorEvent
			r := newFixture(t, func(r *fixture) {
				r.o.OnError = func(e ErrorEvent) Decision { events = append(events, e); return test.decision }
				r.prog.Hook = func(_ host.Task, m *processor.Message) error {
					if string(m.Value) == "bad" {
						return errors.New("bad value")
					}
					return nil
				}
			})
			must(t, r.Enqueue(&processor.Message{Topic: "in", Offset: 3, Key: []byte("a"), Value: []byte(test.value), Timestamp: test.at}))
			r.put(t, "in", 4, "b", 5)
			_, err := r.ProcessNext()
			if (err != nil) != test.fails {
				t.Fatalf("got %v", err)
			}
			if len(events) != 1 || events[0].Offset != 3 || events[0].Topic != "in" || events[0].Err.Stage != test.stage {
				t.Errorf("handler called with %+v", events)
			}
			if !test.fails {
				r.drain(t)
				if o := r.offsets(); len(o) != 1 || o[0].Offset != 5 || r.Status().Dropped != 1 {
					t.Errorf("offsets %v, dropped %d", o, r.Status().Dropped)
				}
			}
		})
	}
}

func TestSetupErrors(t *testing.T) {
	if _, err := New(tasktest.NewCounter(t), processor.TaskID{Subtopology: 7}, Options{}); err == nil {
		t.Error("opened a task of an unknown sub-topology")
	}
	if _, err := New(tasktest.NewCounter(t), processor.TaskID{}, Options{}); err == nil {
		t.Error("opened a store without a database")
	}
	r := newFixture(t, nil)
	if _, err := r.Host().Store("none"); err == nil {
		t.Error("found a store that does not exist")
	}
	boom := errors.New("boom")
	r.prog.Init = func(host.Task) error { return boom }
	if err := r.Start(); !errors.Is(err, boom) {
		t.Errorf("started with %v", err)
	}
}

func TestStreamTimePunctuation(t *testing.T) {
	var fired []int64
	r := newFixture(t, func(r *fixture) {
		r.prog.Init = func(h host.Task) error {
			h.Schedule(10*time.Millisecond, processor.StreamTime, func(now int64) error {
				fired = append(fired, now)
				return nil
			})
			return nil
		}
	})
	for i, at := range []int64{3, 9, 10, 47, 45, 50, 51} {
		r.put(t, "in", int64(i), "a", at)
	}
	r.drain(t)
	// The first record triggers a punctuation. Missed intervals are skipped, and the phase is preserved.
	if diff := cmp.Diff([]int64{3, 10, 47, 50}, fired); diff != "" {
		t.Error(diff)
	}
}

func TestWallClockPunctuation(t *testing.T) {
	var fired []int64
	var cancel func()
	boom := errors.New("boom")
	r := newFixture(t, func(r *fixture) {
		r.prog.Init = func(h host.Task) error {
			cancel = h.Schedule(100*time.Millisecond, processor.WallClock, func(now int64) error {
				fired = append(fired, now)
				if now == 2000 {
					return boom
				}
				return nil
			})
			return nil
		}
	})
	must(t, r.Punctuate())
	for _, ms := range []int64{1099, 1100, 1150, 1350, 1400} {
		r.now = time.UnixMilli(ms)
		must(t, r.Punctuate())
	}
	if diff := cmp.Diff([]int64{1100, 1350, 1400}, fired); diff != "" {
		t.Error(diff)
	}
	if next, ok := r.NextPunctuation(); !ok || next.UnixMilli() != 1500 {
		t.Errorf("next at %v", next.UnixMilli())
	}
	if !r.NeedsCommit() {
		t.Error("a punctuation must require a commit")
	}
	r.now = time.UnixMilli(2000)
	if err := r.Punctuate(); !errors.Is(err, boom) {
		t.Errorf("got %v", err)
	}
	cancel()
	r.now = time.UnixMilli(3000)
	must(t, r.Punctuate())
	if _, ok := r.NextPunctuation(); ok || len(fired) != 4 {
		t.Errorf("a cancelled schedule fired: %v", fired)
	}
}

func TestRequestCommit(t *testing.T) {
	r := newFixture(t, func(r *fixture) {
		r.prog.Hook = func(h host.Task, _ *processor.Message) error { h.RequestCommit(); h.Drop("late"); return nil }
	})
	r.put(t, "in", 0, "a", 1)
	r.drain(t)
	if !r.CommitRequested() || r.Status().Dropped != 1 || r.Status().Processed != 1 {
		t.Error("the request or the drop was not recorded")
	}
	must(t, r.Flush())
	if r.CommitRequested() {
		t.Error("the request outlived its commit")
	}
}

func TestQueueAtItsStopNeedsNoEndOffset(t *testing.T) {
	q := newQueue(TopicPartition{Topic: "in"})
	if q.next = 3; q.drained() {
		t.Error("a queue with an unknown end is drained")
	}
	if q.stop = 3; !q.drained() {
		t.Error("a queue at its stop offset is not drained")
	}
}
