package streamstest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/processor"
)

const defaultPartitions = 4

// Partitions sets the partition count of the topics that the topology reads. The default is 4. Repartition topics get their counts
// as in an application, and a topic that is joined with one of a fixed count gets that count. A topic that is joined through a
// custom partitioner has one partition, since the driver does not know its producer.
//
// With 1, every topic has one partition, as in Kafka Streams' TopologyTestDriver. All keys then meet in one task, which hides
// the faults of partitioning.
func Partitions(n int32) Option { return func(d *Driver) { d.partitions.input = n } }

// partitions places records.
type partitions struct {
	input, output int32            // see [Partitions] and [OutputPartitions]
	counts        map[string]int32 // by full name, of the topics that are read; without those that match a pattern
	keyless       map[string]int32 // by topic, how many records had no key
}

// plan sets the partition counts, and returns the number of tasks of each sub-topology.
func (p *partitions) plan(app string, g *graph.Topology) (tasks []int32, _ error) {
	if p.input < 1 {
		return nil, fmt.Errorf("the option Partitions needs a count of at least 1, not %d", p.input)
	}
	p.counts, p.keyless = map[string]int32{}, map[string]int32{}
	if p.input == 1 {
		return slices.Repeat([]int32{1}, len(g.Subtopologies)), nil
	}
	fixed := fixedCounts(g)
	plan, err := withPatternTopics(g).Plan(app, func(topic string) (int32, bool) {
		p.counts[topic] = cmp.Or(fixed[topic], p.input)
		return p.counts[topic], true
	})
	if err != nil {
		return nil, err
	}
	for _, topic := range plan.Repartitions {
		p.counts[topic.Name] = topic.Partitions
	}
	return plan.Tasks, nil
}

// fixedCounts returns the counts that the topology prescribes for the topics that it joins.
func fixedCounts(g *graph.Topology) map[string]int32 {
	fixed, joins := map[string]int32{}, []graph.Copartition(nil)
	for i := range g.Subtopologies {
		joins = append(joins, g.Subtopologies[i].Copartitions...)
		for _, r := range g.Subtopologies[i].Repartitions {
			if fixed[r.Name] = r.Partitions; r.Custom {
				fixed[r.Name] = max(r.Partitions, 1)
			}
		}
	}
	for range joins { // each pass takes a count across at least one more join
		for _, join := range joins {
			var count int32
			for _, topic := range join.Topics {
				count = max(count, fixed[topic])
			}
			for _, topic := range join.Topics {
				fixed[topic] = count
			}
		}
	}
	return fixed
}

// withPatternTopics returns a copy of a topology in which each pattern has found a topic, so that its sub-topology gets tasks.
func withPatternTopics(g *graph.Topology) *graph.Topology {
	bound := &graph.Topology{Subtopologies: slices.Clone(g.Subtopologies)}
	for i := range bound.Subtopologies {
		if sub := &bound.Subtopologies[i]; slices.ContainsFunc(sub.Nodes, func(n graph.Node) bool { return n.Pattern != nil }) {
			sub.Sources = append(slices.Clone(sub.Sources), "*")
		}
	}
	return bound
}

// count returns the partition count of a topic that a sub-topology reads.
func (p *partitions) count(reader *subtopology, topic string) int32 {
	return cmp.Or(p.counts[topic], min(p.input, int32(len(reader.tasks))))
}

// ofInput returns the partition of a piped record. The window in a key does not count, as when an application writes it.
func (p *partitions) ofInput(app string, reader *subtopology, m *processor.Message) int32 {
	key := m.Key
	if source, _ := reader.sub.Input(app, m.Topic); source != nil && len(key) >= source.Key.Tail {
		key = key[:len(key)-source.Key.Tail]
	}
	return p.ofKey(m.Topic, key, p.count(reader, m.Topic))
}

// ofOutput returns the partition of a record that a task sends to a sub-topology.
func (p *partitions) ofOutput(reader *subtopology, o *host.Outgoing) (int32, error) {
	count, chosen := p.count(reader, o.Topic), o.Partition
	if chosen < 0 && o.Choose != nil && count > 1 {
		chosen = o.Choose(count)
	}
	switch {
	case chosen >= count:
		return 0, fmt.Errorf("the partitioner chose partition %d of %s, which has %d", chosen, o.Topic, count)
	case chosen >= 0:
		return chosen, nil
	case o.PartitionKey != nil:
		return p.ofKey(o.Topic, o.PartitionKey, count), nil
	default:
		return p.ofKey(o.Topic, o.Key, count), nil
	}
}

func (p *partitions) ofKey(topic string, key []byte, count int32) int32 {
	if key != nil {
		return int32(graph.Hash(key) % uint32(count))
	}
	p.keyless[topic]++
	return (p.keyless[topic] - 1) % count
}
