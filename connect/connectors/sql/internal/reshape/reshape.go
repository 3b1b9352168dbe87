// Package reshape changes the key and the columns of a table that has rows.
package reshape

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// Table is a table to change. Each change is one transaction, except in MySQL.
type Table struct {
	DB        *database.DB
	Name      database.Table
	OwnRows   string // names it without the tables that inherit from it
	AsReplica bool
	Discards  bool // the values and rows that are in the way of a change may go. Otherwise it fails with [ErrLoss].
	Log       *slog.Logger
}

// ErrLoss is the error of a change that would discard values or rows.
var ErrLoss = errors.New("the sink would have to discard values or rows")

// Relax lets a column be null, and removes its default.
func (t Table) Relax(ctx context.Context, c *database.Column) error {
	switch name := t.DB.Quote(c.Name); {
	case t.DB.Kind == database.SQLite:
		return t.rebuild(ctx, nil, c.Name, func(d *definition) { d.notNull, d.fallback = false, sql.NullString{} })
	case t.DB.Kind == database.PostgreSQL:
		return t.Run(ctx, t.alter("ALTER "+name+" DROP NOT NULL, ALTER "+name+" DROP DEFAULT"))
	case c.Collation != "":
		return t.Run(ctx, t.alter("MODIFY "+name+" "+c.Declared+" COLLATE "+c.Collation+" NULL"))
	default:
		return t.Run(ctx, t.alter("MODIFY "+name+" "+c.Declared+" NULL"))
	}
}

// Retype gives a column another type. If that cannot hold its values, the column becomes null, or for a key column the table empty.
func (t Table) Retype(ctx context.Context, c *database.Column, declared string) error {
	name, null, discard := t.DB.Quote(c.Name), " NULL", []string(nil)
	if c.Key > 0 {
		null, discard = " NOT NULL", []string{t.deleteAll()}
	}
	switch t.DB.Kind {
	case database.SQLite:
		edit := func(d *definition) { d.declared, d.fallback = declared, sql.NullString{} }
		if err := t.allowLoss(t.rebuild(ctx, nil, c.Name, edit)); !isAboutValues(err) {
			return err
		}
		return t.rebuild(ctx, discard, c.Name, edit)
	case database.PostgreSQL:
		clause := "ALTER " + name + " DROP DEFAULT, ALTER " + name + " TYPE " + declared + " USING "
		if err := t.Run(ctx, t.alter(clause+name+"::"+declared)); !isAboutValues(err) {
			return err
		}
		if err := t.allowLoss(t.Run(ctx, t.alter(clause+name+"::text::"+declared))); !isAboutValues(err) {
			return err
		}
		if c.Key == 0 {
			clause = "ALTER " + name + " DROP NOT NULL, " + clause
		}
		return t.Run(ctx, append(discard, t.alter(clause+"NULL"))...)
	default:
	}
	modify := t.alter("MODIFY " + name + " " + declared + null)
	if err := t.allowLoss(t.Run(ctx, modify)); !isAboutValues(err) {
		return err
	}
	if c.Key == 0 {
		if err := t.Relax(ctx, c); err != nil {
			return err
		}
		discard = []string{"UPDATE " + database.Quoted(t.DB, t.Name) + " SET " + name + " = NULL"}
	}
	return t.Run(ctx, append(discard, modify)...)
}

// SetKey replaces the primary key. It deletes the rows that lack the new key, or all rows if two have the same, and reports whether it has.
func (t Table) SetKey(ctx context.Context, columns []string) (deleted bool, err error) {
	nulls := make([]string, len(columns))
	for i, name := range columns {
		nulls[i] = t.DB.Quote(name) + " IS NULL"
	}
	keyless := " FROM " + t.OwnRows + " WHERE " + strings.Join(nulls, " OR ")
	if err := t.DB.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1"+keyless+")").Scan(&deleted); err != nil {
		return false, err
	}
	if deleted && !t.Discards {
		return false, fmt.Errorf("some rows lack the new key, so %w", ErrLoss)
	}
	if err = t.allowLoss(t.setKey(ctx, "DELETE"+keyless, columns)); dberror.IsDuplicate(err) {
		return true, t.setKey(ctx, t.deleteAll(), columns)
	}
	return deleted, err
}

func (t Table) setKey(ctx context.Context, deletion string, columns []string) error {
	add := ", ADD PRIMARY KEY (" + database.QuotedList(t.DB, columns) + ")"
	switch t.DB.Kind {
	case database.SQLite:
		return t.rebuild(ctx, []string{deletion}, "", func(d *definition) {
			d.key = slices.Index(columns, d.name) + 1
			d.notNull = d.notNull || d.key > 0
		})
	case database.PostgreSQL:
		var old string
		if err := t.DB.QueryRowContext(ctx, "SELECT conname FROM pg_constraint WHERE conrelid = to_regclass($1) AND contype = 'p'",
			database.Quoted(t.DB, t.Name)).Scan(&old); err != nil {
			return err
		}
		return t.Run(ctx, deletion, t.alter("DROP CONSTRAINT "+t.DB.Quote(old)+add))
	default:
	}
	// The deletion cannot be undone here, so it waits until the server has objected to nothing but the rows.
	change := t.alter("DROP PRIMARY KEY" + add)
	if err := t.Run(ctx, change); !isAboutValues(err) {
		return err
	}
	return t.Run(ctx, deletion, change)
}

// IndexFormerKey creates an index that is not unique. Its name is random, since tables are renamed, and keys come back.
func (t Table) IndexFormerKey(ctx context.Context, columns []string) error {
	name := sqlcatalog.FormerKeyPrefix + strings.ToLower(rand.Text())
	return t.Run(ctx, "CREATE INDEX "+name+" ON "+database.Quoted(t.DB, t.Name)+" ("+database.QuotedList(t.DB, columns)+")")
}

func (t Table) alter(clause string) string {
	return "ALTER TABLE " + database.Quoted(t.DB, t.Name) + " " + clause
}

func (t Table) deleteAll() string { return "DELETE FROM " + t.OwnRows }

// allowLoss takes the result of a change that keeps all values. Unless the table may lose them, it turns a failure that they cause into [ErrLoss].
func (t Table) allowLoss(err error) error {
	if t.Discards || !isAboutValues(err) && !dberror.IsDuplicate(err) {
		return err
	}
	return fmt.Errorf("its rows do not fit (%s), so %w", err.Error(), ErrLoss)
}

// isAboutValues reports whether a change has failed because of the rows, or because two types have no conversion.
func isAboutValues(err error) bool {
	const cannotCoerce = "42846"
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == cannotCoerce || err != nil && dberror.IsRecordError(err)
}

// Run executes statements in one transaction.
func (t Table) Run(ctx context.Context, statements ...string) error {
	conn, err := t.DB.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	tx, err := t.DB.BeginWrite(ctx, conn, t.AsReplica)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // no-op after a commit
	for _, statement := range statements {
		t.Log.Info("following a migration of the source", slog.String("statement", statement))
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return tx.Commit()
}
