package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
)

// documentTable returns the table of a source whose events implement [capability.DocumentEvent].
func documentTable(
	s *build.Step, source *flow, events *changeEvents, state *op.State, generated string,
) *table {
	s.Require(!s.Options.Has(build.ValueSerde) && !s.Options.Has(build.Migrate),
		"%w: the store holds whole documents, so ValueSerde and Migrate do not apply", build.ErrOption)
	if s.Failed {
		return &table{}
	}
	bytes := untyped.SerdeOf(serde.Bytes())
	// The operators after the table change state until the topology is built.
	encoded := func() op.State {
		return op.State{Operator: state.Operator, Store: state.Store, Key: state.Key, Value: bytes, Old: state.Old}
	}
	out := &flow{Name: s.Name}
	wiring.Connect(source, out, func(a *assembly, next op.Next) (op.Next, error) {
		store, err := op.Table(a.Env, encoded(), op.DecodeChanges(a.Env, *state, next))
		if err != nil {
			return nil, err
		}
		documents, err := op.OpenRows(a.Env, encoded())
		return op.EventsToRows(s.Name, store, func(r op.Record) (op.Value, bool, error) {
			old, _, _, err := documents(r.Key, op.Now)
			if err != nil {
				return op.Value{}, false, err
			}
			document, err := events.document(r.Value).ApplyEncoded(untyped.Get[[]byte](old))
			return untyped.Set(a.Env.Values.New(bytes.Type), document), document != nil, err
		}), err
	})
	t := inputTable(s, out, state, generated)
	t.view.materialize(s)
	return t
}
