package runtime

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirstream/weir/streams/internal/assign"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
)

// Layout maps partitions to tasks. It is immutable.
type Layout struct {
	graph        *graph.Topology
	app          string
	topics       map[string]int   // topic that is read by name → sub-topology
	changelogs   [][]string       // topics, by sub-topology
	tableOutputs map[int][]string // likewise
}

// TaskSpec is a task and its source partitions.
type TaskSpec struct {
	ID         TaskID
	Partitions []TopicPartition
}

// SortsRepartition reports whether a task sorts a repartition topic.
func (l *Layout) SortsRepartition() bool {
	return slices.ContainsFunc(l.graph.Subtopologies, func(s graph.Subtopology) bool {
		return slices.ContainsFunc(s.Nodes, func(n graph.Node) bool { return n.Kind == graph.Sink && n.Order.Group > 0 })
	})
}

// NewLayout returns the layout of an application.
func NewLayout(app string, g *graph.Topology) *Layout {
	l := &Layout{graph: g, app: app, topics: map[string]int{}, tableOutputs: map[int][]string{}}
	feeds := fill.Find(g)
	for _, f := range feeds.All {
		if sub := feeds.Subtopology[f.Node.Name]; f.Kind == fill.Output {
			l.tableOutputs[sub] = append(l.tableOutputs[sub], f.Target)
		}
	}
	for i := range g.Subtopologies {
		for _, topic := range g.Subtopologies[i].SourceTopics(app) {
			l.topics[topic] = i
		}
		var logs []string
		for j := range g.Subtopologies[i].Stores {
			if s := &g.Subtopologies[i].Stores[j]; s.Logged {
				logs = append(logs, s.Changelog(app).Name)
			}
		}
		l.changelogs = append(l.changelogs, logs)
	}
	return l
}

// Named reports whether a topic is read by name, not because a pattern matches it.
func (l *Layout) Named(topic string) bool {
	_, ok := l.topics[topic]
	return ok
}

// Task returns the task that reads a partition.
func (l *Layout) Task(tp TopicPartition) (TaskID, bool) {
	sub, ok := l.topics[tp.Topic]
	for i := 0; !ok && i < len(l.graph.Subtopologies); i++ {
		if n, reads := l.graph.Subtopologies[i].Source(tp.Topic); reads && n.Pattern != nil {
			sub, ok = i, true
		}
	}
	return TaskID{Subtopology: sub, Partition: tp.Partition}, ok
}

// Missing returns the topics that a task reads by name but whose partition is not in assigned. partitions holds the
// partition counts; a topic that lacks the task's partition number is not one of its sources.
func (l *Layout) Missing(id TaskID, assigned []TopicPartition, partitions map[string]int32) (topics []string) {
	for topic, sub := range l.topics {
		tp := TopicPartition{Topic: topic, Partition: id.Partition}
		if sub == id.Subtopology && id.Partition < partitions[topic] && !slices.Contains(assigned, tp) {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// Subtopologies returns the layout as a member with this subscription reports it to its group.
func (l *Layout) Subtopologies(subscription []string) (all []assign.Subtopology) {
	for i := range l.graph.Subtopologies {
		sub := &l.graph.Subtopologies[i]
		if sub.Global != nil {
			continue
		}
		s := assign.Subtopology{ID: i, Sources: sub.SourceTopics(l.app), Changelogs: l.changelogs[i], Outputs: l.tableOutputs[i]}
		for _, n := range sub.Nodes {
			if n.Pattern != nil {
				s.Patterns = append(s.Patterns, n.Pattern.String())
			}
		}
		for _, topic := range subscription {
			if id, ok := l.Task(TopicPartition{Topic: topic}); ok && id.Subtopology == i && !l.Named(topic) {
				s.Matched = append(s.Matched, topic)
			}
		}
		for _, name := range sub.RepartitionSinks {
			s.Writes = append(s.Writes, graph.RepartitionTopic(l.app, name))
		}
		all = append(all, s)
	}
	return all
}

// Outputs returns the user topics that sinks write by name, sorted.
func (l *Layout) Outputs() (topics []string) {
	for i := range l.graph.Subtopologies {
		for _, n := range l.graph.Subtopologies[i].Nodes {
			if n.Kind == graph.Sink {
				topics = append(topics, n.Topics...)
			}
		}
	}
	slices.Sort(topics)
	return slices.DeleteFunc(slices.Compact(topics), func(name string) bool { return name == "" || l.repartition(name) })
}

// repartition reports whether a name in the graph is that of a repartition topic.
func (l *Layout) repartition(name string) bool {
	return slices.ContainsFunc(l.graph.Subtopologies, func(s graph.Subtopology) bool {
		return slices.ContainsFunc(s.Repartitions, func(r graph.Repartition) bool { return r.Name == name })
	})
}

// Changelogs returns a task's changelog partitions, or nil if the task does not exist.
func (l *Layout) Changelogs(id TaskID) []TopicPartition {
	if id.Subtopology < 0 || id.Subtopology >= len(l.changelogs) {
		return nil
	}
	var tps []TopicPartition
	for _, topic := range l.changelogs[id.Subtopology] {
		tps = append(tps, TopicPartition{Topic: topic, Partition: id.Partition})
	}
	return tps
}

// Tasks returns all tasks, sorted, given the partition counts of the source topics.
func (l *Layout) Tasks(partitions map[string]int32) []TaskSpec {
	byID := map[TaskID]*TaskSpec{}
	for _, topic := range slices.Sorted(maps.Keys(partitions)) {
		for p := range partitions[topic] {
			tp := TopicPartition{Topic: topic, Partition: p}
			id, ok := l.Task(tp)
			if !ok {
				break
			}
			w := byID[id]
			if w == nil {
				w = &TaskSpec{ID: id}
				byID[id] = w
			}
			w.Partitions = append(w.Partitions, tp)
		}
	}
	all := make([]TaskSpec, 0, len(byID))
	for _, w := range byID {
		all = append(all, *w)
	}
	slices.SortFunc(all, func(a, b TaskSpec) int { return compareTasks(a.ID, b.ID) })
	return all
}

func compareTasks(a, b TaskID) int {
	return cmp.Or(cmp.Compare(a.Subtopology, b.Subtopology), cmp.Compare(a.Partition, b.Partition))
}
