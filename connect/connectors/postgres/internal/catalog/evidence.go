package catalog

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
)

// sample computes an aggregate over the first rows of a table. It gives up on a locked table, because streaming waits.
func (c *Catalog) sample(ctx context.Context, oid uint32, aggregate string, result any) error {
	var from string // the server quotes the name
	err := c.DB.QueryRow(ctx, "SELECT CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || oid::regclass FROM pg_class WHERE oid = $1",
		oid).Scan(&from)
	if err != nil {
		return err
	}
	if _, err = c.DB.Exec(ctx, "BEGIN READ ONLY; SET LOCAL lock_timeout = '1s'; SET LOCAL row_security = off"); err == nil {
		err = c.DB.QueryRow(ctx, "SELECT "+aggregate+" FROM (SELECT xmin, * FROM "+from+" LIMIT 10000) sample", pgx.QueryExecModeExec).
			Scan(result)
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
	err = c.sample(ctx, oid, fmt.Sprintf("CASE bool_or(%s) WHEN true THEN %d WHEN false THEN %d ELSE %d END",
		isOlder(before), continuity.OlderRows, continuity.NewerRows, continuity.NoRows), &rows)
	return rows, err
}

// Deviants counts those of a table's first rows that are older than a transaction, and do not have a column's default.
func (c *Catalog) Deviants(ctx context.Context, t *continuity.Layout, number int, before continuity.XID) (n int, err error) {
	var expression, kind string
	err = c.DB.QueryRow(ctx, `SELECT coalesce(pg_get_expr(d.adbin, 0), 'NULL'), format_type(a.atttypid, a.atttypmod)
		FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
		WHERE a.attrelid = $1 AND a.attnum = $2 AND coalesce(hashtext(pg_get_expr(d.adbin, 0)), 0) = $3`,
		t.OID, number, t.Columns[number-1].Default).Scan(&expression, &kind) // only the constant that was examined is evaluated
	if err == nil {
		err = c.sample(ctx, t.OID, fmt.Sprintf("count(*) FILTER (WHERE %s AND %s::text IS DISTINCT FROM (%s)::%s::text)",
			isOlder(before), client.Quote(t.Columns[number-1].Name), expression, kind), &n)
	}
	return n, err
}

// SchemaDefault reports whether record schemas have a default for a column, and whether it is the value that the column
// has in the rows that are older than it. It builds a record, since the two are written differently in the catalog.
func (c *Catalog) SchemaDefault(
	ctx context.Context, m *change.Maker, t *continuity.Layout, number int,
) (exists, isMissing bool, err error) {
	f, leaves := &t.Columns[number-1], make([]uint32, len(t.Leaves))
	for i, p := range t.Leaves {
		leaves[i] = p.OID
	}
	column, table := change.Column{Name: f.Name, Modifier: f.Modifier}, &change.Table{}
	var missing *string
	err = c.DB.QueryRow(ctx, `SELECT coalesce(pg_get_expr(d.adbin, 0), ''), (`+missingValue+`)
		FROM (SELECT $3::oid[] AS oids) leaves, pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
		WHERE a.attrelid = $1 AND a.attnum = $2`, t.OID, number, leaves).Scan(&column.Default, &missing)
	if err == nil {
		column.Type, err = c.typeOf(ctx, f.Type)
	}
	if err != nil {
		return false, false, err
	}
	cell := change.Cell{Kind: change.Null}
	if missing != nil {
		if cell = (change.Cell{Kind: change.Text, Text: *missing}); column.Type.Name == "bpchar" {
			cell.Text = strings.TrimRight(cell.Text, " ")
		}
	}
	table.Schema, table.Name, _ = strings.Cut(t.Name, ".")
	table.Columns = []change.Column{column}
	shape, err := m.Shape(table)
	if err != nil {
		return false, false, err
	}
	for _, r := range shape.Append(nil, &change.Moment{}, change.Read, nil, []change.Cell{cell}) {
		after, _ := r.Value.Field("after")
		if row, _ := after.Data.(plugin.Struct); len(row) == 1 && after.Schema.Fields[0].Schema.Default != nil {
			return true, fmt.Sprint(row[0]) == fmt.Sprint(after.Schema.Fields[0].Schema.Default), nil
		}
	}
	return false, false, nil
}
