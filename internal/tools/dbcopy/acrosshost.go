package dbcopy

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// acrossHost is a copy as the comparer for different kinds of databases sees it.
type acrossHost struct {
	copy   *Copy
	target *sqldb.DB // an empty stand-in if the file of SQLite does not exist yet
}

// Facts reads the ledger.
func (h acrossHost) Facts(ctx context.Context) (ddl.Facts, error) {
	return ddl.Ledger{DB: h.target, Connector: h.copy.Name.Sink()}.Read(ctx)
}

// Followed reads the topics of the sink.
func (h acrossHost) Followed(ctx context.Context) (func(sqldb.Name) bool, error) {
	stored, err := h.copy.Stored(ctx)
	return h.copy.sinkTables(stored.Sink), err
}

// SendRow does nothing if the user has forbidden the sink to add columns.
func (h acrossHost) SendRow(ctx context.Context, t *sqldb.Table) error {
	c := h.copy
	stored, err := c.Stored(ctx)
	if err != nil || !plan.AddsColumns(stored.Sink) || t.Key() == nil {
		return err
	}
	filter := fmt.Sprintf("(%s) = (SELECT %[1]s FROM %s ORDER BY %[1]s LIMIT 1)", c.Source.Kind.QuoteAll(t.Key()), c.Source.Kind.From(t))
	if err := c.resend(ctx, t.Name.String(), filter); err != nil {
		return err
	}
	_, err = c.awaitCurrent(ctx, time.Minute)
	return err
}
