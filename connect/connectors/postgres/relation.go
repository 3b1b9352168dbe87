package postgres

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// relation is a table as the stream describes it.
type relation struct {
	*change.Shape // nil until the first change
	msg           *pglogrepl.RelationMessage
	watches       catalog.Watches
	captured      bool
	checked       uint64    // LSN at which the catalog last showed that it is not captured
	compared      []bool    // by column, see unchanged
	enumsReloaded bool      // do not reload the catalog for an unknown enum label
	required      []int     // the columns that are NOT NULL in the shape
	filter        *string   // the publication's row filter; nil until a value is read from the table
	lookupRows    int       // the most rows that the next round trip reads; see [lookups]
	visible       time.Time // when row security was last found to hide no row
	schema        string    // the schema's name in the catalog, if it differs from the stream's
	renamed       uint64    // LSN at which that name was seen

	root       catalog.Root
	leaf       uint32           // of a partitioned table, the partition of the next change; 0 once it is checked
	expires    uint64           // LSN from which the whole catalog applies to the shape, 0 if it already does
	past       *continuity.Past // what the shape was built from, or nil
	announced  bool             // a record with a new row has had the shape
	deferrable bool             // two rows can share a record key within a transaction
}

// handleRelation records a table's description, which applies to the changes that follow.
func (s *source) handleRelation(r *pglogrepl.RelationMessage) {
	old, now := s.relations[r.RelationID], &relation{msg: r, captured: s.captures(r.Namespace, r.RelationName)}
	if s.described != nil { // the server describes a partition right after the root under whose name it is sent
		s.described.leaf = r.RelationID
	}
	s.relations[r.RelationID], s.described = now, now
	s.checkName(now)
	if now.captured || s.members.Has(r.RelationID) {
		s.bareNames[r.RelationName] = true
	}
	if !now.captured && (old != nil && old.captured || old == nil && s.members.Has(r.RelationID)) {
		s.Log.Warn("a table was renamed to a name that the table filters exclude; skipping its changes",
			slog.String("table", r.Namespace+"."+r.RelationName))
	}
}

func (s *source) captures(schema, table string) bool {
	return s.Captures(schema, table) || schema+"."+table == s.Signals
}

// checkSchema starts capturing a table whose schema was renamed to an included name. The server may not send a new
// Relation message for that. The catalog is queried only if a captured table has the same unqualified name, and the
// result is valid for all earlier commits.
func (s *source) checkSchema(ctx context.Context, r *relation) error {
	if s.at.last.LSN < r.checked || !s.bareNames[r.msg.RelationName] {
		return nil
	}
	schema, err := client.Detached(ctx, func(ctx context.Context) (schema string, err error) {
		schema, r.checked, err = s.catalog.SchemaOf(ctx, r.msg.RelationID, r.msg.Namespace)
		return schema, err
	})
	if err == nil && schema != "" && s.captures(schema, r.msg.RelationName) {
		if r.schema != schema {
			s.warnOfRenames(fmt.Sprintf("%s.%s (now in %s)", r.msg.Namespace, r.msg.RelationName, schema))
		}
		r.msg.Namespace, r.captured, r.schema = schema, true, ""
	}
	return err
}

// checkRoot follows the rename of a partitioned table, for which the server sends no new Relation message. A query's
// result is valid for all earlier commits, so a task that is behind makes few.
func (s *source) checkRoot(ctx context.Context, r *relation) error {
	if !s.layouts.ViaRoot || r.root.LSN != 0 && r.root.Name == "" {
		return nil
	}
	if s.at.last.LSN >= r.root.LSN {
		root, err := client.Detached(ctx, func(ctx context.Context) (catalog.Root, error) { return s.catalog.Root(ctx, r.msg.RelationID) })
		if r.root = root; err != nil {
			return err
		}
	}
	if name := r.root.Name; name != "" && name != r.msg.RelationName && int32(uint32(s.tx.xid)-r.root.Since) >= 0 {
		r.msg.RelationName, r.captured, r.Shape = name, s.captures(r.msg.Namespace, name), nil
	}
	return nil
}

// checkRenames detects schemas that were renamed since the stream described them. The time of the rename is unknown, so
// changes up to now may have used the wrong name. Later changes use the new one.
func (s *source) checkRenames(ctx context.Context) error {
	now, lsn, err := s.catalog.Schemas(ctx, slices.Collect(maps.Keys(s.relations)))
	var tables []string
	for oid, schema := range now {
		r := s.relations[oid]
		if schema == cmp.Or(r.schema, r.msg.Namespace) {
			continue
		}
		r.schema, r.renamed = schema, lsn
		tables = append(tables, fmt.Sprintf("%s.%s (now in %s)", r.msg.Namespace, r.msg.RelationName, schema))
	}
	s.warnOfRenames(tables...)
	return err
}

func (s *source) warnOfRenames(tables ...string) {
	if slices.Sort(tables); len(tables) > 0 {
		s.Log.Warn("a schema was renamed at an unknown time. Earlier changes to its tables may have been "+
			"sent or skipped under either name",
			slog.String("tables", nameList(tables)))
	}
}

