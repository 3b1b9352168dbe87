package upstream

import (
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// app is another application, as of its last commits.
type app struct {
	*commit.App // the newest description

	group     string
	offsets   Offsets
	writers   map[task.TopicPartition]*commit.Writer
	changedAt time.Time
	deploying bool      // some tasks may have yet to commit the newest description
	foundAt   time.Time // when its newest instance was first seen
	expired   bool      // the offsets are its saved copy; see expired.go
	savedAt   time.Time // when that was read

	retired   int64     // the bits of the outputs that a successor has taken over; see retired.go
	checkedAt time.Time // when it last looked for one
}

// newApp returns nil if the offsets do not describe an application. old may be nil.
func newApp(group string, offsets Offsets, old *app, now time.Time) *app {
	if old != nil && maps.Equal(offsets, old.offsets) {
		old.deploying, old.expired = now.Sub(old.foundAt) < hiddenAfter, false
		return old
	}
	a := &app{group: group, offsets: offsets, writers: map[task.TopicPartition]*commit.Writer{}, changedAt: now}
	for tp, o := range offsets {
		if w := commit.Decode(o.Metadata).Writer; w != nil {
			if a.writers[tp] = w; a.App == nil || w.Started > a.Started {
				a.App = w.App
			}
		}
	}
	if a.App == nil {
		return nil
	}
	if a.foundAt = now; old != nil && old.Started == a.Started {
		a.foundAt = old.foundAt
	}
	a.deploying = now.Sub(a.foundAt) < hiddenAfter
	return a
}

// topics returns the topics of an input, as far as the application has committed offsets for them.
func (a *app) topics(in commit.Input) (topics []string) {
	for tp := range a.offsets {
		hash := commit.Hash(tp.Topic)
		named := func(other commit.Input) bool { return other.Topic == hash }
		current := a.writers[tp] != nil && a.writers[tp].Sources == a.Sources || a.deploying // else a deploy has left it behind
		if hash == in.Topic || in.Topic == commit.OtherTopics && current && !slices.ContainsFunc(a.Inputs, named) {
			topics = append(topics, tp.Topic)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(topics)))
}

// stoppedAfter is how long a bounded run must have been silent before its instances count as one run. That is longer than the tasks
// of a killed instance stay unassigned by default.
const stoppedAfter = 90 * time.Second

// sent returns the offset up to which the application has sent the output of a partition, and the time of the results that it holds.
func (a *app) sent(tp task.TopicPartition) (position, held int64) {
	if w := a.writers[tp]; w != nil {
		return a.offsets[tp].Offset + w.Ahead, w.Held
	}
	return max(a.offsets[tp].Offset, 0), watermark.Max
}

// stopped reports whether the last run was bounded, and has read all that it reads of some partitions. A task of a later run may have yet to
// commit, so each partition must say so.
func (a *app) stopped(partitions map[task.TopicPartition]int64, now time.Time) (stopped bool) {
	for tp := range partitions {
		if w := a.writers[tp]; w != nil {
			if stopped = w.Stopped && (w.Started == a.Started || now.Sub(a.changedAt) >= stoppedAfter); !stopped {
				return false
			}
		}
	}
	return stopped
}
