package streams_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// TestInterruptedCommitLosesNothing kills an at-least-once task during its commits, when each topic has got some of its
// records. Only the records that are processed again may count twice, and no row may lack a record or get one from outside.
func TestInterruptedCommitLosesNothing(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Size[uint64](250, 3000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newInterruptedRun(t, newLocalPipeline(seed, time.UnixMilli(1_000_000), 60))
			r.run()
			r.report(t, slices.Concat(r.missing(r.results), r.surplus()))
		})
	}
}

// A processor that forwards only what its store lacks would take a record for a repetition, although its output was lost.
func TestInterruptedCommitLosesNoOutputOfAProcessor(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		p := emptyPipeline(seed, "t", time.UnixMilli(1_000_000), 60)
		p.local = true
		source := p.source()
		r := newInterruptedRun(t, p.endWith(relation{events: source.events, build: func(b *streams.Builder) factStream {
			seen := streams.NewStore(b, "seen", serde.String(), factsSerde, []streams.Option{streams.NoCache()}[:seed%2]...)
			return streams.ProcessValuesFunc(source.build(b), func(ctx streams.FixedContext[facts], r streams.Record[string, facts]) error {
				rows, id := mustValue(seen.Open(ctx)), fmt.Sprint(r.Value)
				if _, ok, err := rows.Get(id); ok || err != nil {
					return err
				}
				return errors.Join(rows.Put(id, r.Value), ctx.Forward(r.Value))
			}, seen)
		}}))
		r.run()
		r.report(t, r.missing(r.results))
	}
}

// interruptedRun runs a pipeline without repartitions in one task. It is also that task's brokers.
type interruptedRun struct {
	*pipeline
	t    *testing.T
	topo *streams.Topology
	task *task.Task
	disk statestore.DB
	now  func() time.Time // may be nil

	messages  []processor.Message // the input
	next      int                 // the index of the next one
	seen      int                 // how many any run has processed
	replayed  map[int]bool        // by fact
	ended     bool
	committed map[task.TopicPartition]task.Offset
	unacked   []processor.Message
	awaits    int // how often AwaitAcks succeeds before the task is killed; negative if it is not
	logs      map[string][]processor.Message
	results   []event
}

func newInterruptedRun(t *testing.T, p *pipeline) *interruptedRun {
	t.Helper()
	r := &interruptedRun{
		pipeline: p, t: t, topo: mustValue(p.topology()), disk: mustValue(statestore.Memory().Open("")), awaits: -1,
		replayed: map[int]bool{}, committed: map[task.TopicPartition]task.Offset{}, logs: map[string][]processor.Message{},
	}
	ends := map[string]int64{}
	for _, a := range p.input {
		value := mustValue(factsSerde.Append(nil, a.topic, a.facts))
		r.messages = append(r.messages, processor.Message{Topic: a.topic, Offset: ends[a.topic], Key: []byte(a.key), Value: value, Timestamp: a.at})
		ends[a.topic]++
	}
	return r
}

func (r *interruptedRun) run() {
	r.start()
	for kills := 4; r.next < len(r.messages); {
		for n := r.IntN(25); n > 0 && r.next < len(r.messages); n-- {
			m := r.messages[r.next]
			r.replayed[r.input[r.next].facts[0]] = r.next < r.seen
			r.next++
			r.seen = max(r.seen, r.next)
			must(r.t, r.task.Enqueue(&m))
			r.settle()
		}
		if kills > 0 && r.IntN(2) == 0 {
			kills--
			r.killDuringCommit()
		} else {
			r.commit()
		}
	}
	r.ended = true
	for range 3 { // a flush can close windows downstream
		r.settle()
		r.commit()
	}
	must(r.t, r.task.Close())
}

func (r *interruptedRun) start() {
	g := r.topo.Graph()
	r.task = mustValue(task.New(r.topo, processor.TaskID{}, task.Options{
		ApplicationID: "app", Disk: r.disk, Memory: mustValue(statestore.Memory().Open("")), Collector: r, Now: r.now,
		Timeline: watermark.NewTimeline(watermark.NewPlan("app", g), &g.Subtopologies[0], nil), Reach: r.reach,
	}))
	r.next = 0
	for _, topic := range r.topics {
		tp, end := task.TopicPartition{Topic: topic}, int64(0)
		for _, m := range r.messages[:r.seen] {
			if m.Topic == topic {
				end++
			}
		}
		o, ok := r.committed[tp]
		o.TopicPartition, r.next = tp, r.next+int(o.Offset)
		r.task.OpenInput(task.InputStart{From: o, Committed: ok, HasRun: r.seen > 0, End: end, Readable: -1, Stop: watermark.None})
	}
	for _, c := range r.task.Changelogs() {
		log := r.logs[c.Topic]
		must(r.t, r.task.Restore(c.Topic, log[max(0, c.Position):], int64(len(log))))
	}
	must(r.t, r.task.Start())
	r.settle()
}

func (r *interruptedRun) reach(in *watermark.Input, _ task.TopicPartition, _ int64) {
	if r.ended {
		in.Assume(watermark.Max, watermark.Max)
	} else {
		in.Assume(watermark.Max, watermark.None)
	}
}

