package sink

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

const (
	copyAgain    = "; drop the collection and copy it again, as with startup.mode=copy_existing in the source"
	missingNote  = "lacks documents that the source has updated, and those updates were skipped" + copyAgain
	rejectedNote = "has rejected an update, which later updates do not make up for; use full documents in the source" + copyAgain
	mismatchNote = "has documents that differ from the source's, so parts of their updates were skipped" + copyAgain
)

// version follows one document through a batch. Its bytes are nil while it does not exist.
type version struct {
	stored, current []byte
	reached         int // the writes before this index have led to the stored document
}

// needsStored reports whether a write cannot be sent without the stored document.
func (w *write) needsStored() bool { return w.Kind == mapping.Patch || w.Kind == mapping.Complete }

func (w *write) isComparable() bool { return w.ID.Type != 0 && w.Kind != mapping.Update }

// identity appends the key of a document. A time series may have an _id many times.
func (t *target) identity(dst []byte, id bsoncore.Value, raw []byte) []byte {
	if dst = document.AppendIdentity(dst, id); t.timeField != "" {
		dst = append(dst, bsonjson.Field(raw, t.timeField).Data...)
	}
	return dst
}

// plan makes the writes to one collection ready to send. It turns those that depend on the stored document into replacements.
//
// It also skips repeated writes up to the last one whose result is the stored document. Writing them again would mostly end in the same
// document, but an insert would fail or be doubled, and an old value of a unique field may belong to another document by now.
func (b *batch) plan(ctx context.Context, writes []write) error {
	versions, err := b.read(ctx, writes)
	if err != nil || len(versions) == 0 {
		return err
	}
	var key []byte
	of, size, opaque, updated := make([]*version, len(writes)), 0, false, false
	for i := range writes {
		w := &writes[i]
		if !w.isComparable() {
			opaque, updated = true, updated || w.Kind == mapping.Update
			continue
		}
		key = w.target.identity(key[:0], w.ID, w.Document)
		if of[i] = versions[string(key)]; of[i] == nil {
			continue
		}
		if opaque && w.needsStored() { // only the server knows the effect of an earlier write
			return errSplit
		}
		w.repeated = w.repeated && !updated // that update may undo what the stored document has
		if err := b.follow(w, of[i], i); err != nil {
			return err
		}
		if size += len(w.Document); size > maxBatchBytes && b.splittable {
			return errSplit
		}
	}
	skipReached(writes, of)
	return nil
}

// skipReached skips the writes that have led to their stored documents. of has each write's document, or nil.
func skipReached(writes []write, of []*version) {
	for i, v := range of {
		if v != nil && i < v.reached {
			writes[i].Kind = mapping.Skip
		}
	}
}

// follow applies the write at an index to a document.
func (b *batch) follow(w *write, v *version, index int) error {
	note := resolve(w, v.current)
	if note != "" && (b.atomic || !w.repeated) { // otherwise the document may be from a later time
		b.status.keep(w.Namespace, note)
	}
	if w.Kind == mapping.Insert && w.rewound && v.current != nil { // the document is this one, or a successor in a later batch
		w.Kind = mapping.Skip
	}
	if w.Kind == mapping.Skip {
		return nil
	}
	v.current = w.Document
	if w.repeated && (bytes.Equal(v.current, v.stored) || w.target.timeField != "" && v.stored != nil) {
		v.reached = index + 1
	}
	if err := checkSize(&w.Write); err != nil {
		return plugin.BadRecord(w.index, err)
	}
	return nil
}

// resolve gives a write the whole document, and returns a note if that may differ from the source's.
func resolve(w *write, current []byte) (note string) {
	switch {
	case w.Kind == mapping.Complete:
		var missing string
		if w.Document, missing = document.Complete(w.Document, current); missing != "" {
			note = mapping.LacksValue
		}
	case w.Kind != mapping.Patch:
		return ""
	case current == nil:
		w.Kind = mapping.Skip
		return missingNote
	default:
		// MongoDB's update operators cannot name a field that has a dot or a dollar sign, cannot shorten an array and set its items in
		// one update, and fail as a whole if one path does not fit.
		var misfit *bsondelta.Misfit
		if w.Document, misfit = w.Delta.Apply(current); misfit != nil && misfit.Skipped && !w.LookupFailed {
			note = mismatchNote
		}
	}
	w.Kind = mapping.Replace
	return note
}

// read returns the documents that the plan needs, by identity.
func (b *batch) read(ctx context.Context, writes []write) (map[string]*version, error) {
	t, versions := writes[0].target, map[string]*version{}
	var wanted []*write
	var key []byte
	for i := range writes {
		if w := &writes[i]; w.needsStored() || w.repeated && w.isComparable() {
			if key = t.identity(key[:0], w.ID, w.Document); versions[string(key)] == nil {
				versions[string(key)], wanted = &version{}, append(wanted, w)
			}
		}
	}
	if wanted == nil {
		return nil, nil
	}
	cursor, err := t.Find(ctx, t.query(wanted), options.Find().SetBatchSize(math.MaxInt32))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", t.name, client.Explain(err))
	}
	defer func() { _ = cursor.Close(ctx) }() // the server also drops an idle cursor
	for size := 0; cursor.Next(ctx); {
		if size += len(cursor.Current); size > maxBatchBytes && b.splittable {
			return nil, errSplit
		}
		key = t.identity(key[:0], bsonjson.Field(cursor.Current, "_id"), cursor.Current)
		if v := versions[string(key)]; v != nil {
			v.stored = slices.Clone(cursor.Current)
			v.current = v.stored
		}
	}
	if err := cursor.Err(); err != nil {
		return nil, fmt.Errorf("read %s: %w", t.name, client.Explain(err))
	}
	return versions, nil
}

// query selects the documents of writes.
func (t *target) query(writes []*write) bson.M {
	plain, choices := bson.A{}, bson.A{}
	first, last := int64(math.MaxInt64), int64(math.MinInt64)
	for _, w := range writes {
		if id := (bson.RawValue{Type: bson.Type(w.ID.Type), Value: w.ID.Data}); document.NeedsEq(w.ID) {
			choices = append(choices, bson.M{"_id": bson.M{"$eq": id}})
		} else {
			plain = append(plain, id)
		}
		if t.timeField == "" {
			continue
		}
		if at, ok := bsonjson.Field(w.Document, t.timeField).DateTimeOK(); ok {
			first, last = min(first, at), max(last, at)
		}
	}
	query := bson.M{"$or": append(choices, bson.M{"_id": bson.M{"$in": plain}})}
	if t.timeField != "" { // a time series has no index on _id
		query[t.timeField] = bson.M{"$gte": bson.DateTime(first), "$lte": bson.DateTime(last)}
	}
	return query
}
