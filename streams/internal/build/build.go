// Package build is the inner side of the builder of package streams: what the
// operators share while they are added to a topology.
//
// Each call on the DSL collects its [Options] and begins a [Step]. The step gives
// the operator its name, picks serdes, adds nodes, topics and stores to the graph,
// and keeps what is wrong, with the line of the program that said so. When the
// program is done, [Builder.Finish] returns the graph, or all mistakes at once.
package build

import (
	"errors"
	"fmt"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// Builder is a topology while its operators are added.
type Builder struct {
	Graph        *graph.Builder
	Sources      map[string]*wiring.Source // by topic
	Repartitions map[string]any            // streams behind repartition topics, by topic, to be shared
	Closes       map[string]Closes         // by the operator that makes windows
	Index        int                       // of the next generated name
	RequireNames bool                      // generated names of stores and repartition topics are mistakes
	Built        bool

	patterns map[string]*wiring.Source // by expression
	errs     []error
	given    []string // names from the program that have the form of generated ones
	declared int      // stores and repartition topics
}

// New returns a topology without operators.
func New() *Builder {
	return &Builder{
		Graph:        graph.NewBuilder(),
		Sources:      map[string]*wiring.Source{},
		patterns:     map[string]*wiring.Source{},
		Repartitions: map[string]any{},
		Closes:       map[string]Closes{},
	}
}

// Finish checks the topology and returns it with its sources, by the names of
// their nodes.
func (b *Builder) Finish() (*graph.Topology, map[string]*wiring.Source, error) {
	errs := b.errs
	if len(errs) == 0 && len(b.Sources)+len(b.patterns) == 0 {
		errs = append(errs, ErrEmpty)
	}
	if b.Built {
		errs = append(errs, errors.New("the builder was built before"))
	}
	if len(errs) > 0 {
		return nil, nil, errors.Join(errs...)
	}
	b.Built = true
	sources := map[string]*wiring.Source{}
	for _, of := range []map[string]*wiring.Source{b.Sources, b.patterns} {
		for _, src := range of {
			sources[src.Name] = src
		}
	}
	return b.Graph.Build(), sources, nil
}

// Generate returns a name with the next number of the builder.
func (b *Builder) Generate(prefix string) string {
	name := fmt.Sprintf("%s-%010d", prefix, b.Index)
	b.Index++
	return name
}

// Wrong keeps err, if there is one, for a call that is no operator.
func (b *Builder) Wrong(call string, err error) bool {
	st := &Step{Builder: b, Name: call, Options: &Options{}}
	st.Check(err)
	return st.Bad
}
