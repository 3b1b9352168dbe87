package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/history"
	"github.com/weirstream/weir/connect/plugin"
)

// A captured record has the definition of its table at its time. The connector's state has the last one of each source table, so a newer
// record with another definition shows a migration, which the copy follows (migrate.go). Weir's sources then send the rows that they have changed.

// sighting is a record whose shape is not known to be the current one.
type sighting struct {
	*record
	table  database.Table
	source string
	shape  history.Shape
	at     history.Stamp
	replay bool // of a dead letter
}

// follower finds the migrations of captured tables, and applies them.
type follower struct {
	*setup
	historian *historian
	definer   *definer
	binder    *binder
	guard     *guard
}

// follow compares a row with the history of its source table. It reports whether the record is to be skipped.
func (fo *follower) follow(ctx context.Context, b *batch, name database.Table, from *plugin.Record, e *changeevent.Event, r *record) (bool, error) {
	if !fo.byKey || r.kind == dbtable.Truncate || !r.captured && (r.kind != dbtable.Remove || fo.events == nil) {
		return false, nil
	}
	h, err := fo.historian.historyOf(ctx, name)
	if err != nil {
		return false, err
	}
	fo.route = e.AppendSource(fo.route[:0], from)
	if h.agrees(fo.route, from.Key.Schema, e.Row.Schema, r) {
		return false, nil
	}
	seen := &sighting{record: r, table: name, source: string(fo.route), shape: fo.shapeOf(from, e, r), at: stampOf(from, e), replay: from.Origin.Replay}
	if err := fo.assumeKey(ctx, h, seen, e.Row.Schema); err != nil {
		return false, err
	}
	if r.kind == dbtable.Remove {
		return fo.followDeletion(ctx, b, h, seen)
	}
	skips, err := fo.followRow(ctx, b, h, seen)
	if err == nil {
		h.noteAgreement(seen, from.Key.Schema, e.Row.Schema)
	}
	return skips, err
}

// assumeKey begins the history of a copy that another program has created or filled, if its first change has another key than the table.
// The table's key is then the source's former one, so the change shows a migration. That does not hold for a key that the settings choose,
// or for a primary key of columns that the source lacks. A snapshot's row is not a change: it shows that the table never had the right key.
func (fo *follower) assumeKey(ctx context.Context, h *tableHistory, seen *sighting, row *plugin.Schema) error {
	if !h.isBlank() || !fo.ownsRows || seen.read || row == nil || len(fo.keys.fields) > 0 {
		return nil
	}
	t, err := fo.catalog.LookUp(ctx, seen.table)
	if t == nil || t.IsUnique(fo.catalog.KeyColumns(t, seen.key)) {
		return err
	}
	var names []string
	for _, f := range row.Fields {
		if c := fo.catalog.Column(t, f.Name); c != nil && c.Key > 0 {
			names = append(names, f.Name)
		}
	}
	if len(names) > 0 && len(names) == len(t.PrimaryKey()) {
		h.Sources[seen.source] = history.Assume(names, seen.shape.Fields)
	}
	return nil
}

func (fo *follower) followRow(ctx context.Context, b *batch, h *tableHistory, seen *sighting) (skips bool, err error) {
	known := h.Sources[seen.source]
	if known != nil && known.Equal(seen.shape) && seen.at != known.Since {
		return false, nil
	}
	t, err := fo.catalog.LookUp(ctx, seen.table)
	switch {
	case err != nil:
		return false, err
	case known == nil, t == nil && !known.IsNewer(seen.at): // a new table is written from older records
		h.Sources[seen.source] = &history.Source{Shape: seen.shape, Since: seen.at}
		return false, fo.historian.saveHistory(ctx, seen.table, h)
	case known.Equal(seen.shape): // the database may have been restored to before the migration
		return false, fo.migrate(ctx, b, h, seen, &known.Last)
	case known.IsNewer(seen.at) && !seen.replay:
		return false, fo.advance(ctx, b, h, seen, known)
	}
	return t != nil && fo.mirrors(t) && fo.outdate(t, seen, known), nil
}

// outdate removes the fields that a migration has changed from an older row. It reports whether the row has no place under the new key.
// The source sends it again in both cases.
func (fo *follower) outdate(t *dbtable.Table, seen *sighting, known *history.Source) bool {
	for _, f := range seen.shape.Fields {
		if i := slices.Index(seen.names, f.Name); known.IsOutdated(f) && !slices.Contains(seen.key, f.Name) {
			seen.without(i)
			seen.outdated = true
		}
	}
	return known.HadKey(seen.shape.Key) && fo.definer.checkKey(t, seen.record) != nil
}

