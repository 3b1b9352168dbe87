package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// Two migrations of a SQL table send no records, but concern its copy. A column that is added with a default gives the existing rows that
// value. A key that is widened moves a row's records to another partition, so that an older one may be read after a newer one. Since the
// partitions are read in any order and by several tasks, the sink stores a record that came after each migration, beside its offsets.

// tableID is the _id of a [table].
type tableID struct {
	Owner     string `bson:"owner"` // the connector
	Namespace string `bson:"namespace"`
	Log       string `bson:"log"`
}

// table is the stored history of the source table whose topic is written to a collection.
type table struct {
	Columns  []column `bson:"columns"`
	KeyTypes string   `bson:"key_types"`
	KeySince moment   `bson:"key_since"`
}

// column is a column that has a value for the rows before it.
type column struct {
	Name   string        `bson:"name"`
	Value  bson.RawValue `bson:"value"`
	Since  moment        `bson:"since"`
	Filled bool          `bson:"filled"`
}

// moment is the position of a record.
type moment struct {
	Millis    int64 `bson:"millis"`
	Partition int32 `bson:"partition"`
	Offset    int64 `bson:"offset"`
}

func momentOf(r *plugin.Record) moment { return moment{r.Time.UnixMilli(), r.Partition, r.Offset} }

// mayPrecede is true in case of doubt, since a source with a backlog gives many records the same time.
func (m moment) mayPrecede(other moment) bool {
	if m.Partition == other.Partition {
		return m.Offset < other.Offset
	}
	return m.Millis <= other.Millis
}

// eachTable calls visit for each run of writes that have the same definition, with the stored history of their table.
func (b *batch) eachTable(ctx context.Context, writes []write, visit func(run []write, t *table, id tableID) error) error {
	stored := map[tableID]*table{}
	for from, to := 0, 0; from < len(writes); from = to {
		w := &writes[from]
		for to < len(writes) && writes[to].Table == w.Table && writes[to].target == w.target && writes[to].record.Origin.Place == w.record.Origin.Place {
			to++
		}
		if w.Table == nil || w.record.Origin.Replay {
			continue
		}
		id := tableID{b.connector, w.Namespace.String(), w.record.Origin.Log}
		if stored[id] == nil {
			stored[id] = &table{}
			if err := b.collection.FindOne(ctx, bson.M{"_id": id}).Decode(stored[id]); err != nil && !errors.Is(err, mongo.ErrNoDocuments) {
				return b.explain(err)
			}
		}
		if err := visit(writes[from:to], stored[id], id); err != nil {
			return err
		}
	}
	return nil
}

// followMigrations runs before the batch's transaction, since it may change a whole collection. Each step can be repeated.
func (b *batch) followMigrations(ctx context.Context) error {
	return b.eachTable(ctx, b.writes, func(run []write, t *table, id tableID) error {
		err := b.followKey(ctx, &run[0], t, id)
		for _, f := range run[0].Table.Fills {
			if err == nil {
				err = b.followColumn(ctx, &run[0], t, id, f)
			}
		}
		return err
	})
}

func (b *batch) followKey(ctx context.Context, w *write, t *table, id tableID) error {
	types, at := "("+w.Table.KeyTypes+")", momentOf(w.record)
	if types == t.KeyTypes {
		return nil
	}
	if t.KeyTypes != "" && at.mayPrecede(t.KeySince) {
		if at.Partition != t.KeySince.Partition { // within a partition, it is read a second time
			b.raise(w.Namespace, orderUnknown, "needs a snapshot: table "+w.Namespace.Collection+" may have outdated rows, because the type "+
				"of its key changed while the sink was behind on several partitions")
		}
		return nil
	}
	t.KeyTypes, t.KeySince = types, at
	_, err := b.collection.UpdateOne(ctx, bson.M{"_id": id}, bson.M{"$set": bson.M{"key_types": types, "key_since": at}}, options.UpdateOne().SetUpsert(true))
	return b.explain(err)
}

// followColumn gives the stored documents a new column. It first stores the column, and then waits for the open transactions of the topic
// by writing to their offsets. So an older row is either in the collection by then, or is written by a task that sees the column.
func (b *batch) followColumn(ctx context.Context, w *write, t *table, id tableID, f document.Field) error {
	c := column{Name: string(f.Name), Value: bson.RawValue{Type: bson.Type(f.Type), Value: f.Data}, Since: momentOf(w.record)}
	i := slices.IndexFunc(t.Columns, func(known column) bool { return known.Name == c.Name })
	if i < 0 {
		i, t.Columns = len(t.Columns), append(t.Columns, c)
	}
	if c = t.Columns[i]; c.Filled {
		return nil
	}
	_, err := b.collection.BulkWrite(ctx, []mongo.WriteModel{
		mongo.NewUpdateOneModel().SetFilter(bson.M{"_id": id, "columns.name": bson.M{"$ne": c.Name}}).SetUpdate(bson.M{"$push": bson.M{"columns": c}}),
		mongo.NewUpdateManyModel().SetFilter(byTopic(b.connector, w.record.Origin.Topic)).SetUpdate(bson.M{"$inc": bson.M{"writes": int64(1)}}),
	})
	if err != nil {
		return b.explain(err)
	}
	if err := b.fill(ctx, w, c); err != nil {
		return fmt.Errorf("give the documents of %s the default of the new column %s: %w", w.Namespace, c.Name, client.Explain(err))
	}
	t.Columns[i].Filled = true
	_, err = b.collection.UpdateOne(ctx, bson.M{"_id": id, "columns.name": c.Name}, bson.M{"$set": bson.M{"columns.$.filled": true}})
	return b.explain(err)
}

