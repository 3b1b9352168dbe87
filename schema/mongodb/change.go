package mongodb

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Op is the operationType of a change event.
type Op string

// The operations that change a document. Other events have MongoDB's name for them, such as "drop" or "createIndexes".
const (
	Insert  Op = "insert" // also a document of the initial copy
	Update  Op = "update"
	Replace Op = "replace"
	Delete  Op = "delete"
)

// Change is an event of a change stream. A record that is a plain document, as with publish.full.document.only, is read as a
// [Replace]. streams.TableFromChanges makes a table of changes.
type Change[T any] struct {
	Op Op
	// Before is the old document. It is nil unless the connector sets change.stream.full.document.before.change.
	Before *T
	// After is the new document. It is nil for a delete, and for an update that names only the changed fields. If the connector's
	// pipeline sets fields of fullDocument in such an update, After has only those; streams.TableFromChanges notices that.
	After *T
	// Database and Collection are empty for a plain document.
	Database, Collection string
	// Time is when the server made the change. It is zero for a plain document, and for a document of the initial copy.
	Time time.Time

	event *event // nil unless the change was decoded
	coder *coder
}

const useFullDocuments = "set change.stream.full.document=updateLookup on the connector"

var errNoOldDocument = errors.New("the update names only the changed fields, and the table does not have the document; " +
	"set startup.mode=copy_existing on a new connector, or " + useFullDocuments)

// IsSnapshot reports whether c is an event for a document of the initial copy. A plain document does not say so.
func (c Change[T]) IsSnapshot() bool { return c.Op == Insert && c.Time.IsZero() }

// IsUpdate reports whether the event changes a document that has existed before it.
func (c Change[T]) IsUpdate() bool { return c.Op == Update || c.Op == Replace && !c.Time.IsZero() }

// NeedsOld reports whether the document after the event depends on the one before it.
func (c Change[T]) NeedsOld() bool {
	return c.After == nil && c.Op != Delete && !c.Op.removesAll() || c.isPart(nil)
}

// isPart reports whether the document of an update has only the fields that a pipeline has set. Such a document has no _id, but a pipeline
// may also have removed that from a whole one, which may be from a later time. So a part must also lack fields of old and not show the
// update. If old is nil, it must have nothing that a T holds.
func (c Change[T]) isPart(old []byte) bool {
	if c.Op != Update || c.After == nil || c.event == nil || c.event.update == nil || bsonjson.Field(c.event.after, "_id").Type != 0 {
		return false
	}
	delta, err := bsondelta.Parse(c.event.update)
	if err != nil {
		return false
	}
	if old == nil {
		updated, misfit := delta.Apply(c.event.after)
		return reflect.ValueOf(c.After).Elem().IsZero() && (misfit != nil || omits(c.event.after, updated, updated))
	}
	patched, misfit := delta.Apply(old)
	return misfit == nil && omits(c.event.after, old, patched) && !c.showsUpdate(delta)
}

// showsUpdate reports whether an update sets fields, and its document has them all.
func (c Change[T]) showsUpdate(delta bsondelta.Delta) bool {
	empty := []byte{5, 0, 0, 0, 0}
	set, misfit := delta.Apply(empty)
	return misfit == nil && len(set) > len(empty) && !omits(c.event.after, set, set)
}

// Keyless reports whether the event concerns a collection or a database instead of a document. Streams gives its record a null key.
func (c Change[T]) Keyless() bool {
	return c.Op != Insert && c.Op != Update && c.Op != Replace && c.Op != Delete
}

// removesAll reports whether an operation takes all documents out of a collection, or is the result of one that does.
func (op Op) removesAll() bool {
	return op == "drop" || op == "rename" || op == "dropDatabase" || op == "invalidate"
}

// losesDocuments reports whether documents are gone for which no deletes follow.
func (c Change[T]) losesDocuments() bool {
	return c.Op.removesAll() && (c.event == nil || !c.event.repaired)
}

// Apply returns the document after the change, or nil for a delete. It returns old for an event that changes no document, and an
// error for a drop or a rename whose deletes do not follow.
//
// An update without After is an error too, because its paths refer to the whole document, of which a T may hold a part.
// streams.TableFromChanges keeps the documents, and applies such updates.
func (c Change[T]) Apply(old *T) (*T, error) {
	switch {
	case c.losesDocuments():
		return nil, fmt.Errorf("the %s event of %q does not name the documents that are gone. To rebuild the table, delete the topic, "+
			"empty the application's outputs and their copies, reset the application and the connector's offsets, and from now on use "+
			"deleteMany. To keep the rows, skip the event with OnError", c.Op, c.namespace())
	case c.Op == Delete:
		return nil, nil
	case c.Keyless():
		return old, nil
	case c.After != nil && !c.isPart(nil):
		return c.After, nil
	case c.Op != Update:
		return nil, fmt.Errorf("the %s event has no fullDocument; keep that field in the connector's pipeline and schema", c.Op)
	case c.event != nil && c.event.lookupFailed:
		return old, nil // the delete follows
	}
	return nil, errors.New("the update names only the changed fields; use streams.TableFromChanges, or " + useFullDocuments)
}

