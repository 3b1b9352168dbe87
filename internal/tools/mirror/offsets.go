package mirror

import (
	"maps"
	"slices"

	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/tools/admin/mirrorstate"
)

// copies are the partitions whose offsets may follow the source's.
type copies struct {
	ends   map[logcopy.TopicPartition]int64
	topics map[string]bool // of ends
	final  bool            // the topics are sealed
}

func copiesOf(ends map[logcopy.TopicPartition]int64, final bool) copies {
	c := copies{ends, map[string]bool{}, final}
	for tp := range ends {
		c.topics[tp.Topic] = true
	}
	return c
}

// groupSides is a group in both clusters.
type groupSides struct {
	source logcopy.Offsets // nil if they are unknown
	target *logcopy.Group
	own    mirrorstate.Group   // the offsets that this job has stored as the mirror's
	others []mirrorstate.Group // more that the mirror may have committed: those of other jobs, and of commits that have failed
	from   snapshotKind        // of source
}

// offsetPlan makes the offsets of a group on the target follow the source's.
type offsetPlan struct {
	commit      logcopy.Offsets
	remove      []logcopy.TopicPartition
	deleteGroup bool              // remove has all its offsets; see [groupSides.deletes]
	before      mirrorstate.Group // what is stored before the plan is carried out
	after       mirrorstate.Group // and afterwards
	local       bool              // the group belongs to the target
}

// isLocal reports whether the group belongs to the target, for good or for as long as it has members there.
func (g groupSides) isLocal(c copies) bool { return g.target.Active || g.hasMoved(c) }

// hasMoved reports whether the group has an offset in the mirror's topics that the mirror has not committed.
//
// That is decided for the whole group, since a consumer leaves the offset of a quiet partition as the mirror has set it, and needs
// it all the same. The decision lasts: the mirror forgets its offsets in such a group, so that none of them counts as its own
// again, until the group is deleted on the target.
func (g groupSides) hasMoved(c copies) bool {
	for tp, have := range g.target.Offsets {
		mirrored := c.topics[tp.Topic]
		promoted := !mirrored && g.own.Committed[tp.Topic] != nil // its last offsets were committed by the command, not by this job
		if mirrored && !g.isMirrors(tp, have.Offset) || (mirrored || promoted) && g.target.Consumed[tp.Topic] {
			return true
		}
	}
	return false
}

func (g groupSides) isMirrors(tp logcopy.TopicPartition, offset int64) bool {
	has := func(o mirrorstate.Group) bool { return o.Has(tp.Topic, tp.Index, offset) }
	return has(g.own) || slices.ContainsFunc(g.others, has)
}

// plan compares the two sides. With renew it also commits the offsets that are equal, so that they do not expire on the target.
func (g groupSides) plan(c copies, renew bool) offsetPlan {
	if g.isLocal(c) {
		return g.planLocal(c)
	}
	plan := offsetPlan{commit: logcopy.Offsets{}, before: g.own.Clone(), after: g.own.Clone()}
	for tp, end := range g.ends(c) {
		want, wanted := g.source[tp]
		have, has := g.target.Offsets[tp]
		if has {
			plan.before.Committed.Set(tp.Topic, tp.Index, have.Offset)
		}
		switch want = want.Clamped(end); {
		case wanted:
			plan.follow(tp, want, !has || have != want || g.commitsEqual(renew))
		case has && g.keepsUnwanted(tp): // it stays the mirror's
			plan.follow(tp, have, g.commitsEqual(false))
		default:
			plan.drop(tp, has)
		}
	}
	plan.deleteGroup = g.deletes(plan, c)
	if len(g.own.Committed)+len(g.own.Pending) == 0 { // these are the mirror's first offsets
		plan.before.Members.Rehearsed = g.target.HadMembers && len(plan.commit) > 0 && !plan.deleteGroup
	}
	plan.after.Members = g.members(c)
	plan.after.Members.Rehearsed = plan.before.Members.Rehearsed && len(plan.after.Committed) > 0
	return plan
}

