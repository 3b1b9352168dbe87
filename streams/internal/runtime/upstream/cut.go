package upstream

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// cut follows the input that existed at one moment to a topic.
type cut struct {
	stages []stage                       // those that are left; nil between two cuts
	wanted map[task.TopicPartition]int64 // the end offsets for the first stage; nil until they are listed
	next   watermark.Upstream            // the state once it is complete
	state  watermark.Upstream
}

// stage is a set of inputs of one application.
type stage struct {
	group  string
	topic  string // that they lead to
	inputs []commit.Input
}

// stages returns the stages of a cut, upstream first. visiting has the groups that wait for the topic.
//
// It leaves out the applications that read what the own one writes, directly or not: each would wait for the other.
func (w *Writers) stages(topic string, visiting []string) (all []stage) {
	for _, group := range slices.Sorted(maps.Keys(w.apps)) {
		a := w.apps[group]
		if a.Bit(topic) == 0 || slices.Contains(visiting, group) || w.isReplaced(a, topic) || w.readsOwnOutput(a, map[string]bool{}) {
			continue
		}
		var levels []stage
		for _, in := range a.Inputs {
			if in.Outputs&a.Bit(topic) == 0 {
				continue
			}
			for len(levels) <= min(in.Depth, len(a.Inputs)) {
				levels = append(levels, stage{group: group, topic: topic})
			}
			level := &levels[min(in.Depth, len(a.Inputs))]
			level.inputs = append(level.inputs, in)
			for _, source := range a.topics(in) {
				all = append(all, w.stages(source, append(visiting, group))...)
			}
		}
		all = append(all, levels...)
	}
	return all
}

func (w *Writers) readsOwnOutput(a *app, seen map[string]bool) bool {
	seen[a.group] = true
	for _, in := range a.Inputs {
		for _, topic := range a.topics(in) {
			if w.outputs != nil && w.outputs.Bit(topic) != 0 {
				return true
			}
			for _, other := range w.apps {
				if !seen[other.group] && other.Bit(topic) != 0 && w.readsOwnOutput(other, seen) {
					return true
				}
			}
		}
	}
	return false
}

// advance completes the stages of a cut that are ready.
func (w *Writers) advance(ctx context.Context, c *cut, now time.Time) error {
	for ; len(c.stages) > 0; c.stages, c.wanted = c.stages[1:], nil {
		if done, err := w.complete(ctx, c, now); !done {
			c.state.Behind = c.stages[0].group
			return err
		}
	}
	c.stages, c.state = nil, c.next
	return nil
}

// hiddenAfter is the time by which a task has committed an offset for each input. The brokers omit those that the user may not describe.
const hiddenAfter = time.Minute

// complete reports whether the first stage of a cut is complete.
func (w *Writers) complete(ctx context.Context, c *cut, now time.Time) (bool, error) {
	s := c.stages[0]
	if w.apps[s.group] == nil {
		return true, nil
	}
	topics, known := w.apps[s.group].stageTopics(s)
	if !known && now.Sub(w.apps[s.group].foundAt) >= hiddenAfter {
		if known = true; !w.warned[s.group] {
			w.warned[s.group] = true
			w.log.Warn("time cannot wait for all input of the app that writes a source: allow this app to describe its input and repartition topics",
				slog.String("app", s.group))
		}
	}
	ends, err := w.cluster.TopicEnds(ctx, topics)
	if err != nil {
		return false, err
	}
	if gone, err := w.refresh(ctx, s, now); gone || err != nil || !known {
		return gone, err
	}
	if c.wanted == nil {
		c.wanted = ends
	}
	a, next := w.apps[s.group], c.next
	stopped := a.stopped(c.wanted, now)
	for tp, end := range c.wanted {
		position, held := a.sent(tp)
		behind := position < min(end, ends[tp]) // the end is lower if the log was truncated or deleted
		if behind && !stopped {
			return w.checkRetired(ctx, a, s.topic, now)
		}
		next.Held, next.Stopped = min(next.Held, held), next.Stopped || behind
	}
	c.next = next
	return true, nil
}

// refresh reads the offsets of a stage's application, and reports whether it no longer counts.
func (w *Writers) refresh(ctx context.Context, s stage, now time.Time) (gone bool, _ error) {
	offsets, err := w.cluster.GroupOffsets(ctx, []string{s.group})
	switch {
	case err != nil:
	case len(offsets[s.group]) == 0:
		err = w.useSaved(ctx, s.group, now)
	default:
		w.update(s.group, offsets[s.group], now)
	}
	return err == nil && (w.apps[s.group] == nil || w.isReplaced(w.apps[s.group], s.topic)), err
}

// stageTopics returns the topics of a stage that the application still reads. known is false if it has yet to commit an offset for one.
func (a *app) stageTopics(s stage) (topics []string, known bool) {
	known = true
	for _, in := range s.inputs {
		if slices.ContainsFunc(a.Inputs, func(current commit.Input) bool { return current.Topic == in.Topic }) {
			own := a.topics(in)
			topics, known = append(topics, own...), known && (len(own) > 0 || in.Topic == commit.OtherTopics)
		}
	}
	return topics, known
}
