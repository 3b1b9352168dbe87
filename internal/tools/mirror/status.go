package mirror

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/admin/mirrorstate"
)

// errorDelay is how long a partition must have failed before its status says so. A change of leader takes less.
const errorDelay = 3 * time.Second

// status returns the current state of the job. Until it has seen both clusters, its topics are those that it started with.
func (j *job) status() (mirrorstate.Status, map[string]mirrorstate.TopicStatus) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := j.clock.Now()
	s := mirrorstate.Status{
		Errors: slices.Sorted(maps.Values(j.errors)), Groups: j.groups.count, GroupsSynced: j.groups.synced, LocalGroups: j.groups.local,
		StoresMembers: !j.groups.lacksMembers,
	}
	if j.points.stored != nil {
		s.Point = j.points.stored.At
	}
	if j.points.stored == nil || now.Sub(j.points.since) >= errorDelay {
		s.PointProblem = j.points.problem
	}
	if !j.listed {
		return s, maps.Clone(j.stored)
	}
	topics := map[string]mirrorstate.TopicStatus{}
	for name, t := range j.topics {
		topics[name] = t.status(now)
	}
	return s, topics
}

func (t *topic) status(now time.Time) mirrorstate.TopicStatus {
	s := mirrorstate.TopicStatus{Name: t.name, Promoted: t.promoted, Excluded: t.excluded, Problem: t.problem, SkippedConfigs: t.configs.skipped}
	if t.target != nil {
		s.ID = kafka.TopicID(t.target.TopicID)
	}
	if t.following && t.configs.err != nil {
		s.Problem = cmp.Or(s.Problem, "its configs cannot be copied: "+t.configs.err.Error())
	}
	for _, p := range t.partitions {
		s.Partitions = append(s.Partitions, p.status(now))
	}
	return s
}

func (p *partition) status(now time.Time) mirrorstate.PartitionStatus {
	s := mirrorstate.PartitionStatus{
		Copied: p.Copied, SourceEnd: p.SourceEnd, Synced: p.Synced.UTC().Truncate(time.Millisecond), SyncedOffset: p.SyncedOffset, Skipped: p.Skipped,
		Unaudited: p.Unaudited(),
	}
	switch t := p.topic; {
	case t.promoted:
		if ends := lastSource(t.target).Ends; p.index < len(ends) {
			s.Copied = ends[p.index]
		}
		if p.phase == stopped {
			s.Stopped, s.Diverged = p.err.Error(), p.diverged
		}
	case t.excluded:
	case t.orphaned && !p.diverged:
		s.Stopped = t.problem
	case p.phase == stopped:
		s.Stopped, s.Diverged = p.err.Error(), p.diverged
	case p.err != nil && t.copying() && now.Sub(p.failedSince) >= errorDelay:
		s.Error = p.err.Error()
	}
	return s
}
