package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// documentChange is a [RowChange] that applies to an encoded row, which the serde of its RowSerde method decodes.
//
// An update in MongoDB names paths in the document. The row's type may lack them, or may not show whether they exist: an empty
// array and a missing one can be the same Go value. So the store keeps the document, and rows are decoded from it. A field that a
// later version of the application adds to the type then has its value too.
type documentChange interface {
	// ApplyEncoded is like Apply, but always gets the old row. It returns an error if the result cannot be decoded, or if the old
	// row is of another document with the same key.
	ApplyEncoded(old []byte) ([]byte, error)
}

// documentTable returns the table of a source whose events implement [documentChange].
func documentTable[K, V any, C RowChange[V]](
	s *build.Step, source *flow[K, changeEvent[C]], state *op.State[K, V], generated string,
) *Table[K, V] {
	s.Require(!s.Options.Has(build.ValueSerde) && !s.Options.Has(build.Migrate),
		"%w: the store holds whole documents, so ValueSerde and Migrate do not apply", build.ErrOption)
	if s.Failed {
		return &Table[K, V]{}
	}
	// The operators after the table change state until the topology is built.
	encoded := func() op.State[K, []byte] {
		return op.State[K, []byte]{Operator: state.Operator, Store: state.Store, Key: state.Key, Value: serde.Bytes(), Old: state.Old}
	}
	in, out := &flow[K, []byte]{Name: source.Name}, &flow[K, op.Change[V]]{Name: s.Name}
	wiring.Connect(source, in, func(a *assembly, next op.Next[K, []byte]) (op.Next[K, changeEvent[C]], error) {
		documents, err := op.OpenRows(a.Env, encoded())
		var change C // converting the address of a record's field to an interface would allocate
		event, _ := any(&change).(documentChange)
		return func(r processor.Record[K, changeEvent[C]]) (err error) {
			var document []byte
			if change = r.Value.change; !r.NullKey && !r.NullValue {
				if document, _, _, err = documents(r.Key, op.Now); err == nil {
					document, err = event.ApplyEncoded(document)
				}
			}
			if err != nil {
				return op.Fail(s.Name, processor.Process, err)
			}
			changed := op.WithValue(r, document)
			changed.NullValue = document == nil
			return next(changed)
		}, err
	})
	wiring.Connect(in, out, func(a *assembly, next op.Next[K, op.Change[V]]) (op.Next[K, []byte], error) {
		return op.Table(a.Env, encoded(), decodeChanges(a.Env, *state, next))
	})
	t := inputTable(s, out, state, generated)
	t.view.materialize(s)
	return t
}

// decodeChanges decodes the new and the old row of each change with the serde of state.
func decodeChanges[K, V any](e *op.Env, state op.State[K, V], next op.Next[K, op.Change[V]]) op.Next[K, op.Change[[]byte]] {
	rows := op.StoreCodec(e, state.Value, state.Store)
	return func(r processor.Record[K, op.Change[[]byte]]) (err error) {
		change := op.Change[V]{HasOld: r.Value.HasOld, Late: r.Value.Late}
		if !r.NullValue {
			change.New, err = rows.Decode(r.Value.New)
		}
		if err == nil && change.HasOld {
			change.Old, err = rows.Decode(r.Value.Old)
		}
		if err != nil {
			return op.Fail(state.Operator, processor.Deserialize, err)
		}
		return next(processor.Record[K, op.Change[V]]{
			Key: r.Key, Value: change, NullValue: r.NullValue, Timestamp: r.Timestamp, Headers: r.Headers,
		})
	}
}
