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

// Progress says how far a replay is.
type Progress struct {
	ID       string    `json:"id"`
	State    string    `json:"state"` // running, done, stopped or failed
	Error    string    `json:"error,omitempty"`
	Plan     *Plan     `json:"plan"`
	Sent     int       `json:"sent"`
	Late     int       `json:"late"`    // that somebody else sent or changed first
	Refused  int       `json:"refused"` // by their topic; they stay as they are
	Refusals []Refusal `json:"refusals"`
	Began    int64     `json:"began_ms"`
	Ended    int64     `json:"ended_ms,omitempty"`
}

// Refusal is why a letter was not taken.
type Refusal struct {
	Letter index.Place `json:"letter"`
	Error  string      `json:"error"`
}

// mostRefusals bounds those that a job tells one by one.
const mostRefusals = 20

// Job is a replay that runs, or has run.
type Job struct {
	stop context.CancelFunc
	done chan struct{}
	run  func(context.Context, *Job) error

	mu sync.Mutex
	p  Progress
}

// Progress returns how far the job is.
func (j *Job) Progress() Progress {
	j.mu.Lock()
	defer j.mu.Unlock()
	p := j.p
	p.Refusals = slices.Clone(p.Refusals)
	return p
}

// Done is closed when the job has ended.
func (j *Job) Done() <-chan struct{} { return j.done }

func (j *Job) note(out *outcome) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.p.Sent += len(out.done)
	j.p.Late += out.late
	j.p.Refused += len(out.refused)
	for c, why := range out.refused {
		if len(j.p.Refusals) < mostRefusals {
			j.p.Refusals = append(j.p.Refusals, Refusal{c.entry.Place, why.Error()})
		}
	}
}

func (j *Job) end(err error) {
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

// jobs are carried out by Run.
type jobs struct {
	ask chan *Job

	mu   sync.Mutex
	last int
	all  map[string]*Job
}

// keptJobs is how many replays are remembered.
const keptJobs = 50

// start hands a job to Run, which it waits for.
func (js *jobs) start(ctx context.Context, plan *Plan, run func(context.Context, *Job) error) (*Job, error) {
	js.mu.Lock()
	js.last++
	j := &Job{done: make(chan struct{}), run: run}
	j.p = Progress{ID: strconv.Itoa(js.last), State: "running", Plan: plan, Refusals: []Refusal{}, Began: time.Now().UnixMilli()}
	js.mu.Unlock()
	select {
	case js.ask <- j:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.all == nil {
		js.all = map[string]*Job{}
	}
	js.all[j.p.ID] = j
	delete(js.all, strconv.Itoa(js.last-keptJobs))
	return j, nil
}

// Job returns a replay.
func (d *Desk) Job(id string) (*Job, error) {
	d.jobs.mu.Lock()
	defer d.jobs.mu.Unlock()
	j := d.jobs.all[id]
	if j == nil {
		return nil, rest.Errorf(http.StatusNotFound, "there is no replay %s; the last %d of this process are known", id, keptJobs)
	}
	return j, nil
}

// Jobs returns the last replays of this process, the newest first.
func (d *Desk) Jobs() []Progress {
	d.jobs.mu.Lock()
	all := slices.Collect(maps.Values(d.jobs.all))
	d.jobs.mu.Unlock()
	list := []Progress{}
	for _, j := range all {
		list = append(list, j.Progress())
	}
	slices.SortFunc(list, func(a, b Progress) int { return cmp.Or(cmp.Compare(b.Began, a.Began), cmp.Compare(b.ID, a.ID)) })
	return list
}

// Stop ends a replay after the letters that are on their way.
func (j *Job) Stop() {
	j.mu.Lock()
	stop := j.stop
	j.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// Run carries out replays until ctx ends, and then lets each finish what it has begun. every is how
// often it looks for new letters by itself, so that metrics are true.
func (d *Desk) Run(ctx context.Context, every time.Duration) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { d.watch(ctx, every) })
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-d.jobs.ask:
			life, stop := context.WithCancel(ctx)
			j.mu.Lock()
			j.stop = stop
			j.mu.Unlock()
			running.Go(func() {
				defer stop()
				j.end(j.run(life, j))
			})
		}
	}
}
