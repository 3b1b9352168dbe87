package mirror

import (
	"github.com/weirstream/weir/internal/admin/mirrorstate"
	"github.com/weirstream/weir/internal/logcopy"
)

// offsetPlan makes the offsets of a group on the target follow the source's.
type offsetPlan struct {
	commit logcopy.Offsets
	remove []logcopy.TopicPartition
	before mirrorstate.Group // what is stored before the plan is carried out
	after  mirrorstate.Group // and afterwards
	ahead  bool              // a consumer on the target has gone further than the source's
}

// planOffsets compares the offsets of a group that has no members on the target. copied has the end of each partition whose offsets
// may follow, and own the offsets that the mirror may have committed there.
//
// An offset is lowered only if it is the mirror's own, as after a reset on the source, or lies beyond the final end of the copy.
// Any other was committed by a consumer on the target, which would otherwise get its records again.
func planOffsets(source, target logcopy.Offsets, own mirrorstate.Group, copied map[logcopy.TopicPartition]int64, final bool) offsetPlan {
	plan := offsetPlan{commit: logcopy.Offsets{}, before: own.Clone(), after: own.Clone()}
	for tp, end := range relevantEnds(source, own, copied) {
		want, wanted := source[tp]
		have, has := target[tp]
		isOwn := has && own.Has(tp.Topic, tp.Index, have.Offset)
		if isOwn {
			plan.before.Committed.Set(tp.Topic, tp.Index, have.Offset)
		}
		want = want.Clamped(end)
		switch {
		case !wanted:
			if plan.disown(tp); isOwn {
				plan.remove = append(plan.remove, tp)
			}
		case has && !isOwn && have.Offset > want.Offset && (have.Offset <= end || !final):
			plan.disown(tp)
			plan.ahead = true
		default:
			plan.follow(tp, want, !has || have != want)
		}
	}
	return plan
}

// relevantEnds returns the part of copied in which the group has an offset on the source, or one of the mirror's on the target.
func relevantEnds(source logcopy.Offsets, own mirrorstate.Group, copied map[logcopy.TopicPartition]int64) map[logcopy.TopicPartition]int64 {
	ends := map[logcopy.TopicPartition]int64{}
	add := func(tp logcopy.TopicPartition) {
		if end, ok := copied[tp]; ok {
			ends[tp] = end
		}
	}
	for tp := range source {
		add(tp)
	}
	for _, offsets := range []mirrorstate.Offsets{own.Committed, own.Pending} {
		for topic, partitions := range offsets {
			for index := range partitions {
				add(logcopy.TopicPartition{Topic: topic, Index: index})
			}
		}
	}
	return ends
}

func (p *offsetPlan) follow(tp logcopy.TopicPartition, want logcopy.Committed, differs bool) {
	for _, offsets := range []mirrorstate.Offsets{p.before.Pending, p.after.Pending, p.after.Committed} {
		offsets.Set(tp.Topic, tp.Index, want.Offset)
	}
	if differs {
		p.commit[tp] = want
	}
}

func (p *offsetPlan) disown(tp logcopy.TopicPartition) {
	p.after.Committed.Delete(tp.Topic, tp.Index)
	p.after.Pending.Delete(tp.Topic, tp.Index)
}