func (b *batch) fill(ctx context.Context, w *write, c column) error {
	name := bson.M{"$literal": c.Name}
	lacking := bson.M{"$expr": bson.M{"$eq": bson.A{bson.M{"$type": bson.M{"$getField": name}}, "missing"}}}
	switch topics, _, err := b.writers(ctx, w); {
	case err != nil:
		return err
	case topics > 1:
		n, err := w.target.CountDocuments(ctx, lacking, options.Count().SetLimit(1))
		if n > 0 {
			b.raise(w.Namespace, defaultMissing, "has the rows of several tables, so the old rows of a table do not get the default of a new column")
		}
		return err
	}
	set := bson.M{"field": name, "input": "$$ROOT", "value": bson.M{"$literal": c.Value}}
	_, err := w.target.UpdateMany(ctx, lacking, bson.A{bson.M{"$replaceWith": bson.M{"$setField": set}}})
	return err
}

// fillOlderRows adds the new columns to the rows from before them. A later row lacks a column because that was dropped.
func (b *batch) fillOlderRows(ctx context.Context) error {
	return b.eachTable(ctx, b.planned, func(run []write, t *table, _ tableID) error {
		for _, c := range t.Columns {
			if run[0].Table.Row.Index(c.Name) >= 0 {
				continue
			}
			for i := range run {
				if w := &run[i]; w.Document != nil && momentOf(w.record).mayPrecede(c.Since) {
					value := bsoncore.Value{Type: bsoncore.Type(c.Value.Type), Data: c.Value.Value}
					w.Document = bsonjson.EndDocument(bsoncore.AppendValueElement(slices.Clone(w.Document[:len(w.Document)-1]), c.Name, value), 0)
				}
			}
		}
		return nil
	})
}

// route is the _id of a document that says that a topic has written to a collection. Transforms and fields can lead any topic there.
type route struct {
	Writer    string `bson:"writer"` // the connector
	Namespace string `bson:"namespace"`
	Topic     string `bson:"from"`
}

// storeRoutes stores the new routes of a batch.
func (b *batch) storeRoutes(ctx context.Context) error {
	for i := range b.writes {
		w := &b.writes[i]
		if from := w.record.Origin.Topic; w.Rules.TakesRows() && !w.target.topics[from] {
			id := route{b.connector, w.Namespace.String(), from}
			if _, err := b.collection.ReplaceOne(ctx, bson.M{"_id": id}, bson.M{}, options.Replace().SetUpsert(true)); err != nil {
				return b.explain(err)
			}
			w.target.topics[from] = true
		}
	}
	return nil
}

// writers counts the topics that lead to the collection of a write, and their partitions.
func (b *batch) writers(ctx context.Context, w *write) (topics, partitions int, err error) {
	var routed []string
	filter := bson.M{"_id.writer": b.connector, "_id.namespace": w.Namespace.String()}
	if err := b.collection.Distinct(ctx, "_id.from", filter).Decode(&routed); err != nil {
		return 0, 0, b.explain(err)
	}
	stored, err := b.all(ctx)
	names := map[string]bool{}
	for p := range stored {
		other := b.mapper.For(p.Topic)
		if p.Topic != b.retryTopic && (slices.Contains(routed, p.Topic) || other.Namespace == w.Namespace && !other.FromFields) {
			names[p.Topic] = true
			partitions++
		}
	}
	return len(names), partitions, err
}

// hasOnlyOlderRows reports whether all documents of a collection are from the table of a write, and precede it. Even a task that is alone
// may find a partition that earlier tasks have written further.
func (b *batch) hasOnlyOlderRows(ctx context.Context, w *write) (bool, error) {
	topics, partitions, err := b.writers(ctx, w)
	if err != nil || partitions <= 1 || topics > 1 || !b.alone {
		return partitions <= 1, err
	}
	stored, err := b.all(ctx)
	for p, at := range stored {
		if p.Topic == w.record.Origin.Topic && at.Progress.Sent > w.record.Time.UnixMilli() {
			return false, err
		}
	}
	return true, err
}

// truncate deletes all documents, in pieces that fit in a transaction, and leaves nothing of w to write. It must not delete later rows,
// or those of another table.
func (b *batch) truncate(ctx context.Context, w *write, spans []plugin.Span) error {
	const piece = 1000
	w.Kind = mapping.Skip
	switch exact, err := b.hasOnlyOlderRows(ctx, w); {
	case err != nil:
		return err
	case !exact:
		return b.skipRemoval(ctx, w, truncationSkipped, "keeps rows that the source has truncated, because its records come from several "+
			"partitions, whose order is unknown", true)
	}
	for found := piece; found == piece; {
		err := b.fenced(ctx, spans, false, func(ctx context.Context) error {
			var documents []bson.Raw
			cursor, err := w.target.Find(ctx, bson.M{}, options.Find().SetLimit(piece).SetProjection(bson.M{"_id": 1}))
			if err == nil {
				err = cursor.All(ctx, &documents)
			}
			var deletes []*write
			for _, raw := range documents {
				deletes = append(deletes, &write{Write: mapping.Write{ID: bsoncore.Document(raw).Lookup("_id")}})
			}
			if found = len(deletes); err == nil {
				_, err = w.target.DeleteMany(ctx, w.target.query(deletes))
			}
			return client.Explain(err)
		})
		if err != nil {
			return fmt.Errorf("truncate %s: %w", w.Namespace, err)
		}
	}
	return nil
}
