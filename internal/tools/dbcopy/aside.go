package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/convert"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/load"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A selected table is either followed, or copied whole during the cutover. The source connector's list alone decides which, so no table can
// be missed by both.
//
// A table that is not to be followed is set aside: it has a record in the status topic. The record says why, keeps the supervisor from
// adding the table again, and shows that its copy has been checked, so that the rows there may be replaced.

// readAside returns the records of the tables that are set aside.
func (c *Copy) readAside(ctx context.Context) (map[string]copystate.Aside, error) {
	records := map[string]copystate.Aside{}
	if c.Host == nil {
		return records, nil
	}
	all, err := copystate.ReadAside(ctx, c.Host.Cluster, c.Host.Client, string(c.Name))
	if err != nil {
		return nil, fmt.Errorf("read the status of the copy: %w", err)
	}
	for _, a := range all {
		records[a.Table] = a
	}
	return records, nil
}

func (c *Copy) recordAside(ctx context.Context, a copystate.Aside) error {
	return c.publish(ctx, copystate.AsidePart(a.Table), a)
}

func (c *Copy) forgetAside(ctx context.Context, table string) error {
	return c.publish(ctx, copystate.AsidePart(table), nil)
}

// describeAside returns the record of a table that cannot be followed because of its definition. It has no reason if the table can be.
func (c *Copy) describeAside(ctx context.Context, d plan.Databases, t *sqldb.Table) copystate.Aside {
	a := copystate.Aside{Table: t.Name.String()}
	if a.Reason, a.Remedy = d.Aside(t); a.Reason != "" {
		a.Bytes = c.sizeOf(ctx, t.Name)
	}
	return a
}

// sizeOf returns 0 for a table that a migration has locked. The next review has its size.
func (c *Copy) sizeOf(ctx context.Context, table sqldb.Name) int64 {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	size, _ := c.Source.Size(ctx, table)
	return size
}

// startAside replaces the records of an earlier copy with this name by those of a new one.
func (c *Copy) startAside(ctx context.Context, p *Plan) error {
	if p.Continues {
		return nil
	}
	earlier, err := c.readAside(ctx)
	for table := range earlier {
		err = errors.Join(err, c.forgetAside(ctx, table))
	}
	for i := 0; i < len(p.Aside) && err == nil; i++ {
		if err = c.suspendTriggers(ctx, p.AsideTables[i].Suspend); err == nil {
			err = c.recordAside(ctx, p.Aside[i])
		}
	}
	if err != nil || len(p.Tables) > 0 || c.Source.Kind != sqldb.PostgreSQL {
		return err
	}
	// The connector refuses to create an empty publication.
	if found, err := c.hasPublication(ctx); found || err != nil {
		return err
	}
	return c.Source.Exec(ctx, "SET TRANSACTION READ WRITE; CREATE PUBLICATION "+c.Name.Slot()+" WITH (publish_via_partition_root = true)")
}

// setAside stops following a table because of a value.
func (c *Copy) setAside(ctx context.Context, table, cause string) error {
	const maxCause = 1000 // it may quote a value
	d, err := c.databases(ctx)
	if err != nil {
		return err
	}
	cause = strings.ToValidUTF8(cause[:min(len(cause), maxCause)], "")
	return c.unfollow(ctx, d, copystate.Aside{Table: table, Bytes: c.sizeOf(ctx, d.NameOf(table)), Reason: cause, Stopped: true})
}

// unfollow takes tables out of the publication and the connectors. Their copies keep their rows.
func (c *Copy) unfollow(ctx context.Context, d plan.Databases, records ...copystate.Aside) error {
	if len(records) == 0 {
		return nil
	}
	stored, err := c.Stored(ctx)
	if err != nil {
		return err
	} else if stored.Source == nil || stored.Sink == nil {
		return ErrNotStarted
	}
	var published []*sqldb.Table
	wanted := stored
	for _, a := range records {
		if err := errors.Join(c.keepGap(ctx, a.Table), c.recordAside(ctx, a)); err != nil {
			return err
		}
		wanted = wanted.Without(c.Name, a.Table)
		if t := d.Source.Find(d.NameOf(a.Table)); t != nil && d.Source.Kind == sqldb.PostgreSQL {
			published = append(published, t)
		}
	}
	return c.whileStopped(ctx, c.Name.Source(), func() error { // a running task would publish them again
		return errors.Join(c.unpublish(ctx, published), c.configure(ctx, stored, wanted))
	})
}

