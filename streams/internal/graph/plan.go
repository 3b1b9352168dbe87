package graph

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Plan holds the task counts and internal topics of a topology, given the partition counts of its sources.
type Plan struct {
	Tasks        []int32         // number of tasks, by sub-topology id
	Repartitions []InternalTopic // to create before the first task starts, sorted by name
	Changelogs   []InternalTopic // likewise; Partitions is 0 if the sub-topology has no tasks yet
}

// ErrCopartition means that topics that must be co-partitioned have different partition counts.
var ErrCopartition = errors.New("co-partition")

// ErrNoTopic means that a source topic does not exist.
var ErrNoTopic = errors.New("source topic does not exist")

// ErrCycle means that only a topic's own readers write it, so its partition count cannot be derived.
var ErrCycle = errors.New("depends on itself")

// Plan computes the number of tasks of each sub-topology, which is the partition count of its largest source, and the
// internal topics that the application needs. partitions returns the partition count of a user topic, or false if the
// topic does not exist.
func (t *Topology) Plan(app string, partitions func(topic string) (int32, bool)) (*Plan, error) {
	counts, err := t.partitionCounts(partitions)
	if err != nil {
		return nil, err
	}
	var errs []error
	p := &Plan{}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if err := s.copartitioned(counts); err != nil {
			errs = append(errs, err)
		}
		tasks := s.largest(counts)
		p.Tasks = append(p.Tasks, tasks)
		for j := range s.Repartitions {
			topic := s.Repartitions[j].Topic(app)
			topic.Partitions = counts[s.Repartitions[j].Name]
			p.Repartitions = append(p.Repartitions, topic)
		}
		for j := range s.Stores {
			if s.Stores[j].Logged {
				topic := s.Stores[j].Changelog(app)
				topic.Partitions = tasks
				p.Changelogs = append(p.Changelogs, topic)
			}
		}
	}
	byName := func(a, b InternalTopic) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(p.Repartitions, byName)
	slices.SortFunc(p.Changelogs, byName)
	return p, errors.Join(errs...)
}

// partitionCounts returns the partition counts of the sources and the repartition topics.
func (t *Topology) partitionCounts(partitions func(topic string) (int32, bool)) (map[string]int32, error) {
	counts := map[string]int32{}
	var errs []error
	for _, topic := range t.Sources() {
		n, ok := partitions(topic)
		if !ok {
			errs = append(errs, fmt.Errorf("%w: %s", ErrNoTopic, topic))
		}
		counts[topic] = n
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	return counts, t.sizeRepartitions(counts)
}

// sizeRepartitions assigns each repartition topic a partition count: the configured one, that of the largest upstream
// topic, or that of the topics that it is co-partitioned with.
//
// The upstream relation is between whole sub-topologies, so it can have cycles: the responses of a foreign-key join
// return to the sub-topology that sent the subscriptions. A topic in a cycle gets the count of the topics that it is
// co-partitioned with, which in that join are the destination table's. If there are none, it gets the largest known
// upstream count.
func (t *Topology) sizeRepartitions(counts map[string]int32) error {
	var unsized []string
	for i := range t.Subtopologies {
		for _, r := range t.Subtopologies[i].Repartitions {
			if counts[r.Name] = r.Partitions; r.Partitions == 0 {
				unsized = append(unsized, r.Name)
			}
		}
	}
	groups := t.copartitionGroups()
	for len(unsized) > 0 {
		sized := func(size func(topic string) int32) bool {
			before := len(unsized)
			unsized = slices.DeleteFunc(unsized, func(topic string) bool {
				counts[topic] = size(topic)
				return counts[topic] > 0
			})
			return len(unsized) < before
		}
		switch {
		case sized(func(topic string) int32 { return t.upstream(topic, counts, true) }):
		case sized(func(topic string) int32 { return largest(groups.of(topic), counts) }):
		case sized(func(topic string) int32 { return t.upstream(topic, counts, false) }):
		case len(t.EmptyPatterns()) > 0:
			return fmt.Errorf("%w: none matches a pattern, and the partition count of %s depends on it", ErrNoTopic, unsized[0])
		default:
			return fmt.Errorf("the partition count of %s %w: set it", unsized[0], ErrCycle)
		}
	}
	t.alignCounts(groups, counts)
	return nil
}

// upstream returns the largest known source partition count of the sub-topologies that write a topic. It returns 0 if
// no count is known, or if all is set and any count is unknown.
func (t *Topology) upstream(topic string, counts map[string]int32, all bool) int32 {
	maxCount := int32(0)
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if !slices.Contains(s.RepartitionSinks, topic) {
			continue
		}
		if all && slices.ContainsFunc(s.Repartitions, func(r Repartition) bool { return counts[r.Name] == 0 }) {
			return 0
		}
		maxCount = max(maxCount, s.largest(counts))
	}
	return maxCount
}

// copartitionGroups are the sets of topics that need equal partition counts. Requirements that share a topic are merged.
type copartitionGroups [][]string

func (t *Topology) copartitionGroups() copartitionGroups {
	var sets copartitionGroups
	for i := range t.Subtopologies {
		for _, c := range t.Subtopologies[i].Copartitions {
			set := slices.Clone(c.Topics)
			sets = slices.DeleteFunc(sets, func(other []string) bool {
				overlaps := slices.ContainsFunc(other, func(topic string) bool { return slices.Contains(set, topic) })
				if overlaps {
					set = append(set, other...)
				}
				return overlaps
			})
			sets = append(sets, set)
		}
	}
	return sets
}

// of returns the group that contains a topic, or nil if there is none.
func (g copartitionGroups) of(topic string) []string {
	for _, set := range g {
		if slices.Contains(set, topic) {
			return set
		}
	}
	return nil
}

// alignCounts gives each repartition topic without a configured count the count of its co-partition group.
func (t *Topology) alignCounts(groups copartitionGroups, counts map[string]int32) {
	flexible := map[string]bool{}
	for i := range t.Subtopologies {
		for _, r := range t.Subtopologies[i].Repartitions {
			flexible[r.Name] = r.Partitions == 0
		}
	}
	for _, set := range groups {
		fixed := largest(slices.DeleteFunc(slices.Clone(set), func(topic string) bool { return flexible[topic] }), counts)
		if fixed == 0 {
			fixed = largest(set, counts)
		}
		for _, topic := range set {
			if flexible[topic] {
				counts[topic] = fixed
			}
		}
	}
}

func largest(topics []string, counts map[string]int32) int32 {
	maxCount := int32(0)
	for _, topic := range topics {
		maxCount = max(maxCount, counts[topic])
	}
	return maxCount
}

func (s *Subtopology) copartitioned(counts map[string]int32) error {
	var errs []error
	for _, c := range s.Copartitions {
		for _, topic := range c.Topics {
			if counts[topic] != counts[c.Topics[0]] {
				errs = append(errs, fmt.Errorf("%s: %w: %s has %d partitions, %s %d",
					c.By, ErrCopartition, c.Topics[0], counts[c.Topics[0]], topic, counts[topic]))
				break
			}
		}
	}
	return errors.Join(errs...)
}

func (s *Subtopology) largest(counts map[string]int32) int32 {
	maxCount := largest(s.Sources, counts)
	for _, r := range s.Repartitions {
		maxCount = max(maxCount, counts[r.Name])
	}
	return maxCount
}
