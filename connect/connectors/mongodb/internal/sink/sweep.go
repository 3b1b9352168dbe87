package sink

import (
	"context"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// namespaceOf returns the collection of a topic's records, unless their fields name another.
func (s *sink) namespaceOf(topic string) mapping.Namespace {
	n := s.mapper.For(topic).Namespace
	if n.Collection == "" {
		n.Collection = topic
	}
	return n
}

// TargetOf implements [sinkstate.Overwriter].
func (s *sink) TargetOf(topic string) (target string, overwrites bool) {
	rules := s.mapper.For(topic)
	if !rules.FromFields {
		target = sinkstate.Target(s.address, s.namespaceOf(topic).String())
	}
	return target, !rules.Inserts
}

// UseLogs implements [sinkstate.LogUser].
func (s *sink) UseLogs(_ func() sinkstate.Logs, alone bool) { s.alone = alone }

// EffectOf implements [sinkstate.Copy].
func (s *sink) EffectOf(r *plugin.Record) (e sinkstate.Effect) {
	s.mapper.Reset()
	w, err := s.mapper.Map(r)
	if err != nil || w.ID.Type == 0 && w.Filter == nil {
		return e
	}
	switch w.Kind {
	case mapping.Replace, mapping.Delete:
	case mapping.Patch, mapping.Update, mapping.Complete:
		e.Sets, e.Edits = w.Delta.Paths()
		for name, v := range bsonjson.Elements(w.Document) {
			if string(name) != "_id" && !document.IsUnchanged(v) {
				e.Sets = append(e.Sets, string(name))
			}
		}
		e.Partial = true
	default:
		return e
	}
	if e.Row = w.Namespace.String() + " " + string(w.Filter); w.ID.Type != 0 {
		e.Row = string(document.AppendIdentity([]byte(w.Namespace.String()+" "), w.ID))
	}
	return e
}

// MayHaveRows implements [sinkstate.Copy].
func (s *sink) MayHaveRows(ctx context.Context, topic string) bool {
	n, err := s.server.collection(s.namespaceOf(topic)).CountDocuments(ctx, bson.M{}, options.Count().SetLimit(1))
	return n > 0 || err != nil
}

// Sweep implements [sinkstate.Copy].
func (s *sink) Sweep(ctx context.Context, sweep *sinkstate.Sweep) (deleted int64, _ error) {
	topic := sweep.Deletions[0].Topic
	rules, name := s.mapper.For(topic), s.namespaceOf(topic)
	if !rules.Deletes || rules.Inserts || !rules.TakesRows() && !rules.TakesEvents() && !sweep.HasTombstones() {
		return 0, nil
	}
	if rules.FromFields {
		return 0, sweep.Unknown(name.Database, "the records name their collections")
	}
	filter, err := scopeFilter(sweep, name)
	if err != nil {
		return 0, err
	}
	keyOf := func(r *plugin.Record) (string, error) { return s.sweptIdentity(sweep, name, r) }
	err = sweep.Scan(name.String(), keyOf, func(keys *sinkstate.Keys) error {
		isStale := func(identity string) bool { return keys.Lacks(identity) && keys.MayDelete(identity) }
		n, err := (&target{Collection: s.server.collection(name)}).deleteFunc(ctx, filter, isStale)
		if deleted += n; err != nil {
			return fmt.Errorf("delete the stale documents of %s: %w", name, client.Explain(err))
		}
		return nil
	})
	return deleted, err
}

// sweptIdentity returns the identity of the document that a record of a sweep keeps, or "".
func (s *sink) sweptIdentity(sweep *sinkstate.Sweep, name mapping.Namespace, r *plugin.Record) (string, error) {
	s.mapper.Reset()
	switch w, err := s.mapper.Map(r); {
	case err != nil || w.Kind == mapping.Skip || w.Kind == mapping.Drop || w.Kind == mapping.Truncate:
		return "", sweep.Failed(err != nil && !r.Value.IsNull())
	case w.Namespace != name:
		return "", sweep.Unknown(name.String(), "the transforms choose the collection by the record")
	case w.ID.Type == 0:
		return "", sweep.Unknown(name.String(), "the records do not have the _id of their documents")
	default:
		return string(document.AppendIdentity(nil, w.ID)), nil
	}
}

// scopeFilter selects the documents in the scope of a sweep. A column of the key is in the _id.
func scopeFilter(sweep *sinkstate.Sweep, name mapping.Namespace) (bson.M, error) {
	rows, err := sweep.PlainScope(name.String())
	if sweep.Scope == nil || err != nil {
		return bson.M{}, err
	}
	choices := bson.A{bson.M{"_id": bson.M{"$in": bson.A{}}}} // the list must not be empty
	for _, row := range rows {
		var terms bson.A
		for column, value := range row {
			terms = append(terms, bson.M{"$or": bson.A{bson.M{column: value}, bson.M{"_id." + column: value}, bson.M{"after." + column: value}}})
		}
		choices = append(choices, bson.M{"$and": terms})
	}
	return bson.M{"$or": choices}, nil
}

// deleteFunc deletes the documents that match a filter, and whose identities isStale accepts.
func (t *target) deleteFunc(ctx context.Context, filter bson.M, isStale func(identity string) bool) (deleted int64, _ error) {
	const piece = 1000
	cursor, err := t.Find(ctx, filter, options.Find().SetProjection(bson.M{"_id": 1}))
	if err != nil {
		return 0, err
	}
	defer func() { _ = cursor.Close(ctx) }() // the server also drops an idle cursor
	var stale []*write
	for more := true; more; {
		if more = cursor.Next(ctx); more {
			if id := bsoncore.Document(cursor.Current).Lookup("_id"); isStale(string(document.AppendIdentity(nil, id))) {
				stale = append(stale, &write{Write: mapping.Write{ID: bsoncore.Value{Type: id.Type, Data: append([]byte(nil), id.Data...)}}})
			}
		}
		if len(stale) == piece || !more && len(stale) > 0 {
			if _, err := t.DeleteMany(ctx, t.query(stale)); err != nil {
				return deleted, err
			}
			deleted, stale = deleted+int64(len(stale)), nil
		}
	}
	return deleted, cursor.Err()
}
