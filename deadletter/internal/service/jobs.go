package service

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// Progress is the progress of a replay.
type Progress struct {
	ID         string      `json:"id"`
	State      string      `json:"state"` // running, done, stopped or failed
	Error      string      `json:"error,omitempty"`
	Plan       *Plan       `json:"plan"`
	Sent       int         `json:"sent"`
	Skipped    int         `json:"late"`    // skipped because another process replayed or changed them first
	Rejected   int         `json:"refused"` // rejected by the target topic; their state is unchanged
	Rejections []Rejection `json:"refusals"`
	Started    int64       `json:"began_ms"`
	Ended      int64       `json:"ended_ms,omitempty"`
}

// Rejection is the reason why the target topic rejected a dead letter.
type Rejection struct {
	Letter index.Location `json:"letter"`
	Error  string         `json:"error"`
}

// maxRejections bounds the rejections that a job reports individually.
const maxRejections = 20

// Job is a running or finished replay.
type Job struct {
	stop    context.CancelFunc
	done    chan struct{}
	run     func(context.Context, *Job) error
	sources []string // the dead-letter topics, whose ACLs apply to the job

	mu sync.Mutex
	p  Progress
}

// Progress returns a snapshot of the job's progress. Only the user who started it sees the readers of its targets.
func (j *Job) Progress(ctx context.Context) Progress {
	j.mu.Lock()
	defer j.mu.Unlock()
	p := j.p
	p.Rejections = slices.Clone(p.Rejections)
	if plan := *p.Plan; plan.user != login.From(ctx).User() {
		plan.Targets = slices.Clone(plan.Targets)
		for i := range plan.Targets {
			plan.Targets[i].Readers, plan.Targets[i].Others = []string{}, []string{}
		}
		p.Plan = &plan
	}
	return p
}

// Done returns a channel that is closed when the job has finished.
func (j *Job) Done() <-chan struct{} { return j.done }

func (j *Job) record(out *outcome) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.p.Sent += len(out.done)
	j.p.Skipped += out.skipped
	j.p.Rejected += len(out.rejected)
	for c, reason := range out.rejected {
		if len(j.p.Rejections) < maxRejections {
			j.p.Rejections = append(j.p.Rejections, Rejection{c.entry.Location, reason.Error()})
		}
	}
}

func (j *Job) finish(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.p.Ended = time.Now().UnixMilli()
	switch {
	case err == nil:
		j.p.State = "done"
	case errors.Is(err, context.Canceled):
		j.p.State = "stopped"
	default:
		j.p.State, j.p.Error = "failed", err.Error()
	}
	close(j.done)
}

// jobs tracks the replays that Run executes.
type jobs struct {
	submit chan *Job

	mu   sync.Mutex
	last int
	all  map[string]*Job
}

// maxJobHistory is the number of replays that are remembered.
const maxJobHistory = 50

// start submits a job and waits until Run accepts it.
func (js *jobs) start(ctx context.Context, plan *Plan, run func(context.Context, *Job) error) (*Job, error) {
	js.mu.Lock()
	js.last++
	j := &Job{done: make(chan struct{}), run: run, sources: slices.Sorted(maps.Keys(plan.sources))}
	j.p = Progress{ID: strconv.Itoa(js.last), State: "running", Plan: plan, Rejections: []Rejection{}, Started: time.Now().UnixMilli()}
	js.mu.Unlock()
	select {
	case js.submit <- j:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.all == nil {
		js.all = map[string]*Job{}
	}
	js.all[j.p.ID] = j
	delete(js.all, strconv.Itoa(js.last-maxJobHistory))
	return j, nil
}

// Job returns the replay with the given ID.
func (svc *Service) Job(ctx context.Context, id string) (*Job, error) {
	visible, err := svc.visibleJobs(ctx)
	if err != nil {
		return nil, err
	}
	j := visible[id]
	if j == nil {
		return nil, rest.Errorf(http.StatusNotFound, "replay %s not found; this process remembers only its last %d", id, maxJobHistory)
	}
	return j, nil
}

// visibleJobs returns the replays from topics that the caller may read, by ID.
func (svc *Service) visibleJobs(ctx context.Context) (map[string]*Job, error) {
	svc.jobs.mu.Lock()
	all := maps.Clone(svc.jobs.all)
	svc.jobs.mu.Unlock()
	var topics []string
	for _, j := range all {
		topics = append(topics, j.sources...)
	}
	allowed, err := login.From(ctx).Allowed(ctx, login.Read, topics...)
	maps.DeleteFunc(all, func(_ string, j *Job) bool {
		return slices.ContainsFunc(j.sources, func(topic string) bool { return !allowed[topic] })
	})
	return all, err
}

// Jobs returns this process's recent replays, newest first.
func (svc *Service) Jobs(ctx context.Context) ([]Progress, error) {
	all, err := svc.visibleJobs(ctx)
	if err != nil {
		return nil, err
	}
	list := []Progress{}
	for _, j := range all {
		list = append(list, j.Progress(ctx))
	}
	slices.SortFunc(list, func(a, b Progress) int { return cmp.Or(cmp.Compare(b.Started, a.Started), cmp.Compare(b.ID, a.ID)) })
	return list, nil
}

// Stop stops the replay after its current transaction.
func (j *Job) Stop(ctx context.Context) error {
	if err := login.From(ctx).Require(ctx, login.Write, j.sources...); err != nil {
		return err
	}
	j.mu.Lock()
	stop := j.stop
	j.mu.Unlock()
	if stop != nil {
		stop()
	}
	return nil
}

// Run executes replays until ctx is done, and then waits for their current transactions. It also refreshes the index
// at the given interval, to keep the metrics current.
func (svc *Service) Run(ctx context.Context, interval time.Duration) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { svc.refreshLoop(ctx, interval) })
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-svc.jobs.submit:
			jobCtx, stop := context.WithCancel(ctx)
			j.mu.Lock()
			j.stop = stop
			j.mu.Unlock()
			running.Go(func() {
				defer stop()
				j.finish(j.run(jobCtx, j))
			})
		}
	}
}
