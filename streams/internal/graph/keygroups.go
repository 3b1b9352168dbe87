package graph

import (
	"cmp"
	"slices"
)

// KeyGroup is a set of sources whose records meet by key, in a join, an aggregation, a deduplication or a processor. Its results are right
// only if equal keys are in partitions with the same number.
type KeyGroup struct {
	Operator string   // the label of one such operator, for messages
	Sources  []string // nodes, sorted
	Topics   []string // the user's topics that they name, sorted
	// Name identifies the group across deploys: it is the first of Topics, or else a pattern or a repartition topic.
	Name string
	// Hashed has those of Sources whose partitions the application itself has chosen, by [Hash].
	Hashed []string
	// Unchecked has those whose partitions follow from other sources of the group: the responses of foreign-key joins.
	Unchecked []string
	// Local has those whose records no other task can miss. If one is in the wrong partition, and its task stops before it, the results of
	// the others are the same as while that task is behind. That holds for a count, but not for a final one, or for the table of a join.
	Local []string
	// Stores has the stores of those operators and of the tables before them. Their changelogs have the keys that still matter, unless
	// HasHiddenKeys is set: one has no changelog or other bytes for its keys, or is a processor's, whose keys need not be those of records.
	Stores        []Store
	HasHiddenKeys bool
}

// KeyGroups returns the groups of a sub-topology. No source is in two of them.
//
// A stream with new keys passes a repartition topic before it reaches such an operator, so the operator has the keys of its sources.
func (s *Subtopology) KeyGroups() (groups []KeyGroup) {
	nodes := map[string]*Node{}
	for i := range s.Nodes {
		nodes[s.Nodes[i].Name] = &s.Nodes[i]
	}
	sets := newUnion(nodes)
	var operators []*Node
	for i := range s.Nodes {
		if n := &s.Nodes[i]; s.meetsByKey(n) {
			operators = append(operators, n)
			s.joinInputs(sets, nodes, n)
		}
	}
	seen := map[string]bool{}
	for _, n := range operators {
		if root := sets.find(n.Name); !seen[root] {
			seen[root] = true
			groups = append(groups, s.keyGroup(n, func(source string) bool { return sets.find(source) == root }))
		}
	}
	return groups
}

// meetsByKey reports whether a node needs all records of a key. A table that is only stored does not, since a query asks all tasks.
// Neither does a deduplication across keys.
func (s *Subtopology) meetsByKey(n *Node) bool {
	if n.Custom {
		return len(n.Keyed) > 0
	}
	if n.Role == TableInput || len(n.Stores) == 0 {
		return n.Role == Regrouping
	}
	store, _ := s.Store(n.Stores[0])
	return !store.Seen || store.Keys.Layout == GroupKeys
}

// keyedStores returns the stores in which a node is taken to look up the keys of its records. A processor's others may have any keys.
func (n *Node) keyedStores() []string {
	if n.Custom {
		return n.Keyed
	}
	return n.Stores
}

// joinInputs puts an operator into one set with the nodes that feed it or its stores.
func (s *Subtopology) joinInputs(sets union, nodes map[string]*Node, operator *Node) {
	next := []string{operator.Name}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; slices.ContainsFunc(n.keyedStores(), func(store string) bool { return slices.Contains(operator.keyedStores(), store) }) {
			next = append(next, n.Name)
		}
	}
	for seen := map[string]bool{}; len(next) > 0; next = next[1:] {
		if name := next[0]; !seen[name] {
			seen[name], next = true, append(next, nodes[name].Parents...)
			sets.join(operator.Name, name)
		}
	}
}

func (s *Subtopology) keyGroup(operator *Node, has func(source string) bool) KeyGroup {
	g := KeyGroup{Operator: operator.Label()}
	var others []string
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Kind != Source || !has(n.Name) {
			continue
		}
		g.Sources = append(g.Sources, n.Name)
		if s.isLocal(n, n) {
			g.Local = append(g.Local, n.Name)
		}
		if n.Pattern != nil {
			others = append(others, n.Pattern.String())
			continue
		}
		at := slices.IndexFunc(s.Repartitions, func(r Repartition) bool { return r.Name == n.Topics[0] })
		if at < 0 {
			g.Topics = append(g.Topics, n.Topics...)
			continue
		}
		switch others = append(others, n.Topics[0]); {
		case slices.ContainsFunc(s.Nodes, func(child Node) bool { return child.Role == Resolution && slices.Contains(n.Children, child.Name) }):
			g.Unchecked = append(g.Unchecked, n.Name)
		case !s.Repartitions[at].Custom:
			g.Hashed = append(g.Hashed, n.Name)
		}
	}
	s.addStores(&g, has)
	slices.Sort(g.Sources)
	slices.Sort(g.Topics)
	slices.Sort(others)
	g.Name = cmp.Or(slices.Concat(g.Topics, others)...)
	return g
}

func (s *Subtopology) addStores(g *KeyGroup, has func(node string) bool) {
	g.HasHiddenKeys = slices.ContainsFunc(s.Nodes, func(n Node) bool { return has(n.Name) && len(n.Keyed) > 0 })
	for _, store := range s.Stores {
		uses := func(n Node) bool {
			return has(n.Name) && !n.Custom && slices.Contains(n.Stores, store.Name) && (n.Role != Derivation || n.Rows == store.Name)
		}
		differs := func(n Node) bool { return slices.Contains(g.Sources, n.Name) && n.Key.Serde != store.Keys.Key.Serde }
		switch {
		case !slices.ContainsFunc(s.Nodes, uses), store.Seen && store.Keys.Layout != GroupKeys:
		case store.Logged && !slices.ContainsFunc(s.Nodes, differs):
			g.Stores = append(g.Stores, store)
		default:
			g.HasHiddenKeys = true
		}
	}
}

// isLocal reports whether the operators from n on only look rows up, or neither see the order of a source's records nor wait for time.
func (s *Subtopology) isLocal(source, n *Node) bool {
	follows := slices.Contains([]Role{NoRole, TableInput, Derivation, Changes, Regrouping}, n.Role) && (n.Role != Derivation || len(n.Parents) == 1)
	if n.Kind == Processor && n.Role != Stateless && n.Role != TableLookup && (!follows || source.Order.Group > 0 || n.Lag != nil) {
		return false
	}
	for i := range s.Nodes {
		if child := &s.Nodes[i]; slices.Contains(n.Children, child.Name) && !s.isLocal(source, child) {
			return false
		}
	}
	return true
}
