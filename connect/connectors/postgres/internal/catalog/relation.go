package catalog

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// Relation builds a table from a Relation message and the current catalog. The message takes precedence, because the
// table and its columns may have been altered or dropped since. past is nil if no check has seen the table.
func (c *Catalog) Relation(ctx context.Context, r *pglogrepl.RelationMessage, past *continuity.Past) (*change.Table, error) {
	known, err := c.columns(ctx, r.RelationID)
	model := known
	if err == nil && len(known) == 0 {
		model, err = c.successorColumns(ctx, r)
	}
	if err != nil {
		return nil, fmt.Errorf("columns of %s.%s: %w", r.Namespace, r.RelationName, err)
	}
	columns := make([]attribute, len(r.Columns))
	for i, column := range r.Columns {
		if past == nil {
			columns[i] = matchAttribute(r, i, model)
		} else {
			columns[i] = pastAttribute(past, i, known)
		}
		columns[i].name, columns[i].typeOID, columns[i].modifier = column.Name, column.DataType, column.TypeModifier
	}
	if past == nil {
		fixKey(r, columns, model)
	}
	if len(known) == 0 {
		requireLike(columns, model)
	}
	t, err := c.table(ctx, r.Namespace, r.RelationName, columns, known)
	if err == nil {
		t.Full = r.ReplicaIdentity == 'f'
	}
	return t, err
}

const currentLSN = `(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0')::bigint`

// Schemas returns the current schemas of the tables that still exist, by OID, and the current LSN.
func (c *Catalog) Schemas(ctx context.Context, oids []uint32) (schemas map[uint32]string, lsn uint64, err error) {
	err = c.DB.QueryRow(ctx, `SELECT coalesce(json_object_agg(c.oid, n.nspname), '{}'), `+currentLSN+`
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = ANY ($1)`, oids).Scan(&schemas, &lsn)
	if err != nil {
		return nil, 0, fmt.Errorf("schemas of tables: %w", err)
	}
	return schemas, lsn, nil
}

// SchemaOf returns the current name of the schema that the stream called oldName, and the current LSN. The name is "" if
// the table was dropped, or seems to have moved to another schema instead: its catalog row is newer than the schema's,
// and oldName still exists.
func (c *Catalog) SchemaOf(ctx context.Context, oid uint32, oldName string) (schema string, lsn uint64, err error) {
	err = c.DB.QueryRow(ctx, `SELECT
		coalesce((SELECT n.nspname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1
			AND (age(n.xmin) < age(c.xmin) OR NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = $2))), ''),
		`+currentLSN, oid, oldName).Scan(&schema, &lsn)
	if err != nil {
		return "", 0, fmt.Errorf("schema of table %d: %w", oid, err)
	}
	return schema, lsn, nil
}

// Root is the name of a partitioned table.
type Root struct {
	Name  string // "" if the table is not partitioned, or was dropped
	Since continuity.XID
	LSN   uint64 // at which it was read
}

// Root returns the current name of a partitioned table.
func (c *Catalog) Root(ctx context.Context, oid uint32) (r Root, err error) {
	err = c.DB.QueryRow(ctx, `SELECT coalesce(c.relname, ''), coalesce(y.xmin, '0'), `+currentLSN+` FROM (SELECT) one
		LEFT JOIN pg_class c ON c.oid = $1 AND c.relkind = 'p' LEFT JOIN pg_type y ON y.oid = c.reltype`, oid).Scan(&r.Name, &r.Since, &r.LSN)
	if err != nil {
		return r, fmt.Errorf("name of table %d: %w", oid, err)
	}
	return r, nil
}

// pastAttribute returns the attribute for a streamed column, without what the catalog got after the change.
func pastAttribute(past *continuity.Past, i int, known []attribute) (f attribute) {
	p := past.Columns[i]
	f.required = p.Required // if the table was dropped
	if at := slices.IndexFunc(known, func(f attribute) bool { return f.number == p.Number }); at >= 0 {
		f = known[at]
	}
	f.primary, f.unique, f.partial = 1+slices.Index(past.Key, i), 0, false
	if f.required = f.required && (p.Required || f.domainRequired) || f.primary > 0; !p.Default {
		f.defaultExpr = ""
	}
	return f
}

// matchAttribute returns the current catalog's attribute for a streamed column, as far as it still applies.
func matchAttribute(r *pglogrepl.RelationMessage, i int, known []attribute) attribute {
	column := r.Columns[i]
	at := slices.IndexFunc(known, func(f attribute) bool { return f.name == column.Name })
	if at >= 0 && known[at].typeOID == column.DataType {
		return known[at]
	}
	// A renamed column keeps its position and type.
	if at < 0 && i < len(known) && known[i].typeOID == column.DataType &&
		!slices.ContainsFunc(r.Columns, func(c *pglogrepl.RelationMessageColumn) bool { return c.Name == known[i].name }) {
		at = i
	}
	if at < 0 {
		return attribute{}
	}
	f := known[at]
	f.defaultExpr = "" // it may be of another type, or another column's
	return f
}

// fixKey replaces the current key with the stream's replica identity if the table had a different key at the time.
func fixKey(r *pglogrepl.RelationMessage, columns, known []attribute) {
	for _, ordinal := range []func(*attribute) *int{func(f *attribute) *int { return &f.primary }, func(f *attribute) *int { return &f.unique }} {
		count := func(all []attribute) (n int) {
			for i := range all {
				n += min(*ordinal(&all[i]), 1)
			}
			return n
		}
		if count(columns) < count(known) { // a partial key does not identify a row
			for i := range columns {
				*ordinal(&columns[i]) = 0
			}
		}
	}
	same := true
	for i, column := range r.Columns {
		same = same && (column.Flags&1 != 0) == (columns[i].primary > 0)
	}
	if r.ReplicaIdentity == 'd' && !same || r.ReplicaIdentity == 'i' && uniqueColumns(columns) == nil {
		for i, column := range r.Columns {
			columns[i].primary = int(column.Flags&1) * (i + 1)
			columns[i].required = columns[i].required || columns[i].primary > 0
		}
	}
}
