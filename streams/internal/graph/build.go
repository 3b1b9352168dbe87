package graph

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/streamsmeta/grid"
)

// Builder collects nodes, stores and topics. On a conflict, its methods return an error and change nothing.
type Builder struct {
	// Caller returns [Node.Function], [Node.Call] and [Node.Pos] for the node that is being added. It may be nil.
	Caller func() (function, call, pos string)

	groupings map[[2]string]*Grouping // by the parent, and the position of the call that reads it

	nodes        map[string]*Node
	order        []string // names in the order of addition
	stores       map[string]Store
	keys         map[string]Keys // by store
	repartitions map[string]Repartition
	readers      map[string]string // topic → source node
	copartitions []Copartition
	globals      map[string]Global // by table node
	nullKeys     map[string]bool   // nodes that process records with a null key
	everyChange  map[string]bool   // see [Builder.SetNeedsEveryChange]
	seesOrder    map[string]bool
	mayMerge     map[string]bool
	ordered      []orderedInput
}

// NewBuilder returns an empty builder.
func NewBuilder() *Builder {
	return &Builder{
		nodes:        map[string]*Node{},
		stores:       map[string]Store{},
		keys:         map[string]Keys{},
		repartitions: map[string]Repartition{},
		readers:      map[string]string{},
		nullKeys:     map[string]bool{},
		everyChange:  map[string]bool{},
		seesOrder:    map[string]bool{},
		mayMerge:     map[string]bool{},
		globals:      map[string]Global{},
	}
}

// AddSource adds a node that reads topics. A topic has one source.
func (b *Builder) AddSource(name string, topics ...string) error {
	for _, t := range topics {
		if other, ok := b.readers[t]; ok {
			if slices.ContainsFunc(b.nodes[other].Children, func(child string) bool { return b.globals[child].Topic == t }) {
				return errSharedGlobal(t, other)
			}
			return fmt.Errorf("topic %s is already read by %s", t, other)
		}
		if err := b.checkNoPatternMatches(t); err != nil {
			return err
		}
	}
	if err := b.add(Node{Name: name, Kind: Source, Topics: topics}); err != nil {
		return err
	}
	for _, t := range topics {
		b.readers[t] = name
	}
	return nil
}

func errSharedGlobal(topic, reader string) error {
	return fmt.Errorf("topic %s is already read by %s, and a global table cannot share its topic; use TableFrom or TableFromChanges, "+
		"which can share theirs with From", topic, reader)
}

// ResetOf returns the offset reset policy of a source.
func (b *Builder) ResetOf(source string) Reset { return b.nodes[source].Reset }

// Reset sets the offset reset policy of a source.
func (b *Builder) Reset(source string, r Reset) { b.nodes[source].Reset = r }

// AddProcessor adds a processor node.
func (b *Builder) AddProcessor(name string, parents ...string) error {
	return b.add(Node{Name: name, Kind: Processor, Parents: parents})
}

// AddSink adds a node that writes a topic.
func (b *Builder) AddSink(name, topic string, parents ...string) error {
	return b.add(Node{Name: name, Kind: Sink, Topics: []string{topic}, Parents: parents})
}

func (b *Builder) add(n Node) error {
	if _, ok := b.nodes[n.Name]; ok {
		return fmt.Errorf("the name %s is taken by another operator", n.Name)
	}
	for _, p := range n.Parents {
		if b.nodes[p] == nil {
			return fmt.Errorf("no operator is named %s", p)
		}
	}
	for _, p := range n.Parents {
		b.nodes[p].Children = append(b.nodes[p].Children, n.Name)
	}
	if b.Caller != nil {
		n.Function, n.Call, n.Pos = b.Caller()
	}
	if len(n.Parents) == 1 {
		n.Grouping = b.groupings[[2]string{n.Parents[0], n.Pos}]
	}
	b.nodes[n.Name] = &n
	b.order = append(b.order, n.Name)
	return nil
}

// AddStore adds a store.
func (b *Builder) AddStore(s Store) error {
	if _, ok := b.stores[s.Name]; ok {
		return fmt.Errorf("a store named %s already exists", s.Name)
	}
	b.stores[s.Name] = s
	return nil
}

// StoreOperator returns the first node that uses a store, and reports whether the store exists.
func (b *Builder) StoreOperator(store string) (string, bool) {
	s, ok := b.stores[store]
	return s.Origin.Node, ok
}

// Connect connects an existing node to an existing store.
func (b *Builder) Connect(node, store string) error {
	n := b.nodes[node]
	if n == nil {
		return fmt.Errorf("no operator is named %s", node)
	}
	s, ok := b.stores[store]
	if !ok {
		return fmt.Errorf("no store is named %s", store)
	}
	if s.Origin.Node == "" {
		s.Origin.Node = node
		b.stores[store] = s
	}
	if !slices.Contains(n.Stores, store) {
		n.Stores = append(n.Stores, store)
	}
	return nil
}

