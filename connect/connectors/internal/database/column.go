package database

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// Column is a column, with what its database implies for its values.
type Column struct {
	sqlcatalog.Shape
	Tick     time.Duration // resolution of its times
	Zoned    bool          // its times are instants rather than wall-clock times
	Bits     bool          // a PostgreSQL column; PostgreSQL returns bits as text
	IsSQLite bool          // a SQLite column; its integers and reals have 64 bits
}

// Describe reads a table from the catalog. It has no columns if it does not exist.
func Describe(ctx context.Context, d Dialect, q Querier, t Table) (sqlcatalog.Table, error) {
	return d.reader().Table(ctx, sqlcatalog.Through(q), sqlcatalog.Scope{Schema: t.Schema, Name: t.Name})
}

// Columns returns a table's columns in order, or none if the table does not exist.
func (d *DB) Columns(ctx context.Context, q Querier, t Table) ([]Column, error) {
	found, err := Describe(ctx, d, q, t)
	return d.ColumnsOf(found), err
}

// ColumnsOf returns the columns of a description.
func (d *DB) ColumnsOf(t sqlcatalog.Table) (all []Column) {
	for i := range t.Columns {
		c := Column{Shape: t.Columns[i].Shape}
		if d.Kind != PostgreSQL || IsTimestamp(c.Kind) {
			c.Tick = time.Second / time.Duration(math.Pow10(c.Digits))
		}
		d.Annotate(&c)
		all = append(all, c)
	}
	return all
}

// Find returns a column by name. An exact match is preferred to a case-insensitive one.
func Find(columns []Column, name string) *Column {
	for _, same := range []func(a, b string) bool{func(a, b string) bool { return a == b }, strings.EqualFold} {
		if i := slices.IndexFunc(columns, func(c Column) bool { return same(c.Name, name) }); i >= 0 {
			return &columns[i]
		}
	}
	return nil
}

// IsTimestamp reports whether a type of a column has a date and a time.
func IsTimestamp(kind string) bool {
	return kind == "datetime" || strings.HasPrefix(kind, "timestamp") && !strings.HasSuffix(kind, "[]")
}