// followDeletion tells the first deletion with a new key from one with a former key. The source sends those for all rows, and then the
// rows again. In a table with several sources, a former key could match the rows of another, so it stops the task.
func (fo *follower) followDeletion(ctx context.Context, b *batch, h *tableHistory, seen *sighting) (skips bool, err error) {
	for source := range h.Sources {
		if seen.source == "" && len(h.Sources) == 1 { // a tombstone
			seen.source = source
		}
	}
	switch known, key := h.Sources[seen.source], seen.shape.Key; {
	case known == nil:
	case known.Key.Equal(key) && seen.at == known.Since:
		return false, fo.migrate(ctx, b, h, seen, &known.Last)
	case known.Key.Equal(key):
	case known.HadKey(key):
		if shared, err := fo.isShared(ctx, b, h, seen); shared || err != nil {
			return false, err
		}
		t, err := fo.catalog.LookUp(ctx, seen.table)
		seen.hasFormerKey = t != nil && t.IsUnique(fo.catalog.KeyColumns(t, known.Key.Names))
		return seen.hasFormerKey && !fo.mayHaveKey(t, seen.record), err
	case known.IsNewer(seen.at) && !seen.replay:
		seen.shape = known.WithKey(seen.shape)
		return false, fo.advance(ctx, b, h, seen, known)
	}
	return false, nil
}

// mayHaveKey reports whether the columns of a former key can still hold its values.
func (fo *follower) mayHaveKey(t *dbtable.Table, r *record) bool {
	for i, name := range r.names {
		c := fo.catalog.Column(t, name)
		if c == nil {
			return false
		}
		column := t.Types[c.Name]
		data, err := fo.binder.convert(t, name, r.schemas[i], r.values[i])
		if err == nil {
			_, _, err = column.Convert(r.schemas[i], data)
		}
		fresh, _ := fo.newColumn(r, i)
		if err != nil || column.DropsPrefix(data) || column.Unchecked() && column.Family() != fresh.Family() {
			return false
		}
	}
	return true
}

// advance follows a migration, and then stores the new shape.
func (fo *follower) advance(ctx context.Context, b *batch, h *tableHistory, seen *sighting, known *history.Source) error {
	next := known.Migrated(seen.shape, seen.at)
	if b.index > 0 && !next.Last.IsEmpty() { // planned again, they would be older than the new shape
		return errMigrates
	}
	if err := fo.migrate(ctx, b, h, seen, &next.Last); err != nil {
		return err
	}
	h.Sources[seen.source] = next
	return fo.historian.saveHistory(ctx, seen.table, h)
}

var errMigrates = migrationError{errors.New("the records before a migration are written first")}

func (fo *follower) shapeOf(from *plugin.Record, e *changeevent.Event, r *record) history.Shape {
	shape := history.Shape{Key: history.Key{Names: slices.Clone(r.key), Schema: describeKeySchema(from.Key.Schema)}}
	for i, name := range r.names {
		if r.schemas[i] == nil || r.kind != dbtable.Remove && e.Row.Schema == nil {
			continue
		}
		f := history.Field{Name: name}
		for schema := r.schemas[i]; schema != nil; schema = schema.Elem {
			f.Type += fmt.Sprint(schema.Kind, " ", schema.Name, ";")
		}
		if fresh, err := fo.newColumn(r, i); err == nil {
			f.Family = fresh.Family()
		}
		shape.Fields = append(shape.Fields, f)
	}
	return shape
}

func describeKeySchema(s *plugin.Schema) string {
	if s == nil {
		return ""
	}
	text := fmt.Append(nil, s.Kind, " ", s.Name, " ", s.Optional, " ", s.Default, " ", s.Params)
	for _, f := range s.Fields {
		text = fmt.Appendf(text, " (%s %s)", f.Name, describeKeySchema(f.Schema))
	}
	return string(text)
}

func stampOf(from *plugin.Record, e *changeevent.Event) history.Stamp {
	at := history.Stamp{Topic: from.Origin.SourceTopic, Partition: from.Partition, Offset: from.Offset}
	if at.Time, _ = e.Created(); at.Time == 0 && !from.Time.IsZero() {
		at.Time = from.Time.UnixNano()
	}
	return at
}

// mirrors reports whether a table is to equal its source, so that it may lose what the source no longer has. An archive keeps that.
func (s *setup) mirrors(t *dbtable.Table) bool { return s.deletes && (s.evolve || t.Owned) }