func (r *interruptedRun) settle() {
	r.task.Wake()
	for more := true; more; {
		more = mustValue(r.task.ProcessNext())
	}
}

func (r *interruptedRun) commit() {
	offsets := mustValue(r.task.PrepareCommit(nil))
	must(r.t, r.AwaitAcks())
	for _, o := range offsets {
		r.committed[o.TopicPartition] = o
	}
	acked := map[string]int64{}
	for topic, log := range r.logs {
		acked[topic] = int64(len(log) - 1)
	}
	must(r.t, r.task.Applied(acked))
}

// killDuringCommit lets each topic keep none, some or all of the records that are not acknowledged, and restarts the task.
func (r *interruptedRun) killDuringCommit() {
	r.awaits = r.IntN(3)
	_ = r.task.Flush() // it fails if it waits too often
	r.awaits = -1
	kept := map[string]int{}
	for _, m := range r.unacked {
		if _, ok := kept[m.Topic]; !ok {
			kept[m.Topic] = []int{0, r.IntN(10), r.IntN(len(r.unacked)), len(r.unacked)}[r.IntN(4)]
		}
		if kept[m.Topic]--; kept[m.Topic] >= 0 {
			r.store(m)
		}
	}
	r.unacked = nil
	must(r.t, r.task.Close())
	if r.IntN(2) == 0 {
		r.disk = mustValue(statestore.Memory().Open(""))
	}
	r.start()
}

func (r *interruptedRun) store(m processor.Message) {
	if strings.HasSuffix(m.Topic, "-changelog") {
		m.Offset = int64(len(r.logs[m.Topic]))
		r.logs[m.Topic] = append(r.logs[m.Topic], m)
		return
	}
	r.results = append(r.results, decodeEvent(m.Topic, m.Key, m.Value, m.Timestamp))
}

// surplus returns what the rows of windows have too much.
func (r *interruptedRun) surplus() (lines []string) {
	times := map[int]int64{}
	for _, a := range r.input {
		times[a.facts[0]] = a.at
	}
	for _, e := range r.outcome(r.results) {
		_, span := splitKey(e.key)
		for i, f := range e.facts {
			switch {
			case span[0] == 0:
			case times[f] < span[0] || span[1] < times[f]:
				lines = append(lines, fmt.Sprintf("%s has %d, which is at %d", e.key, f, times[f]))
			case !r.replayed[f] && slices.Contains(e.facts[:i], f):
				lines = append(lines, fmt.Sprintf("%s has %d twice, which was processed once", e.key, f))
			}
		}
	}
	return lines
}

// Send implements task.Collector.
func (r *interruptedRun) Send(o *host.Outgoing) error {
	r.unacked = append(r.unacked, sentMessage(o))
	return nil
}

// SendSync implements task.SyncCollector.
func (r *interruptedRun) SendSync(o *host.Outgoing) error { return r.Send(o) }

// Limits implements task.SyncCollector.
func (*interruptedRun) Limits(string) (size int, refused bool) { return 1 << 20, false }
func (*interruptedRun) MayFit(string, []byte) bool             { return false }

// AwaitAcks implements task.SyncCollector.
func (r *interruptedRun) AwaitAcks() error {
	if r.awaits == 0 {
		return errUser
	}
	r.awaits--
	for _, m := range r.unacked {
		r.store(m)
	}
	r.unacked = nil
	return nil
}

// A commit that has neither the results nor a mark that they are due makes the app look drained, and ends a bounded run.
func TestCommitAfterAPunctuationHasTheWindowsThatItClosed(t *testing.T) {
	t.Parallel()
	b, text, now := streams.NewBuilder(), serde.String(), time.Now()
	streams.GroupByKey(streams.From(b, "in", text, text)).WindowedBy(streams.Tumbling(time.Second).Grace(0)).EmitStrategy(streams.OnWindowClose).
		Count(streams.Combine()).ToStream().To("out", serde.TimeWindowed(text, time.Second), serde.Int64())
	r := &interruptedRun{
		pipeline: &pipeline{topics: []string{"in"}}, t: t, topo: mustValue(b.Build()), disk: mustValue(statestore.Memory().Open("")),
		now: func() time.Time { return now }, awaits: -1, committed: map[task.TopicPartition]task.Offset{}, logs: map[string][]processor.Message{},
	}
	r.start()
	r.commit() // a task commits before its first record
	for i, at := range []int64{100, 1_000_000_000} {
		must(t, r.task.Enqueue(&processor.Message{Topic: "in", Offset: int64(i), Key: []byte("k"), Value: []byte("v"), Timestamp: at}))
	}
	r.settle()
	now = now.Add(time.Minute)
	must(t, r.task.Punctuate()) // the combiner forwards its counts
	mustValue(r.task.PrepareCommit(nil))
	if !slices.ContainsFunc(r.unacked, func(m processor.Message) bool { return m.Topic == "out" }) {
		t.Error("the closed window is not in the commit")
	}
	must(t, r.task.Close())
}
