package build

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/window"
)

// KeyValue describes a timestamped key-value or versioned store with these
// options.
func (o *Options) KeyValue(name string) graph.Store {
	s := graph.Store{
		Name: name, Kind: graph.KeyValue, Timestamped: true,
		Logged: !o.Has(NoChangelog), Cached: !o.Has(NoCache), Persistent: !o.Has(InMemory),
		TopicConfig: o.TopicConfig,
	}
	if o.Has(Versioned) {
		s.Kind, s.Cached, s.RetentionMs = graph.Versioned, false, graph.Forever
		if o.History != window.Forever {
			s.RetentionMs = o.History.Milliseconds()
		}
	}
	return s
}

// StoreName returns the name of the store of an operator, and whether the user
// gave it.
func (b *Builder) StoreName(prefix string, o *Options) (name string, given bool) {
	if o.Has(Store) {
		return o.Store, true
	}
	return b.Generate(prefix + "-STATE-STORE"), false
}

// NeedStoreName checks that a store has a name if all of them need one.
func (s *Step) NeedStoreName(given bool) {
	if s.Builder.RequireNames && !given {
		s.Check(fmt.Errorf("%w: of the store; give one with Store", ErrUnnamed))
	}
}

// Keep declares a store and lets nodes use it.
func (s *Step) Keep(st graph.Store, nodes ...string) {
	s.AddStore(st)
	for _, node := range nodes {
		if !s.Bad {
			s.Check(s.Builder.Graph.Connect(node, st.Name))
		}
	}
}

// AddStore declares a store.
func (s *Step) AddStore(st graph.Store) {
	if s.Bad {
		return
	}
	s.Check(graph.Legal(st.Name))
	s.Need(st.RetentionMs >= 0, "the history of the store is negative")
	if !s.Bad {
		st.Origin = s.origin(st.Name)
		s.Check(s.Builder.Graph.AddStore(st))
	}
}

// KeepIn gives the operator a store for its rows, if it has a name.
func (s *Step) KeepIn(store string) {
	if store != "" {
		s.AddStore(s.Options.KeyValue(store))
		s.Connect(store)
	}
}

// Retain sets how long a store of windows keeps its rows: for as long as it has
// to, or longer if the user says so. edge is that of [window.Keep].
func (s *Step) Retain(desc *graph.Store, least time.Duration, edge bool) {
	if s.Options.Has(Retention) {
		if s.Options.Retention < least {
			s.Check(fmt.Errorf("%w: the retention %v is shorter than the windows need, which is %v", window.ErrWindow, s.Options.Retention, least))
		}
		least = s.Options.Retention
	}
	window.Keep(desc, least, edge)
}

// Delays checks that a stream may wait for the rows of a table.
func (s *Step) Delays(versioned bool, history time.Duration) {
	s.Need(s.Options.Grace >= 0, "the grace %v is negative", s.Options.Grace)
	if s.Options.Has(Grace) {
		s.Need(versioned, "only a versioned table tells which row a record meets after a grace")
		s.Need(!versioned || s.Options.Grace <= history, "the grace %v is longer than the history of the table, which is %v", s.Options.Grace, history)
	}
}

// Buffer declares the store of what waits, and returns its name; "" if nothing
// does.
func (s *Step) Buffer() string {
	if !s.Options.Has(Grace) {
		return ""
	}
	name := s.Name + "-Buffer"
	s.Need(s.Options.Has(Named) || !s.Builder.RequireNames, "%w: of the store; give one with Named", ErrUnnamed)
	desc := s.Options.KeyValue(name)
	desc.Timestamped, desc.Cached = false, false
	s.AddStore(desc)
	s.Connect(name)
	return name
}
