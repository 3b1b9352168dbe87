package mirror

import (
	"maps"
	"strings"

	"github.com/weirstream/weir/internal/admin/mirrorstate"
)

// topicPartition names a partition, which is the same in both clusters.
type topicPartition struct {
	topic string
	index int32
}

// committed is a group's offset in a partition.
type committed struct {
	offset   int64
	metadata string
}

// groupOffsets are the offsets of one group in one cluster.
type groupOffsets map[topicPartition]committed

// offsetPlan makes the offsets of a group on the target follow the source's.
type offsetPlan struct {
	commit groupOffsets
	remove []topicPartition
	own    mirrorstate.Offsets // the offsets that are the mirror's once the plan has been carried out
	ahead  bool                // a consumer on the target has gone further than the source's
}

// planOffsets compares the offsets of a group that has no members on the target. copied has the end of each partition whose offsets
// may follow, and own what the mirror has committed last.
//
// An offset is lowered only if it is the mirror's own, as after a reset on the source, or lies beyond the final end of the copy.
// Any other was committed by a consumer on the target, which would otherwise get its records again.
func planOffsets(source, target groupOffsets, own mirrorstate.Offsets, copied map[topicPartition]int64, final bool) offsetPlan {
	plan := offsetPlan{commit: groupOffsets{}, own: mirrorstate.Offsets{}}
	for topic, partitions := range own {
		plan.own[topic] = maps.Clone(partitions)
	}
	for tp, end := range relevantEnds(source, own, copied) {
		want, wanted := source[tp]
		have, has := target[tp]
		last, known := own[tp.topic][tp.index]
		isOwn := known && has && last == have.offset
		want = want.clamped(end)
		switch {
		case !wanted:
			if plan.disown(tp); isOwn {
				plan.remove = append(plan.remove, tp)
			}
		case has && !isOwn && have.offset > want.offset && (have.offset <= end || !final):
			plan.disown(tp)
			plan.ahead = true
		default:
			plan.follow(tp, want, !has || have != want)
		}
	}
	return plan
}

// relevantEnds returns the part of copied in which the group has an offset on the source, or one of the mirror's on the target.
func relevantEnds(source groupOffsets, own mirrorstate.Offsets, copied map[topicPartition]int64) map[topicPartition]int64 {
	ends := map[topicPartition]int64{}
	add := func(tp topicPartition) {
		if end, ok := copied[tp]; ok {
			ends[tp] = end
		}
	}
	for tp := range source {
		add(tp)
	}
	for topic, partitions := range own {
		for index := range partitions {
			add(topicPartition{topic, index})
		}
	}
	return ends
}

// clamped limits an offset to the end of the copy. Package consumer lists finished records in the metadata, relative to the offset,
// so that list would name other records then.
func (c committed) clamped(end int64) committed {
	if c.offset <= end {
		return c
	}
	if c.offset = end; strings.HasPrefix(c.metadata, "weir:") || strings.HasPrefix(c.metadata, "weir2:") {
		c.metadata = ""
	}
	return c
}

func (p *offsetPlan) follow(tp topicPartition, want committed, differs bool) {
	if p.own[tp.topic] == nil {
		p.own[tp.topic] = map[int32]int64{}
	}
	if p.own[tp.topic][tp.index] = want.offset; differs {
		p.commit[tp] = want
	}
}

func (p *offsetPlan) disown(tp topicPartition) {
	if delete(p.own[tp.topic], tp.index); len(p.own[tp.topic]) == 0 {
		delete(p.own, tp.topic)
	}
}