// deletes reports whether the group is deleted before the commits of a plan. So is the empty one that a rehearsal has left: its
// members were there before the mirror's offsets, and must not count for [groupSides.wasVisited].
func (g groupSides) deletes(plan offsetPlan, c copies) bool {
	if len(g.target.Offsets) == 0 {
		return !g.target.Share && g.target.HadMembers && len(plan.commit) > 0 && !c.final
	}
	return !g.target.Share && len(g.source) == 0 && len(plan.remove) == len(g.target.Offsets)
}

// keepsUnwanted reports whether the group keeps an offset that the snapshot lacks.
//
// A consumer that has moved commits nothing while it has nothing to read, and the source then lets its offsets expire. But a group must
// lose those that it got after the point of a failover, or it would skip records whose results are set aside.
func (g groupSides) keepsUnwanted(tp logcopy.TopicPartition) bool {
	if g.from == fromPoint {
		offset, kept := g.own.Members.Kept[tp.Topic][tp.Index]
		return kept && offset == g.target.Offsets[tp].Offset // an earlier version may have committed another since
	}
	return g.from == fromWithheld || g.target.Share || g.wasVisited()
}

// commitsEqual reports whether offsets are committed that the target already has. A share group loses those of a whole topic at once.
func (g groupSides) commitsEqual(renew bool) bool {
	if g.target.Share {
		return g.from == fromPoint
	}
	return renew
}

// planLocal changes only offsets beyond the final end of the copy, at which the group would skip the target's first records.
//
// Members that have committed nothing may belong to an application that was started early. So the offsets stay the mirror's, and follow
// again when those have left, unless the source has given the group up.
func (g groupSides) planLocal(c copies) offsetPlan {
	plan := offsetPlan{commit: logcopy.Offsets{}, local: true}
	if givenUp := g.source != nil && len(g.source) == 0; !givenUp && !g.hasMoved(c) {
		plan.before, plan.after = g.own, g.own
		if g.source != nil && !c.final {
			plan.after.Members = g.members(c)
		}
		plan.after.Members.Rehearsed = false
	}
	for tp, want := range g.source {
		if end, copied := c.ends[tp]; copied && c.final && !g.target.Active && g.target.Offsets[tp].Offset > end {
			plan.commit[tp] = want.Clamped(end)
		}
	}
	return plan
}

// ends returns the ends of the copies in which the group has an offset on either side, or the mirror has stored one.
func (g groupSides) ends(c copies) map[logcopy.TopicPartition]int64 {
	partitions := slices.AppendSeq(slices.Collect(maps.Keys(g.source)), maps.Keys(g.target.Offsets))
	partitions = slices.AppendSeq(partitions, maps.Keys(groupAt(g.own.Members.Withheld).Offsets))
	for _, offsets := range []mirrorstate.Offsets{g.own.Committed, g.own.Pending} {
		for topic, indexes := range offsets {
			for index := range indexes {
				partitions = append(partitions, logcopy.TopicPartition{Topic: topic, Index: index})
			}
		}
	}
	ends := map[logcopy.TopicPartition]int64{}
	for _, tp := range partitions {
		if end, ok := c.ends[tp]; ok {
			ends[tp] = end
		}
	}
	return ends
}

func (p *offsetPlan) follow(tp logcopy.TopicPartition, want logcopy.Committed, commit bool) {
	for _, offsets := range []mirrorstate.Offsets{p.before.Pending, p.after.Pending, p.after.Committed} {
		offsets.Set(tp.Topic, tp.Index, want.Offset)
	}
	if commit {
		p.commit[tp] = want
	}
}

func (p *offsetPlan) drop(tp logcopy.TopicPartition, remove bool) {
	p.after.Committed.Delete(tp.Topic, tp.Index)
	p.after.Pending.Delete(tp.Topic, tp.Index)
	if remove {
		p.remove = append(p.remove, tp)
	}
}