// keepGap moves a table's gap to the ledger, since the source connector forgets it with the table.
func (c *Copy) keepGap(ctx context.Context, table string) error {
	if c.tracker == nil || !c.tracker.hasGap(table) {
		return nil
	}
	return c.ledger().NoteLostChanges(ctx)
}

// admit checks and creates the copies of new tables that are not to be followed. It returns a problem for each that the target refuses.
func (c *Copy) admit(ctx context.Context, d plan.Databases, tables []*sqldb.Table, consent plan.Consent) (problems []copystate.Problem, err error) {
	var names []sqldb.Name
	var admitted []plan.Table
	for _, t := range tables {
		p, err := c.planTable(ctx, d, t, consent)
		if len(p.Errors) > 0 {
			problems = append(problems, copystate.Problem{Table: p.Name, Text: "a new table cannot be copied: " + strings.Join(p.Errors, "; ")})
			continue
		}
		if err == nil {
			err = c.suspendTriggers(ctx, p.Suspend)
		}
		if err != nil {
			return nil, err
		}
		names, admitted = append(names, t.Name), append(admitted, p)
	}
	if len(names) > 0 {
		err = c.converge(ctx, goalFor(ddl.Open, names...), admitted...)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		a := c.describeAside(ctx, d, d.Source.Find(names[i]))
		if a.Reason == "" {
			a.Reason = "it had not joined the copy yet"
		}
		err = c.recordAside(ctx, a)
	}
	return problems, err
}

// reset prepares a table that was set aside for being followed from now on. Its topic must not have older changes, which lack the
// ones between, and its copy needs the key that it has now.
func (c *Copy) reset(ctx context.Context, table sqldb.Name) error {
	if err := c.discardRecords(ctx, table.String()); err != nil {
		return err
	}
	goal := ddl.Goal{MayDrop: true, Phase: func(name sqldb.Name) ddl.Phase {
		if name != table {
			return ddl.Untouched
		}
		return ddl.Loaded
	}}
	_, err := c.reachFully(ctx, func(*schemaChanges) (ddl.Goal, error) { return goal, nil }) // the supervisor reports what is left
	return err
}

// fillAside empties and fills the copy of each selected table that is not followed. The source must be quiet. A table that may differ
// keeps its rows if that fails.
func (c *Copy) fillAside(ctx context.Context, mayDiffer func(table string) bool) error {
	stored, err := c.Stored(ctx)
	if err != nil {
		return err
	}
	d, tables, err := c.unfollowedTables(ctx, stored)
	if err != nil {
		return err
	}
	if key := d.Overrides(stored).Reshaping(); key != "" && len(tables) > 0 {
		return fmt.Errorf("%s is not followed, and copying it directly would bypass %s; leave it out with weir copy run --exclude-table, or have it "+
			"followed as weir copy status says", tables[0].Name, key)
	}
	if tables, err = c.replaceable(ctx, d, tables, mayDiffer); err != nil {
		return err
	}
	if d, err = c.fitColumns(ctx, d, tables, mayDiffer); err != nil {
		return err
	}
	c.filled = nil
	for _, t := range tables {
		rows, err := c.fill(ctx, d, t)
		if err != nil && mayDiffer(t.Name.String()) {
			c.Say("accepted: %s is not copied: %v", t.Name, err)
			continue
		} else if err != nil {
			return fmt.Errorf("%s is set aside, and cannot be copied: %w\nthe copy goes on; change the value in the source or alter the target's table, "+
				"and finish again", t.Name, err)
		}
		c.Say("%s: copied %s", t.Name, english.Plural(int(rows), "row", ""))
		c.filled = append(c.filled, t.Name.String())
	}
	return nil
}

// replaceable returns the tables whose copies can be emptied without a loss. It fails for any other, unless that may differ.
func (c *Copy) replaceable(ctx context.Context, d plan.Databases, tables []*sqldb.Table, mayDiffer func(string) bool) (kept []*sqldb.Table, _ error) {
	for _, t := range tables {
		switch loss, err := c.lossByEmptying(ctx, d, t); {
		case err != nil:
			return nil, err
		case loss == "":
			kept = append(kept, t)
		case mayDiffer(t.Name.String()):
			c.Say("accepted: %s is not copied: %s", t.Name, loss)
		default:
			return nil, fmt.Errorf("%s is set aside, and %s, or keep it as it is with --accept %s%[1]s", t.Name, loss, rowsPrefix)
		}
	}
	return kept, nil
}

