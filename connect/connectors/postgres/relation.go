package postgres

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// relation is a table as the stream describes it.
type relation struct {
	*change.Shape // nil until the first change
	told          *pglogrepl.RelationMessage
	chosen        bool
	compared      []bool // by column, see unchanged
	settled       bool   // an unknown label of an enum is no reason to read the catalog again
	required      []int  // the columns that are NOT NULL in the shape
}

// describe notes how the rows of a table look from now on.
func (s *source) describe(r *pglogrepl.RelationMessage) {
	name := r.Namespace + "." + r.RelationName
	old, now := s.relations[r.RelationID], &relation{told: r, chosen: s.Chosen(r.Namespace, r.RelationName) || name == s.Signals}
	s.relations[r.RelationID] = now
	if !now.chosen && (old != nil && old.chosen || old == nil && s.members.Has(r.RelationID)) {
		s.Log.Warn("a table was renamed, and its changes under a name that the connector's lists do not choose are skipped",
			slog.String("table", name))
	}
}

// table returns the table with an OID, nil for one that is not chosen.
func (s *source) table(ctx context.Context, oid uint32) (*relation, error) {
	r := s.relations[oid]
	switch {
	case r == nil:
		return nil, fmt.Errorf("the server sent a change of table %d without its columns", oid)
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
