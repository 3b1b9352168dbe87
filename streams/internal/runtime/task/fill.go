package task

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
)

// fillPhases returns the phases of a plan's jobs. Outdated rows are deleted first. Then the sources are read again, for all jobs
// at once. Then each job reads its stores, which are complete by then, because the jobs are sorted.
func (t *Task) fillPhases(p *fill.Plan) (phases []phase) {
	var rereading []*fill.Job
	for i := range p.Jobs {
		j := &p.Jobs[i]
		if t.mustClear(j) {
			phases = append(phases, t.clearPhase(j))
		}
		if t.fillState(j).Root() < sourceRoots(j) {
			rereading = append(rereading, j)
		}
	}
	if len(rereading) > 0 {
		phases = append(phases, t.rereadPhase(rereading))
	}
	for i := range p.Jobs {
		phases = append(phases, t.scanPhase(&p.Jobs[i]))
	}
	return phases
}

func (t *Task) fillState(j *fill.Job) fill.State { return fill.State(t.marks[j.Mark]) }

// sourceRoots returns how many of a job's roots are sources.
func sourceRoots(j *fill.Job) (n int) {
	for n < len(j.Roots) && j.Roots[n].Store == "" {
		n++
	}
	return n
}

// mustClear reports whether a job deletes the rows that its store has from earlier times.
func (t *Task) mustClear(j *fill.Job) bool {
	if !j.Clear || t.fillState(j).Cleared() || t.storeState(j.Feed.Target).Desc.Kind != graph.KeyValue {
		return false
	}
	return !slices.ContainsFunc(t.queues, func(q *queue) bool { return t.rereads(j, q.tp) && (q.trimmed || q.resumeAt <= 0) })
}

func (t *Task) clearPhase(j *fill.Job) phase {
	step := t.deleteRows(t.storeState(j.Feed.Target), func(*fill.Row) error { return nil })
	return phase{
		what:  fmt.Sprintf("deleting the outdated rows of %v", j.Feed),
		begin: func() error { t.router.Route("", func(_, _ string) bool { return false }); return nil },
		step: func() (bool, bool, error) {
			worked, done, err := step()
			if done && err == nil {
				t.setMark(j.Mark, int64(t.fillState(j).At(0)))
			}
			return worked, done, err
		},
	}
}

// rereads reports whether a job has yet to read a partition again.
func (t *Task) rereads(j *fill.Job, tp TopicPartition) bool {
	source, _ := t.sub.Source(tp.Topic)
	root := fill.State(t.o.Plan.Marks[j.Mark]).Root()
	sources := j.Roots[:sourceRoots(j)]
	return root < len(sources) && slices.ContainsFunc(sources, func(r fill.Root) bool { return r.Node.Name == source.Name })
}

// Reread returns the offset from which to fetch a partition, given its log start offset. That is the offset of [Task.Resume],
// unless a fill needs earlier records. The task keeps committing that offset meanwhile, so a rollback processes nothing twice.
func (t *Task) Reread(tp TopicPartition, start int64) (from int64) {
	q := t.queue(tp)
	if t.o.Plan == nil || !slices.ContainsFunc(t.o.Plan.Jobs, func(j fill.Job) bool { return t.rereads(&j, tp) }) {
		return q.next
	}
	if q.resumeAt, q.trimmed = q.next, start > 0; q.trimmed {
		t.log.Warn("a new operator gets only the rows that are still in its source topic", slog.String("topic", tp.Topic), slog.Int64("start", start))
	}
	q.next = min(q.next, max(start, t.o.Plan.Marks[fill.RereadMark+tp.Topic]>>1))
	return q.next
}

func (t *Task) rereadPhase(jobs []*fill.Job) phase {
	path, names := map[string]bool{}, []string{}
	for _, j := range jobs {
		names = append(names, j.Feed.String())
		for _, r := range j.Roots[:sourceRoots(j)] {
			maps.Copy(path, r.Path)
		}
	}
	return phase{
		what: "reading its sources again for " + strings.Join(names, ", "),
		begin: func() error {
			t.router.Route("", func(_, child string) bool { return path[child] })
			t.router.Rereading = true
			for _, j := range jobs {
				t.setMark(j.Mark, int64(t.fillState(j).At(0)))
				t.router.Replaying = t.router.Replaying || t.fillState(j).Retracts()
			}
			return nil
		},
		step: func() (worked, done bool, err error) {
			for range rowsPerStep {
				var more bool
				if more, done, err = t.rereadNext(); !more || err != nil {
					break
				}
				worked = true
			}
			if failed, ok := errors.AsType[*FailureError](err); ok && t.o.OnError == nil {
				err = fmt.Errorf("%w; if the record was skipped when it was new, let Config.OnError skip it", failed)
			}
			t.saveReread(jobs, done && err == nil)
			return worked || done, done, err
		},
	}
}

