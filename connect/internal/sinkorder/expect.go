package sinkorder

// Expect states that a target has a topic of which the task may have no partition yet. If it is to read alone, records wait for that.
func (m *Merger) Expect(topic, target string) {
	for _, g := range m.groups {
		if g.target == target && m.topics[topic] == nil {
			m.topics[topic] = g
			m.grow(topic, 1)
			g.relist()
		}
	}
}
