package graph

import "slices"

// RepartitionsTable records that source reads a repartition topic which the user has not asked for, and which carries the rows of
// a table from topic.
func (b *Builder) RepartitionsTable(source, topic string) { b.tables[source] = topic }

// AwaitRows records that a stream is joined with the table node. It sets [Repartition.Upstream] for the sources of the table that
// were passed to RepartitionsTable.
func (b *Builder) AwaitRows(node string) {
	for _, source := range b.upstream(node) {
		if topic, ok := b.tables[source]; ok {
			r := b.repartitions[b.nodes[source].Topics[0]]
			r.Upstream = topic
			b.repartitions[r.Name] = r
		}
	}
}

// Awaited maps the repartition topics that the sub-topology's other inputs wait for to their [Repartition.Upstream].
func (s *Subtopology) Awaited(app string) (upstream map[string]string) {
	for _, r := range s.Repartitions {
		if r.Upstream == "" {
			continue
		}
		if upstream == nil {
			upstream = map[string]string{}
		}
		upstream[RepartitionTopic(app, r.Name)] = r.Upstream
	}
	return upstream
}

// IsUpstream reports whether a topic is the [Repartition.Upstream] of any repartition topic.
func (t *Topology) IsUpstream(topic string) bool {
	return slices.ContainsFunc(t.Subtopologies, func(s Subtopology) bool {
		return slices.ContainsFunc(s.Repartitions, func(r Repartition) bool { return r.Upstream == topic })
	})
}

// Holds reports whether the records of one of a sub-topology's inputs wait for its [Subtopology.Awaited] topics. There is no
// deadlock, because an upstream topic has a sub-topology to itself: a topic that is read as a table has no other reader.
func (s *Subtopology) Holds(app, topic string) bool {
	awaited := s.Awaited(app)
	return len(awaited) > 0 && awaited[topic] == ""
}
