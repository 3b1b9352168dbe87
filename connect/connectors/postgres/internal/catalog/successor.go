package catalog

import (
	"context"
	"slices"

	"github.com/jackc/pglogrepl"
)

// successorColumns returns the columns of the table that now has the name of a dropped one, if any.
//
// The stream does not say which columns were NOT NULL, or with REPLICA IDENTITY FULL the key, and no check may have seen them. The
// successor stands in, because its schema is the next in the topic, and a registry refuses that if it requires a field that was optional.
func (c *Catalog) successorColumns(ctx context.Context, r *pglogrepl.RelationMessage) ([]attribute, error) {
	var oid uint32
	err := c.DB.QueryRow(ctx, `SELECT coalesce(max(c.oid), 0) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname = $1 AND c.relname = $2`, r.Namespace, r.RelationName).Scan(&oid)
	if err != nil || oid == 0 {
		return nil, err
	}
	return c.columns(ctx, oid)
}

// requireLike gives columns the NOT NULL constraints of a successor, with their defaults. A change that has a null still gets an optional field.
func requireLike(columns, next []attribute) {
	for i := range columns {
		f := &columns[i]
		at := slices.IndexFunc(next, func(other attribute) bool { return other.name == f.name })
		if at >= 0 && next[at].required && f.primary == 0 { // a key's schema is part of its bytes
			f.required, f.defaultExpr = true, next[at].defaultExpr
		}
	}
}
