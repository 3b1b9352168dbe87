package sink

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

const (
	maxCommandBytes  = 4 << 20 // a larger write gets a command of its own
	maxCommandWrites = 10_000
)

// write sends the writes of the batch in order. It leaves them unchanged, since a transaction may be retried.
func (b *batch) write(ctx context.Context) error {
	b.planned = append(b.planned[:0], b.writes...)
	if err := b.fillOlderRows(ctx); err != nil {
		return err
	}
	for from, to := 0, 0; from < len(b.planned); from = to {
		for to < len(b.planned) && b.planned[to].target == b.planned[from].target {
			to++
		}
		if err := b.plan(ctx, b.planned[from:to]); err != nil {
			return err
		}
	}
	for from := 0; from < len(b.planned); {
		if b.planned[from].Kind == mapping.Skip {
			from++
			continue
		}
		sent, to := b.build(from)
		if err := b.planned[from].target.Database().RunCommand(ctx, bson.Raw(b.command)).Err(); err != nil {
			return b.failure(err, sent)
		}
		from = to
	}
	return nil
}

// commandFor returns the name of a write's command, and of its list.
func commandFor(kind mapping.Kind) (name, list string) {
	switch kind {
	case mapping.Insert:
		return "insert", "documents"
	case mapping.Delete:
		return "delete", "deletes"
	default:
		return "update", "updates"
	}
}

// build puts consecutive writes into one command, and returns their indexes and the index after them. The driver's bulk API would
// allocate for each write, and cannot keep the server from filling in empty timestamps.
func (b *batch) build(from int) (sent []int, to int) {
	t := b.planned[from].target
	name, list := commandFor(b.planned[from].Kind)
	start, dst := bsoncore.ReserveLength(b.command[:0])
	array, dst := bsoncore.AppendArrayElementStart(bsoncore.AppendStringElement(dst, name, t.name.Collection), list)
	keepsTimestamps := false
	for to = from; to < len(b.planned) && len(sent) < maxCommandWrites; to++ {
		w := &b.planned[to]
		if w.Kind == mapping.Skip {
			continue
		}
		if own, _ := commandFor(w.Kind); own != name || w.target != t || to > from && len(dst)+len(w.Document) > maxCommandBytes {
			break
		}
		dst = append(strconv.AppendInt(append(dst, byte(bsoncore.TypeEmbeddedDocument)), int64(len(sent)), 10), 0)
		dst, sent = appendStatement(dst, &w.Write), append(sent, to)
		keepsTimestamps = keepsTimestamps || hasEmptyTimestamp(w.Document)
	}
	if dst = bsonjson.EndDocument(dst, array); keepsTimestamps { // only then, since servers from before 2024 reject the option
		dst = bsoncore.AppendBooleanElement(dst, "bypassEmptyTsReplacement", true)
	}
	if !b.atomic {
		dst = b.server.appendConcern(dst)
	}
	b.command = bsonjson.EndDocument(dst, start)
	return sent, to
}

func hasEmptyTimestamp(raw []byte) bool {
	for _, v := range bsonjson.Elements(raw) {
		if t, i, ok := v.TimestampOK(); ok && t == 0 && i == 0 {
			return true
		}
	}
	return false
}

func (s *server) appendConcern(dst []byte) []byte {
	start, dst := bsoncore.AppendDocumentElementStart(dst, "writeConcern")
	switch w := s.concern.W.(type) {
	case int:
		dst = bsoncore.AppendInt64Element(dst, "w", int64(w))
	case string:
		dst = bsoncore.AppendStringElement(dst, "w", w)
	}
	if s.concern.Journal != nil {
		dst = bsoncore.AppendBooleanElement(dst, "j", *s.concern.Journal)
	}
	return bsonjson.EndDocument(dst, start)
}

