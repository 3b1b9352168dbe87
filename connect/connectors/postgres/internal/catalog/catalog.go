// Package catalog reads the tables, types and publications of a database, and creates the publication.
package catalog

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// Catalog knows the tables and types of a database.
type Catalog struct {
	*config.Settings
	DB    *pgx.Conn
	Types Types
}

// New returns the catalog as a connection sees it.
func New(s *config.Settings, db *pgx.Conn) *Catalog {
	return &Catalog{Settings: s, DB: db, Types: Types{}}
}

// On returns the catalog as another connection sees it, which may be in a snapshot.
func (c *Catalog) On(db *pgx.Conn) *Catalog {
	return &Catalog{Settings: c.Settings, DB: db, Types: c.Types}
}

// Describe returns a table with the columns that the publication sends.
func (c *Catalog) Describe(ctx context.Context, p *Published) (*change.Table, error) {
	known, err := c.columns(ctx, p.OID)
	if err != nil {
		return nil, fmt.Errorf("columns of %s: %w", p, err)
	}
	known = slices.DeleteFunc(known, func(f facts) bool { return len(p.Columns) > 0 && !slices.Contains(p.Columns, f.name) })
	return c.table(ctx, p.Schema, p.Name, known)
}

// facts are what the catalog of the server says of a column.
type facts struct {
	name              string
	kind              uint32
	modifier          int32
	required          bool
	standard, comment string
	primary, unique   int // place in the primary key, or in a unique index of columns without null; 0 for none
}

// columns returns the columns of a table that are there now, without generated ones, which the
// server does not send.
func (c *Catalog) columns(ctx context.Context, oid uint32) ([]facts, error) {
	rows, err := c.DB.Query(ctx, `
		WITH other AS (
			SELECT i.indexrelid, i.indkey::int2[] AS keys FROM pg_index i JOIN pg_class x ON x.oid = i.indexrelid
			WHERE i.indrelid = $1 AND i.indisunique AND NOT i.indisprimary AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
			AND NOT EXISTS (SELECT FROM pg_attribute n WHERE n.attrelid = $1 AND n.attnum = ANY (i.indkey::int2[]) AND NOT n.attnotnull)
			ORDER BY x.relname LIMIT 1)
		SELECT a.attname, a.atttypid, a.atttypmod, a.attnotnull OR t.typtype = 'd' AND t.typnotnull,
			coalesce(pg_get_expr(d.adbin, d.adrelid), ''), coalesce(col_description(a.attrelid, a.attnum), ''),
			coalesce(array_position(p.indkey::int2[], a.attnum) + 1, 0), coalesce(array_position((SELECT keys FROM other), a.attnum) + 1, 0)
		FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
		LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
		LEFT JOIN pg_index p ON p.indrelid = a.attrelid AND p.indisprimary
		WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = '' ORDER BY a.attnum`, oid)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (f facts, err error) {
		return f, r.Scan(&f.name, &f.kind, &f.modifier, &f.required, &f.standard, &f.comment, &f.primary, &f.unique)
	})
}

// Relation makes a table of what the stream says of it and of what the catalog knows now. The
// stream counts: columns may have been added or dropped since.
func (c *Catalog) Relation(ctx context.Context, r *pglogrepl.RelationMessage) (*change.Table, error) {
	known, err := c.columns(ctx, r.RelationID)
	if err != nil {
		return nil, fmt.Errorf("columns of %s.%s: %w", r.Namespace, r.RelationName, err)
	}
	now, flagged, same := make([]facts, len(r.Columns)), 0, 0
	for i, column := range r.Columns {
		at := slices.IndexFunc(known, func(f facts) bool { return f.name == column.Name })
		if at >= 0 {
			now[i] = known[at]
		}
		now[i].name, now[i].kind, now[i].modifier = column.Name, column.DataType, column.TypeModifier
		if inKey := column.Flags&1 != 0; inKey {
			flagged++
			if now[i].primary > 0 {
				same++
			}
		}
	}
	keyed := 0
	for i := range now {
		keyed += min(now[i].primary, 1)
	}
	if r.ReplicaIdentity == 'd' && (same != flagged || same != keyed) { // it had another primary key then
		for i, column := range r.Columns {
			now[i].primary = int(column.Flags&1) * (i + 1)
		}
	}
	t, err := c.table(ctx, r.Namespace, r.RelationName, now)
	if err == nil {
		t.Full = r.ReplicaIdentity == 'f'
	}
	return t, err
}

// table makes a table of its columns.
func (c *Catalog) table(ctx context.Context, schema, name string, columns []facts) (*change.Table, error) {
	t := &change.Table{Schema: schema, Name: name, Unique: unique(columns)}
	t.Key = t.Unique
	for i := range columns {
		f := &columns[i]
		kind, err := c.kind(ctx, f.kind)
		if err != nil {
			return nil, fmt.Errorf("type of %s.%s: %w", t, f.name, err)
		}
		column := change.Column{Name: f.name, Type: kind, Modifier: f.modifier, Required: f.required, Default: f.standard}
		if c.Flag("include.schema.comments") {
			column.Comment = f.comment
		}
		t.Columns = append(t.Columns, column)
	}
	if key := c.KeyColumns.Of(t.String()); key != nil {
		t.Key = key
	}
	return t, nil
}

// unique returns the columns that tell rows apart: the primary key, or a unique index.
func unique(columns []facts) []string {
	for _, place := range []func(*facts) int{func(f *facts) int { return f.primary }, func(f *facts) int { return f.unique }} {
		var key []*facts
		for i := range columns {
			if place(&columns[i]) > 0 {
				key = append(key, &columns[i])
			}
		}
		if len(key) == 0 {
			continue
		}
		slices.SortFunc(key, func(a, b *facts) int { return place(a) - place(b) })
		names := make([]string, len(key))
		for i, f := range key {
			names[i] = f.name
		}
		return names
	}
	return nil
}
