package dbcopy

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// newColumns adds the columns that appear in quiet tables. The sink adds a column for the first record that has it, and a column of
// nulls causes none. So once the copy has caught up with a change of the columns, a table that still lacks one is sent a row.
type newColumns struct {
	digest    string    // of all columns of the source
	changedAt time.Time // when that was first seen; zero once the tables have been compared
	checkAt   time.Time
	failure   error // of the last check
}

// columnsDigest returns a text that changes with the names of the source's columns.
func (c *Copy) columnsDigest(ctx context.Context) (string, error) {
	query := "SELECT count(*), sum(crc32(concat(table_name, '.', column_name))) FROM information_schema.columns WHERE table_schema = database()"
	if c.Source.Kind == sqldb.PostgreSQL {
		query = "SELECT count(*), sum(hashtext(attrelid || '.' || attname)) FROM pg_attribute JOIN pg_class c ON c.oid = attrelid " +
			"WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND NOT relispartition AND attnum > 0"
	}
	rows, err := c.Source.Rows(ctx, query)
	return fmt.Sprint(rows), err
}

// addNewColumns returns the error of its last check.
func (c *Copy) addNewColumns(ctx context.Context, n *newColumns, t *tracker) error {
	if now := c.Clock.Now(); !now.Before(n.checkAt) {
		n.checkAt, n.failure = now.Add(recheckInterval), c.checkColumns(ctx, n, t)
	}
	return n.failure
}

func (c *Copy) checkColumns(ctx context.Context, n *newColumns, t *tracker) (err error) {
	var d plan.Databases
	isDue := !n.changedAt.IsZero() && !t.until.Before(n.changedAt)
	if isDue { // before the digest, which then shows that the catalog has no newer column
		if d, err = c.databases(ctx); err != nil {
			return err
		}
	}
	switch digest, err := c.columnsDigest(ctx); {
	case err != nil:
		return fmt.Errorf("look for new columns: %w", err)
	case digest != n.digest:
		n.digest, n.changedAt = digest, c.Clock.Now()
		return nil
	case !isDue:
		return nil
	}
	stored, err := c.Stored(ctx)
	for i := 0; i < len(t.tables) && err == nil && plan.AddsColumns(stored.Sink); i++ {
		if table := d.Source.Find(d.NameOf(t.tables[i])); table != nil {
			err = c.addColumns(ctx, d, table)
		}
	}
	if err == nil {
		n.changedAt = time.Time{}
	}
	return err
}

// addColumns leaves a table with rows to the sink, which also gives those the column's default.
func (c *Copy) addColumns(ctx context.Context, d plan.Databases, table *sqldb.Table) error {
	statements := d.AddColumns(table)
	if len(statements) == 0 || table.Key() == nil {
		return nil
	}
	hasRows, err := c.Source.HasRows(ctx, table, "1 = 1")
	if key := d.Source.Kind.QuoteAll(table.Key()); err == nil && hasRows {
		err = c.resend(ctx, table.Name.String(), fmt.Sprintf("(%s) = (SELECT %[1]s FROM %s ORDER BY %[1]s LIMIT 1)", key, d.Source.Kind.Qualified(table.Name)))
	} else if err == nil {
		err = c.Target.Exec(ctx, statements...)
	}
	if err != nil {
		return fmt.Errorf("add the new columns of %s: %w", table.Name, err)
	}
	return nil
}
