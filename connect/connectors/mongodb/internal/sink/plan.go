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

// version follows one document through a batch. Its bytes are nil while it does not exist.
type version struct {
	stored, current    []byte
	storedTwins, twins [][]byte // those that are displaced
	reached            int      // the writes before this index have led to the stored document
}

// needsStored reports whether a write cannot be sent without the stored document.
func (w *write) needsStored() bool { return w.Kind == mapping.Patch || w.Kind == mapping.Complete }

func (w *write) isComparable() bool { return w.ID.Type != 0 && w.Kind != mapping.Update }

// needsVersion reports whether the plan follows the write's document.
func (w *write) needsVersion() bool {
	return w.needsStored() || w.logged || (w.repeated || w.mayHaveTwin()) && w.isComparable()
}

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
	if err := b.readIDTypes(ctx, writes); err != nil {
		return err
	}
	versions, err := b.read(ctx, writes)
	if err != nil || len(versions) == 0 {
		return err
	}
	if err := b.readTwins(ctx, writes[0].target, versions); err != nil {
		return err
	}
	if err := b.reorder(ctx, writes, versions); err != nil {
		return err
	}
	if err := b.followAll(writes, versions); err != nil {
		return err
	}
	return b.writeTwins(ctx, writes[0].target, versions)
}

func (b *batch) followAll(writes []write, versions map[string]*version) error {
	var key []byte
	of, size, opaque, updated := make([]*version, len(writes)), 0, false, false
	for i := range writes {
		w := &writes[i]
		if !w.isComparable() {
			opaque, updated = true, updated || w.Kind == mapping.Update
			continue
		}
		key = w.target.identity(key[:0], w.ID, w.Document)
		if of[i] = versions[string(key)]; of[i] == nil || w.Kind == mapping.Skip {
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
	if w.mayHaveTwin() && !b.chooseTwin(w, v) {
		b.raise(w.Namespace, orderUnknown, twinsNote)
	}
	if misfit := w.resolve(v.current); misfit != "" {
		b.raiseMisfit(w, misfit)
	}
	restoreTwin(w, v)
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

// resolve gives a write the whole document. It returns the code of a condition if the write does not fit the current one.
func (w *write) resolve(current []byte) (code string) {
	switch {
	case w.Kind == mapping.Complete:
		var missing string
		if w.Document, missing = document.Complete(w.Document, current); missing != "" {
			code = valuesMissing
		}
	case w.Kind != mapping.Patch:
		return ""
	case w.Document != nil && isWhole(w, current):
	case current == nil:
		if w.Kind = mapping.Skip; !w.LookupFailed { // otherwise the source lacks it too
			return documentsMissing
		}
		return ""
	default:
		// MongoDB's update operators cannot name a field that has a dot or a dollar sign, cannot shorten an array and set its items in
		// one update, and fail as a whole if one path does not fit.
		var misfit *bsondelta.Misfit
		if w.Document, misfit = w.Delta.Apply(current); misfit != nil && misfit.Skipped && !w.LookupFailed {
			code = updateMisfit
		}
	}
	w.Kind = mapping.Replace
	return code
}

// documentsMissing is a result of [write.resolve] that logs store, and that is reported as updateMisfit.
const documentsMissing = "documents_missing"

// misfitCode returns the code of the condition for a result of [write.resolve].
func misfitCode(misfit string) string {
	if misfit == documentsMissing {
		return updateMisfit
	}
	return misfit
}

// misfitTexts returns the texts for the results of [write.resolve].
func misfitTexts() map[string]string {
	return map[string]string{
		valuesMissing:    mapping.LacksValue,
		documentsMissing: "lacks documents that the source has updated, and those updates were skipped",
		updateMisfit:     "has documents that differ from the source's, so parts of their updates were skipped",
	}
}

// isWhole reports whether the document of an update, which has no _id, is more than the fields that a pipeline has set: it must have each
// stored field that the update leaves, or without a stored document each one that it sets.
func isWhole(w *write, current []byte) bool {
	if current == nil {
		set, _ := w.Delta.Apply(bsoncore.BuildDocument(nil))
		return !document.Omits(w.Document, set, set)
	}
	patched, _ := w.Delta.Apply(current)
	return !document.Omits(w.Document, current, patched)
}

// raiseMisfit reports a write that does not fit the stored document. That of a repeated write may be from a later time.
func (b *batch) raiseMisfit(w *write, code string) {
	if !w.repeated {
		b.raise(w.Namespace, misfitCode(code), misfitTexts()[code])
	} else if b.atomic { // a user has moved the offsets back
		b.raise(w.Namespace, orderUnknown, "has documents that do not fit the records that are written again, perhaps because they are newer")
	}
}

// read returns the documents that the plan needs, by identity.
func (b *batch) read(ctx context.Context, writes []write) (map[string]*version, error) {
	t, versions := writes[0].target, map[string]*version{}
	var wanted []*write
	var key []byte
	for i := range writes {
		if w := &writes[i]; w.needsVersion() {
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
		} else if t.mixed { // only the server takes the two ids for equal
			b.raise(t.name, orderUnknown, twinsNote)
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
