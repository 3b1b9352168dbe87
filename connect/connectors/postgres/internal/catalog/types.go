package catalog

import (
	"context"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
)

// Types are the types of a database that have been looked up, by OID.
type Types map[uint32]*change.Type

// kind returns a type, and the types that it is made of.
func (c *Catalog) kind(ctx context.Context, oid uint32) (*change.Type, error) {
	if t := c.Types[oid]; t != nil {
		return t, nil
	}
	var element, base uint32
	t := &change.Type{}
	err := c.DB.QueryRow(ctx, `SELECT t.typname, CASE WHEN t.typlen = -1 AND t.typinput = 'array_in'::regproc THEN t.typelem ELSE 0 END, t.typbasetype, t.typtypmod,
		ARRAY(SELECT e.enumlabel::text FROM pg_enum e WHERE e.enumtypid = t.oid ORDER BY e.enumsortorder) FROM pg_type t WHERE t.oid = $1`, oid).
		Scan(&t.Name, &element, &base, &t.Modifier, &t.Labels)
	if err != nil {
		return nil, err
	}
	if element != 0 {
		if t.Element, err = c.kind(ctx, element); err != nil {
			return nil, err
		}
	}
	if base != 0 {
		if t.Base, err = c.kind(ctx, base); err != nil {
			return nil, err
		}
	}
	c.Types[oid] = t
	return t, nil
}
