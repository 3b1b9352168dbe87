package build

import (
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// A serde is picked before it is known whether anything is encoded with it: a table gets its store only when a later operator needs
// one. So a default serde carries what it would lose, and Finish reports that if an operator has declared a use of the serde.

// serdeUse is a place where a default serde may be used.
type serdeUse struct {
	losses    *untyped.Losses
	call, pos string
	by        func() (operator string, used bool) // called when the topology is complete
}

func (b *Builder) useSerdes(by func() (string, bool), serdes ...*untyped.Serde) {
	for _, s := range serdes {
		if s.Losses != nil && len(s.Losses.Fields) > 0 {
			call, pos := Call()
			b.uses = append(b.uses, serdeUse{s.Losses, call, pos, by})
		}
	}
}

// UseSerdes declares that the operator encodes data with the serdes. [RecordSerdes] does so for the store of a table.
func (s *Step) UseSerdes(serdes ...*untyped.Serde) {
	s.Builder.useSerdes(func() (string, bool) { return s.Name, true }, serdes...)
}

// UseRepartitionSerdes is [Step.UseSerdes] for a repartition topic that feeds out. Values that are only counted lose nothing.
func UseRepartitionSerdes(s *Step, key, value *untyped.Serde, out *wiring.Flow) {
	s.UseSerdes(key)
	s.Builder.useSerdes(func() (string, bool) { return s.Name, !out.IgnoresValues() }, value)
}

// checkDefaultSerdes reports each default serde that loses data, at its first use. It records errors, and returns warnings.
func (b *Builder) checkDefaultSerdes() (warnings []error) {
	reported := map[*untyped.Losses]bool{}
	for _, use := range b.uses {
		operator, used := use.by()
		if !used || reported[use.losses] {
			continue
		}
		reported[use.losses] = true
		if err := b.newError(operator, use.call, use.pos, use.losses.Err()); use.losses.Empty {
			b.errs = append(b.errs, err)
		} else {
			warnings = append(warnings, err)
		}
	}
	return warnings
}
