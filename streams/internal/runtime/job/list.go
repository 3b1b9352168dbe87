package job

import (
	"fmt"
	"slices"

	"github.com/weirstream/weir/streams/internal/fill"
)

// List holds the jobs of a task. A job runs only while those before it are idle. The zero value has no jobs.
type List struct {
	env        *Env
	jobs       []Job
	deployment *deployment  // the first job; nil unless the state has to change before a record is processed
	router     *fill.Router // nil if the deployment sends no rows through the operators
}

// Start plans the jobs of a restored task. It starts the operators, unless migrations have to run first.
func (l *List) Start(env *Env) error {
	d := &deployment{Env: env}
	startsOperators, err := d.plan()
	if err != nil {
		return fmt.Errorf("task %s: %w", env.ID, err)
	}
	if *l = (List{env: env, router: d.router}); d.awaitCommit {
		l.jobs, l.deployment = append(l.jobs, d), d
	}
	for _, s := range env.Stores {
		if s.Backfill != nil {
			l.jobs = append(l.jobs, &relog{Env: env, s: s})
		}
	}
	if startsOperators {
		return nil
	}
	return env.StartOperators()
}

// Empty reports whether there are no jobs.
func (l *List) Empty() bool { return len(l.jobs) == 0 }

// Step does one step of the first job that is not idle, and removes those that are done. It never returns Done.
func (l *List) Step() (Status, error) {
	for i := 0; i < len(l.jobs); i++ {
		switch status, err := l.jobs[i].Step(); {
		case err != nil:
			return Waiting, err
		case status == Done:
			l.jobs = slices.Delete(l.jobs, i, i+1)
			i--
		case status != Idle:
			return status, nil
		}
	}
	return Idle, nil
}

// Committed lets the next phase of a deployment begin, or the processing of records.
func (l *List) Committed() {
	if l.deployment != nil && l.deployment.committed() {
		l.jobs, l.deployment = slices.Delete(l.jobs, 0, 1), nil
	}
}

// Router returns the router for the task's operators, or nil if they need none.
func (l *List) Router() *fill.Router { return l.router }

// StopsTime reports whether a deployment has yet to be committed. Until then nothing closes, expires or punctuates.
func (l *List) StopsTime() bool { return l.deployment != nil }

// Upgrading reports whether a deployment has phases left.
func (l *List) Upgrading() bool { return l.deployment != nil && len(l.deployment.phases) > 0 }

// Filling reports whether a store has yet to get the rows of its table.
func (l *List) Filling(store string) bool {
	d := l.deployment
	return d != nil && d.Plan != nil && slices.ContainsFunc(d.Plan.Jobs, func(j fill.Job) bool {
		return j.Feed.Kind == fill.Store && j.Feed.Target == store && d.fillState(&j).Running()
	})
}
