package reset

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
)

// Result says which results of an output or an operator are computed again.
type Result struct {
	Topic    string `json:"topic,omitempty"`
	Operator string `json:"operator"`
	// From is the start of the first window if Windows is set, and otherwise the time of the first record. It is zero for all results.
	From    time.Time `json:"from,omitzero"`
	Windows bool      `json:"windows"`
	// Before is the time before which no result is written again. If it precedes From, those in between are whose records are left.
	Before time.Time `json:"none_before,omitzero"`
	Reason string    `json:"reason,omitempty"` // for From, unless the user has chosen it
	// RowsFrom is the timestamp from which the rows that the application no longer produces are deleted, if Deletes is set.
	Deletes  bool      `json:"deletes_rows"`
	RowsFrom time.Time `json:"rows_from,omitzero"`
	// AfterSessions is set if earlier ones are deleted too, from the end of the last session that is left alone.
	AfterSessions bool `json:"after_sessions,omitempty"`
}

// Inexact is an operator or a topic because of which results will differ from those of the whole input.
type Inexact struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// planner is the state of [Plan.addRecomputation].
type planner struct {
	*Plan
	*evidence

	o      *Options
	admin  *kadm.Client
	topics kadm.TopicDetails
	flow   recompute.Flow // nil if no version has saved one
	next   recompute.Record
}

// addRecomputation decides where the inputs start, and what the next version must know.
func (p *Plan) addRecomputation(ctx context.Context, e *evidence, o *Options, inputs []string, topics kadm.TopicDetails) error {
	r := &planner{Plan: p, evidence: e, o: o, admin: kadm.NewClient(p.app.Client), topics: topics}
	e.records.Get(recompute.FlowKey, &r.flow)
	r.next = recompute.Record{Skips: !o.To.Start && o.To.After.IsZero(), StartOver: o.StartOver, Inputs: map[string]recompute.Input{}}
	if !o.To.After.IsZero() {
		r.next.To = max(0, o.To.After.UnixMilli())
	}
	skips, err := r.skips(ctx, inputs)
	if err != nil {
		return err
	}
	if err := r.inspectInputs(ctx, inputs, skips); err != nil {
		return err
	}
	plan := recompute.NewPlan(r.flow, &r.next)
	if r.flow == nil && r.hasState() { // the next version drops what it does not need
		for _, topic := range inputs {
			plan.Reads[topic] = 0
		}
	}
	if p.target, err = plan.Offsets(ctx, r.admin, inputs); err != nil {
		return err
	}
	maps.Copy(p.target, skips)
	if err := r.addOutputs(ctx, plan); err != nil {
		return err
	}
	return r.finish(ctx, plan)
}

func (r *planner) hasState() bool {
	return slices.ContainsFunc(r.Delete, func(t Topic) bool { return t.Topic != r.app.Topic() })
}

func (p *Plan) deletes(topic string) bool {
	return slices.ContainsFunc(p.Delete, func(t Topic) bool { return t.Topic == topic })
}

// skips returns the offsets that the user has chosen. A table needs all of its topic.
func (r *planner) skips(ctx context.Context, inputs []string) (kadm.Offsets, error) {
	all := recompute.Record{Inputs: map[string]recompute.Input{}}
	for _, topic := range inputs {
		all.Inputs[topic] = recompute.Input{}
	}
	tables := recompute.NewPlan(r.flow, &all).Tables
	if streams := slices.DeleteFunc(slices.Clone(inputs), func(topic string) bool { return tables[topic] }); r.next.Skips && len(streams) > 0 {
		at, err := inspect.OffsetsAt(ctx, r.admin, r.o.To, streams...)
		return at.Offsets(), err
	}
	return kadm.Offsets{}, nil
}

