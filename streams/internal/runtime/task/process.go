package task

import (
	"errors"
	"slices"

	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime/job"
	"github.com/weirstream/weir/streams/processor"
)

// work describes what the task is doing, so that a failure can be attributed to a record and repeated safely.
type work struct {
	current       *processor.Message // nil outside of a record
	last          failureKey         // position of the last completed message
	flushing      uint64             // origin of the row that is flushed; 0 for none
	emitting      func() (m *processor.Message, name string, origin uint64)
	sending       host.Outgoing // the argument of Collector.Send
	effects       uint64        // number of sends, metadata updates and new schedules
	harmless      uint64        // those of them that the return of a record may repeat
	effectsBefore uint64        // side effects before the current message
}

// ProcessNext processes the queued message with the smallest timestamp, then any stream-time punctuations that became
// due. It returns false if there is nothing to process now. A failed message stays queued, to be retried by this task or
// its replacement.
func (t *Task) ProcessNext() (bool, error) {
	if !t.jobs.Empty() {
		if status, err := t.jobs.Step(); status != job.Idle {
			return status == job.Worked, err
		}
	}
	if !t.operators.timed && t.ticker.woken && t.operators.started { // without ticks, records are staged only behind the cursor of an earlier version
		if err := t.admitAll(); err != nil {
			return false, err
		}
	}
	if taken, err := t.takeReturn(nil); taken || err != nil {
		return taken, err
	}
	if t.mustTick() {
		if more, err := t.tick(); more || err != nil {
			return more, err
		}
	}
	if more, err := t.processNext(); more || err != nil || t.ticker.records == 0 {
		return more, err
	}
	return t.tick()
}

func (t *Task) processNext() (bool, error) {
	q, err := t.next()
	if q == nil || err != nil {
		return false, err
	}
	if err := t.refill(q); err != nil {
		return false, err
	}
	if taken, err := t.takeReturn(q); taken || err != nil || t.returns.queue != nil {
		return taken, err
	}
	return t.processQueue(q)
}

// processQueue processes the head of a queue, or what has to precede that.
func (t *Task) processQueue(q *queue) (bool, error) {
	m := q.first()
	if t.needsCommitBefore(m) {
		t.commit.Requested = true
		return false, nil
	}
	if len(m.Headers) > 0 && t.numbering.IsRepeated(m, t.commit.Marks) {
		t.commit.Dirty = true
		q.pop()
		return true, nil
	}
	if gone, err := t.applySkip(q); gone || err != nil {
		return gone, err
	}
	if t.beginRecord(q, m); t.o.Timeline.HasSteps() {
		if more, waits, err := t.stepBefore(q); waits || err != nil {
			return more, err
		}
	}
	if t.expiry != nil {
		if more, err := t.expireBefore(q.headAt()); more || err != nil {
			return more, err
		}
	}
	if more, err := t.stepBeforeReturn(q); more || err != nil {
		return more, err
	}
	return t.processHead(q, m)
}

// processHead processes the head of a queue, and removes it unless it has to be retried.
func (t *Task) processHead(q *queue, m *processor.Message) (_ bool, err error) {
	t.PublishOldest()
	t.time = max(t.time, m.Timestamp)
	q.time = max(q.time, m.Timestamp)
	if t.orders.current, t.orders.time = q, t.orderTime(q); q.group != nil {
		t.advanceOrder(q)
	}
	if again, err := t.run(q, m); again || err != nil {
		return false, err
	}
	t.numbering.Processed(m, t.commit.Marks)
	t.finish(q)
	t.counts.processed++
	if len(t.schedules.stream) > 0 {
		_, err = t.schedules.stream.run(t.time, &t.schedules.seq)
	}
	for taken, n := t.returns.ledger != nil, 0; taken && err == nil && n < recordsPerTick; n++ { // a commit would let other tasks pass their place
		taken, err = t.takeReturn(nil)
	}
	return true, err
}