// saveReread puts the progress of reading the sources again into the marks.
func (t *Task) saveReread(jobs []*fill.Job, done bool) {
	for _, q := range t.queues {
		if name := fill.RereadMark + q.tp.Topic; done {
			delete(t.marks, name)
		} else if q.resumeAt > 0 {
			t.marks[name], t.commitAll = min(q.nextUnprocessed(), q.resumeAt)<<1|1, true
		}
	}
	for _, j := range jobs {
		if done {
			t.setMark(j.Mark, int64(t.fillState(j).At(sourceRoots(j))))
		}
	}
}

// rereadNext processes the oldest record that is read again.
func (t *Task) rereadNext() (more, done bool, err error) {
	var best *queue
	for _, q := range t.queues {
		if q.nextUnprocessed() < q.resumeAt {
			if err := t.extractTimestamp(q); errors.Is(err, errRetryPending) {
				return false, false, nil
			} else if err != nil {
				return false, false, err
			}
		}
		switch {
		case q.nextUnprocessed() >= q.resumeAt:
		case q.len == 0:
			return false, false, nil
		case best == nil || q.first().Timestamp < best.first().Timestamp:
			best = q
		}
	}
	if best == nil {
		return false, true, nil
	}
	if gone, err := t.applySkip(best); gone || err != nil {
		return gone, false, err
	}
	m := best.first()
	t.beginRecord(best, m)
	if again, err := t.run(best, m); again || err != nil {
		return false, false, err
	}
	best.pop()
	t.deployment.rows++
	return true, false, nil
}

// scan sends the rows of a job's stores.
type scan struct {
	t      *Task
	job    *fill.Job
	root   int
	cursor *cursor // nil before the root is opened
	after  int64   // the hash of the row after which to continue; 0 once that is found
	last   int64   // the hash of the last row that was sent
}

func (t *Task) scanPhase(j *fill.Job) phase {
	s := &scan{t: t, job: j}
	return phase{
		what: fmt.Sprintf("filling %v", j.Feed),
		begin: func() error {
			s.root, s.after = max(t.fillState(j).Root(), sourceRoots(j)), t.marks[j.Mark+fill.RowSuffix]
			s.last = s.after
			t.beginNumbering(j)
			if t.fillState(j).Retracts() {
				t.log.Warn("an output topic is out of date and gets all rows again; it keeps the keys that are in no store any more",
					slog.String("filling", j.Feed.String()))
			}
			return nil
		},
		step: s.step,
	}
}

// target returns the store that the job writes directly, if there is one. The operators behind it get nothing during the fill.
func (s *scan) target() (taskdb.Rows, bool) {
	if f := s.job.Feed; f.Kind == fill.Store && s.job.Roots[s.root].Path[f.Node.Name] {
		return s.t.storeState(f.Target).Rows, true
	}
	return nil, false
}

func (s *scan) step() (worked, done bool, err error) {
	t, j := s.t, s.job
	if s.root >= len(j.Roots) {
		t.setMark(j.Mark, int64(j.Done))
		t.endNumbering(j)
		delete(t.marks, j.Mark+fill.RowSuffix)
		return true, true, nil
	}
	root := &j.Roots[s.root]
	if s.cursor == nil {
		s.cursor = newCursor(t.storeState(root.Store))
		t.router.Route(j.Feed.Node.Name, func(_, child string) bool { return root.Path[child] })
		t.router.Replaying = t.fillState(j).Retracts()
	}
	if target, ok := s.target(); ok {
		target.SkipOldValues(true)
		defer target.SkipOldValues(false)
	}
	forward := t.router.Tables[root.Store]
	end, err := s.cursor.step(rowsPerStep, func(position []byte, r *fill.Row) error {
		hash := fill.RowHash(position)
		if s.after == 0 {
			s.last = hash
			t.deployment.rows++
			return forward(r, false)
		}
		if hash == s.after {
			s.after = 0
		}
		return nil
	})
	switch {
	case err != nil:
		return false, false, err
	case end && s.after != 0: // that row has expired, and so have all before it
		s.cursor, s.after = nil, 0
	case end:
		s.cursor, s.root, s.last = nil, s.root+1, 0
	}
	t.setMark(j.Mark, int64(t.fillState(j).At(s.root)))
	t.setMark(j.Mark+fill.RowSuffix, s.last)
	t.saveNumbering(j)
	return true, false, nil
}

// Filling reports whether a store of the task has yet to get the rows of its table.
func (t *Task) Filling(store string) bool {
	return t.deployment != nil && t.o.Plan != nil && slices.ContainsFunc(t.o.Plan.Jobs, func(j fill.Job) bool {
		return j.Feed.Kind == fill.Store && j.Feed.Target == store && t.fillState(&j).Running()
	})
}
