package report

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// operators returns the figures of all nodes that run in tasks.
//
// Only the outputs of the DSL's operators and the inputs of sources are counted. A node's input is the output of its parents.
// The other nodes, such as sinks and the inner nodes of a join, pass on what they do not drop.
func operators(g *graph.Topology, flows map[task.Flow]int64, drops []appreport.Drop) (list []appreport.Operator) {
	dropped, nodes, done := map[string]int64{}, map[string]*graph.Node{}, map[string]appreport.Operator{}
	for _, d := range drops {
		if !d.Miss {
			dropped[d.Operator] += d.Count
		}
	}
	var figures func(n *graph.Node) appreport.Operator
	figures = func(n *graph.Node) appreport.Operator {
		o, known := done[n.Name]
		if known {
			return o
		}
		o.Name, o.In = n.Name, flows[task.Flow{Node: n.Name}]
		for _, parent := range n.Parents {
			o.In += figures(nodes[parent]).Out
		}
		if o.Out, known = flows[task.Flow{Node: n.Name, Out: true}]; !known {
			o.Out = max(o.In-dropped[n.Name], 0)
		} else if n.Kind == graph.Sink { // of a foreign-key join, whose parents are not counted
			o.In = o.Out
		}
		done[n.Name] = o
		return o
	}
	for i := range g.Subtopologies {
		sub := &g.Subtopologies[i]
		for j := range sub.Nodes {
			nodes[sub.Nodes[j].Name] = &sub.Nodes[j]
		}
		for j := 0; j < len(sub.Nodes) && sub.Global == nil; j++ {
			list = append(list, figures(&sub.Nodes[j]))
		}
	}
	return list
}

// drops returns the counters of drops and misses, sorted.
func drops(counters map[task.Series]int64) (list []appreport.Drop) {
	sums := map[appreport.Drop]int64{}
	for s, n := range counters {
		if s.Measure == task.Drops || s.Measure == task.Misses {
			reason, advice := explainDrop(s.Reason)
			sums[appreport.Drop{Operator: s.Owner, Reason: reason, Advice: advice, Miss: s.Measure == task.Misses}] += n
		}
	}
	for d, n := range sums {
		d.Count = n
		list = append(list, d)
	}
	slices.SortFunc(list, compareDrops)
	return list
}

func compareDrops(a, b appreport.Drop) int {
	return cmp.Or(cmp.Compare(a.Operator, b.Operator), cmp.Compare(a.Reason, b.Reason))
}

// explainDrop returns the reason to publish for a metric label, and advice. A custom processor's own reason is not
// published, because it may be made from the record.
func explainDrop(label string) (reason, advice string) {
	if advice, ok := op.Advice(label); ok {
		return label, advice
	}
	switch label {
	case "error":
		return label, "the records failed, and Config.OnError skipped them: the application's log has the errors"
	case "dead_letter":
		return label, "the records failed, and are in the dead-letter topic with their errors: see weir dlq"
	case "invalid_key":
		return label, "check the key serde of the global table"
	}
	return "custom", "a processor called Drop: the metric streams_dropped_records_total has its reasons"
}

// addRates sets the rates of r from the differences to an earlier report.
func addRates(r, before *appreport.Report, elapsed time.Duration) {
	rate := func(now, then int64) float64 {
		return math.Ceil(10*float64(max(now-then, 0))/max(elapsed, time.Millisecond).Seconds()) / 10
	}
	for i := range r.Operators { // both have all nodes, in the same order
		o, old := &r.Operators[i], &before.Operators[i]
		o.InRate, o.OutRate = rate(o.In, old.In), rate(o.Out, old.Out)
	}
	for i := range r.Drops {
		d, then := &r.Drops[i], int64(0)
		if j, ok := slices.BinarySearchFunc(before.Drops, *d, compareDrops); ok {
			then = before.Drops[j].Count
		}
		d.Rate = rate(d.Count, then)
	}
}

// longWait is how long an input must have made its task wait to be reported. Shorter waits are normal.
const longWait = time.Second

