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
	"github.com/weirstream/weir/internal/rest"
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
	stop context.CancelFunc
	done chan struct{}
	run  func(context.Context, *Job) error

	mu sync.Mutex
	p  Progress
}

// Progress returns a snapshot of the job's progress.
func (j *Job) Progress() Progress {
	j.mu.Lock()
	defer j.mu.Unlock()
	p := j.p
	p.Rejections = slices.Clone(p.Rejections)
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
	j := &Job{done: make(chan struct{}), run: run}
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
func (svc *Service) Job(id string) (*Job, error) {
	svc.jobs.mu.Lock()
	defer svc.jobs.mu.Unlock()
	j := svc.jobs.all[id]
	if j == nil {
		return nil, rest.Errorf(http.StatusNotFound, "replay %s not found; this process remembers only its last %d", id, maxJobHistory)
	}
	return j, nil
}

// Jobs returns this process's recent replays, newest first.
func (svc *Service) Jobs() []Progress {
	svc.jobs.mu.Lock()
	all := slices.Collect(maps.Values(svc.jobs.all))
	svc.jobs.mu.Unlock()
	list := []Progress{}
	for _, j := range all {
		list = append(list, j.Progress())
	}
	slices.SortFunc(list, func(a, b Progress) int { return cmp.Or(cmp.Compare(b.Started, a.Started), cmp.Compare(b.ID, a.ID)) })
	return list
}

// Stop stops the replay after its current transaction.
func (j *Job) Stop() {
	j.mu.Lock()
	stop := j.stop
	j.mu.Unlock()
	if stop != nil {
		stop()
	}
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
