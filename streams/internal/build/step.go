package build

import (
	"errors"
	"fmt"

	"github.com/weirstream/weir/streams/internal/graph"
)

// Step is one call on the builder while it is worked on: it names the operator
// and collects what is wrong with it.
type Step struct {
	Builder *Builder
	Name    string // of the operator, or of the call while it has none
	Options *Options
	Bad     bool // something was wrong

	call, pos string // of the DSL, if known: a table declares its store during a later call
}

// Next starts an operator: it takes the next number even if a name is given, so
// that naming one operator does not rename others.
func (b *Builder) Next(prefix string, o *Options, allowed Setting) *Step {
	s := &Step{Builder: b, Options: o, Name: b.Generate(prefix)}
	s.call, s.pos = caller()
	b.Given(o.Name, o.Store)
	if o.Has(Named) {
		s.Name = o.Name
		s.Check(graph.Legal(o.Name))
	}
	s.Check(o.Only(allowed))
	if b.Built {
		s.Check(errors.New("the topology is built already"))
	}
	return s
}

// Between starts an operator that combines two others, and has no name yet.
func (b *Builder) Between(what, left, right string, o *Options) *Step {
	s := &Step{Builder: b, Options: o, Name: fmt.Sprintf("%s of %s and %s", what, left, right)}
	if s.Options.Has(Named) {
		s.Name = s.Options.Name
		s.Check(graph.Legal(s.Name))
	}
	if b.Built {
		s.Check(errors.New("the topology is built already"))
	}
	return s
}

// Suffixed returns the name of the user with a suffix, or else a generated one.
func (s *Step) Suffixed(suffix, generated string) string {
	if s.Options.Has(Named) {
		return s.Options.Name + suffix
	}
	return generated
}

// At tells people which operator this is and where it stands.
func (s *Step) At() string { return fmt.Sprintf("%s (%s)", s.Name, Caller()) }

// Check keeps err, if there is one, with the name and place of the operator.
func (s *Step) Check(err error) {
	if err != nil {
		s.Bad = true
		s.Builder.errs = append(s.Builder.errs, &TopologyError{Op: s.Name, Pos: Caller(), Err: err})
	}
}

// Need is Check for a condition in words.
func (s *Step) Need(ok bool, format string, args ...any) {
	if !ok {
		s.Check(fmt.Errorf(format, args...))
	}
}

// AddProcessor adds the operator to the graph behind its parents.
func (s *Step) AddProcessor(parents ...string) {
	if !s.Bad {
		s.Check(s.Builder.Graph.AddProcessor(s.Name, parents...))
	}
}

// AddNode adds a node of the operator to the graph, where it has several.
func (s *Step) AddNode(name string, parents ...string) {
	if !s.Bad {
		s.Check(s.Builder.Graph.AddProcessor(name, parents...))
	}
}

// Connect lets the operator use a store.
func (s *Step) Connect(store string) {
	if !s.Bad {
		s.Check(s.Builder.Graph.Connect(s.Name, store))
	}
}

// ConnectAll lets the operator use stores.
func (s *Step) ConnectAll(stores []string) {
	for _, store := range stores {
		s.Connect(store)
	}
}

// UseRefs connects the operator to the stores that the user gave it.
func (s *Step) UseRefs() {
	for i, ref := range s.Options.Refs {
		s.Need(s.Options.Owners[i] == s.Builder, "store %s belongs to another builder", ref)
		s.Connect(ref)
	}
}

// CogroupNode adds one of the nodes of a cogroup, which share one given name.
func (b *Builder) CogroupNode(prefix string, o *Options, suffix string, st *Step, parents ...string) string {
	name := b.Generate(prefix)
	if o.Has(Named) {
		name = o.Name + suffix
	}
	if st.Bad {
		return name
	}
	st.Check(graph.Legal(name))
	st.Check(b.Graph.AddProcessor(name, parents...))
	return name
}