func taskReport(t *runtime.TaskFigures, now time.Time) appreport.Task {
	r := appreport.Task{ID: t.ID.String(), Standby: t.Standby, State: t.State, StreamTimeMs: t.StreamTime, Waiting: t.Waiting}
	long := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) >= longWait }
	for _, in := range t.Inputs {
		input := appreport.Input{Topic: in.Topic, Partition: in.Partition, Position: in.Position, TimeMs: in.Time}
		if in.Position >= 0 {
			input.Lag = max(in.End-in.Position, 0)
		}
		if in.Mover.Lead > 0 {
			input.Ahead = &appreport.Ahead{Offset: in.Mover.Offset, TimeMs: in.Mover.Time, LeadMs: in.Mover.Lead}
		}
		if long(t.Stalled[in.TopicPartition]) {
			input.Waiting = appreport.AwaitsFetch
		} else if long(in.HeldSince) {
			input.Waiting = appreport.AwaitsTable
		}
		r.Inputs = append(r.Inputs, input)
	}
	if t.Watermark != nil {
		r.Watermark = &appreport.Watermark{TimeMs: t.Watermark.Time, Holder: Holder(t.ID, t.Watermark.Holder)}
	}
	for _, w := range t.Windows {
		r.Windows = append(r.Windows, appreport.Window{Operator: w.Operator, NowMs: w.Now, ClosesMs: w.Closes, Holds: w.Holds})
	}
	for _, s := range t.Stores {
		r.Stores = append(r.Stores, appreport.Store(s))
	}
	if t.Paused != nil {
		r.Paused = recordFailure(t.Paused)
	}
	return r
}

// Holder describes what holds back the watermark of a task. It returns nil if nothing does.
func Holder(id processor.TaskID, c watermark.Cause) *appreport.Holder {
	if c.Reason == "" {
		return nil
	}
	if c.Topic != "" {
		id = processor.TaskID{Subtopology: c.Subtopology, Partition: c.Partition}
	}
	return &appreport.Holder{Reason: string(c.Reason), Task: id.String(), Topic: c.Topic, Partition: id.Partition, Operator: c.Operator, App: c.App}
}

func recordFailure(c *task.Cause) *appreport.Failure {
	f := &appreport.Failure{Operator: c.Operator, Attempts: c.Attempts, Cause: "a record could not be processed"}
	f.Call, f.Pos = c.Call, c.Pos
	switch {
	case c.Outage:
		f.Cause = "a service that a serde needs, such as the schema registry, is unavailable"
	case c.Stage == processor.Deserialize:
		f.Cause = "a record could not be deserialized"
	case c.Stage == processor.Serialize:
		f.Cause = "a result could not be serialized"
	case c.Stage == processor.Produce:
		f.Cause = "the broker rejected a result"
	}
	if c.Topic != "" {
		f.Record = fmt.Sprintf("%s/%d at offset %d", c.Topic, c.Partition, c.Offset)
	}
	return f
}

// refusal is an error with which an app stops before a wrong result.
type refusal interface {
	error
	Summary() string // has nothing of a record
}

// failure describes the error that stopped an app. It uses only constant texts, since the error may quote a record.
func failure(err error) *appreport.Failure {
	if failed, ok := errors.AsType[*task.FailureError](err); ok {
		return recordFailure(&failed.Cause)
	}
	if refusal, ok := errors.AsType[refusal](err); ok {
		return &appreport.Failure{Cause: refusal.Summary()}
	}
	for _, known := range []error{graph.ErrNoTopic, graph.ErrOverlap, runtime.ErrDeleted, runtime.ErrPartitions, taskdb.ErrStale} {
		if errors.Is(err, known) {
			return &appreport.Failure{Cause: known.Error()}
		}
	}
	if errors.Is(err, graph.ErrCopartition) {
		return &appreport.Failure{Cause: "the inputs of a join are not co-partitioned"}
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return &appreport.Failure{Cause: "a broker responded with " + code.Message}
	}
	return &appreport.Failure{Cause: "an error that is not tied to a record"}
}
