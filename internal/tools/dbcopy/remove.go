package dbcopy

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// HasTraces reports whether there is anything that [Copy.Remove] would remove.
func (c *Copy) HasTraces(ctx context.Context) (bool, error) {
	stored, err := c.Stored(ctx)
	if err != nil || stored.Sink != nil || stored.Source != nil {
		return true, err
	}
	if c.Target != nil {
		catalog, err := c.Target.Catalog(ctx)
		if err != nil || catalog.FindInternal(sqldb.TriggersTable) != nil {
			return true, err
		}
		for _, t := range catalog.Internal {
			if found, err := c.Target.HasRows(ctx, t, "connector = '"+c.Name.Sink()+"'"); err != nil || found {
				return true, err
			}
		}
	}
	if published, err := c.hasPublication(ctx); err != nil || published {
		return true, err
	}
	slot, err := c.Slot(ctx)
	return slot != nil, err
}

// Remove ends the copy without a cutover. It deletes what the copy has made for its own use, and keeps the rows of the target. It does
// as much as it can if the host, the source or the target is out of reach, and can be repeated.
func (c *Copy) Remove(ctx context.Context) error {
	if err := c.deleteConnectors(ctx); err != nil {
		return err
	}
	failure := c.dropSlot(ctx)
	if errors.Is(failure, errElsewhere) && c.Host == nil { // its sink may be writing
		return failure
	}
	if c.Target != nil {
		if err := c.awaitNoLoad(ctx); err != nil {
			return errors.Join(failure, err)
		}
		unlock, err := c.lockTarget(ctx)
		if err != nil {
			return errors.Join(failure, err)
		}
		defer unlock()
		failure = errors.Join(failure, c.cleanTarget(ctx), c.restoreSuspended(ctx))
	}
	return errors.Join(failure, c.cleanHost(ctx), c.forget(ctx, copystate.Removed))
}

// cleanUp follows a proven cutover. It leaves what a second weir copy finish needs: the ledger, and the process of weir copy run.
func (c *Copy) cleanUp(ctx context.Context) error {
	if err := c.deleteConnectors(ctx); err != nil {
		return err
	}
	return errors.Join(c.cleanTarget(ctx), c.dropSlot(ctx), c.cleanHost(ctx))
}

func (c *Copy) cleanHost(ctx context.Context) error {
	if c.Host == nil {
		return nil
	}
	return c.deleteTopics(ctx)
}

// forget is the last step of a copy. It makes weir copy run exit, and deletes the ledger.
func (c *Copy) forget(ctx context.Context, state string) error {
	if c.Host != nil {
		if err := c.publish(ctx, copystate.EndPart, state); err != nil {
			return err
		}
	}
	if c.Target == nil {
		return nil
	}
	return errors.Join(c.ledger().Remove(ctx), c.Target.RemoveLock(c.Name.Prefix()))
}

func (c *Copy) deleteConnectors(ctx context.Context) error {
	if c.Host == nil {
		return nil
	}
	for _, connector := range []string{c.Name.Source(), c.Name.Sink()} {
		if err := c.call(ctx, http.MethodDelete, connector, "?cleanup=true", nil, nil); err != nil && !errors.Is(err, ErrNotStarted) {
			// The cleanup needs the connector's database, which may be gone for good.
			if err := c.call(ctx, http.MethodDelete, connector, "", nil, nil); err != nil && !errors.Is(err, ErrNotStarted) {
				return err
			}
		}
	}
	return nil
}

// restoreSuspended gives the target back what the copy has taken from it for the sink's sake. A cutover has done that from the source.
func (c *Copy) restoreSuspended(ctx context.Context) error {
	facts, err := c.ledger().Summary(ctx)
	if err != nil || facts.Proven() != nil {
		return err
	}
	for _, failure := range (&ddl.Resolver{Ledger: c.ledger()}).Restore(ctx, facts) {
		c.Say("warning: %v", failure)
	}
	return nil
}

// cleanTarget restores the triggers, deletes the sink's state, and drops those of Weir's tables that are then empty.
func (c *Copy) cleanTarget(ctx context.Context) error {
	catalog, err := c.Target.Catalog(ctx)
	if err != nil {
		return err
	}
	catalog.Internal = slices.DeleteFunc(catalog.Internal, func(t *sqldb.Table) bool { return t.Name.Table == sqldb.LedgerTable })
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
			drops = append(drops, c.Target.Kind.DropOwn(t.Name.Table))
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
