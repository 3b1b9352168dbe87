package build

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/streams/internal/graph"
)

// RecordUserNames records names that the user supplied. A name that looks generated preserves the topics of an earlier
// version of the program, and does not change when operators are renumbered.
func (b *Builder) RecordUserNames(names ...string) {
	for _, name := range names {
		if topology.LooksGenerated(name) {
			b.userNames = append(b.userNames, name)
		}
	}
}

// origin describes where the operator declares a store or repartition topic.
func (s *Step) origin(name string) graph.Origin {
	b, call, pos := s.Builder, s.call, s.pos
	if call == "" {
		call, pos = caller()
	}
	b.RecordUserNames(s.Options.Name, s.Options.Store)
	b.declared++
	given := slices.ContainsFunc(b.userNames, func(given string) bool { return strings.HasPrefix(name, given) })
	return graph.Origin{
		Call: strings.TrimPrefix(strings.TrimPrefix(call, "Left"), "Outer"), // inner, left and outer joins store the same records
		Pos:  pos, Order: b.declared, Generated: topology.LooksGenerated(name) && !given,
	}
}

// FormerJoinStores replaces the left, right and shared store names of a stream-stream join if the options contain
// generated names from an earlier version. Stores that are not named get the same join number. this and other are the
// side labels in the generated names, such as JOINTHIS.
func (s *Step) FormerJoinStores(stores *[3]string, this, other string) {
	_, n, ok := topology.JoinStore(s.Options.Store)
	if !ok {
		return
	}
	const format = "KSTREAM-%s-%010d-store"
	*stores = [3]string{fmt.Sprintf(format, this, n), fmt.Sprintf(format, other, n+1), fmt.Sprintf(format, "OUTERSHARED", n)}
	for _, name := range s.Options.Stores {
		if i, _, ok := topology.JoinStore(name); ok {
			stores[i] = strings.TrimSuffix(name, "-store") + "-store"
		}
	}
	s.Builder.RecordUserNames(stores[:]...)
}

// FormerForeignNames is [Step.FormerJoinStores] for the store and the topics of a foreign-key join.
func (s *Step) FormerForeignNames(registration, store, response *string) {
	if r, st, resp, ok := topology.ForeignNames(s.Options.Name); ok {
		*registration, *store, *response = r, st, resp
		s.Builder.RecordUserNames(r, st, resp)
	}
}
