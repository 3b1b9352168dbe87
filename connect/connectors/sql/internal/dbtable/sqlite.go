package dbtable

import (
	"context"
	"fmt"
	"strings"

	driver "modernc.org/sqlite"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
)

type sqlite struct{ database.Dialect }

func (sqlite) describe(_ context.Context, _ *database.DB, t *Table) error {
	t.HidesKeys = !strings.HasPrefix(t.version, "CREATE TABLE")
	return nil
}

// version is the definition of the table, its indexes and its triggers. For a view, whose types are those of other tables, it is the
// version of the whole schema.
func (sqlite) version(ctx context.Context, q database.Querier, t database.Table) (string, error) {
	return QueryText(ctx, q, `SELECT CASE type WHEN 'view' THEN (SELECT schema_version FROM pragma_schema_version) ELSE sql ||
			coalesce((SELECT group_concat(i.sql) FROM sqlite_master i WHERE i.type <> 'table' AND i.tbl_name = t.name), '') END
		FROM sqlite_master t WHERE name = ? COLLATE NOCASE AND type IN ('table', 'view')`, t.Name)
}

func (s sqlite) upsert(_ *Table, key, others []string) string { return conflictClause(s, key, others) }

// Run executes a statement for each row, which costs no round trip here.
func (sqlite) Run(ctx context.Context, tx *Transaction, changes []*Change) (*Change, error) {
	// A connection notices that others changed the schema only when it runs a statement, so one that does not
	// compile with the old schema would fail forever.
	if _, err := tx.ExecContext(ctx, "SELECT 1 FROM sqlite_master LIMIT 1"); err != nil {
		return nil, err
	}
	// A later row must not satisfy the deferred foreign key of an earlier one.
	checkDeferred := func(driverConn any) error {
		conn, ok := driverConn.(driver.DBStatus)
		if !ok {
			return fmt.Errorf("a %T is not a SQLite connection", driverConn)
		}
		violated, _, err := conn.Status(driver.DBStatusDeferredFKs, false)
		if violated != 0 {
			return dberror.ErrDeferredKey
		}
		return err
	}
	// The driver starts a goroutine for each statement that can be canceled. Cancellation still ends the transaction.
	ctx = context.WithoutCancel(ctx)
	for _, c := range changes {
		for row := range c.Rows {
			err := tx.exec(ctx, c.Text, c.ValuesOf(row, 1))
			if err == nil {
				err = tx.conn.Raw(checkDeferred)
			}
			if err != nil {
				return c, err
			}
		}
	}
	return nil, nil
}