func appendStatement(dst []byte, w *mapping.Write) []byte {
	if w.Kind == mapping.Insert {
		return append(dst, w.Document...)
	}
	start, dst := bsoncore.ReserveLength(dst)
	if w.Filter != nil {
		dst = bsoncore.AppendDocumentElement(dst, "q", w.Filter)
	} else {
		var query int32
		query, dst = bsoncore.AppendDocumentElementStart(dst, "q")
		dst = bsonjson.EndDocument(document.AppendEquals(dst, "_id", w.ID), query)
	}
	switch {
	case w.Kind == mapping.Delete:
		return bsonjson.EndDocument(bsoncore.AppendInt32Element(dst, "limit", 1), start)
	case w.Kind == mapping.Replace && !document.HasName(w.Document, document.IsOperator):
		dst = bsoncore.AppendDocumentElement(dst, "u", w.Document)
	case w.Kind == mapping.Update && !document.HasName(w.Document, document.IsSpecial):
		var update int32
		update, dst = bsoncore.AppendDocumentElementStart(dst, "u")
		if dst = bsoncore.AppendDocumentElement(dst, "$set", w.Document); w.OnInsert != nil {
			dst = bsoncore.AppendDocumentElement(dst, "$setOnInsert", w.OnInsert)
		}
		dst = bsonjson.EndDocument(dst, update)
	default:
		dst = bsoncore.AppendArrayElement(dst, "u", literalPipeline(w))
	}
	return bsonjson.EndDocument(bsoncore.AppendBooleanElement(dst, "upsert", true), start)
}

// literalPipeline returns the update for a document with names that the server would take for operators or paths.
func literalPipeline(w *mapping.Write) []byte {
	wrap := func(name string, raw []byte) []byte {
		return bsoncore.NewDocumentBuilder().AppendDocument(name, raw).Build()
	}
	result := wrap("$literal", w.Document)
	if w.Kind == mapping.Update {
		parts := bsoncore.NewArrayBuilder()
		if w.OnInsert != nil {
			parts.AppendDocument(wrap("$literal", w.OnInsert))
		}
		result = bsoncore.NewDocumentBuilder().AppendArray("$mergeObjects", parts.AppendString("$$ROOT").AppendDocument(result).Build()).Build()
	}
	return bsoncore.NewArrayBuilder().AppendDocument(wrap("$replaceWith", result)).Build()
}

// failure decides whether the error of a command is a record's or the system's.
func (b *batch) failure(err error, sent []int) error {
	t, code := b.planned[sent[0]].target, client.Code(err)
	failed, isWriteError := errors.AsType[mongo.WriteException](err)
	switch {
	case isWriteError && failed.WriteConcernError != nil: // the writes before a rejected one may still be lost
		return fmt.Errorf("write to %s: %w; repair the replica set, or lower w in %s", t.name, *failed.WriteConcernError, client.URIKey)
	case code == invalidOptions && len(sent) > 1 && b.atomic: // a document that moves to another shard needs a command of its own
		return errSplit
	case isWriteError && isRejection(code):
		return b.reject(sent[failed.WriteErrors[0].Index], describeRejection(failed.WriteErrors[0]), true)
	case isMalformed(code):
		return b.reject(sent[0], err, len(sent) == 1)
	case isWriteError && code != client.Unauthorized:
		o := b.planned[sent[failed.WriteErrors[0].Index]].record.Origin
		return fmt.Errorf("write to %s: %w; if the record is at fault and not the server, set the connector's offset for %s-%d past %d",
			t.name, describeRejection(failed.WriteErrors[0]), o.Topic, o.Partition, o.Offset)
	}
	return fmt.Errorf("write to %s: %w", t.name, client.Explain(err))
}

// reject fails the planned write at an index or, unless it is certain, one of those from there on.
func (b *batch) reject(at int, err error, certain bool) error {
	for i := 0; i < at && !b.atomic; i++ {
		b.applied[b.planned[i].record.Origin] = true
	}
	if !certain || b.atomic && len(b.planned) > maxRepeatedWrites {
		return errSplit
	}
	w := &b.writes[at]
	if w.Kind == mapping.Patch && b.skipsFailures {
		b.raise(w.Namespace, updateMisfit, "has rejected an update, which later updates do not make up for")
	}
	return plugin.BadRecord(w.index, fmt.Errorf("%s rejected the document: %w", w.target.name, err))
}

func describeRejection(e mongo.WriteError) error {
	if len(e.Details) == 0 {
		return fmt.Errorf("%.1000s (code %d)", e.Message, e.Code)
	}
	return fmt.Errorf("%.1000s (code %d): %.1000s", e.Message, e.Code, bsonjson.Simplified.AppendDocument(nil, e.Details))
}
