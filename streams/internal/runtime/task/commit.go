package task

import (
	"errors"
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/processor"
)

// Flush is the first step of a commit. Each store sends its changes to its changelog and, if it is cached, forwards
// them downstream. Stores are flushed upstream first, repeatedly, until none is dirty.
func (t *Task) Flush() error {
	t.commitRequested = false
	if err := t.settle(); err != nil {
		return err
	}
	if t.ticker.records > 0 {
		if _, err := t.tick(); err != nil {
			return err
		}
	}
	for dirty := true; dirty; {
		var err error
		if dirty, err = t.flushOnce(); err != nil {
			return err
		}
	}
	for _, s := range t.stores {
		if s.limited { // rows may have expired without a write
			if err := t.flushStore(s); err != nil {
				return err
			}
		}
	}
	if t.fatalErr != nil {
		return fmt.Errorf("task %s: %w", t.id, t.fatalErr)
	}
	if err := t.rewindOnOutage(nil); err != nil {
		return err
	}
	return t.logHeldChanges()
}

// flushOnce flushes the combiners and then the stores, and reports whether any had changes.
func (t *Task) flushOnce() (dirty bool, err error) {
	if operators, ok := t.operators.(interface{ Flush() (bool, error) }); ok {
		if dirty, err = operators.Flush(); err != nil {
			return false, t.rewindOnOutage(fmt.Errorf("task %s: emit partial aggregates: %w", t.id, err))
		}
	}
	if dirty { // they have held back watermarks, and joins may wait for what they have changed
		if _, err := t.tick(); err != nil {
			return false, err
		}
		err = t.settle()
	}
	for _, s := range t.stores {
		if err == nil && s.Rows.Dirty() {
			dirty, err = true, t.flushStore(s)
		}
	}
	return dirty, err
}

// flushStore flushes one store. The operators that its cache has held back then catch up, so that their results are in the same commit.
func (t *Task) flushStore(s *storeState) error {
	if err := s.log.flush(); err != nil {
		return t.rewindOnOutage(fmt.Errorf("task %s: flush store %s: %w", t.id, s.Desc.Name, err))
	}
	if err := t.settle(); err != nil {
		return err
	}
	if t.o.Timeline == nil || !t.o.Timeline.Flushed(s.Desc.Name) {
		return nil
	}
	_, err := t.tick()
	return err
}

// settle lets joins emit the results that have waited for a cache.
func (t *Task) settle() error {
	if operators, ok := t.operators.(interface{ Settle() error }); ok {
		if err := operators.Settle(); err != nil {
			return t.rewindOnOutage(fmt.Errorf("task %s: emit the results of a join: %w", t.id, err))
		}
	}
	return nil
}

// FlushUnless is like Flush, but calls stop before sending each record and fails if stop returns an error. stop may
// be nil.
func (t *Task) FlushUnless(stop func() error) error {
	if stop != nil {
		plain := t.o.Collector
		t.o.Collector = stoppable{plain, stop}
		defer func() { t.o.Collector = plain }()
	}
	return t.Flush()
}

type stoppable struct {
	Collector
	stop func() error
}

// Send implements Collector.
func (s stoppable) Send(o *processor.Outgoing) error {
	if err := s.stop(); err != nil {
		return err
	}
	return s.Collector.Send(o)
}

// NeedsCommit reports whether the task has made any progress since the last commit.
func (t *Task) NeedsCommit() bool { return t.dirty || t.HasProgress() || t.HasUncommittedInput() }

// HasUncommittedInput reports whether the position in any partition has advanced since the last commit.
func (t *Task) HasUncommittedInput() bool {
	for _, q := range t.queues {
		if p := q.position(); p >= 0 && p != q.committed {
			return true
		}
	}
	return false
}

// Backlog returns the number of offsets that the task has yet to process, as far as it knows. It returns 0 if the task is
// not working on them: if it waits for a retry, or has done nothing since the last commit.
func (t *Task) Backlog() (offsets int64) {
	if _, waits := t.RetryAt(); waits || !t.dirty {
		return 0
	}
	for _, q := range t.queues {
		if p := q.position(); p >= 0 {
			offsets += max(0, q.end-p)
		}
	}
	return offsets
}

// Offsets returns the offsets to commit. For each partition that advanced since the last commit, it returns the offset
// of the first unprocessed message, with the partition time and processor metadata in Kafka Streams' format.
//
// If no partition advanced, it returns all of them. A worker that has lost the task must not commit punctuation output,
// and the group coordinator checks membership only when offsets are committed. It always returns those that have a
// progress, since that describes the whole task.
func (t *Task) Offsets() []Offset {
	var advanced, unchanged []Offset
	for _, q := range t.queues {
		p := q.position()
		if p < 0 {
			continue
		}
		q.reports.sending = t.metadata(q)
		o := Offset{TopicPartition: q.tp, Offset: p, Metadata: q.reports.sending.Encode()}
		if p == q.committed && q.input == nil && !t.commitAll {
			unchanged = append(unchanged, o)
		} else {
			advanced = append(advanced, o)
		}
	}
	if len(advanced) > 0 {
		return advanced
	}
	return unchanged
}

// Applied is the last step of a commit, called after the brokers have acknowledged it. It writes the flushed changes
// and changelog positions to the databases. acked maps each changelog topic to the offset of this task's last
// acknowledged record, and omits topics without new records.
func (t *Task) Applied(acked map[string]int64) error {
	for _, s := range t.stores {
		if last, ok := acked[s.Topic]; ok && s.Desc.Logged {
			s.Position = max(s.Position, last+1)
		}
	}
	if err := t.apply(statestore.DB.Apply); err != nil {
		return err
	}
	for _, q := range t.queues {
		if p := q.position(); p >= 0 {
			q.committed, q.reports.metadata, q.reports.published = p, q.reports.sending, q.reports.sending.Progress
		}
	}
	t.dirty, t.commitStart, t.ticker.news, t.ticker.interimNews = false, false, false, false
	t.deploymentCommitted()
	t.warnOfExpiry()
	t.recordCommit()
	return nil
}

// apply moves every flushed change into its database.
func (t *Task) apply(into func(statestore.DB, *statestore.Batch, map[string]int64) error) error {
	return errors.Join(t.applyTo(t.o.Disk, true, into), t.applyTo(t.o.Memory, false, into))
}

func (t *Task) applyTo(db statestore.DB, persistent bool, into func(statestore.DB, *statestore.Batch, map[string]int64) error) error {
	if db == nil {
		return nil
	}
	batch := t.o.Batch
	batch.Reset()
	positions, unlogged := taskdb.Positions{}, false
	for _, s := range t.stores {
		if s.Desc.Persistent == persistent {
			unlogged = s.Save(batch, positions) || unlogged
		}
	}
	for _, q := range t.queues {
		if at := q.position(); unlogged && at >= 0 {
			positions.SetSource(q.tp.Topic, at)
		}
	}
	if batch.Len() == 0 && len(positions) == 0 {
		return nil
	}
	if err := into(db, batch, positions); err != nil {
		return fmt.Errorf("task %s: apply: %w", t.id, err)
	}
	for _, s := range t.stores {
		if s.Desc.Persistent == persistent {
			s.Saved = s.Position
		}
	}
	return nil
}

// PendingBytes returns the memory used by store changes that have not been applied yet.
func (t *Task) PendingBytes() int {
	total := 0
	for _, s := range t.stores {
		total += s.Rows.PendingBytes() + len(s.held.rows.bytes)
	}
	return total
}