func (r *planner) inspectInputs(ctx context.Context, inputs []string, skips kadm.Offsets) error {
	progress, err := r.readProgress(ctx, inputs)
	if err != nil {
		return err
	}
	r.addGone()
	sources := r.flow.Sources()
	for _, topic := range inputs {
		if _, named := sources[topic]; !named {
			sources[topic] = false
		}
	}
	for topic, isGlobal := range sources {
		if !r.topics.Has(topic) {
			continue
		}
		t := progress[topic]
		t.Name, t.Skip, t.IsGlobal = topic, map[int32]int64{}, isGlobal
		for partition, o := range skips[topic] {
			t.Skip[partition] = o.At
		}
		if r.next.Inputs[topic], err = recompute.Inspect(ctx, r.app.Client, t); err != nil {
			return err
		}
	}
	r.continueLast()
	return nil
}

// finish adds the results or the refusal, and decides what becomes of the topology topic.
func (r *planner) finish(ctx context.Context, plan *recompute.Plan) error {
	refusals, err := r.openSessions(ctx, plan)
	if refusals = append(refusals, plan.Refusals...); len(refusals) > 0 {
		r.Refusal = recompute.Explain(r.Application, refusals)
	} else if r.flow == nil && r.hasState() && len(r.read)+len(r.consumed) > 0 && !r.o.StartOver {
		r.Refusal = r.refuseLosses()
	}
	atBest := recompute.NewPlan(r.flow, r.next.AtBest())
	for _, result := range plan.Results {
		r.addResult(result, plan.RowsFrom(result.Topic), atBest.RowsFrom(result.Topic))
	}
	r.addInexact()
	name := r.app.Topic()
	i := slices.IndexFunc(r.Delete, func(t Topic) bool { return t.Topic == name })
	switch {
	case !r.next.IsNeeded() && (i >= 0 || !r.topics.Has(name)):
	case i < 0: // it stays for a topic that the user keeps
		r.record = &r.next
	default:
		r.record, r.Delete = &r.next, slices.Delete(r.Delete, i, i+1)
		r.Keep = append(r.Keep, Topic{Topic: name, Reason: "loses the saved topology, and gets the plan of the recomputation"})
		r.stale = slices.DeleteFunc(slices.Collect(maps.Keys(r.records)), func(key string) bool { return key == recompute.FlowKey })
	}
	return err
}

// addInexact says what starting over accepts.
func (r *planner) addInexact() {
	if !r.o.StartOver {
		return
	}
	exact := r.next
	exact.StartOver = false
	for _, refusal := range recompute.NewPlan(r.flow, &exact).Refusals {
		r.Inexact = append(r.Inexact, Inexact{refusal.Label, refusal.Reason + ", but " + refusal.Cause.String()})
	}
	for _, topic := range slices.Sorted(maps.Keys(r.next.Inputs)) {
		loss := r.next.Inputs[topic].Loss
		if loss.Expired = 0; loss != (recompute.Loss{}) {
			r.Inexact = append(r.Inexact, Inexact{topic, "also closed windows get its present rows: " + recompute.Cause{Topic: topic, Loss: loss}.String()})
		}
	}
}

// refuseLosses is the refusal for an application whose operators are unknown, or nil if its input is whole.
func (r *planner) refuseLosses() error {
	var b strings.Builder
	for _, topic := range slices.Sorted(maps.Keys(r.next.Inputs)) {
		if loss := r.next.Inputs[topic].Loss; loss != (recompute.Loss{}) {
			fmt.Fprintf(&b, "  %s\n", recompute.Cause{Topic: topic, Loss: loss})
		}
	}
	if b.Len() == 0 {
		return nil
	}
	return recompute.Refuse(r.Application, "the application has not saved how its results depend on its input, and\n"+b.String()+
		"Run it once with this version of Weir, and repeat the reset.\n")
}

func (r *planner) addResult(result recompute.Result, rowsFrom, atBest int64) {
	at := func(ms int64) (t time.Time) {
		if ms > 0 {
			t = time.UnixMilli(ms).UTC()
		}
		return t
	}
	added := Result{Topic: result.Topic, Operator: result.Label, From: at(result.From), Before: at(result.Before), Windows: result.Windowed}
	if result.Cause.Topic != "" {
		added.Reason = result.Cause.String()
	}
	if r.next.Outputs[result.Topic].Ends != nil {
		added.Deletes, added.RowsFrom, added.AfterSessions = true, at(rowsFrom), atBest < rowsFrom
	}
	r.Results = append(r.Results, added)
}