// next returns the queue whose head can be processed now, or nil.
func (t *Task) next() (*queue, error) {
	if t.paused() {
		return nil, nil
	}
	for _, q := range t.queues {
		if err := t.dropProcessed(q); err != nil {
			return nil, err
		}
	}
	if t.operators.async {
		for _, q := range t.queues {
			if err := t.popAhead(q); err != nil {
				return nil, err
			}
		}
		t.prepareAhead()
	}
	q, err := t.choose()
	if q != nil && (t.operators.async && t.awaitsCalls(q) || t.awaitsGlobal(q)) {
		return nil, nil
	}
	return q, err
}

// run passes the head of a queue to the operators, and reports whether it must stay queued for a retry.
func (t *Task) run(q *queue, m *processor.Message) (again bool, err error) {
	t.work.current, t.failures.recordFailed, t.work.effectsBefore = m, false, t.sideEffects()
	t.expiry.Enter(m.Timestamp)
	if err = t.follow(q, m); err != nil || t.failures.fatal != nil || t.failures.outage != nil {
		if again, err = t.handleError(m, err, t.sideEffects() != t.work.effectsBefore); !again && err == nil {
			again, err = t.runRemainder(q, m)
		}
	}
	err = t.file(m, again, err)
	t.expiry.Leave()
	t.work.current, t.ticker.halted = nil, err != nil
	t.endRecord(q, m, again || err != nil || t.failures.recordFailed)
	return again, err
}

// choose returns the queue to process next, or nil if there is none.
func (t *Task) choose() (*queue, error) {
	var best *queue
	for _, q := range t.queues {
		if pending, err := t.extractTimestamp(q); pending || err != nil {
			return nil, err
		}
		if q.group == nil {
			best = earlier(best, q)
		}
	}
	for _, g := range t.orders.groups {
		q := t.nextOf(g)
		if q != nil && q.len == 0 {
			if err := t.popSorted(q); err != nil {
				return nil, err
			}
			return t.choose()
		}
		if waits, err := t.readAhead(q); err != nil {
			return nil, err
		} else if !waits {
			best = earlier(best, q)
		}
	}
	if best != nil && t.awaitsOtherQueues() {
		return nil, nil
	}
	return best, nil
}

func (t *Task) awaitsOtherQueues() bool {
	return t.o.Wait && len(t.queues) > 1 && slices.ContainsFunc(t.queues, (*queue).blocksOthers)
}

// earlier returns the queue whose head has the smaller timestamp. Either may be nil, and b may be empty.
func earlier(a, b *queue) *queue {
	if b != nil && b.len > 0 && (a == nil || b.headAt() < a.headAt()) {
		return b
	}
	return a
}

// blocksOthers reports whether the other queues wait for a fetch of this one. For a sorted queue, its group decides that.
func (q *queue) blocksOthers() bool {
	return (q.awaitsFetch() || q.len == 0 && len(q.staged) > 0) && q.held() == 0
}

// extractTimestamp applies the source's timestamp extractor to the head of a queue. If extraction fails, it drops the
// head when the source or the error handler decides so, and reports whether the head waits for a retry.
func (t *Task) extractTimestamp(q *queue) (pending bool, _ error) {
	for q.len > 0 && !q.stamped {
		m := q.first()
		t.work.current = m
		q.identify()
		at, err := t.timestamp(q)
		if err == nil {
			t.capHead(q, at)
		}
		if err == nil && q.group != nil && q.sorter == nil {
			err = t.classifyHead(q, at)
		}
		t.work.current = nil
		if err == nil {
			q.originalTime, m.Timestamp, q.stamped = m.Timestamp, at, true
			if q.input != nil && len(t.queues) > 1 {
				q.input.Queued(q.headAt())
			}
			return false, nil
		}
		if !errors.Is(err, processor.ErrSkip) {
			t.begin(q, m, m.Timestamp)
			again, err := t.handleError(m, err, false)
			if err = t.file(m, again, err); again || err != nil {
				return again, err
			}
		}
		if err := t.refill(q); err != nil {
			return false, err
		}
		t.finish(q)
	}
	return false, nil
}
