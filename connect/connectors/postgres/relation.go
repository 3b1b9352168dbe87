package postgres

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// relation is a table as the stream describes it.
type relation struct {
	*change.Shape // nil until the first change
	told          *pglogrepl.RelationMessage
	chosen        bool
	checked       uint64    // LSN at which the catalog last said that it is not chosen
	compared      []bool    // by column, see unchanged
	settled       bool      // an unknown label of an enum is no reason to read the catalog again
	required      []int     // the columns that are NOT NULL in the shape
	visible       time.Time // when row security was last found to hide no row
	schema        string    // what the catalog calls its schema, if the stream does not
	renamed       uint64    // LSN at which it was called so
}

// describe notes how the rows of a table look from now on.
func (s *source) describe(r *pglogrepl.RelationMessage) {
	old, now := s.relations[r.RelationID], &relation{told: r, chosen: s.reads(r.Namespace, r.RelationName)}
	s.relations[r.RelationID] = now
	if now.chosen || s.members.Has(r.RelationID) {
		s.bareNames[r.RelationName] = true
	}
	if !now.chosen && (old != nil && old.chosen || old == nil && s.members.Has(r.RelationID)) {
		s.Log.Warn("a table was renamed, and its changes under a name that the connector's lists do not choose are skipped",
			slog.String("table", r.Namespace+"."+r.RelationName))
	}
}

func (s *source) reads(schema, table string) bool {
	return s.Chosen(schema, table) || schema+"."+table == s.Signals
}

// checkSchema chooses a table whose schema has got a chosen name since the stream described it: the server may not describe
// it again for that. Only a table with the name of a chosen one costs a query, whose result holds for all earlier commits.
func (s *source) checkSchema(ctx context.Context, r *relation) error {
	if s.at.last.LSN < r.checked || !s.bareNames[r.told.RelationName] {
		return nil
	}
	schema, err := client.Ask(ctx, func(ctx context.Context) (schema string, err error) {
		schema, r.checked, err = s.catalog.SchemaOf(ctx, r.told.RelationID, r.told.Namespace)
		return schema, err
	})
	if err == nil && schema != "" && s.reads(schema, r.told.RelationName) {
		if r.schema != schema {
			s.warnOfRenames(fmt.Sprintf("%s.%s (now in %s)", r.told.Namespace, r.told.RelationName, schema))
		}
		r.told.Namespace, r.chosen, r.schema = schema, true, ""
	}
	return err
}

// checkRenames looks for schemas that have another name than the stream gave them. Nothing tells when they were renamed, so the
// changes up to now may go by the wrong name, and the later ones get the new one.
func (s *source) checkRenames(ctx context.Context) error {
	now, lsn, err := s.catalog.Schemas(ctx, slices.Collect(maps.Keys(s.relations)))
	var tables []string
	for oid, schema := range now {
		r := s.relations[oid]
		if schema == cmp.Or(r.schema, r.told.Namespace) {
			continue
		}
		r.schema, r.renamed = schema, lsn
		tables = append(tables, fmt.Sprintf("%s.%s (now in %s)", r.told.Namespace, r.told.RelationName, schema))
	}
	s.warnOfRenames(tables...)
	return err
}

func (s *source) warnOfRenames(tables ...string) {
	if slices.Sort(tables); len(tables) > 0 {
		s.Log.Warn("the schema of tables has another name, and the server does not say since when. Their changes up to now may have been "+
			"sent or skipped by either name; if the connector's lists choose them, send a signal to read their rows",
			slog.String("tables", nameList(tables)))
	}
}

// table returns the table with an OID, nil for one that is not chosen.
func (s *source) table(ctx context.Context, oid uint32) (*relation, error) {
	r := s.relations[oid]
	if r == nil {
		return nil, fmt.Errorf("the server sent a change of table %d without its columns", oid)
	}
	if r.schema != "" && s.at.last.LSN >= r.renamed {
		r.told.Namespace, r.chosen, r.Shape, r.schema = r.schema, s.reads(r.schema, r.told.RelationName), nil, ""
	}
	if !r.chosen {
		if err := s.checkSchema(ctx, r); err != nil {
			return nil, err
		}
	}
	switch {
	case !r.chosen:
		return nil, nil
	case r.Shape == nil:
		return r, s.load(ctx, r)
	}
	return r, nil
}

// load adds to the stream's description what only the catalog has: keys, defaults and the parts of types.
func (s *source) load(ctx context.Context, r *relation) error {
	table, err := client.Ask(ctx, func(ctx context.Context) (*change.Table, error) { return s.catalog.Relation(ctx, r.told) })
	if err != nil {
		return err
	}
	return s.reshape(r, table)
}

func (s *source) reshape(r *relation, table *change.Table) (err error) {
	r.required = nil
	for i, column := range table.Columns {
		if column.Required {
			r.required = append(r.required, i)
		}
	}
	r.Shape, err = s.maker.Shape(table)
	return err
}

// fit corrects the shape of a table where a change contradicts the catalog, which describes another time.
func (s *source) fit(ctx context.Context, r *relation, old, cells []change.Cell) error {
	if cells != nil && !r.settled && r.Stale(cells) {
		clear(s.catalog.Types)
		if err := s.load(ctx, r); err != nil {
			return err
		}
		r.settled = r.Stale(cells) // the label has gone since
	}
	isNull := func(i int) bool {
		// Without REPLICA IDENTITY FULL, a null in the old row only means that the value was not sent.
		return cells != nil && cells[i].Kind == change.Null || old != nil && r.Table.Full && old[i].Kind == change.Null
	}
	if !slices.ContainsFunc(r.required, isNull) {
		return nil
	}
	// The change is from before SET NOT NULL. Converters would put a default in the place of the null.
	table := *r.Table
	table.Columns = slices.Clone(table.Columns)
	for _, i := range r.required {
		if isNull(i) {
			table.Columns[i].Required, table.Columns[i].Default = false, ""
		}
	}
	return s.reshape(r, &table)
}
