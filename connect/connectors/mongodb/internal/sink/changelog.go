package sink

import (
	"cmp"
	"context"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// While keys move between partitions (moves.go), the sink keeps a log for each document that it writes, beside its offsets. The log has the
// stamp of the last change with the whole document, and the partial changes since. A record that arrives late is skipped if it is older than
// that stamp. Otherwise it is put in its place, and the log is replayed. A stamp alone would not do: of two updates that set different
// fields, the older one must be applied too.
const maxLogBytes = 4 << 20

// stamp orders the changes of a document.
type stamp struct {
	Record moment `bson:"record"`
	Token  string `bson:"token,omitempty"` // the resume token of an event
}

func (s stamp) compare(other stamp) int {
	switch {
	case s.Record.Partition == other.Record.Partition:
		return cmp.Compare(s.Record.Offset, other.Record.Offset)
	case s.Token != "" && other.Token != "":
		return cmp.Compare(s.Token, other.Token)
	}
	return cmp.Compare(s.Record.Millis, other.Record.Millis)
}

// orderAfter compares s with the change before its place, which may be nil. If the stamps cannot be trusted, the order is that of arrival.
func (s stamp) orderAfter(previous *stamp, added bool) (order int, certain bool) {
	if previous == nil {
		return 1, true
	}
	switch order = s.compare(*previous); {
	case order == 0 && previous.Record != s.Record: // two partitions have a change at the same time
		return 1, s.Token != "" && s.Token == previous.Token
	case order < 0 && added && s.Token == "" && previous.Record.Partition < s.Record.Partition: // the timestamps are not those of sending
		return 1, false
	}
	return order, true
}

// step is a change that depends on the document before it.
type step struct {
	At           stamp  `bson:"at"`
	Document     []byte `bson:"document,omitempty"`
	Description  []byte `bson:"description,omitempty"` // empty for a row that omits unchanged values
	LookupFailed bool   `bson:"lookup_failed,omitempty"`
	Repeated     bool   `bson:"repeated,omitempty"`
}

// apply returns the document after the step, and the code of a condition if the step does not fit.
func (s *step) apply(before []byte) (after []byte, misfit string) {
	w := write{Write: mapping.Write{Kind: mapping.Complete, Document: s.Document, LookupFailed: s.LookupFailed}}
	if s.Description != nil {
		w.Kind = mapping.Patch
		w.Delta, _ = bsondelta.Parse(s.Description) // the mapper has checked it
	}
	if misfit = w.resolve(before); s.Repeated { // the document may be from a later time
		misfit = ""
	}
	if w.Kind == mapping.Skip {
		return before, misfit
	}
	return w.Document, misfit
}

func (s *step) size() int {
	const overhead = 200 // the stamp and the names
	return len(s.Document) + len(s.Description) + len(s.At.Token) + overhead
}

// logID is the _id of a [changeLog].
type logID struct {
	Connector string `bson:"recorder"`
	Topic     string `bson:"topic"`
	Log       string `bson:"log"`
	Namespace string `bson:"namespace"`
	Document  []byte `bson:"document"`
}

func (id logID) key() string { return id.Topic + " " + id.Log + " " + string(id.Document) }

// changeLog is the recent changes of one document.
type changeLog struct {
	ID      logID  `bson:"_id"`
	Since   *stamp `bson:"since,omitempty"`   // of the last change before the steps
	Trimmed bool   `bson:"trimmed,omitempty"` // that was a step, so it does not make older changes obsolete
	Base    []byte `bson:"base,omitempty"`    // the document before the steps, if there are any and it existed
	Steps   []step `bson:"steps,omitempty"`
	Misfit  string `bson:"misfit,omitempty"` // the condition to raise unless an older change is still to come

	head    []byte // the document after the steps, unless a replay is pending
	exists  bool   // the writes so far leave the document in its collection
	pending *write // the write that gets the result of a replay
	last    *write
}

// find returns how many steps are not newer than a stamp, and the stamp of the change before that place, which may be nil.
func (l *changeLog) find(at stamp) (index int, previous *stamp) {
	for index = len(l.Steps); index > 0; index-- {
		if previous = &l.Steps[index-1].At; at.compare(*previous) >= 0 {
			return index, previous
		}
	}
	return 0, l.Since
}

// add puts a write in its place, and reports whether that is certain. It turns the write into one that needs no stored document.
// added says that its partition is new.
func (l *changeLog) add(w *write, added bool) (certain bool) {
	at := stamp{momentOf(w.record), w.Token()}
	index, previous := l.find(at)
	order, certain := at.orderAfter(previous, added)
	replay := l.pending != nil || index < len(l.Steps)
	switch {
	case order < 0 || order == 0 && index == 0 && l.Trimmed:
		w.Kind = mapping.Skip
		return !l.Trimmed
	case !w.needsStored():
		l.Since, l.Trimmed, l.Steps, l.Misfit = &at, false, l.Steps[index:], ""
		l.Base, l.head = w.Document, w.Document
	case order == 0: // without a transaction, the log may have been stored but not the document
		replay = true
	default:
		l.insert(index, step{at, w.Document, w.Description, w.LookupFailed, w.repeated}, replay)
	}
	if replay {
		l.postpone(w)
	} else {
		l.giveHead(w)
	}
	return certain
}

func (l *changeLog) insert(index int, s step, replay bool) {
	if len(l.Steps) == 0 {
		l.Base = l.head
	}
	if l.Steps = slices.Insert(l.Steps, index, s); !replay {
		l.apply(&s)
	}
}

func (l *changeLog) apply(s *step) {
	var misfit string
	l.head, misfit = s.apply(l.head)
	l.Misfit = cmp.Or(l.Misfit, misfit)
}

// postpone leaves the replay to the document's last write in the batch, since a replay for each record would take quadratic time.
func (l *changeLog) postpone(w *write) {
	if l.pending != nil {
		l.pending.Kind = mapping.Skip
	}
	l.pending = w
}

func (l *changeLog) replay() {
	l.head, l.Misfit = l.Base, ""
	for i := range l.Steps {
		l.apply(&l.Steps[i])
	}
	l.giveHead(l.pending)
}

// giveHead makes a write store the latest document. The insert of an event's document may be yet to come, so any event may displace a twin.
func (l *changeLog) giveHead(w *write) {
	switch {
	case l.head != nil:
		w.Kind, w.Creates = mapping.Replace, w.Rules.TakesEvents()
	case l.exists || w.Kind == mapping.Delete && !w.mayHaveTwin():
		w.Kind = mapping.Delete
	default:
		w.Kind = mapping.Skip
	}
	w.Document, l.exists = l.head, l.head != nil
}

// trim removes the steps that all partitions have passed, and those beyond the limit. It returns the code of a misfit among them.
func (l *changeLog) trim(passed int64) (misfit string) {
	size := len(l.Base)
	for i := range l.Steps {
		size += l.Steps[i].size()
	}
	for len(l.Steps) > 0 && (size > maxLogBytes || l.Steps[0].At.Record.Millis < passed) {
		s := &l.Steps[0]
		after, code := s.apply(l.Base)
		size += len(after) - len(l.Base) - s.size()
		l.Since, l.Trimmed, l.Base, l.Steps, misfit = &s.At, true, after, l.Steps[1:], cmp.Or(misfit, code)
	}
	if len(l.Steps) == 0 {
		l.Base = nil
	}
	if misfit != "" {
		l.Misfit = ""
	}
	return misfit
}

// markLogged chooses the writes that get a log, and reports whether there are any. A record without a key has no order to keep.
func (b *batch) markLogged() (found bool) {
	for p, s := range b.stretches {
		for i := 0; i < len(b.writes) && s.until != 0; i++ {
			w := &b.writes[i]
			if w.record.Origin.Place != p || w.record.Key.IsNull() || w.Kind == mapping.Skip {
				continue
			}
			millis := w.record.Time.UnixMilli()
			w.logged = s.needLogs() && w.isComparable() && millis > 0
			if found = found || w.logged; s.needLogs() && !w.logged || !w.repeated && s.isLate(p.Partition, millis) {
				b.raiseUnordered(p.Topic)
			}
		}
	}
	return found
}

// logIDOf gives each form of an event's id a log of its own, since twins are followed separately. The id of a tombstone may have other types
// than that of its document.
func (b *batch) logIDOf(w *write) logID {
	id := logID{b.connector, w.record.Origin.Topic, w.record.Origin.Log, w.Namespace.String(), nil}
	if w.Rules.TakesEvents() {
		id.Document = append([]byte{byte(w.ID.Type)}, w.ID.Data...)
	} else {
		id.Document = document.AppendIdentity(nil, w.ID)
	}
	return id
}

// ownForm returns the stored document of a write, which may be displaced by a twin.
func (b *batch) ownForm(w *write, v *version) []byte {
	if !w.mayHaveTwin() || !w.Rules.TakesEvents() || !b.atomic {
		return v.current
	}
	for _, raw := range append([][]byte{v.current}, v.twins...) {
		if bsonjson.Field(raw, "_id").Equal(w.ID) {
			return raw
		}
	}
	return nil
}

// reorder adds the writes to one collection to their logs, which decide what they write.
func (b *batch) reorder(ctx context.Context, writes []write, versions map[string]*version) error {
	logs, err := b.readLogs(ctx, writes)
	if err != nil || len(logs) == 0 {
		return err
	}
	for i, size := 0, 0; i < len(writes); i++ {
		w := &writes[i]
		if !w.logged {
			continue
		}
		l := logs[b.logIDOf(w).key()]
		if l.last == nil {
			l.head = b.ownForm(w, versions[string(w.target.identity(nil, w.ID, w.Document))])
			l.exists = l.head != nil
		}
		from := w.record.Origin.Place
		if l.last = w; !l.add(w, b.stretches[from].partitions[from.Partition].isNew()) {
			b.raiseUnordered(l.ID.Topic)
		}
		if size += len(w.Document); size > maxBatchBytes && b.splittable {
			return errSplit
		}
	}
	return b.writeLogs(ctx, logs)
}

// readLogs returns a log for each document that needs one, by the key of its id.
func (b *batch) readLogs(ctx context.Context, writes []write) (map[string]*changeLog, error) {
	var ids []logID
	logs := map[string]*changeLog{}
	for i := range writes {
		if writes[i].logged {
			id := b.logIDOf(&writes[i])
			ids, logs[id.key()] = append(ids, id), &changeLog{ID: id}
		}
	}
	if ids == nil {
		return nil, nil
	}
	cursor, err := b.collection.Find(ctx, bson.M{"_id": bson.M{"$in": ids}})
	if err != nil {
		return nil, b.explain(err)
	}
	defer func() { _ = cursor.Close(ctx) }() // the server also drops an idle cursor
	for size := 0; cursor.Next(ctx); {
		if size += len(cursor.Current); size > maxBatchBytes && b.splittable {
			return nil, errSplit
		}
		l := &changeLog{}
		if err := bson.Unmarshal(slices.Clone(cursor.Current), l); err != nil {
			return nil, b.explain(err)
		}
		logs[l.ID.key()] = l
	}
	return logs, b.explain(cursor.Err())
}

// writeLogs finishes the logs of a batch, and stores them.
func (b *batch) writeLogs(ctx context.Context, logs map[string]*changeLog) error {
	var changes []mongo.WriteModel
	for _, l := range logs {
		if l.pending != nil {
			l.replay()
		}
		if misfit := l.trim(b.stretches[l.last.record.Origin.Place].passed); misfit != "" {
			b.raise(l.last.Namespace, misfitCode(misfit), misfitTexts()[misfit])
		}
		changes = append(changes, mongo.NewReplaceOneModel().SetFilter(bson.M{"_id": l.ID}).SetReplacement(l).SetUpsert(true))
	}
	_, err := b.collection.BulkWrite(ctx, changes)
	return b.explain(err)
}
