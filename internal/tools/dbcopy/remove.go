package dbcopy

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Remove ends the copy in a state. It deletes what the copy has made for its own use, and keeps the rows of the target. It does as much
// as it can without a host or a target, and can be repeated.
func (c *Copy) Remove(ctx context.Context, state string) error {
	if c.Host != nil {
		for _, connector := range []string{c.Name.Source(), c.Name.Sink()} {
			if err := c.call(ctx, http.MethodDelete, connector, "?cleanup=true", nil, nil); err != nil && !errors.Is(err, ErrNotStarted) {
				// The cleanup needs the connector's database, which may be gone for good.
				if err := c.call(ctx, http.MethodDelete, connector, "", nil, nil); err != nil && !errors.Is(err, ErrNotStarted) {
					return err
				}
			}
		}
	}
	if err := c.dropSlot(ctx); err != nil {
		return err
	}
	if err := errors.Join(c.cleanTarget(ctx), c.removeLock()); err != nil || c.Host == nil {
		return err
	}
	if err := c.deleteTopics(ctx); err != nil {
		return err
	}
	return c.publish(ctx, copystate.EndPart, state)
}

// cleanTarget restores the triggers, deletes the sink's state, and drops those of Weir's tables that are then empty.
func (c *Copy) cleanTarget(ctx context.Context) error {
	if c.Target == nil {
		return nil
	}
	catalog, err := c.Target.Catalog(ctx)
	if err != nil {
		return err
	}
	restored, err := c.restoreTriggers(ctx, catalog)
	if len(restored) > 0 {
		c.Say("restored the triggers %s", strings.Join(restored, ", "))
	}
	for _, t := range catalog.Internal {
		if t.Name.Table != sqldb.TriggersTable && err == nil {
			err = c.Target.Exec(ctx, "DELETE FROM "+t.Name.Table+" WHERE connector = '"+c.Name.Sink()+"'")
		}
	}
	var drops []string
	for _, t := range catalog.Internal {
		if err != nil {
			break
		}
		witness := t // an empty table of positions may be another sink's
		if t.Name.Table == sqldb.PositionsTable {
			witness = cmp.Or(catalog.FindInternal(sqldb.OffsetsTable), t)
		}
		var used bool
		if used, err = c.Target.HasRows(ctx, witness, "1 = 1"); !used {
			drops = append(drops, "DROP TABLE "+t.Name.Table)
		}
	}
	if err != nil {
		return err
	}
	if err := c.Target.Exec(ctx, drops...); err != nil {
		c.Say("warning: empty tables of the copy stay in the target, where you can drop them: %v", err)
	}
	return nil
}
