package graph

// Depths returns the length of the longest path from a source to each node.
func (s *Subtopology) Depths() map[string]int {
	depth := map[string]int{}
	nodes := map[string]*Node{}
	for i := range s.Nodes {
		nodes[s.Nodes[i].Name] = &s.Nodes[i]
	}
	var of func(name string) int
	of = func(name string) int {
		if d, ok := depth[name]; ok {
			return d
		}
		d := 0
		for _, p := range nodes[name].Parents {
			d = max(d, of(p)+1)
		}
		depth[name] = d
		return d
	}
	for name := range nodes {
		of(name)
	}
	return depth
}
