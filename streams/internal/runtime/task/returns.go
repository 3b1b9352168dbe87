package task

import (
	"log/slog"

	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/internal/runtime/sorter"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// A return is processed between two records, in a queue of its own, and does not advance time.

// returns is a task's part in the retry log.
type returns struct {
	ledger   *retry.Ledger // nil if the app has none
	failures []*failure    // of the current record, which are filed when it ends

	began    bool           // it has looked for returns
	current  *retry.Return  // in progress, or nil
	queue    *queue         // has only that
	progress retry.Progress // scratch
	sentAt   int64          // see [retry.Ledger.Position]; watermark.None for other records
}

// returnsMark is set once the task has had returns. A reset erases it; see [retry.Ledger.HoldMoved].
const returnsMark = "weir.returns"

func (t *Task) openLedger() {
	if t.returns.sentAt = watermark.None; t.o.Book == nil {
		return
	}
	if t.o.RepartitionID == nil {
		t.o.RepartitionID = func(string) string { return "" }
	}
	t.returns.ledger = retry.NewLedger(retry.Options{
		Book: t.o.Book, App: t.o.ApplicationID, Graph: t.program.Graph(), Task: t.id, Partitions: t.o.Partitions, TopicID: t.o.RepartitionID,
		Now: t.o.Now, Effects: func() uint64 { return t.sideEffects() - t.work.harmless },
	})
}

// takeReturn processes a return if one is due, and reports whether it has. next has the record that would come otherwise, or is nil.
func (t *Task) takeReturn(next *queue) (taken bool, err error) {
	l := t.returns.ledger
	if l == nil || !t.operators.started || t.paused() || !t.beginReturn(next) {
		return false, nil
	}
	r, q := t.returns.current, t.returns.queue
	rs := t.inherit(q.first(), r.Lineage())
	if rs.pending = true; t.needsCommitBefore(q.first()) {
		t.commit.Requested = true
		return false, nil
	}
	if more, err := t.stepBeforeReturn(q); more || err != nil {
		return more, err
	}
	if again, err := t.runReturn(r, q); again || err != nil {
		return false, err
	}
	if q.len > 0 {
		t.finish(q)
	}
	l.Taken(r, t.reached(r, nil))
	t.commit.SetMark(returnsMark, 1)
	rs.pending, t.returns.current, t.returns.queue = false, nil, nil
	t.Wake()
	return true, nil
}

// beginReturn reports whether a return is in progress, after it has begun one that is due.
func (t *Task) beginReturn(next *queue) bool {
	if t.returns.queue != nil {
		return true
	}
	if !t.returns.began && t.commit.Marks[returnsMark] == 0 && t.returns.ledger.HoldMoved() {
		t.commit.SetMark(returnsMark, 1)
	}
	if t.returns.began = true; t.returns.ledger.Refresh() {
		t.Wake()
	}
	r := t.returns.ledger.Next(func(r *retry.Return) bool { return t.reached(r, next).HasCome(r) })
	if r == nil {
		return false
	}
	q := newQueue(TopicPartition{Topic: r.Message.Topic, Partition: r.Message.Partition})
	q.ring, q.orderTimes, q.len, q.identity, q.clock.trusted = []processor.Message{r.Message}, []int64{0}, 1, r.Identity(), true
	t.returns.current, t.returns.queue = r, q
	return true
}

func (t *Task) runReturn(r *retry.Return, q *queue) (again bool, err error) {
	m := q.first()
	if r.IsVoid() {
		t.begin(q, m, m.Timestamp)
		return false, t.file(m, false, nil)
	} else if r.Problem != nil {
		t.begin(q, m, m.Timestamp)
		f := t.ownFailure(m, false, &processor.Error{Operator: m.Topic, Stage: processor.Process, Err: r.Problem})
		t.log.Warn("a record cannot return, and is a dead letter again", append(example(m), slog.Any("error", r.Problem))...)
		f.decision, t.failures.recordFailed, t.returns.failures = DeadLetter, true, []*failure{f}
		return false, t.file(m, false, nil)
	}
	if pending, err := t.extractTimestamp(q); pending || err != nil || q.len == 0 {
		return pending, err
	}
	if gone, err := t.applySkip(q); gone || err != nil {
		return false, err
	}
	sentAt, origin := t.returns.ledger.Position(r)
	t.orders.current, t.orders.time, t.returns.sentAt, q.time = q, max(1, m.Timestamp, t.reached(r, nil).OrderTime(r)), sentAt, m.Timestamp
	defer func() { t.returns.sentAt = watermark.None }()
	if own := t.queue(q.tp); own != nil && own.group != nil {
		g := own.group
		defer func(origin []byte, sent int64) { g.origin, g.sent = origin, sent }(g.origin, g.sent)
		t.orders.active, g.origin, g.sent = g, origin, 0
	}
	return t.run(q, m)
}

// noteStep commits the position of the results that are being emitted, since a return may follow them after a restart.
func (t *Task) noteStep() {
	if id, at, ok := t.o.Timeline.Stepping(); ok && t.returns.ledger != nil && at > t.commit.Marks[t.group(id).stepMark] {
		t.commit.SetMark(t.group(id).stepMark, at)
	}
}

// stepBeforeReturn precedes the head of a queue, and reports whether it has emitted results instead. Timers fire by the records of other
// tasks too, so the place among the task's own records does not say which have preceded a return. The first run notes that.
func (t *Task) stepBeforeReturn(q *queue) (stepped bool, _ error) {
	l := t.returns.ledger
	if !q.identity.Returned || l == nil || !t.o.Timeline.HasSteps() {
		return false, nil
	}
	own := t.queue(q.tp)
	if own == nil || own.group == nil {
		return false, nil
	}
	if at := t.commit.Marks[own.group.stepMark]; !q.identity.Repeated && at > own.group.rowTime {
		l.FileSteps(q.identity, at)
	}
	at := l.Steps(q.identity)
	if at == 0 || !q.identity.Repeated {
		return false, nil
	}
	for _, other := range own.group.queues {
		*other.input.Turn() = watermark.Turn{Passed: at, Limit: at, Exact: true}
	}
	own.input.Next(at)
	return t.step(nil)
}

// reached returns how far the task has come for a return, until the next call. next has the record that it is about to process, or is nil.
func (t *Task) reached(r *retry.Return, next *queue) *retry.Progress {
	p, own := &t.returns.progress, t.queue(TopicPartition{Topic: r.Message.Topic, Partition: t.id.Partition})
	*p = retry.Progress{Partition: t.id.Partition, Inputs: p.Inputs[:0], Last: sorter.Position{Time: watermark.None}}
	for _, q := range t.queues {
		in := retry.Input{Topic: q.tp.Topic, ByOffset: !q.internal && q.sorter == nil, Offset: q.position(), LastTime: watermark.None, IsNext: q == next}
		in.Reached = q.input.Reached()
		if own != nil && q.group != nil && q.group == own.group {
			in.Head, in.HasHead = q.headPosition()
			in.LastTime, p.Last = q.lastAt, sorter.Position{Time: q.group.rowTime, Origin: string(q.group.origin)}
		} else if q != own {
			continue
		}
		p.Inputs = append(p.Inputs, in)
	}
	return p
}

// stopsTime reports whether the task is about to process records that no watermark knows of.
func (t *Task) stopsTime() bool {
	if t.returns.ledger == nil || t.jobs.StopsTime() {
		return t.jobs.StopsTime()
	}
	r := t.returns.ledger.Next(func(r *retry.Return) bool { return t.reached(r, nil).HasCome(r) })
	return r != nil && r.Identity().Repeated
}