// checkEmptiable refuses to empty a copy that has values of the user's.
func (c *Copy) checkEmptiable(ctx context.Context, table sqldb.Name) error {
	d, err := c.databases(ctx)
	if err != nil || d.Source.Find(table) == nil {
		return err
	}
	loss, err := c.lossByEmptying(ctx, d, d.Source.Find(table))
	if loss != "" {
		return fmt.Errorf("it has changed in a way that ALTER TABLE cannot follow, and %s", loss)
	}
	return err
}

// lossByEmptying says which values the copy of a table has that the source may not, or returns "".
func (c *Copy) lossByEmptying(ctx context.Context, d plan.Databases, t *sqldb.Table) (string, error) {
	to := d.Target.Find(d.TargetName(t))
	if to == nil {
		return "", nil
	}
	return c.ledger().LossByEmptying(ctx, t.Name, to, func(column string) bool {
		ours := t.Column(column)
		return ours != nil && !c.Selection.Excludes(t, ours.Name)
	})
}

// empty deletes the rows of a table's copy, or says what would be lost.
func (c *Copy) empty(ctx context.Context, d plan.Databases, t *sqldb.Table) (loss string, err error) {
	existing := d.Target.Find(d.TargetName(t))
	if loss, err = c.lossByEmptying(ctx, d, t); loss != "" || err != nil || existing == nil {
		return loss, err
	}
	return "", c.Target.Delete(ctx, existing, "1 = 1")
}

// unfollowedTables returns the selected tables that the source connector does not capture, once each has a copy whose rows may be replaced.
func (c *Copy) unfollowedTables(ctx context.Context, stored plan.Connectors) (d plan.Databases, tables []*sqldb.Table, err error) {
	records, err := c.readAside(ctx)
	if err != nil {
		return d, nil, err
	}
	if d, err = c.databases(ctx); err != nil {
		return d, nil, err
	}
	var unchecked []*sqldb.Table
	followed := setOf(plan.Tables(stored.Source))
	for _, t := range c.Selection.Of(d.Source) {
		switch _, recorded := records[t.Name.String()]; {
		case !followed[t.Name.String()]:
			if tables = append(tables, t); !recorded {
				unchecked = append(unchecked, t)
			}
		case recorded: // a crash has left the record
			err = errors.Join(err, c.forgetAside(ctx, t.Name.String()))
		}
	}
	if len(unchecked) == 0 || err != nil {
		return d, tables, err
	}
	problems, err := c.admit(ctx, d, unchecked, plan.Consent{})
	for _, p := range problems {
		err = errors.Join(err, errors.New(p.Text))
	}
	if err == nil {
		d, err = c.databases(ctx)
	}
	return d, tables, err
}

// fill replaces the rows of a table's copy.
func (c *Copy) fill(ctx context.Context, d plan.Databases, t *sqldb.Table) (rows int64, err error) {
	to := d.Target.Find(d.TargetName(t))
	if to == nil {
		return 0, fmt.Errorf("the target has no table %s", d.TargetName(t))
	}
	if direct := (load.Table{From: t, To: to, Columns: c.Selection.Columns(t)}); load.Supports(d.Source, d.Target, direct) {
		return load.Whole(ctx, c.Source, c.Target, direct, "")
	}
	if to.PartlyRemote {
		return 0, errors.New("the target's table has a foreign partition, so its columns need the source's types")
	}
	target, err := c.Target.Clone(ctx) // closing it rolls back
	if err != nil {
		return 0, err
	}
	defer target.Close(ctx)
	if err := target.Exec(ctx, "BEGIN"); err != nil {
		return 0, err
	}
	if err := target.Delete(ctx, to, "1 = 1"); err != nil { // its setting for triggers and foreign keys lasts for the transaction
		return 0, err
	}
	if rows, err = convert.Copy(ctx, c.Source, target, convert.Table{From: t, To: to, Columns: c.Selection.Columns(t)}); err != nil {
		return 0, err
	}
	return rows, target.Exec(ctx, "COMMIT")
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}
