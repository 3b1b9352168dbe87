package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// The codes of the conditions.
const (
	updateMisfit      = "update_misfit"
	dropSkipped       = "drop_skipped"
	truncationSkipped = "truncation_skipped"
	valuesMissing     = "values_missing"
	timesRounded      = "times_rounded"
	defaultMissing    = "default_missing"
	orderUnknown      = "order_unknown"
	partitionsAdded   = "partitions_added"
	noTransactions    = "no_transactions"
	seriesDiffers     = "time_series_differs"
)

func conditionTypes() []plugin.ConditionType {
	// A reset of a source skips the pending changes of all its tables.
	const rebuild = "stop the source, let the sink catch up, rename or drop all collections that the source feeds (but not weir_offsets), " +
		"restart the sink's tasks, reset the source's offsets, and resume it with a snapshot."
	const either = "Dismiss this condition if the copy is equal. Otherwise " + rebuild
	with := func(repair plugin.Repair, t plugin.ConditionType) plugin.ConditionType {
		t.Repair = repair
		return t
	}
	return []plugin.ConditionType{
		with(plugin.Resend, conditions.DataDiffers(updateMisfit, "An update without a fullDocument has found no document, does not fit it, or was rejected and skipped.",
			"Remove the cause that a dead letter names, and use full documents in the source. Then "+rebuild)),
		with(plugin.Resend, conditions.DataDiffers(dropSkipped, "A source that does not repair its topics has dropped or renamed a collection.",
			"To rebuild the copy, "+rebuild)),
		with(plugin.Resend, conditions.DataDiffers(truncationSkipped, "A truncation was skipped, because the records of the collection come from several partitions.",
			"To rebuild the copy, "+rebuild)),
		with(plugin.Resend, conditions.DataDiffers(valuesMissing, "A new document lacks a long value that its record omits as unchanged.",
			"Set REPLICA IDENTITY FULL on the source table. Then "+rebuild)),
		with(plugin.Configure, conditions.LastingAdvice(timesRounded, "change.data.capture.dates=all has cut times to milliseconds.",
			"change.data.capture.dates=exact keeps all digits, as numbers or text. Take a snapshot after you set it.")),
		with(plugin.Resend, conditions.LastingAdvice(defaultMissing, "A collection has the rows of several tables, so its old documents get the default of a new "+
			"column only if the source sends them again.", either)),
		with(plugin.Resend, conditions.LastingAdvice(orderUnknown, "Records from several partitions may have been applied out of order: two forms of an _id, "+
			"a key whose type has changed, or a drop or a truncation and the records before it.", either)),
		with(plugin.Resend, conditions.LastingAdvice(partitionsAdded, "A topic has new partitions, and a key's records could not be put in order: their timestamps are equal "+
			"or go back, some were written before the sink knew of the partitions, a document has 4 MB of changes, a task without "+
			"transactions was paused for 30 s, or the write model updates fields or uses a business key.", either)),
		with(plugin.Configure, conditions.Advice(noTransactions, "The server is standalone, a shard has an arbiter, or the collection is a time series or capped.",
			"Transactions need a replica set, which may have one member, and an ordinary collection. In shards, replace arbiters with members that have data.")),
		with(plugin.Configure, conditions.Advice(seriesDiffers, "A time series exists with another expiry, granularity or meta field than the configured one.",
			"Change the collection with collMod, or the keys.")),
		client.OptionIgnored(),
	}
}

// finding is a condition of a collection. Its text follows the collection's name.
type finding struct {
	namespace  mapping.Namespace
	code, text string
}

// raise raises a condition at most once in a batch, of which each record may repeat it.
func (s *sink) raise(n mapping.Namespace, code, text string) {
	if f := (finding{n, code, text}); !s.raised[f] {
		s.raised[f] = true
		s.conditions.Raise(plugin.TaskCondition{Code: code, Table: n.String(), Text: n.String() + " " + text + "."})
	}
}

// raiseUnordered is like raise, for a topic with added partitions.
func (s *sink) raiseUnordered(topic string) {
	if f := (finding{code: partitionsAdded, text: topic}); !s.raised[f] {
		s.raised[f] = true
		s.conditions.Raise(unorderedTopic(topic))
	}
}

