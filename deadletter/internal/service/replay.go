package service

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/rest"
)

// Plan returns what a replay would do.
func (d *Desk) Plan(ctx context.Context, r Replay) (*Plan, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	return d.plan(ctx, &r)
}

// Replay begins to send letters again. It goes on when ctx ends, until the job is stopped.
func (d *Desk) Replay(ctx context.Context, r Replay) (*Job, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	plan, err := d.plan(ctx, &r)
	if err != nil {
		return nil, err
	}
	for _, t := range plan.Targets {
		if len(t.Others) > 0 && !r.Accept {
			return nil, rest.Errorf(http.StatusConflict, "topic %s is read by %s too, which would see %d records again; accept that, or send them to a group alone",
				t.Topic, strings.Join(t.Others, ", "), t.Letters)
		}
	}
	return d.jobs.start(ctx, plan, func(ctx context.Context, j *Job) error { return d.carryOut(ctx, &r, plan, j) })
}

// carryOut sends the letters of a plan, each once.
func (d *Desk) carryOut(ctx context.Context, r *Replay, plan *Plan, j *Job) error {
	b := &batch{d: d, most: mostRecords, rate: r.Rate, took: func(out *outcome, _ []*change) error {
		j.note(out)
		return nil
	}}
	if r.Rate > 0 {
		b.most = int(min(max(r.Rate/5, 1), mostRecords)) // five times a second
	}
	taken := 0
	err := d.matching(ctx, &r.Filter, plan.spans, func(e *index.Entry, fate index.Fate, letter *kgo.Record) error {
		if !slices.Contains(r.Filter.States, fate.State) || r.target(&e.Letter) == "" || r.incomplete(e) != nil {
			return nil //nolint:nilerr // such a letter is skipped
		}
		if r.Limit > 0 && taken == r.Limit {
			return errEnough
		}
		taken++
		now := time.Now()
		out := r.record(letter, e, plan.routes, now)
		return b.add(ctx, &change{
			entry: e, was: fate.State, send: out, fate: index.Fate{State: index.Replayed, At: now.UnixMilli(), To: out.Topic, Of: e.Time},
		})
	})
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	return b.flush(ctx)
}
