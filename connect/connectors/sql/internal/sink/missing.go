package sink

import (
	"context"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// A record may lack a field because it names only what has changed, or because it is a whole document from which the field was removed.
// In the second case the column must be cleared. Only the columns that the topic has written are, since others may belong to another
// topic or to the table's owner. So the connector's state has the fields that each topic has had.

// seenKey is followed by a table and a topic, in the connector's state. Its value is a list in JSON.
const seenKey = "fields of "

// seenFields has the fields that the records of a topic have had for a table.
type seenFields struct {
	names   []string
	written int // the names after these are from the current batch
	unsaved bool

	// The fields of the last row, which the next one usually has too, and the names that it lacked.
	last, lacked []string
	held         bool // see [tracker.holdsDropped]
}

// lackedBy adds the fields of a row, and returns the other ones that are still written. The result is valid until the next call.
func (f *seenFields) lackedBy(names []string, isWritten func(name string) bool) []string {
	if slices.Equal(f.last, names) {
		return f.lacked
	}
	f.last, f.lacked = append(f.last[:0], names...), f.lacked[:0]
	for _, name := range names {
		if !slices.Contains(f.names, name) {
			f.names, f.unsaved = append(f.names, name), true
		}
	}
	for _, name := range f.names {
		if !slices.Contains(names, name) && isWritten(name) {
			f.lacked = append(f.lacked, name)
		}
	}
	return f.lacked
}

// tracker remembers the fields of each topic.
type tracker struct {
	*setup
	namer     *namer
	historian *historian

	seen map[tableTopic]*seenFields
}

// findLacked sets r.lacked to the fields that earlier records have had and this one lacks, and r.clears if their columns are to be cleared.
func (tr *tracker) findLacked(ctx context.Context, t database.Table, from *plugin.Record, row plugin.Value, r *record) error {
	whole := tr.missingFields == sinkkeys.ClearMissing || r.captured && tr.historian.clearsDropped(t)
	if r.kind != dbtable.Upsert && r.kind != dbtable.Update || !whole && (r.captured || hasFixedFields(row.Schema)) {
		return nil
	}
	key := tableTopic{t, r.topic}
	seen := tr.seen[key]
	if seen == nil {
		seen = &seenFields{}
		if err := tr.loadState(ctx, key.stateKey(seenKey), &seen.names); err != nil {
			return err
		}
		tr.seen[key], seen.written = seen, len(seen.names)
	}
	r.clears = whole || isInferred(row.Schema) || (hasID(row) || hasID(from.Key)) && !slices.Contains(tr.namer.choices.keepMissing, r.topic)
	return tr.setLacked(ctx, seen, from.Topic, r)
}

// setLacked asks about the source only when the fields have changed.
func (tr *tracker) setLacked(ctx context.Context, seen *seenFields, topic string, r *record) (err error) {
	changed := !slices.Equal(seen.last, r.names)
	lacked := seen.lackedBy(r.names, func(name string) bool { return tr.fields.Passes(topic, name) })
	if changed && r.captured && len(lacked) > 0 {
		if seen.held, err = tr.holdsDropped(ctx, r.topic); err != nil {
			seen.last = nil
		}
	}
	if !seen.held && tr.missingFields != sinkkeys.KeepMissing {
		r.lacked = lacked
	}
	return err
}

// holdsDropped reports whether the values of a dropped column may exist only in the copy, and are to stay. A source that has been restored
// looks as if it had dropped its newer columns, but does not promise to send its rows again.
func (tr *tracker) holdsDropped(ctx context.Context, topic string) (bool, error) {
	if tr.narrows || tr.resends.Promised == nil {
		return false, nil
	}
	promised, err := tr.resends.Promised(ctx, topic)
	return !promised, err
}

// hasFixedFields reports whether a schema describes all records of its source, so that a missing field was dropped there. An inferred
// schema that a transform has renamed does not count: it has a name, and requires no field.
func hasFixedFields(s *plugin.Schema) bool {
	return s != nil && !isInferred(s) && (s.Name == "" || slices.ContainsFunc(s.Fields, func(f plugin.Field) bool { return !f.Schema.Optional }))
}

// isInferred reports whether a schema has a name that the MongoDB source gives to that of a document.
func isInferred(s *plugin.Schema) bool {
	return s != nil && (s.Name == "default" || s.Name == "fullDocument")
}

// hasID reports whether a key or a value has MongoDB's field _id. A key may be JSON text.
func hasID(v plugin.Value) bool {
	if text, isText := v.Data.(string); isText {
		return strings.HasPrefix(text, `{"_id":`)
	}
	_, found := v.Field("_id")
	return found
}

// clearedFields returns the columns that a row clears, or raises a condition for those that it leaves. all has the row's fields.
func (tr *tracker) clearedFields(t *dbtable.Table, r *record, all []dbtable.Field) (cleared []dbtable.Field) {
	for _, name := range r.lacked {
		c := tr.catalog.Column(t, name)
		switch {
		case c == nil || c.Generated || c.Identity || c.AutoIncrement || c.Key > 0:
		case slices.Contains(dbtable.NamesOf(slices.Concat(all, cleared)), c.Name): // a field that differs in case
		case r.clears:
			cleared = append(cleared, dbtable.Field{Column: c})
		default:
			tr.report.Raise(codes.MissingFieldKept, t.Table, c.Name, "keeps its value when a record lacks the field")
		}
	}
	return cleared
}

// saveSeen stores the fields that a batch has added. It is called before the batch is written.
func (tr *tracker) saveSeen(ctx context.Context) error {
	for key, seen := range tr.seen {
		if seen.unsaved {
			if err := tr.saveState(ctx, key.stateKey(seenKey), seen.names); err != nil {
				return err
			}
			seen.unsaved = false
		}
	}
	return nil
}

// endSeen forgets the new fields of a batch that is planned again, since its first records must not lack those of its last.
func (tr *tracker) endSeen(again bool) {
	for _, seen := range tr.seen {
		if again {
			seen.names, seen.last = seen.names[:seen.written], nil
		}
		seen.written = len(seen.names)
	}
	if len(tr.seen) >= maxCached {
		clear(tr.seen)
	}
}