// AddRepartition declares that a topic is internal. The nodes that write and
// read it are added like any other sink and source.
func (b *Builder) AddRepartition(r Repartition) error {
	if _, ok := b.repartitions[r.Name]; ok {
		return fmt.Errorf("a repartition topic named %s already exists", r.Name)
	}
	b.repartitions[r.Name] = r
	return nil
}

// SetContent sets [Repartition.Content] and [Repartition.Grid], if the topic exists.
func (b *Builder) SetContent(topic, content string, g *grid.Grid) {
	if r, ok := b.repartitions[topic]; ok {
		r.Content, r.Grid = content, g
		b.repartitions[topic] = r
	}
}

// Copartition requires equal partition counts for all topics that feed nodes directly, without another topic in
// between. by names the operator that requires it, for error messages.
func (b *Builder) Copartition(by string, nodes ...string) {
	c := Copartition{By: by}
	for _, name := range nodes {
		c.Sources = append(c.Sources, b.upstream(name)...)
	}
	slices.Sort(c.Sources)
	c.Sources = slices.Compact(c.Sources)
	for _, source := range c.Sources {
		c.Topics = append(c.Topics, b.nodes[source].Topics...)
	}
	slices.Sort(c.Topics)
	b.copartitions = append(b.copartitions, c)
}

// AddGlobal adds a global table: its source node and the node that writes its store.
func (b *Builder) AddGlobal(source, table string, g Global) error {
	if other, ok := b.readers[g.Topic]; ok {
		return errSharedGlobal(g.Topic, other)
	}
	if err := b.AddStore(Store{Name: g.Store}); err != nil {
		return err
	}
	if err := b.AddSource(source, g.Topic); err != nil {
		return err
	}
	if err := b.add(Node{Name: table, Kind: Processor, Parents: []string{source}, Stores: []string{g.Store}}); err != nil {
		return err
	}
	b.globals[table] = g
	return nil
}

// KeepKeys marks a node as a table with the same keys as its parent.
func (b *Builder) KeepKeys(node string) { b.nodes[node].KeepsKeys = true }

// KeepRows marks a node as a table with the same rows as its parent.
func (b *Builder) KeepRows(node string) {
	b.nodes[node].KeepsKeys, b.nodes[node].KeepsRows = true, true
}

// SetAsync sets [Node.Async] and [Node.Effects].
func (b *Builder) SetAsync(node string) { b.nodes[node].Async, b.nodes[node].Effects = true, true }

// SetEffects sets [Node.Effects].
func (b *Builder) SetEffects(node string) { b.nodes[node].Effects = true }

// IsStateless reports whether the output of a node depends only on the current record of a source.
func (b *Builder) IsStateless(node string) bool {
	nodes, _ := b.Lineage(node)
	return !slices.ContainsFunc(nodes, func(name string) bool { return b.nodes[name].Kind != Source && b.nodes[name].Role != Stateless })
}

// IsCopyOfTopic reports whether each record of a node stems from one record of a user's topic, and has the timestamp of that.
func (b *Builder) IsCopyOfTopic(node string) bool {
	nodes, _ := b.Lineage(node)
	return !slices.ContainsFunc(nodes, func(name string) bool {
		n := b.nodes[name]
		if n.Kind == Source { // a table's own repartition topic keeps the order of each key
			return len(n.Topics) > 0 && b.repartitions[n.Topics[0]].Name != "" && !b.repartitions[n.Topics[0]].Table
		}
		return len(n.Parents) > 1 || !slices.Contains([]Role{Stateless, TableInput, Derivation, Regrouping}, n.Role)
	})
}

// SetNeedsEveryChange marks a node whose results depend on the time of each change upstream, such as one that drops late changes. The
// tables upstream of it then get no caches, which would merge changes and forward them later.
func (b *Builder) SetNeedsEveryChange(node string) { b.everyChange[node] = true }

// RepartitionsTable sets [Repartition.Table] for the topic of a source.
func (b *Builder) RepartitionsTable(source string) {
	r := b.repartitions[b.nodes[source].Topics[0]]
	r.Table = true
	b.repartitions[r.Name] = r
}

func (b *Builder) removeCaches() {
	for _, n := range b.nodes {
		if s, ok := b.stores[n.Rows]; ok && len(b.everyChange) > 0 && slices.ContainsFunc(n.Children, b.NeedsEveryChange) {
			s.Cached = false
			b.stores[n.Rows] = s
		}
	}
}