// table returns the table with an OID, or nil if it is not captured.
func (s *source) table(ctx context.Context, oid uint32) (*relation, error) {
	r := s.relations[oid]
	if r == nil {
		return nil, fmt.Errorf("the server sent a change of table %d without its columns", oid)
	}
	if err := s.checkRoot(ctx, r); err != nil {
		return nil, err
	}
	if r.schema != "" && s.at.last.LSN >= r.renamed {
		r.msg.Namespace, r.captured, r.Shape, r.schema = r.schema, s.captures(r.schema, r.msg.RelationName), nil, ""
	}
	if !r.captured {
		if err := s.checkSchema(ctx, r); err != nil {
			return nil, err
		}
	}
	switch {
	case !r.captured:
		return nil, nil
	case r.Shape == nil, r.expires != 0 && s.at.last.LSN >= r.expires:
		return r, s.load(ctx, r)
	}
	return r, nil
}

// load completes the stream's description from the catalog: keys, defaults and type details.
func (s *source) load(ctx context.Context, r *relation) error {
	table, err := client.Detached(ctx, func(ctx context.Context) (*change.Table, error) {
		past, err := s.recall(ctx, r)
		if r.past, r.announced = past, false; err != nil {
			return nil, err
		}
		return s.catalog.Relation(ctx, r.msg, past)
	})
	if err != nil {
		return err
	}
	return s.reshape(r, table)
}

func (s *source) reshape(r *relation, table *change.Table) (err error) {
	r.required, r.compared, r.watches = nil, nil, catalog.NewWatches(s.status.Values, s.maker, table)
	for i, column := range table.Columns {
		if column.Required {
			r.required = append(r.required, i)
		}
	}
	var layout *continuity.Layout
	if r.past != nil {
		layout = cmp.Or(s.layouts.ByOID(r.msg.RelationID), s.layouts.FormerByOID(r.msg.RelationID))
	}
	r.Shape, err = s.shape(table, layout, func(i int) int {
		if i >= len(r.past.Columns) { // the stream lacks it
			return layout.Number(table.Columns[i].Name)
		}
		return r.past.Columns[i].Number
	})
	return err
}

// reloadEnums loads a table's types again if a new row, which may be nil, has a label that they lack.
func (s *source) reloadEnums(ctx context.Context, r *relation, cells []change.Cell) error {
	if cells == nil || r.enumsReloaded || !r.Stale(cells) {
		return nil
	}
	clear(s.catalog.Types)
	if err := s.load(ctx, r); err != nil {
		return err
	}
	if r.enumsReloaded = r.Stale(cells); r.enumsReloaded { // the label no longer exists
		s.suspect(s.layouts.ByOID(r.msg.RelationID), continuity.Retyped)
	}
	return nil
}

// allowNulls corrects a table's shape where a change has a null that the catalog no longer allows.
func (s *source) allowNulls(r *relation, old, cells []change.Cell) error {
	isNull := func(i int) bool {
		// Without REPLICA IDENTITY FULL, a null in the old row only means that the value was not sent.
		return cells != nil && cells[i].Kind == change.Null || old != nil && r.Table.Full && old[i].Kind == change.Null
	}
	if !slices.ContainsFunc(r.required, isNull) {
		return nil
	}
	// The change predates SET NOT NULL. Converters would replace the null with a default.
	table := *r.Table
	table.Columns = slices.Clone(table.Columns)
	for _, i := range r.required {
		if isNull(i) {
			table.Columns[i].Required, table.Columns[i].Default = false, ""
		}
	}
	return s.reshape(r, &table)
}

// shape returns the shape of a table's records, with the topic that topic.naming.strategy gives it. number finds the table's columns
// in the layout, which may be nil.
func (s *source) shape(t *change.Table, layout *continuity.Layout, number func(i int) int) (*change.Shape, error) {
	shape, err := s.maker.Shape(t)
	if err != nil {
		return nil, err
	}
	shape.Topic = s.tableTopic(t.Schema, t.Name)
	if s.keyed[shape.Topic], s.tableOf[shape.Topic], s.columnTypes[shape.Topic] = shape.Keyed(), t.String(), shape.ColumnTypes(); layout == nil {
		return shape, nil
	}
	columns := make([]*continuity.Column, len(t.Columns))
	for i := range columns {
		columns[i] = &continuity.Column{Added: true, Unfilled: true} // if the table was dropped before a check saw the column
		if n := number(i); n > 0 {
			columns[i] = &layout.Columns[n-1]
		}
	}
	unfit := catalog.Amend(s.maker, shape, columns)
	if len(unfit) == 0 {
		return shape, nil
	}
	for _, f := range unfit {
		layout.DropFill(f)
	}
	s.storeLayouts()
	return s.shape(t, layout, number) // a null always fits
}

func (s *source) tableTopic(schema, table string) string {
	events := debezium.Events{Server: s.maker.Server, Delimiter: s.maker.Delimiter, Escapes: s.naming.Escapes}
	return events.TableTopic(schema, table)
}

// topicOf returns the topic of a table that is named with its schema.
func (s *source) topicOf(name string) string {
	schema, table, _ := strings.Cut(name, ".")
	return s.tableTopic(schema, table)
}

// snapshotShape returns the shape of a table as a snapshot sees it.
func (s *source) snapshotShape(ctx context.Context, oid uint32, t *change.Table) (shape *change.Shape, err error) {
	layout := s.layouts.ByOID(oid)
	if layout != nil && slices.ContainsFunc(t.Columns, func(c change.Column) bool { return layout.Number(c.Name) == 0 }) {
		layout, err = client.Detached(ctx, func(ctx context.Context) (*continuity.Layout, error) { return s.currentLayout(ctx, oid) })
		if err != nil {
			return nil, err
		}
	}
	return s.shape(t, layout, func(i int) int { return layout.Number(t.Columns[i].Name) })
}
