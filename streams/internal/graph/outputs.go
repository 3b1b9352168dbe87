package graph

import (
	"errors"
	"slices"
)

// Sinks returns every user topic that the topology writes, sorted, each once.
func (t *Topology) Sinks() []string {
	var topics []string
	for i := range t.Subtopologies {
		topics = append(topics, t.Subtopologies[i].Sinks...)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// EmptyPatterns returns the patterns that match no topic.
func (t *Topology) EmptyPatterns() (patterns []string) {
	for i := range t.Subtopologies {
		for _, n := range t.Subtopologies[i].Nodes {
			if n.Pattern != nil && len(n.Topics) == 0 {
				patterns = append(patterns, n.Pattern.String())
			}
		}
	}
	return patterns
}

// PlanOutputs returns the partition counts for output topics that do not exist yet. missing has their configured counts, or 0.
// partitions is that of [Topology.Plan], and is not asked about them.
//
// An output gets one partition for each task that writes it, which is none while a pattern matches no topic. An output that
// tasks also read is sized as a repartition topic is, so that it fits the topics that it is joined with.
func (t *Topology) PlanOutputs(missing map[string]int32, partitions func(topic string) (int32, bool)) (map[string]int32, error) {
	asInternal := t.withRepartitions(missing)
	counts, err := asInternal.partitionCounts(partitions)
	if err != nil {
		return nil, err
	}
	var errs []error
	for i := range asInternal.Subtopologies {
		errs = append(errs, asInternal.Subtopologies[i].copartitioned(counts))
	}
	sizes := make(map[string]int32, len(missing))
	for topic, n := range missing {
		if n == 0 {
			n = counts[topic]
		}
		if n == 0 {
			n = asInternal.upstream(topic, counts, false)
		}
		sizes[topic] = n
	}
	return sizes, errors.Join(errs...)
}

// withRepartitions returns a copy of t in which some user topics are repartition topics, with the given partition counts.
func (t *Topology) withRepartitions(topics map[string]int32) *Topology {
	other := func(topic string) bool {
		_, ok := topics[topic]
		return !ok
	}
	changed := &Topology{Subtopologies: slices.Clone(t.Subtopologies)}
	for i := range changed.Subtopologies {
		s := &changed.Subtopologies[i]
		sources := s.Sources
		s.Sources, s.Repartitions = nil, slices.Clone(s.Repartitions)
		s.RepartitionSinks = append(slices.DeleteFunc(slices.Clone(s.Sinks), other), s.RepartitionSinks...)
		for _, topic := range sources {
			if other(topic) {
				s.Sources = append(s.Sources, topic)
			} else {
				s.Repartitions = append(s.Repartitions, Repartition{Name: topic, Partitions: topics[topic]})
			}
		}
	}
	return changed
}
