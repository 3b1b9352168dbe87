package mirror

import (
	"maps"

	"github.com/weirstream/weir/internal/admin/mirrorstate"
	"github.com/weirstream/weir/internal/logcopy"
)

// offsetPlan makes the offsets of a group on the target follow the source's.
type offsetPlan struct {
	commit  logcopy.Offsets
	remove  []logcopy.TopicPartition
	claimed mirrorstate.Offsets // what is stored before the plan is carried out: the higher of each old and new offset
	own     mirrorstate.Offsets // the offsets that are the mirror's once the plan has been carried out
	ahead   bool                // a consumer on the target has gone further than the source's
}

// planOffsets compares the offsets of a group that has no members on the target. copied has the end of each partition whose offsets
// may follow, and own the highest offsets that the mirror may have committed there. They are stored before a commit, since
// the mirror would take its own commit for a consumer's if it crashed or lost the response.
//
// An offset is lowered only if it is the mirror's own, as after a reset on the source, or lies beyond the final end of the copy.
// Any other was committed by a consumer on the target, which would otherwise get its records again.
func planOffsets(source, target logcopy.Offsets, own mirrorstate.Offsets, copied map[logcopy.TopicPartition]int64, final bool) offsetPlan {
	plan := offsetPlan{commit: logcopy.Offsets{}, claimed: mirrorstate.Offsets{}, own: mirrorstate.Offsets{}}
	for topic, partitions := range own {
		plan.claimed[topic], plan.own[topic] = maps.Clone(partitions), maps.Clone(partitions)
	}
	for tp, end := range relevantEnds(source, own, copied) {
		want, wanted := source[tp]
		have, has := target[tp]
		highest, known := own[tp.Topic][tp.Index]
		isOwn := known && has && have.Offset <= highest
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
func relevantEnds(source logcopy.Offsets, own mirrorstate.Offsets, copied map[logcopy.TopicPartition]int64) map[logcopy.TopicPartition]int64 {
	ends := map[logcopy.TopicPartition]int64{}
	add := func(tp logcopy.TopicPartition) {
		if end, ok := copied[tp]; ok {
			ends[tp] = end
		}
	}
	for tp := range source {
		add(tp)
	}
	for topic, partitions := range own {
		for index := range partitions {
			add(logcopy.TopicPartition{Topic: topic, Index: index})
		}
	}
	return ends
}

func (p *offsetPlan) follow(tp logcopy.TopicPartition, want logcopy.Committed, differs bool) {
	setOffset(p.claimed, tp, max(want.Offset, p.claimed[tp.Topic][tp.Index]))
	if setOffset(p.own, tp, want.Offset); differs {
		p.commit[tp] = want
	}
}

func setOffset(offsets mirrorstate.Offsets, tp logcopy.TopicPartition, offset int64) {
	if offsets[tp.Topic] == nil {
		offsets[tp.Topic] = map[int32]int64{}
	}
	offsets[tp.Topic][tp.Index] = offset
}

func (p *offsetPlan) disown(tp logcopy.TopicPartition) {
	if delete(p.own[tp.Topic], tp.Index); len(p.own[tp.Topic]) == 0 {
		delete(p.own, tp.Topic)
	}
}