// raiseNote raises the condition for the note of a write, if it has one.
func (s *sink) raiseNote(w *write) {
	switch w.Note {
	case mapping.LacksValue:
		s.raise(w.Namespace, valuesMissing, w.Note)
	case mapping.RoundsTimes:
		s.raise(w.Namespace, timesRounded, w.Note)
	}
}

// endsWithCollection reports whether a condition is gone once its collection is.
func endsWithCollection(c plugin.TaskCondition) bool {
	own := slices.ContainsFunc(conditionTypes(), func(t plugin.ConditionType) bool { return t.Code == c.Code }) // the worker names topics
	return own && c.Table != "" && c.Code != orderUnknown && c.Code != partitionsAdded
}

// forget clears the conditions of a collection that does not exist.
func (s *sink) forget(name string) {
	s.conditions.ClearFunc(func(c plugin.TaskCondition) bool { return c.Table == name && endsWithCollection(c) })
}

// skipRemoval reports a drop or a truncation that is not applied. An empty collection is equal so far.
func (s *sink) skipRemoval(ctx context.Context, w *write, code, text string, unordered bool) error {
	w.Kind = mapping.Skip
	switch err := s.server.collection(w.Namespace).FindOne(ctx, bson.D{}, options.FindOne().SetProjection(bson.M{"_id": 1})).Err(); {
	case err == nil:
		s.raise(w.Namespace, code, text)
	case !errors.Is(err, mongo.ErrNoDocuments):
		return fmt.Errorf("read %s: %w", w.Namespace, client.Explain(err))
	case unordered:
		s.raise(w.Namespace, orderUnknown, "may get documents from other partitions that the source has removed since, all at once")
	}
	return nil
}

// skipDrop reports a drop or a rename. Applying it could delete later documents from other partitions, or those of another source.
func (s *sink) skipDrop(ctx context.Context, w *write) error {
	stored, err := s.all(ctx)
	if err != nil {
		return err
	}
	unordered := false
	for p := range stored {
		unordered = unordered || p.Topic == w.record.Origin.Topic && p != w.record.Origin.Place
	}
	return s.skipRemoval(ctx, w, dropSkipped, w.Note, unordered)
}

// UseState implements sinkstate.User.
func (s *sink) UseState(ctx context.Context, state sinkstate.Store) error {
	s.state = state
	if err := s.adoptNotes(ctx); err != nil {
		return err
	}
	for _, c := range s.conditions.All() {
		if !endsWithCollection(c) {
			continue
		}
		database, collection, _ := strings.Cut(c.Table, ".")
		names, err := s.server.database(database).ListCollectionNames(ctx, bson.M{"name": collection})
		if err != nil {
			return fmt.Errorf("list the collections of %s: %w", database, client.Explain(err))
		}
		if len(names) == 0 {
			s.conditions.Clear(c)
		}
	}
	return nil
}

// adoptNotes turns the notes that release a50876c4 has stored into conditions. Each is a line with a collection, a cause and a remedy.
func (s *sink) adoptNotes(ctx context.Context) error {
	const key = "mongodb notes"
	lines, err := s.state.Get(ctx, key)
	if err != nil || lines == "" {
		return err
	}
	for line := range strings.SplitSeq(lines, "\n") {
		for words, code := range map[string]string{
			" lacks documents that": updateMisfit, " has documents that differ": updateMisfit, " has rejected an update": updateMisfit,
			" keeps documents that": dropSkipped, " keeps rows that": truncationSkipped, " may lack long values": valuesMissing,
			" has times that": timesRounded, " has the rows of several": defaultMissing, " needs a snapshot:": orderUnknown,
		} {
			if name, rest, found := strings.Cut(line, words); found {
				cause, _, _ := strings.Cut(strings.Replace(rest, ". ", "; ", 1), "; ")
				s.conditions.Raise(plugin.TaskCondition{Code: code, Table: name, Text: name + words + cause + "."})
			}
		}
	}
	return s.state.Set(ctx, key, "")
}
