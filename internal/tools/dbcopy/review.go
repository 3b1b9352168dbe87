package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// reviewInterval is how often the tables that are set aside are measured again. That also renews their records, which would expire.
const reviewInterval = 10 * time.Minute

// review decides which tables are set aside. The supervisor has one, and so has each command that waits for the copy.
type review struct {
	consent plan.Consent

	version  string // of the source's keys and the copy's tables, at the last review
	checkAt  time.Time
	renewAt  time.Time
	stuck    stuck
	aside    []copystate.Aside
	problems []copystate.Problem
}

// A move is what a review does with a table.
type move int8

const (
	stay     move = iota
	unfollow      // it is followed, and cannot be any more
	admit         // it is new, and cannot be followed
	renew         // it stays set aside
	release       // it was set aside, and can be followed now
	forget        // its record is obsolete
)

// standing is what a review knows of a table.
type standing struct {
	selected   bool // and the source has it
	followable bool // by its definition
	captured   bool // by the source connector
	written    bool // by the sink
	recorded   bool
	stopped    bool // by a value, as its record says
}

// next returns the move for a table. A crash can interrupt any move, after which this returns one that completes it.
func (s standing) next() move {
	switch {
	case s.selected:
		return s.nextOfSelected()
	case s.recorded:
		return forget
	}
	return stay
}

func (s standing) nextOfSelected() move {
	switch {
	case s.captured && (!s.followable || s.stopped && !s.written):
		return unfollow
	case s.captured && s.recorded && !s.stopped:
		return forget
	case s.stopped || s.recorded && !s.followable:
		return renew
	case s.recorded:
		return release
	case !s.followable:
		return admit
	}
	return stay
}

// reviewTables sets aside the tables that cannot be followed, and releases those that can be again. It reports whether it has looked at
// the catalog, after which the connectors may have other tables.
func (c *Copy) reviewTables(ctx context.Context, r *review, t *tracker, m *migrations) (reviewed bool, err error) {
	if t.source.isPaused() || t.sink.isPaused() { // by a user or by the cutover; a move would resume it
		return false, nil
	}
	if moved, err := c.unblock(ctx, &r.stuck, t, m); moved || err != nil {
		r.checkAt = time.Time{}
		return moved, err
	}
	start := c.Clock.Now()
	if start.Before(r.checkAt) {
		return false, nil
	}
	version, err := c.Source.KeysDigest(ctx)
	if err != nil {
		return false, err
	}
	version += fmt.Sprint(t.tables, len(r.aside)) // each move is reviewed again, since its cause may have come and gone between two digests
	r.checkAt = start.Add(min(max(superviseInterval/2, 10*c.Clock.Now().Sub(start)), time.Minute))
	if version == r.version && start.Before(r.renewAt) {
		return false, nil
	}
	unlock, err := c.tryLockTarget(ctx)
	if unlock == nil {
		return false, err
	}
	defer unlock()
	if err := c.moveTables(ctx, r, !start.Before(r.renewAt)); err != nil {
		r.checkAt = c.Clock.Now().Add(recheckInterval)
		return false, err
	}
	if r.version = version; len(r.problems) > 0 {
		r.renewAt = start.Add(recheckInterval)
	} else if !start.Before(r.renewAt) {
		r.renewAt = start.Add(reviewInterval)
	}
	return true, r.read(ctx, c)
}

func (r *review) read(ctx context.Context, c *Copy) error {
	records, err := c.readAside(ctx)
	if err == nil {
		r.aside = slices.SortedFunc(maps.Values(records), func(a, b copystate.Aside) int { return strings.Compare(a.Table, b.Table) })
	}
	return err
}

// moveTables makes the move of each table. measures reports whether the sizes of all that stay set aside are due.
func (c *Copy) moveTables(ctx context.Context, r *review, measures bool) error {
	stored, err := c.Stored(ctx)
	if err != nil || stored.Source == nil {
		return err
	}
	records, err := c.readAside(ctx)
	if err != nil {
		return err
	}
	d, err := c.databases(ctx)
	if err != nil {
		return err
	}
	moves := c.chooseMoves(d, stored, records)
	var leaving []copystate.Aside
	for _, t := range moves[unfollow] {
		leaving = append(leaving, c.updatedRecord(ctx, d, t, records))
	}
	err = c.unfollow(ctx, d, leaving...)
	for _, t := range moves[forget] {
		err = errors.Join(err, c.forgetAside(ctx, t.Name.String()))
	}
	for _, t := range moves[renew] {
		old := records[t.Name.String()]
		if reason, remedy := d.Aside(t); measures || reason != "" && (reason != old.Reason || remedy != old.Remedy) {
			err = errors.Join(err, c.recordAside(ctx, c.updatedRecord(ctx, d, t, records)))
		}
	}
	for _, t := range moves[release] {
		err = errors.Join(err, c.release(ctx, d, t))
	}
	problems, failure := c.admit(ctx, d, moves[admit], r.consent)
	r.problems = problems
	return errors.Join(err, failure)
}

