package catalog

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
)

// Relation makes a table of what the stream says of it and of what the catalog knows now. The
// stream counts: the table and its columns may have been changed or dropped since.
func (c *Catalog) Relation(ctx context.Context, r *pglogrepl.RelationMessage) (*change.Table, error) {
	known, err := c.columns(ctx, r.RelationID)
	if err != nil {
		return nil, fmt.Errorf("columns of %s.%s: %w", r.Namespace, r.RelationName, err)
	}
	columns := make([]facts, len(r.Columns))
	for i, column := range r.Columns {
		columns[i] = counterpart(r, i, known)
		columns[i].name, columns[i].kind, columns[i].modifier = column.Name, column.DataType, column.TypeModifier
	}
	fixKey(r, columns, known)
	t, err := c.table(ctx, r.Namespace, r.RelationName, columns)
	if err == nil {
		t.Full = r.ReplicaIdentity == 'f'
	}
	return t, err
}

const endOfLog = `(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0')::bigint`

// Schemas returns the present schemas of the tables that still exist, by OID, and the end of the log.
func (c *Catalog) Schemas(ctx context.Context, oids []uint32) (schemas map[uint32]string, lsn uint64, err error) {
	err = c.DB.QueryRow(ctx, `SELECT coalesce(json_object_agg(c.oid, n.nspname), '{}'), `+endOfLog+`
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = ANY ($1)`, oids).Scan(&schemas, &lsn)
	if err != nil {
		return nil, 0, fmt.Errorf("schemas of tables: %w", err)
	}
	return schemas, lsn, nil
}

// SchemaOf returns the present name of the schema that the stream called told, and the end of the log. The name is "" if the table
// was dropped, or seems to have moved to another schema instead: its row in the catalog is newer than the schema's, and told still exists.
func (c *Catalog) SchemaOf(ctx context.Context, oid uint32, told string) (schema string, lsn uint64, err error) {
	err = c.DB.QueryRow(ctx, `SELECT
		coalesce((SELECT n.nspname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1
			AND (age(n.xmin) < age(c.xmin) OR NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = $2))), ''),
		`+endOfLog, oid, told).Scan(&schema, &lsn)
	if err != nil {
		return "", 0, fmt.Errorf("schema of table %d: %w", oid, err)
	}
	return schema, lsn, nil
}

// counterpart returns what today's catalog says about a column of the stream, as far as it applies.
func counterpart(r *pglogrepl.RelationMessage, i int, known []facts) facts {
	column := r.Columns[i]
	at := slices.IndexFunc(known, func(f facts) bool { return f.name == column.Name })
	if at >= 0 && known[at].kind == column.DataType {
		return known[at]
	}
	// A column that was renamed has kept its place and its type.
	if at < 0 && i < len(known) && known[i].kind == column.DataType &&
		!slices.ContainsFunc(r.Columns, func(c *pglogrepl.RelationMessageColumn) bool { return c.Name == known[i].name }) {
		at = i
	}
	if at < 0 {
		return facts{}
	}
	f := known[at]
	f.standard = "" // it may be of another type, or another column's
	return f
}

// fixKey replaces today's key with the replica identity that the stream names, if the table had another key then.
func fixKey(r *pglogrepl.RelationMessage, columns, known []facts) {
	for _, place := range []func(*facts) *int{func(f *facts) *int { return &f.primary }, func(f *facts) *int { return &f.unique }} {
		count := func(all []facts) (n int) {
			for i := range all {
				n += min(*place(&all[i]), 1)
			}
			return n
		}
		if count(columns) < count(known) { // a part of a key does not tell rows apart
			for i := range columns {
				*place(&columns[i]) = 0
			}
		}
	}
	same := true
	for i, column := range r.Columns {
		same = same && (column.Flags&1 != 0) == (columns[i].primary > 0)
	}
	if r.ReplicaIdentity == 'd' && !same || r.ReplicaIdentity == 'i' && unique(columns) == nil {
		for i, column := range r.Columns {
			columns[i].primary = int(column.Flags&1) * (i + 1)
		}
	}
}
