package apporacle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/internal/testing/apporacle/network"
	"github.com/weirstream/weir/internal/tools/reset"
)

// reset resets the stopped app, and begins an era. It reports false if the reset was refused.
func (r *recomputation) reset() bool {
	options := r.anyOptions()
	plan := r.runReset(options, r.has[interrupted])
	if r.checkOrdinary(plan, options); plan.Refusal != nil {
		r.world.Count(resetsRefused, 1)
		if options.StartOver = true; !r.mayStartOver() {
			return false
		}
		plan = r.runReset(options, false)
		r.must(plan.Refusal)
		r.world.Count(resetsStartedOver, 1)
	} else if r.has[repeated] {
		options = r.anyOptions()
		plan = r.runReset(options, false)
		r.must(plan.Refusal)
		r.checkOrdinary(plan, options)
	}
	e := &era{number: len(r.eras), version: r.era().version + min(1, r.rng.IntN(5)), end: r.clock, found: r.settledRows()}
	if options.StartOver {
		e.lacks = maps.Clone(r.lost)
	}
	for output := range r.chains {
		e.announced = append(e.announced, r.announcement(plan, output))
	}
	r.eras = append(r.eras, e)
	r.note("era %d has version %d, and was announced as %+v", e.number, e.version, e.announced)
	return true
}

// mayStartOver reports whether the seed starts over after a refusal. The model knows the result of that for a single operator whose
// records are in order.
func (r *recomputation) mayStartOver() bool {
	isLonger := func(chain []operator) bool { return len(chain) > 2 || len(chain) == 2 && chain[0].name != rekey }
	return r.has[startOver] && !r.compacted && !r.has[disorder] && !r.has[failures] && !slices.ContainsFunc(r.chains, isLonger)
}

func (r *recomputation) anyOptions() (o reset.Options) {
	if o.To.Start = !r.has[toTime] || r.rng.IntN(5) == 0; !o.To.Start {
		o.To.After = time.UnixMilli(r.anyTime())
	}
	return o
}

// runReset does what weir streams reset --force does. If it is to fail, it first loses its network at some request.
func (r *recomputation) runReset(o reset.Options, fails bool) *reset.Plan {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	l := network.NewLink(r.link.Dial)
	app := &saved.App{ID: r.main.id, Cluster: kafka.Cluster{Brokers: r.world.Brokers, Dial: l.Dial, Logger: r.log}}
	var err error
	app.Client, err = app.Cluster.Client(ctx)
	r.must(err)
	defer app.Client.Close()
	plan, err := reset.NewPlan(ctx, app, &o)
	r.must(err)
	r.note("a reset to %d; the app was checked at %d, and the input ends at %d; refusal: %v", o.To.After.UnixMilli(), r.checked, r.clock, plan.Refusal)
	if plan.Refusal != nil {
		before := r.describeApp()
		if err := plan.Apply(ctx); !errors.Is(err, recompute.ErrRefused) || r.describeApp() != before {
			r.fail("harmful-refusal: %v has changed\n%s\nto\n%s", err, before, r.describeApp())
		}
		return plan
	}
	r.must(app.RemoveMembers(ctx, 0))
	if fails {
		keys, skips := []kmsg.Key{kmsg.OffsetCommit, kmsg.DeleteTopics, kmsg.Produce}, r.rng.IntN(2)
		t := &network.Trap{Key: keys[r.rng.IntN(len(keys))]}
		t.F = func() {
			if skips--; skips >= 0 {
				l.Trap.Store(t)
				return
			}
			l.SetCut(true)
			cancel()
		}
		l.Trap.Store(t)
	}
	if err = plan.Apply(ctx); err != nil && fails {
		r.world.Count(resetsInterrupted, 1)
		r.note("the reset is interrupted: %v", err)
		plan = r.runReset(o, false)
		err = plan.Refusal
	}
	r.must(err)
	return plan
}