func (c *Copy) chooseMoves(d plan.Databases, stored plan.Connectors, records map[string]copystate.Aside) map[move][]*sqldb.Table {
	moves, captured, isWritten := map[move][]*sqldb.Table{}, setOf(plan.Tables(stored.Source)), c.sinkTables(stored.Sink)
	gone := maps.Clone(records)
	for _, t := range c.Selection.Of(d.Source) {
		name := t.Name.String()
		reason, _ := d.Aside(t)
		record, recorded := records[name]
		m := standing{true, reason == "", captured[name], isWritten(t.Name), recorded, record.Stopped}.next()
		moves[m] = append(moves[m], t)
		delete(gone, name)
	}
	for name := range gone {
		m := standing{recorded: true}.next()
		moves[m] = append(moves[m], &sqldb.Table{Name: d.NameOf(name)})
	}
	return moves
}

// updatedRecord prefers a reason in the table's definition to a value, since a repair cannot help then.
func (c *Copy) updatedRecord(ctx context.Context, d plan.Databases, t *sqldb.Table, records map[string]copystate.Aside) copystate.Aside {
	a := c.describeAside(ctx, d, t)
	if a.Reason == "" {
		a = records[a.Table]
		a.Bytes = c.sizeOf(ctx, t.Name)
	}
	return a
}

// release makes a table that was set aside a new table with an empty copy, which then joins like any other.
func (c *Copy) release(ctx context.Context, d plan.Databases, t *sqldb.Table) error {
	if loss, err := c.empty(ctx, d, t); err != nil {
		return err
	} else if loss != "" {
		return c.recordAside(ctx, copystate.Aside{Table: t.Name.String(), Bytes: c.sizeOf(ctx, t.Name), Reason: loss})
	}
	if err := c.reset(ctx, t.Name); err != nil {
		return err
	}
	return c.forgetAside(ctx, t.Name.String())
}

// describe adds the tables that are set aside to a status. One that has stopped is also a problem, since its copy falls behind.
func (r *review) describe(status *copystate.Status, isSameKind bool) {
	advice := stoppedAdvice
	if isSameKind {
		advice = "weir copy finish copies it directly. To have it followed again: " + stoppedAdvice
	}
	status.Aside, status.Problems = r.aside, append(status.Problems, r.problems...)
	for _, a := range r.aside {
		if a.Stopped {
			status.Problems = append(status.Problems, copystate.Problem{
				Table: a.Table, Text: a.Table + " is set aside, because a change cannot be copied: " + a.Reason + ".", Advice: advice, NeedsRepair: true,
			})
		}
	}
}

// stuck decides whether a record that a connector fails on is to blame.
//
// A sink also fails on a record that is ahead of the target's schema, and either connector for causes that pass. So a table is set aside
// only if its connector fails in the same way once more, in a task that has started after the schema had all that it can get.
type stuck struct {
	failure   string // the table and the cause, which has the record's position
	since     time.Time
	restarted bool
}

// maxSchemaWait bounds how long all tables wait for a migration that might let one of them go on.
const maxSchemaWait = 10 * time.Minute

// The steps for a connector that fails on a record.
const (
	waitForSchema = iota
	restartConnector
	blameTable
)

// next takes a failure, and the last time at which the target's schema is known to have lacked nothing that can be resolved.
func (s *stuck) next(failure string, now, schemaSettled time.Time) int {
	if failure != s.failure {
		*s = stuck{failure: failure, since: now}
	}
	switch {
	case s.restarted:
		return blameTable
	case schemaSettled.Before(s.since) && now.Sub(s.since) < maxSchemaWait:
		return waitForSchema
	}
	return restartConnector
}

// unblock takes the next step for a connector that fails on a record. It reports whether it has set a table aside.
func (c *Copy) unblock(ctx context.Context, s *stuck, t *tracker, m *migrations) (moved bool, err error) {
	now := c.Clock.Now()
	connector, settled := c.Name.Source(), now
	table, cause := c.blockedBy(t, &t.source)
	if table == "" {
		connector, settled = c.Name.Sink(), m.settledAt()
		table, cause = c.blockedBy(t, &t.sink)
	}
	if table == "" {
		return false, nil
	}
	step := s.next(table+"\n"+cause, now, settled)
	if step == waitForSchema {
		return false, nil
	}
	unlock, err := c.tryLockTarget(ctx)
	if unlock == nil {
		return false, err
	}
	defer unlock()
	if step == restartConnector {
		err = c.whileStopped(ctx, connector, func() error { return nil })
		s.restarted = err == nil
		return false, err
	}
	*s = stuck{}
	return true, c.setAside(ctx, table, cause)
}