func (c Change[T]) namespace() string {
	if c.Collection == "" {
		return c.Database
	}
	return c.Database + "." + c.Collection
}

// ApplyEncoded is like Apply for documents in BSON, and also applies updates that name only the changed fields.
// streams.TableFromChanges calls it.
func (c Change[T]) ApplyEncoded(old []byte) ([]byte, error) {
	switch {
	case c.event == nil:
		return nil, errors.New("the change was not decoded by mongodb.Serde")
	case c.Op == Update && (c.After == nil || c.isPart(old)):
		return c.update(old)
	case c.Op == Update:
		return c.event.after, nil
	case c.Keyless() && !c.losesDocuments():
		return old, nil
	}
	if after, err := c.Apply(nil); after == nil {
		return nil, err
	}
	if c.Op == Insert || c.event.plain {
		if err := checkSameID(old, c.event.after); err != nil {
			return nil, err
		}
	}
	return c.event.after, nil
}

// update applies the changed fields to a document.
func (c Change[T]) update(old []byte) ([]byte, error) {
	document, err := applyUpdate(old, c.event.update)
	// With updateLookup, old may be missing, or newer than the update. If the lookup found nothing, a delete follows. In the records of
	// MongoDB's own connector, a missing post-image looks the same, so an update that fits is applied.
	if c.event.lookupFailed && (c.event.update == nil || errors.Is(err, errNoOldDocument) || errors.Is(err, errNoPath)) {
		return old, nil
	}
	if err != nil {
		return nil, err
	}
	if err := c.coder.decodeDocument(document, new(T)); err != nil {
		return nil, fmt.Errorf("decode %v after the update: %w", reflect.TypeFor[T](), err)
	}
	return document, nil
}

// RowSerde returns the Codec[T] with which streams.TableFromChanges reads its store.
func (Change[T]) RowSerde() any { return Codec[T]{coder: newCoder(forStores)} }

// changeType tells a Change from a struct that embeds one.
func (*Change[T]) changeType() reflect.Type { return reflect.TypeFor[Change[T]]() }

// read sets the change from a record in BSON.
func (c *Change[T]) read(coder *coder, record []byte, h hints) (err error) {
	e, err := readEvent(record, h)
	if err != nil {
		return err
	}
	*c = Change[T]{Op: e.op, Database: e.database, Collection: e.collection, event: e, coder: coder}
	if e.time.Type != 0 {
		if err := coder.decodeValue(e.time, &c.Time); err != nil {
			return fmt.Errorf("the time of the event: %w", err)
		}
	}
	if c.After, err = optional[T](coder, e.after); err != nil {
		return err
	}
	if c.Before, err = optional[T](coder, e.before); err != nil {
		c.Before = nil
		return fmt.Errorf("%w, fullDocumentBeforeChange: %w", schemaformat.ErrOldValue, err)
	}
	return nil
}

// optional decodes a document that may be nil.
func optional[T any](c *coder, document []byte) (*T, error) {
	if document == nil {
		return nil, nil
	}
	v := new(T)
	return v, c.decodeDocument(document, v)
}

// document returns the change as an event. The fields that a Change does not export are those that it was decoded from.
func (c *Change[T]) document() any {
	d := bson.D{{Key: "operationType", Value: c.Op}, {Key: "ns", Value: bson.D{{Key: "db", Value: c.Database}, {Key: "coll", Value: c.Collection}}}}
	add := func(name string, value any, ok bool) {
		if ok {
			d = append(d, bson.E{Key: name, Value: value})
		}
	}
	e := c.event
	if e == nil {
		e = &event{}
	}
	add("wallTime", c.Time, !c.Time.IsZero())
	add("documentKey", bson.Raw(e.key), e.key != nil)
	add("updateDescription", bson.Raw(e.update), e.update != nil)
	add("fullDocument", c.After, c.After != nil || e.lookupFailed)
	add("fullDocumentBeforeChange", c.Before, c.Before != nil)
	return d
}
