package catalog

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// sample runs a query on the first rows of a table, which it calls sample. Those tend to be the oldest. It gives up on a locked table,
// because streaming waits.
func (c *Catalog) sample(ctx context.Context, oid uint32, query string, results ...any) error {
	var from string // the server quotes the name
	err := c.DB.QueryRow(ctx, "SELECT CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || oid::regclass FROM pg_class WHERE oid = $1",
		oid).Scan(&from)
	if err != nil {
		return err
	}
	_, err = c.DB.Exec(ctx, "BEGIN READ ONLY; SET LOCAL lock_timeout = '1s'; SET LOCAL row_security = off; "+
		"SET LOCAL synchronize_seqscans = off")
	if err == nil {
		query = "WITH sample AS (SELECT xmin, cmin, * FROM " + from + " LIMIT 10000) " + query
		err = c.DB.QueryRow(ctx, query, pgx.QueryExecModeExec).Scan(results...)
	}
	_, end := c.DB.Exec(ctx, "ROLLBACK")
	return errors.Join(err, end)
}

// isOlder is the condition that a row was written before a transaction. The age of a very old row has wrapped around.
func isOlder(xid continuity.XID) string {
	return fmt.Sprintf("age(xmin) NOT BETWEEN 0 AND age('%d'::xid)", xid)
}

// SampleRows tells the age of the first rows of a table, relative to a transaction.
func (c *Catalog) SampleRows(ctx context.Context, oid uint32, before continuity.XID) (rows continuity.Rows, err error) {
	err = c.sample(ctx, oid, fmt.Sprintf("SELECT CASE bool_or(%s) WHEN true THEN %d WHEN false THEN %d ELSE %d END FROM sample",
		isOlder(before), continuity.OlderRows, continuity.NewerRows, continuity.NoRows), &rows)
	return rows, err
}

// keysWhere is an expression for the keys of the first sampled rows that meet a condition. They are few, because offsets hold them.
func keysWhere(t *continuity.Layout, condition string) string {
	parts := []string{"''"}
	for _, number := range t.Key {
		parts = append(parts, client.Quote("sample", t.Columns[number-1].Name))
	}
	return "ARRAY(SELECT concat_ws(' ', " + strings.Join(parts, ", ") + ") FROM sample WHERE " + condition + " LIMIT 64)"
}

// captureSteps is a query for the steps that may have brought the new table $1 into publication $2 or into the filters. It returns the
// command that created the table, the last step in that transaction, and the last later transaction with a step. ATTACH PARTITION,
// unlike PARTITION OF, writes the catalog rows of all columns again.
const captureSteps = `WITH up AS (SELECT * FROM pg_class WHERE oid = ANY ($1::oid || ARRAY(SELECT pg_partition_ancestors($1::oid)::oid))),
	steps AS (SELECT y.xmin, y.cmin FROM up JOIN pg_type y ON y.oid = up.reltype
		UNION ALL SELECT n.xmin, n.cmin FROM up JOIN pg_namespace n ON n.oid = up.relnamespace
		UNION ALL SELECT r.xmin, r.cmin FROM up JOIN pg_publication_rel r ON r.prrelid = up.oid
			JOIN pg_publication p ON p.oid = r.prpubid AND p.pubname = $2
		UNION ALL SELECT h.xmin, h.cmin FROM up JOIN pg_inherits h ON h.inhrelid = up.oid WHERE NOT EXISTS (
			SELECT FROM pg_attribute a JOIN pg_attribute s ON s.attrelid = a.attrelid AND s.attnum = -1
			WHERE a.attrelid = up.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.xmin = s.xmin AND a.cmin = s.cmin))
	SELECT s.cmin::text::bigint, (SELECT coalesce(max(cmin::text::bigint), 0) FROM steps WHERE xmin = s.xmin),
		coalesce((SELECT xmin FROM steps WHERE age(xmin) BETWEEN 0 AND age(s.xmin) - 1 ORDER BY age(xmin) LIMIT 1), '0')
	FROM pg_attribute s WHERE s.attrelid = $1 AND s.attnum = -1`

// Unsent samples the rows of a new leaf that may precede its capture, and those written up to a transaction, which may be 0.
func (c *Catalog) Unsent(ctx context.Context, t *continuity.Layout, leaf uint32, through continuity.XID) (*continuity.Sample, error) {
	var first, last int64
	var later continuity.XID
	if err := c.DB.QueryRow(ctx, captureSteps, leaf, c.Publication).Scan(&first, &last, &later); err != nil {
		return nil, err
	}
	var conditions []string
	if last > first { // subtransactions have other XIDs, but share the numbering of commands
		conditions = append(conditions, fmt.Sprintf("cmin::text::bigint BETWEEN %d AND %d", first, last))
	}
	for _, xid := range []continuity.XID{through, later} {
		if xid != 0 {
			conditions = append(conditions, isOlder(xid), fmt.Sprintf("xmin = '%d'::xid", xid))
		}
	}
	s := &continuity.Sample{}
	if conditions == nil {
		return s, nil
	}
	if err := c.sample(ctx, leaf, "SELECT "+keysWhere(t, strings.Join(conditions, " OR "))+", "+currentLSN, &s.Keys, &s.LSN); err != nil {
		return nil, err
	}
	return s, nil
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

// Guess samples a new column of a rewritten table for its fill, and for the rows that have another value. The fill is taken to be what
// the first two rows agree on, or else the default. The rows of a masked column are not used, because offsets hold the result.
func (c *Catalog) Guess(ctx context.Context, t *continuity.Layout, number int) (*continuity.Sample, error) {
	expression, kind, err := c.defaultOf(ctx, t, number)
	if client.IsNoRows(err) { // it was altered just now
		expression, err = "NULL", nil
	}
	if err != nil {
		return nil, err
	}
	if expression != "NULL" { // a domain may reject a null
		expression = asSent("(" + expression + ")::" + kind)
	}
	name, s := t.Columns[number-1].Name, &continuity.Sample{}
	value, masked := asSent(client.Quote("sample", name)), c.Edits.ForColumn(c.ColumnNames(t.Name, name), -1).Masks()
	query := fmt.Sprintf(`SELECT guess.fill, %s, %s FROM (
			SELECT CASE WHEN %t AND cardinality(v) = 2 AND v[1] IS NOT DISTINCT FROM v[2] THEN v[1] ELSE %s END
			FROM (SELECT ARRAY(SELECT %s FROM sample LIMIT 2)) head(v) OFFSET 0) guess(fill)`,
		keysWhere(t, value+" IS DISTINCT FROM guess.fill"), currentLSN, !masked, expression, value)
	if err := c.sample(ctx, t.OID, query, &s.Fill, &s.Keys, &s.LSN); err != nil {
		return nil, err
	}
	return s, nil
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
