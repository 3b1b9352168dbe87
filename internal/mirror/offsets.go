package mirror

import (
	"maps"

	"github.com/weirstream/weir/internal/admin/mirrorstate"
	"github.com/weirstream/weir/internal/logcopy"
)

// offsetPlan makes the offsets of a group on the target follow the source's.
type offsetPlan struct {
	commit logcopy.Offsets
	remove []logcopy.TopicPartition
	own    mirrorstate.Offsets // the offsets that are the mirror's once the plan has been carried out
	ahead  bool                // a consumer on the target has gone further than the source's
}

// planOffsets compares the offsets of a group that has no members on the target. copied has the end of each partition whose offsets
// may follow, and own what the mirror has committed last.
//
// An offset is lowered only if it is the mirror's own, as after a reset on the source, or lies beyond the final end of the copy.
// Any other was committed by a consumer on the target, which would otherwise get its records again.
func planOffsets(source, target logcopy.Offsets, own mirrorstate.Offsets, copied map[logcopy.TopicPartition]int64, final bool) offsetPlan {
	plan := offsetPlan{commit: logcopy.Offsets{}, own: mirrorstate.Offsets{}}
	for topic, partitions := range own {
		plan.own[topic] = maps.Clone(partitions)
	}
	for tp, end := range relevantEnds(source, own, copied) {
		want, wanted := source[tp]
		have, has := target[tp]
		last, known := own[tp.Topic][tp.Index]
		isOwn := known && has && last == have.Offset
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
	if p.own[tp.Topic] == nil {
		p.own[tp.Topic] = map[int32]int64{}
	}
	if p.own[tp.Topic][tp.Index] = want.Offset; differs {
		p.commit[tp] = want
	}
}

func (p *offsetPlan) disown(tp logcopy.TopicPartition) {
	if delete(p.own[tp.Topic], tp.Index); len(p.own[tp.Topic]) == 0 {
		delete(p.own, tp.Topic)
	}
}
