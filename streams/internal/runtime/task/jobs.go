package task

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/job"
)

// startJobs plans the work that precedes the records. See package job.
func (t *Task) startJobs() error {
	if err := t.checkCursors(); err != nil {
		return err
	}
	env := &job.Env{
		Task: jobHost{t}, ID: t.id, Graph: t.program.Graph(), Plan: t.o.Plan, Commit: &t.commit, Numbering: &t.numbering,
		Transactional: t.o.Transactional, AllowFuture: t.o.AllowFuture, Log: t.log,
	}
	for _, s := range t.stores {
		env.Stores = append(env.Stores, &s.Store)
	}
	return t.jobs.Start(env)
}

// jobHost implements job.Task.
type jobHost struct{ *Task }

func (h jobHost) Now() time.Time                 { return h.o.Now() }
func (h jobHost) Paused() bool                   { return h.paused() }
func (h jobHost) StartOperators() error          { return h.startOperators() }
func (h jobHost) Settle() error                  { return h.settle() }
func (h jobHost) AwaitService(err error) bool    { return h.isOutage(err) && h.Host().Await(err) }
func (h jobHost) RewindOnOutage(err error) error { return h.rewindOnOutage(err) }

func (h jobHost) AwaitOutput() error {
	if h.o.Transactional || h.sync == nil {
		return nil
	}
	if err := h.Flush(); err != nil {
		return err
	}
	return h.sync.AwaitAcks()
}

func (h jobHost) Inputs() []job.Input {
	inputs := make([]job.Input, len(h.queues))
	for i, q := range h.queues {
		inputs[i] = job.Input{Topic: q.tp.Topic, Next: q.nextUnprocessed(), ResumeAt: q.resumeAt, Trimmed: q.trimmed}
	}
	return inputs
}

func (h jobHost) RereadNext() (job.Status, error) {
	status, err := h.rereadNext()
	if failed, ok := errors.AsType[*FailureError](err); ok && h.o.OnError == nil {
		err = fmt.Errorf("%w; if the record was skipped when it was new, let Config.OnError skip it", failed)
	}
	return status, err
}

// rereadNext processes the oldest record that is read again.
func (t *Task) rereadNext() (job.Status, error) {
	var best *queue
	for _, q := range t.queues {
		if q.nextUnprocessed() < q.resumeAt {
			if pending, err := t.extractTimestamp(q); pending || err != nil {
				return job.Waiting, err
			}
		}
		switch {
		case q.nextUnprocessed() >= q.resumeAt:
		case q.len == 0:
			return job.Waiting, nil
		case best == nil || q.first().Timestamp < best.first().Timestamp:
			best = q
		}
	}
	if best == nil {
		return job.Done, nil
	}
	if gone, err := t.applySkip(best); err != nil {
		return job.Waiting, err
	} else if gone {
		return job.Worked, nil
	}
	m := best.first()
	t.beginRecord(best, m)
	if again, err := t.run(best, m); again || err != nil {
		return job.Waiting, err
	}
	best.pop()
	return job.Worked, nil
}

// expireBefore lets a record advance the clock for TTLs, and reports whether a row had to expire before it is processed.
func (t *Task) expireBefore(at int64) (bool, error) {
	if t.expiry.Observe(at) {
		t.time = max(t.time, t.expiry.Time())
	}
	if !t.expiry.Advance() {
		return false, nil
	}
	status, err := t.expiry.Step()
	return status == job.Worked, err
}

// Upgrading reports whether the task is changing its state instead of processing records.
func (t *Task) Upgrading() bool { return t.jobs.Upgrading() }

// Upgrades reports whether a store cannot be queried yet, because its rows have to be migrated or filled in.
func (t *Task) Upgrades(store string) bool {
	s := t.storeState(store)
	return s != nil && s.Migrating() || t.jobs.Filling(store)
}
