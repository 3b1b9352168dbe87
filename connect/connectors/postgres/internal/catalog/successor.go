package catalog

import (
	"context"
	"slices"

	"github.com/jackc/pglogrepl"
)

// followSuccessor gives the columns of a dropped table the NOT NULL constraints, with their defaults, of the table that has its name now.
//
// The stream does not say which columns were NOT NULL, and no check may have seen them. The next schema in the topic is the successor's,
// which a registry refuses if it requires a field that was optional. A change that has a null still gets an optional field.
func (c *Catalog) followSuccessor(ctx context.Context, r *pglogrepl.RelationMessage, columns []attribute) error {
	var oid uint32
	err := c.DB.QueryRow(ctx, `SELECT coalesce(max(c.oid), 0) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname = $1 AND c.relname = $2`, r.Namespace, r.RelationName).Scan(&oid)
	if err != nil || oid == 0 {
		return err
	}
	next, err := c.columns(ctx, oid)
	for i := range columns {
		f := &columns[i]
		at := slices.IndexFunc(next, func(other attribute) bool { return other.name == f.name })
		if at >= 0 && next[at].required && f.primary == 0 { // a key's schema is part of its bytes
			f.required, f.defaultExpr = true, next[at].defaultExpr
		}
	}
	return err
}