// describeApp returns the offsets of the app, and the ids and ends of its topics.
func (r *recomputation) describeApp() string {
	ctx := r.t.Context()
	offsets, err := r.admin.FetchOffsets(ctx, r.main.id)
	r.must(err)
	topics, err := r.admin.ListTopics(ctx)
	r.must(err)
	parts := []any{offsets.Sorted()}
	for _, t := range topics.Sorted() {
		if strings.HasPrefix(t.Topic, r.main.id+"-") {
			parts = append(parts, t.Topic, t.ID)
		}
	}
	ends, err := r.admin.ListEndOffsets(ctx, r.main.id+"-weir-topology")
	r.must(err)
	return fmt.Sprint(parts, ends)
}

// settledRows returns the rows of the outputs once they have no open transaction.
func (r *recomputation) settledRows() []answer {
	topics := slices.Collect(maps.Keys(r.results.topics))
	r.await(func() string {
		ends, err := kafka.Check(r.admin.ListEndOffsets(r.t.Context(), topics...))
		r.must(err)
		stable, err := kafka.Check(r.admin.ListCommittedOffsets(r.t.Context(), topics...))
		if r.must(err); !maps.EqualFunc(ends.Offsets(), stable.Offsets(), maps.Equal) {
			return "hung: an output has an open transaction"
		}
		return ""
	})
	r.sleep(time.Second)
	return r.rows()
}

func (r *recomputation) announcement(plan *reset.Plan, output int) announcement {
	i := slices.IndexFunc(plan.Results, func(result reset.Result) bool { return result.Topic == r.topic(outputOf(output)) })
	if i < 0 {
		r.fail("no-announcement: the plan has %+v", plan.Results)
	}
	said, ms := plan.Results[i], func(t time.Time) int64 { return max(0, t.UnixMilli()) }
	return announcement{from: ms(said.From), before: ms(said.Before), windows: said.Windows, deletes: said.Deletes, rowsFrom: ms(said.RowsFrom), sessions: said.AfterSessions}
}

// reach returns more than the time over which a record affects the results of a chain, and than its windows then stay open. ok is false if
// there is no such time.
func reach(chain []operator) (span, open int64, ok bool) {
	for i, o := range chain {
		if o.total || o.name == restamp || o.isSessions() && i < len(chain)-1 {
			return 0, 0, false
		}
		if span += 2*windowLength + o.delay; o.window != nil {
			open += o.window.grace
		}
	}
	return span, open, true
}

// isOrdinary reports whether the input that is left is plainly enough.
func (r *recomputation) isOrdinary() bool {
	isOrdinary, passed := !r.compacted, r.checked
	for _, w := range r.committed[r.checkedRecords:] { // the app may have yet to process them
		passed = min(passed, w.at)
	}
	for _, chain := range r.chains {
		span, open, ok := reach(chain)
		isOrdinary = isOrdinary && (r.horizon == 0 || ok && r.horizon+span+open < passed)
	}
	return isOrdinary
}

// checkOrdinary fails the run if an ordinary reset is refused, or recomputes too little.
func (r *recomputation) checkOrdinary(plan *reset.Plan, o reset.Options) {
	isOrdinary := r.isOrdinary()
	if isOrdinary && plan.Refusal != nil {
		r.fail("false-refusal: the streams are whole from %d on, and the app had passed %d: %v", r.horizon, r.checked, plan.Refusal)
	}
	if plan.Refusal != nil {
		return
	}
	for name, counts := range map[string]bool{
		resetsOfWholeInput: isOrdinary && r.horizon == 0, resetsOrdinary: isOrdinary && r.horizon > 0, resetsAfterLosses: r.horizon > 0, resetsOfCompacted: r.compacted,
	} {
		if counts {
			r.world.Count(name, 1)
		}
	}
	for output, chain := range r.chains {
		a, latest := r.announcement(plan, output), max(r.horizon, o.To.After.UnixMilli())
		if latest > 0 {
			span, _, _ := reach(slices.DeleteFunc(slices.Clone(chain), func(o operator) bool { return o.total || o.isSessions() }))
			latest += span + 2*windowLength
		}
		if isOrdinary && a.from > latest {
			r.fail("idle-reset: %s is recomputed from %d on, want %d at the latest", outputOf(output), a.from, latest)
		}
	}
}
