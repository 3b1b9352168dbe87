package task

import (
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/repair"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// Transforms implements [repair.Pipeline].
func (p *Pipeline) Transforms() []catalog.Stage { return p.Stages }

// EncodeKey implements [repair.Pipeline].
func (p *Pipeline) EncodeKey(ctx context.Context, topic string, key plugin.Value) ([]byte, error) {
	return p.encodePart(ctx, p.Converters.Key, key, &kgo.Record{Topic: topic})
}

// DecodeKey implements [repair.Pipeline].
func (p *Pipeline) DecodeKey(ctx context.Context, r *kgo.Record) (plugin.Value, error) {
	return p.decodePart(ctx, p.Converters.Key, r, r.Key)
}

// DecodeValue implements [repair.Pipeline].
func (p *Pipeline) DecodeValue(ctx context.Context, r *kgo.Record) (plugin.Value, error) {
	return p.decodePart(ctx, p.Converters.Value, r, r.Value)
}

// tables is the part of a task whose source is a [sourcestate.TableSource]. It lasts as long as the source is open.
type tables struct {
	*repair.Engine

	source sourcestate.TableSource
	known  map[tableUse]knownUse // for which TableTopic was called
	last   tableUse
	// Kafka records that were encoded, and those of them that the machine has got. A commit includes all of the latter.
	encoded, taken int64
}

// tableUse is a kind of record that a table sends to a topic.
type tableUse struct {
	from, to string
	keyless  bool
}

// knownUse is what TableTopic was told of a use, and the value of encoded at the start of the last batch that has checked it.
type knownUse struct {
	resends   bool
	types     map[string]string
	checkedAt int64
}

func (s *Source) openTables(ctx context.Context) {
	if source, ok := s.source.(sourcestate.TableSource); ok {
		s.tables = &tables{Engine: repair.New(ctx, s.Repairs, source), source: source, known: map[tableUse]knownUse{}}
	}
}

// encodeForTables is encode for a record that a repair may leave out, or change. original is a copy of r. Both results are nil for a
// record that is not to be sent.
func (s *Source) encodeForTables(ctx context.Context, r, original *plugin.Record, to *kgo.Record, earlier int) (*kgo.Record, *failure, error) {
	t := s.tables
	if t == nil {
		to, failed := s.encode(ctx, r, to)
		return to, failed, nil
	}
	if t.Skips(r, t.encoded+int64(earlier)) {
		return nil, nil, nil
	}
	to, failed := s.encode(ctx, r, to)
	if send, err := t.Passes(r, original, to, failed != nil); !send || err != nil || to == nil {
		return nil, failed, err
	}
	if use := (tableUse{from: original.Topic, to: to.Topic, keyless: to.Key == nil}); use != t.last || earlier == 0 {
		if err := s.announce(ctx, use); err != nil {
			return nil, nil, err
		}
		t.last = use
	}
	return to, nil, nil
}

// announce calls TableTopic if a use is new or has changed. It asks the source once in a batch.
func (s *Source) announce(ctx context.Context, use tableUse) error {
	t := s.tables
	before, known := t.known[use]
	if known && before.checkedAt == t.encoded {
		return nil
	}
	resends := t.source.Resends(use.from)
	var types map[string]string
	if typer, ok := t.source.(sourcestate.ColumnTyper); ok {
		types = typer.ColumnTypes(use.from)
	}
	if !known || resends != before.resends || !maps.Equal(types, before.types) {
		topic := repair.Topic{Name: use.to, From: use.from, KeepsRows: !use.keyless && t.source.KeepsRows(use.from), Resends: resends, ColumnTypes: types}
		if err := s.TableTopic(ctx, topic, use.keyless); err != nil {
			return err
		}
	}
	t.known[use] = knownUse{resends: resends, types: types, checkedAt: t.encoded}
	return nil
}