// setAfterOutput sets [Store.AfterOutput] for the tables that a regrouping follows in their sub-topology. The aggregation gets the
// difference between their old and new rows.
func (b *Builder) setAfterOutput() {
	for _, regrouping := range b.nodes {
		if regrouping.Role != Regrouping {
			continue
		}
		lineage, _ := b.Lineage(regrouping.Name)
		for _, name := range lineage {
			n := b.nodes[name]
			rows := n.Rows
			if n.Suppresses() { // its buffer has the old rows
				rows = n.Stores[0]
			}
			if s, ok := b.stores[rows]; ok {
				s.AfterOutput = true
				b.stores[rows] = s
			}
		}
	}
}

// NeedsEveryChange reports whether this node or any node downstream, including across repartition topics, needs every change.
func (b *Builder) NeedsEveryChange(node string) bool { return b.leadsTo(b.everyChange, node) }

// IsLookedUp reports whether a stream join or a processor reads a store of this node, or of one downstream in its sub-topology. What it
// finds then depends on when the node gets its records.
func (b *Builder) IsLookedUp(node string) bool {
	for next, seen := []string{node}, map[string]bool{}; len(next) > 0; next = next[1:] {
		if n := b.nodes[next[0]]; !seen[n.Name] {
			seen[n.Name], next = true, append(next, n.Children...)
			looksUp := func(user string) bool {
				return user != n.Name && (b.nodes[user].Role == TableLookup || b.nodes[user].Custom)
			}
			if slices.ContainsFunc(n.Stores, func(store string) bool { return slices.ContainsFunc(b.Users(store), looksUp) }) {
				return true
			}
		}
	}
	return false
}

// Users returns the nodes that are connected to a store, in the order of their addition.
func (b *Builder) Users(store string) []string {
	return slices.DeleteFunc(slices.Clone(b.order), func(name string) bool { return !slices.Contains(b.nodes[name].Stores, store) })
}

// SetRole sets [Node.Role].
func (b *Builder) SetRole(node string, r Role) { b.nodes[node].Role = r }

// SetRows sets [Node.Rows].
func (b *Builder) SetRows(node, store string) { b.nodes[node].Rows = store }

// SetMigrations sets [Store.Migrations].
func (b *Builder) SetMigrations(store string, list []Migration) {
	s := b.stores[store]
	s.Migrations = list
	b.stores[store] = s
}

// SetTimed sets [Node.Timed].
func (b *Builder) SetTimed(node string) { b.nodes[node].Timed = true }

// SetRekeyed sets [Node.Rekeyed].
func (b *Builder) SetRekeyed(sink string) { b.nodes[sink].Rekeyed = true }

// SetWallClock sets [Node.WallClock].
func (b *Builder) SetWallClock(node string) { b.nodes[node].WallClock = true }

// SetCombines sets [Node.Combines].
func (b *Builder) SetCombines(node string) { b.nodes[node].Combines = true }

// SetKeepsEmpty sets [Node.KeepsEmpty].
func (b *Builder) SetKeepsEmpty(node string) { b.nodes[node].KeepsEmpty = true }

// SetCustom sets [Node.Custom] and [Node.Keyed]. The nodes that share such a store are like the sides of a join.
func (b *Builder) SetCustom(node string, keyed []string) {
	b.nodes[node].Custom, b.nodes[node].Keyed = true, keyed
	for _, store := range keyed {
		users := slices.DeleteFunc(b.Users(store), func(name string) bool { return !slices.Contains(b.nodes[name].keyedStores(), store) })
		if len(users) > 1 && b.keys[store].Layout != TimerKeys { // timers ask for that whatever their keys are
			b.Copartition("the store "+store, users...)
		}
	}
}

// SetDeadLetters sets [Node.DeadLetters].
func (b *Builder) SetDeadLetters(node string) { b.nodes[node].DeadLetters = true }

// AcceptNullKeys marks a node as one that processes records with a null key.
func (b *Builder) AcceptNullKeys(node string) { b.nullKeys[node] = true }

// NeedsNullKeys reports whether this node or any node downstream, including across repartition topics, processes
// records with a null key.
func (b *Builder) NeedsNullKeys(node string) bool { return b.leadsTo(b.nullKeys, node) }

func (b *Builder) leadsTo(marked map[string]bool, node string) bool {
	seen := map[string]bool{}
	var visit func(name string) bool
	visit = func(name string) bool {
		if name == "" || seen[name] {
			return false
		}
		seen[name] = true
		n := b.nodes[name]
		if marked[name] || slices.ContainsFunc(n.Children, visit) {
			return true
		}
		if n.Kind != Sink {
			return false
		}
		_, internal := b.repartitions[n.Topics[0]]
		return internal && visit(b.readers[n.Topics[0]])
	}
	return visit(node)
}

