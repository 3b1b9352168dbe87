package catalog

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// SampleRows tells the age of the first rows of a table, which tend to be the oldest, relative to a transaction. It gives up on a locked
// table, because streaming waits.
func (c *Catalog) SampleRows(ctx context.Context, oid uint32, before continuity.XID) (rows continuity.Rows, err error) {
	var name string // the server quotes it
	if err := c.DB.QueryRow(ctx, "SELECT $1::oid::regclass::text", oid).Scan(&name); err != nil {
		return rows, err
	}
	begin, end := c.localScope()
	patience := "2s"
	if c.DB.PgConn().TxStatus() != 'I' { // it holds locks, so a wait beyond deadlock_timeout could make the server abort a migration
		patience = "100ms"
	}
	_, err = c.DB.Exec(ctx, begin+"; SET LOCAL lock_timeout = '"+patience+"'; SET LOCAL row_security = off; SET LOCAL synchronize_seqscans = off")
	if err == nil { // the age of a very old row has wrapped around
		query := fmt.Sprintf(`SELECT CASE bool_or(age(xmin) NOT BETWEEN 0 AND age('%d'::xid)) WHEN true THEN %d WHEN false THEN %d ELSE %d END
			FROM (SELECT xmin FROM ONLY %s LIMIT 10000) sample`, before, continuity.OlderRows, continuity.NewerRows, continuity.NoRows, name)
		err = c.DB.QueryRow(ctx, query, pgx.QueryExecModeExec).Scan(&rows)
	}
	_, ended := c.DB.Exec(ctx, end)
	return rows, errors.Join(err, ended)
}

// captureSteps is a query for whether a step after its creation has brought the new table $1 into publication $2 or into the filters. Such a
// step has a later command number, or a later transaction. ATTACH PARTITION, unlike PARTITION OF, writes the catalog rows of all columns again.
const captureSteps = `WITH up AS (SELECT * FROM pg_class WHERE oid = ANY ($1::oid || ARRAY(SELECT pg_partition_ancestors($1::oid)::oid))),
	steps AS (SELECT y.xmin, y.cmin FROM up JOIN pg_type y ON y.oid = up.reltype
		UNION ALL SELECT n.xmin, n.cmin FROM up JOIN pg_namespace n ON n.oid = up.relnamespace
		UNION ALL SELECT r.xmin, r.cmin FROM up JOIN pg_publication_rel r ON r.prrelid = up.oid
			JOIN pg_publication p ON p.oid = r.prpubid AND p.pubname = $2
		UNION ALL SELECT h.xmin, h.cmin FROM up JOIN pg_inherits h ON h.inhrelid = up.oid WHERE NOT EXISTS (
			SELECT FROM pg_attribute a JOIN pg_attribute s ON s.attrelid = a.attrelid AND s.attnum = -1
			WHERE a.attrelid = up.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.xmin = s.xmin AND a.cmin = s.cmin))
	SELECT EXISTS (SELECT FROM steps, pg_attribute s WHERE s.attrelid = $1 AND s.attnum = -1 AND
		(steps.xmin = s.xmin AND steps.cmin::text::bigint > s.cmin::text::bigint OR age(steps.xmin) BETWEEN 0 AND age(s.xmin) - 1))`

// JoinedLate reports whether a new leaf may have existed before it was captured.
func (c *Catalog) JoinedLate(ctx context.Context, leaf uint32) (late bool, err error) {
	err = c.DB.QueryRow(ctx, captureSteps, leaf, c.Publication).Scan(&late)
	return late, err
}

// asSent is an expression for the text that the stream has for a value. A cast to text can give another.
func asSent(value string) string {
	return "CASE num_nulls(" + value + ") WHEN 0 THEN concat(" + value + ") END"
}

// defaultOf returns the expression of a column's default, or else of its domain's, and its type. It finds no row if the default is no
// longer the constant that the layout describes.
func (c *Catalog) defaultOf(ctx context.Context, t *continuity.Layout, number int) (expression, kind string, err error) {
	err = c.DB.QueryRow(ctx, `SELECT coalesce(pg_get_expr(coalesce(d.adbin, y.typdefaultbin), 0), 'NULL'), format_type(a.atttypid, a.atttypmod)
		FROM pg_attribute a JOIN pg_type y ON y.oid = a.atttypid LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
		WHERE a.attrelid = $1 AND a.attnum = $2 AND coalesce(hashtext(pg_get_expr(d.adbin, 0)), 0) = $3
		AND (`+callsFunction+`) IS NOT true`, t.OID, number, t.Columns[number-1].Default).Scan(&expression, &kind)
	return expression, kind, err
}

// FillIsDefault reports whether a column's fill is the value of its default.
func (c *Catalog) FillIsDefault(ctx context.Context, t *continuity.Layout, number int) (same bool, err error) {
	expression, kind, err := c.defaultOf(ctx, t, number)
	if err != nil {
		return false, err
	}
	var value *string
	err = c.DB.QueryRow(ctx, "SELECT "+asSent("("+expression+")::"+kind), pgx.QueryExecModeExec).Scan(&value)
	return value != nil && *value == *t.Columns[number-1].Fill, err
}
