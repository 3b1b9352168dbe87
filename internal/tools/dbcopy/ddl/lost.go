package ddl

import (
	"context"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// After a restore of the source, the target may have the only copy of some rows. The source connector says so only of the tables that it
// captures, so the ledger takes that over when such a table is set aside. Until a repair, no table is emptied and no value dropped.

func lostChanges() Object { return Object{Kind: lostKind} }

// NoteLostChanges records that a table is set aside whose changes the source has lost.
func (l Ledger) NoteLostChanges(ctx context.Context) error {
	return l.Note(ctx, Facts{}, lostChanges())
}

// HasLostChanges reports whether that has been recorded.
func (l Ledger) HasLostChanges(ctx context.Context) (bool, error) {
	facts, err := l.read(ctx, "id = "+id(lostChanges()))
	return len(facts) > 0, err
}

// ForgetLostChanges records that the user has agreed to follow the source all the same.
func (l Ledger) ForgetLostChanges(ctx context.Context) error { return l.forget(ctx, lostChanges()) }

// LossByEmptying says which values the copy of a table has that the source may not, or returns "". The caller may then empty it.
func (l Ledger) LossByEmptying(ctx context.Context, table sqldb.Name, to *sqldb.Table, isCopied func(column string) bool) (string, error) {
	isAtRisk, err := l.HasLostChanges(ctx)
	if isAtRisk {
		isAtRisk, err = l.DB.HasRows(ctx, to, "1 = 1")
	}
	switch {
	case err != nil:
		return "", err
	case isAtRisk:
		return "the source has lost changes, as after a restore, so the target keeps its rows; to follow the source, run weir copy verify --repair", nil
	}
	return l.ownValues(ctx, table, to, isCopied)
}