// Parents returns the parents of a node, in the order in which they were connected. Callers must not modify the slice.
func (b *Builder) Parents(name string) []string { return b.nodes[name].Parents }

// Lineage returns a node and those upstream of it in its sub-topology, and the stores that have their rows.
func (b *Builder) Lineage(node string) (nodes, stores []string) {
	nodes = []string{node}
	for i := 0; i < len(nodes); i++ {
		n := b.nodes[nodes[i]]
		if n.Rows != "" {
			stores = append(stores, n.Rows)
		}
		for _, p := range n.Parents {
			if !slices.Contains(nodes, p) {
				nodes = append(nodes, p)
			}
		}
	}
	return nodes, stores
}

// upstream returns the sources that a node is fed from.
func (b *Builder) upstream(name string) []string {
	n := b.nodes[name]
	if n.Kind == Source {
		return []string{name}
	}
	var sources []string
	for _, p := range n.Parents {
		sources = append(sources, b.upstream(p)...)
	}
	return sources
}

// Build splits the graph into sub-topologies, numbered in the order in which their first nodes were added. Unused
// stores are omitted.
func (b *Builder) Build() *Topology {
	b.removeCaches()
	b.setAfterOutput()
	b.setOrders()
	b.setChanges()
	u := newUnion(b.nodes)
	byStore := map[string]string{}
	for _, name := range b.order {
		n := b.nodes[name]
		for _, p := range n.Parents {
			u.join(name, p)
		}
		for _, s := range n.Stores {
			if first, ok := byStore[s]; ok {
				u.join(name, first)
			} else {
				byStore[s] = name
			}
		}
	}
	topo := &Topology{}
	ids := map[string]int{}
	var members [][]string // in the order of addition
	for _, name := range b.order {
		root := u.find(name)
		id, ok := ids[root]
		if !ok {
			id = len(members)
			ids[root] = id
			members = append(members, nil)
		}
		members[id] = append(members[id], name)
	}
	for id, names := range members {
		topo.Subtopologies = append(topo.Subtopologies, b.subtopology(id, names))
	}
	return topo
}

// subtopology builds a sub-topology from the nodes of one connected component.
func (b *Builder) subtopology(id int, names []string) Subtopology {
	s := Subtopology{ID: id}
	stores := map[string]bool{}
	for _, name := range names {
		n := b.nodes[name]
		if g, ok := b.globals[name]; ok {
			s.Global = &g
		}
		own := *n
		own.Topics, own.Stores, own.Parents, own.Children = slices.Clone(n.Topics), slices.Clone(n.Stores), slices.Clone(n.Parents), slices.Clone(n.Children)
		s.Nodes = append(s.Nodes, own)
		for _, st := range n.Stores {
			if !stores[st] {
				stores[st] = true
				s.Stores = append(s.Stores, b.withKeys(st))
			}
		}
		for _, t := range n.Topics {
			b.addTopic(&s, n.Kind, t)
		}
	}
	order(s.Nodes)
	if s.Global != nil {
		return Subtopology{ID: id, Nodes: s.Nodes, Global: s.Global}
	}
	slices.Sort(s.Sources)
	slices.Sort(s.Sinks)
	s.Sinks = slices.Compact(s.Sinks)
	slices.Sort(s.RepartitionSinks)
	s.RepartitionSinks = slices.Compact(s.RepartitionSinks)
	slices.SortFunc(s.Stores, func(a, b Store) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(s.Repartitions, func(a, b Repartition) int { return strings.Compare(a.Name, b.Name) })
	for _, c := range b.copartitions {
		if slices.Contains(names, c.Sources[0]) {
			s.Copartitions = append(s.Copartitions, c)
		}
	}
	return s
}

func (b *Builder) addTopic(s *Subtopology, kind Kind, topic string) {
	r, internal := b.repartitions[topic]
	switch {
	case kind == Source && internal:
		s.Repartitions = append(s.Repartitions, r)
	case kind == Source:
		s.Sources = append(s.Sources, topic)
	case internal:
		s.RepartitionSinks = append(s.RepartitionSinks, topic)
	default:
		s.Sinks = append(s.Sinks, topic)
	}
}

// union is a union-find over node names.
type union map[string]string

func newUnion(nodes map[string]*Node) union {
	u := make(union, len(nodes))
	for name := range nodes {
		u[name] = name
	}
	return u
}

func (u union) find(x string) string {
	for u[x] != x {
		u[x] = u[u[x]]
		x = u[x]
	}
	return x
}

func (u union) join(x, y string) {
	rx, ry := u.find(x), u.find(y)
	if rx > ry {
		rx, ry = ry, rx
	}
	u[ry] = rx
}
