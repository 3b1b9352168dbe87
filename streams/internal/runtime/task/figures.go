package task

import (
	"time"

	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// Flow identifies the input or the output of a node.
type Flow struct {
	Node string
	Out  bool
}

// Flows counts records. The tasks of one worker share it, so that counts outlast a task. They run one at a time, so plain
// integers suffice.
type Flows map[Flow]*int64

// FlowCounter returns the counter of a node's output or input, or nil if the task has no Flows.
func (t *Task) FlowCounter(node string, out bool) *int64 {
	f := Flow{node, out}
	if t.o.Flows != nil && t.o.Flows[f] == nil {
		t.o.Flows[f] = new(int64)
	}
	return t.o.Flows[f]
}

// Cause locates a failure. It has nothing of the record's content.
type Cause struct {
	TopicPartition // Topic is empty if there is no input record

	Offset    int64
	Operator  string
	Call, Pos string // of the operator
	Stage     processor.Stage
	Attempts  int
	Outage    bool // a serde's service is unavailable; then only Attempts is set
}

func (e *ErrorEvent) cause() Cause {
	return Cause{
		TopicPartition: TopicPartition{Topic: e.Topic, Partition: e.Partition}, Offset: e.Offset,
		Operator: e.Err.Operator, Call: e.Err.Call, Pos: e.Err.Pos, Stage: e.Err.Stage, Attempts: e.Attempts,
	}
}

// Pause returns the failure whose retry the task is waiting for, or nil.
func (h FailureHistory) Pause(now time.Time) *Cause {
	for _, rs := range h {
		switch {
		case rs.outage != "":
			return &Cause{Outage: true, Attempts: rs.failures}
		case rs.cause != nil && rs.due.After(now):
			return rs.cause
		}
	}
	return nil
}

// InputFigures is a task's progress in one partition. Unknown values are -1.
type InputFigures struct {
	TopicPartition

	Position, End int64
	Time          int64     // the largest timestamp processed
	HeldSince     time.Time // when its records began to wait for a table; zero if they do not
	Mover         Mover     // the one with the largest lead since the task opened; zero if the partition is in order
}

// Inputs returns the progress in each partition.
func (t *Task) Inputs() []InputFigures {
	inputs := make([]InputFigures, len(t.queues))
	for i, q := range t.queues {
		inputs[i] = InputFigures{TopicPartition: q.tp, Position: q.position(), End: max(q.end, q.next), Time: q.time, Mover: q.worst}
		if q.targets != nil && q.len > 0 && q.first().Offset >= q.released {
			inputs[i].HeldSince = q.since
		}
	}
	return inputs
}

// Watermark is the lowest watermark of a task's operators.
type Watermark struct {
	Time   int64           // -1 before the first record
	Holder watermark.Cause // zero if only the lack of newer records keeps it from advancing
}

// Watermark returns the task's watermark, or nil if it has no operator that depends on one, or has not started.
func (t *Task) Watermark() *Watermark {
	if t.ticker.operators == nil {
		return nil
	}
	if at, by, ok := t.o.Timeline.Watermark(); ok {
		return &Watermark{at, by}
	}
	return nil
}

// WindowFigures describes the next window of an operator to close. Times are those of the operator.
type WindowFigures struct {
	Operator    string
	Now, Closes int64
	Holds       bool // results are emitted only when it closes
}

// Windows returns the next window of each operator that has one.
func (t *Task) Windows() (windows []WindowFigures) {
	if operators, ok := t.operators.(interface {
		NextWindows(f func(operator string, now, closes int64, holds bool))
	}); ok {
		operators.NextWindows(func(operator string, now, closes int64, holds bool) {
			windows = append(windows, WindowFigures{operator, now, closes, holds})
		})
	}
	return windows
}
