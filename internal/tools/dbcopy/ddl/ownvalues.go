package ddl

import (
	"context"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A table of the target may hold values that were never the source's: in rows from before the copy, or in columns of the user's. Nothing can
// bring those back, so such a table is not emptied, and its rows are not converted.

// OwnRows returns the entry for a table whose copy had rows when it joined.
func OwnRows(table sqldb.Name) Object { return Object{ownRowsKind, table.String()} }

// protects says why a difference is left to the user, or returns "".
func (f Facts) protects(d Difference) string {
	switch {
	case d.Empties && !f.HasCreated(d.Table):
		return "the table would have to be created again, and it is not one that the copy has created; alter it or drop it"
	case d.Converts && f.HasSeen(OwnRows(d.Table)):
		return "the table had rows before the copy, whose values may be rounded or cut; if they may, run in the target: " + strings.Join(d.Statements, "; ")
	}
	return ""
}

// ownValues says which values of its own the copy of a table has, or returns "".
func (l Ledger) ownValues(ctx context.Context, table sqldb.Name, to *sqldb.Table, isCopied func(column string) bool) (string, error) {
	entry := OwnRows(table)
	facts, err := l.read(ctx, "id = "+id(entry))
	if err != nil {
		return "", err
	}
	if facts.HasSeen(entry) {
		if hasRows, err := l.DB.HasRows(ctx, to, "1 = 1"); err != nil {
			return "", err
		} else if !hasRows {
			return "", l.forget(ctx, entry)
		}
		return "copying it would delete the rows that the target had before the copy; save them and empty the target's table", nil
	}
	for _, column := range to.Columns {
		if column.Generated != "" || isCopied(column.Name) {
			continue
		}
		seen := Object{Column, table.String() + "." + column.Name}
		hasValues, err := l.DB.HasRows(ctx, to, l.DB.Kind.Quote(column.Name)+" IS NOT NULL")
		if hasValues {
			facts, err = l.read(ctx, "id = "+id(seen))
		}
		if err != nil {
			return "", err
		} else if hasValues && !facts.HasSeen(seen) {
			return "copying it again would delete the values of the target's own column " + column.Name + "; save them and empty the target's table", nil
		}
	}
	return "", nil
}
