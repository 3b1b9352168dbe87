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

// FlowCounter implements host.Task.
func (h Host) FlowCounter(node string, out bool) *int64 {
	f := Flow{node, out}
	if h.t.o.Flows != nil && h.t.o.Flows[f] == nil {
		h.t.o.Flows[f] = new(int64)
	}
	return h.t.o.Flows[f]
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

// Watermark is the lowest watermark of a task's operators.
type Watermark struct {
	Time   int64           // -1 before the first record
	Holder watermark.Cause // zero if only the lack of newer records keeps it from advancing
}

// WindowFigures describes the next window of an operator to close. Times are those of the operator.
type WindowFigures struct {
	Operator    string
	Now, Closes int64
	Holds       bool // results are emitted only when it closes
}

// Status is a summary of a task since it opened.
type Status struct {
	Processed int64      // messages that went through the operators
	Dropped   int64      // records that operators or the error handler dropped
	Watermark *Watermark // nil if no operator depends on one, or the task has not started
}

// Status returns a summary of the task.
func (t *Task) Status() Status {
	s := Status{Processed: t.counts.processed, Dropped: t.counts.dropped}
	if t.operators.timed {
		if at, by, ok := t.o.Timeline.Watermark(); ok {
			s.Watermark = &Watermark{at, by}
		}
	}
	return s
}

// Figures is the progress of a task in detail.
type Figures struct {
	StreamTime int64
	Inputs     []InputFigures
	Windows    []WindowFigures // the next one of each operator that has one
}

// Figures returns the progress of the task.
func (t *Task) Figures() Figures {
	f := Figures{StreamTime: t.time}
	for _, q := range t.queues {
		in := InputFigures{TopicPartition: q.tp, Position: q.position(), End: max(q.end, q.next), Time: q.time, Mover: q.worst}
		if q.group != nil && q.group.waits && q.len+q.held() > 0 {
			in.HeldSince = q.group.since
		}
		f.Inputs = append(f.Inputs, in)
	}
	t.operators.NextWindows(func(operator string, now, closes int64, holds bool) {
		f.Windows = append(f.Windows, WindowFigures{operator, now, closes, holds})
	})
	return f
}

// AwaitedInput returns a partition whose earlier records the task's next record waits for, and since when. That is zero if it does not wait.
func (t *Task) AwaitedInput() (tp TopicPartition, since time.Time) {
	for _, q := range t.queues {
		if q.group != nil && q.group.waits && q.awaited && (since.IsZero() || q.group.since.Before(since)) {
			tp, since = q.tp, q.group.since
		}
	}
	return tp, since
}
