package catalog

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
)

// SampleRows tells the age of the first rows of a table that has no partitions, relative to a transaction. It gives up
// on a locked table, because streaming waits meanwhile.
func (c *Catalog) SampleRows(ctx context.Context, oid uint32, before continuity.XID) (rows continuity.Rows, err error) {
	var name string
	if err := c.DB.QueryRow(ctx, "SELECT $1::oid::regclass::text", oid).Scan(&name); err != nil { // the server quotes it
		return continuity.UnknownRows, err
	}
	if _, err = c.DB.Exec(ctx, "BEGIN READ ONLY; SET LOCAL lock_timeout = '1s'; SET LOCAL row_security = off"); err == nil {
		err = c.DB.QueryRow(ctx, fmt.Sprintf(`SELECT CASE bool_or(age(xmin) NOT BETWEEN 0 AND age('%d'::xid)) WHEN true THEN %d
			WHEN false THEN %d ELSE %d END FROM (SELECT xmin FROM ONLY %s LIMIT 10000) sample`,
			before, continuity.OlderRows, continuity.NewerRows, continuity.NoRows, name)).Scan(&rows)
	}
	_, end := c.DB.Exec(ctx, "ROLLBACK")
	return rows, errors.Join(err, end)
}

// SchemaDefault reports whether record schemas have a default for a column, and whether it is the value that the column
// has in the rows that are older than it. It builds a record, since the two are written differently in the catalog.
func (c *Catalog) SchemaDefault(ctx context.Context, m *change.Maker, t *continuity.Layout, number int) (exists, isMissing bool, err error) {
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
