package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/counters"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
	"github.com/weirstream/weir/internal/tools/dbcopy/verify"
)

// FinishOptions are what the user gives to a cutover.
type FinishOptions struct {
	Limits
	Timeout time.Duration // for the source to be quiet
	Accept  []string      // patterns of the objects that may differ; see also [rowsPrefix] and [openTransactions]
	// Succeeded tells the user that the target can take over. Until it has returned, an interrupted cutover can be repeated.
	Succeeded func(*verify.Report)
}

// ErrNotEqual means that a copy was not finished because of its verification.
var ErrNotEqual = errors.New("the copy is not proven equal, so it goes on; run weir copy verify --repair, and then finish again")

// cutover is one attempt to finish a copy. It has two marks in the ledger, which tell a later command what a kill has left:
//
//   - Before the sink is stopped, the cutover has begun. From then on the target may have triggers and foreign keys, so the sink is resumed
//     only by [Copy.takeBack]. Any command does that, once it gets the lock.
//   - After the last check, it is proven. The point of no return is the deletion of the source connector. After that nothing is taken back,
//     since the application may have moved, and only the cleanup is left to do.
type cutover struct {
	*Copy
	FinishOptions

	report   *verify.Report
	followed *string      // the digest for which the sink has been enabled to write
	quiet    *sourceState // when it was found quiet
	counters map[string]string
	unlock   func() // nil until the source is quiet
}

// Finish is the cutover: it completes the target, proves that it equals the quiet source, and removes the copy. If it refuses, the copy
// goes on. With an error it returns the verification, if it got that far.
func (c *Copy) Finish(ctx context.Context, o FinishOptions) (*verify.Report, error) {
	f := &cutover{Copy: c, FinishOptions: o}
	defer f.release()
	steps := []func(context.Context) error{c.takeBack, f.checkEarly, f.settle, f.fillTables, f.verifyRows, f.commit}
	if selection, err := c.PastReturn(ctx); err != nil {
		return nil, err
	} else if selection != nil {
		c.Selection, steps = *selection, []func(context.Context) error{f.proveAgain}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return f.report, err
		}
	}
	if err := c.cleanUp(ctx); err != nil {
		return f.report, fmt.Errorf("the copy is proven equal, but could not be cleaned up: %w\nkeep the source's writers stopped, and finish again", err)
	}
	o.Succeeded(f.report)
	if err := c.forget(ctx, copystate.Finished); err != nil {
		c.Say("warning: traces of the copy stay until weir copy remove is run: %v", err)
	}
	return nil, nil
}

// PastReturn returns the selection of a copy whose cutover was interrupted after its point of no return, or nil.
func (c *Copy) PastReturn(ctx context.Context) (*sqldb.Selection, error) {
	if c.Target == nil {
		return nil, nil
	}
	stored, err := c.Stored(ctx)
	if err != nil || stored.Source != nil {
		return nil, err
	}
	facts, err := c.ledger().Summary(ctx)
	return facts.Proven(), err
}

func (f *cutover) release() {
	if f.unlock != nil {
		f.unlock()
		f.unlock = nil
	}
}

// rowsPrefix begins a pattern of the tables and sequences whose values may differ. A pattern for a hundred views also matches tables, and
// must not waive their verification.
const rowsPrefix = "rows:"

func (f *cutover) acceptsRows(name string) bool {
	return slices.ContainsFunc(f.Accept, func(text string) bool {
		pattern, isForRows := strings.CutPrefix(text, rowsPrefix)
		return isForRows && ddl.MatchesName(pattern, name)
	})
}

func (f *cutover) acceptsWriters() bool { return slices.Contains(f.Accept, openTransactions) }

// checkEarly refuses for what no later step can change, before the user has waited for anything.
func (f *cutover) checkEarly(ctx context.Context) error {
	d, err := f.databases(ctx)
	if err != nil {
		return err
	}
	if missing := counters.MissingGrants(d); len(missing) > 0 {
		return errors.New(strings.Join(missing, "\n"))
	}
	var leftOut []string
	for _, t := range d.Source.Tables {
		if !f.Selection.Includes(t.Name) {
			leftOut = append(leftOut, t.Name.String())
		}
	}
	if len(leftOut) > 0 {
		f.Say("note: these tables are not part of the copy: %s", abridge(leftOut))
	}
	if !f.acceptsWriters() {
		if err := f.checkWritersVisible(ctx); err != nil {
			return err
		}
	}
	s, err := f.compareSchemas(ctx)
	if err != nil {
		return err
	}
	choice := s.choose(ddl.Everything(ddl.Cutover, true))
	return f.refuse(&schemaResult{Blocked: choice.Blocked, Held: choice.Held})
}

// refuse returns an error with the differences that are left, unless the user has accepted all.
func (f *cutover) refuse(r *schemaResult) error {
	var lines []string
	add := func(d ddl.Difference, why string) {
		if line := "  " + d.String() + ": " + why; !r.IsAccepted(d, f.Accept) && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	for _, d := range r.Blocked {
		add(d, d.Obstacle)
	}
	for _, d := range r.Held {
		add(d, heldReason+"; to follow the source, run weir copy verify --repair, or drop it")
	}
	for _, d := range r.Due {
		add(d, r.whyLeft(d))
	}
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("the target's schema is not the source's, so the copy goes on:\n%s\n"+
		"change that in the target, or finish without it by giving each kind and name to --accept, as in --accept 'view public.totals'", strings.Join(lines, "\n"))
}

// reach brings the tables that the sink writes to one phase, and the others to another.
func (f *cutover) reach(ctx context.Context, written, others ddl.Phase) (*schemaResult, error) {
	t, err := f.awaitSent(ctx, f.MaxLag, f.Timeout)
	if err != nil {
		return nil, err
	}
	stored, err := f.Stored(ctx)
	if err != nil {
		return nil, err
	}
	isWritten := f.sinkTables(stored.Sink)
	goal := ddl.Goal{MayDrop: !progressOf(t).sourceHasGap, Phase: func(table sqldb.Name) ddl.Phase {
		if table == (sqldb.Name{}) || isWritten(table) {
			return written
		}
		return others
	}}
	return f.reachFully(ctx, func(*schemaChanges) (ddl.Goal, error) { return goal, nil })
}

// settle waits for the source to be quiet, takes the lock, and resolves what the rows of the target then allow. If that has emptied a
// table, it waits again, and without the lock, which weir copy run may need to fill it.
func (f *cutover) settle(ctx context.Context) (err error) {
	const maxAttempts = 3
	for range maxAttempts {
		if err := f.awaitQuiet(ctx); err != nil {
			return err
		}
		if f.unlock, err = f.lockTarget(ctx); err != nil {
			return err
		}
		r, err := f.reach(ctx, ddl.Current, ddl.Open)
		if err != nil {
			return err
		} else if r.emptied {
			f.release()
			continue
		}
		f.Say("the source is quiet, and the target has its last change")
		if f.counters, err = f.readCounters(ctx); err != nil {
			return err
		}
		return f.refuse(&schemaResult{Held: r.choose(ddl.Everything(ddl.Cutover, !progressOf(f.tracker).sourceHasGap)).Held})
	}
	return errors.New("tables of the target had to be created again and again, so the copy goes on; finish again")
}

// fillTables copies the tables that are not followed, and builds their indexes.
func (f *cutover) fillTables(ctx context.Context) error {
	if err := f.fillAside(ctx, f.acceptsRows); err != nil || len(f.filled) == 0 {
		return err
	}
	_, err := f.reach(ctx, ddl.Current, ddl.Current)
	return err
}

// fitColumns gives tables that are about to be filled the columns of the source, and returns the catalogs. That takes [ddl.Current], which
// their old rows may not allow, so they are emptied first. A table that only lacks indexes and constraints gets those after its rows.
func (c *Copy) fitColumns(ctx context.Context, d plan.Databases, tables []*sqldb.Table, keepsRows func(table string) bool) (plan.Databases, error) {
	if len(tables) == 0 {
		return d, nil
	}
	s, err := c.compareSchemas(ctx)
	if err != nil {
		return d, err
	}
	goal, outdated := ddl.Everything(ddl.Current, !progressOf(c.tracker).sourceHasGap), map[sqldb.Name]ddl.Phase{}
	for _, t := range tables {
		existing, due := d.Target.Find(d.TargetName(t)), ddl.Choose(s.byTable[t.Name], s.facts, goal).Due
		if existing == nil || !slices.ContainsFunc(due, func(x ddl.Difference) bool { return x.Kind == ddl.Column || !x.Missing }) {
			continue
		}
		if outdated[t.Name] = ddl.Current; !keepsRows(t.Name.String()) {
			if err := c.Target.Delete(ctx, existing, "1 = 1"); err != nil {
				return d, err
			}
		}
	}
	if len(outdated) == 0 {
		return d, nil
	}
	goal.Phase = goalOf(outdated).Phase
	if _, err := c.reachFully(ctx, func(*schemaChanges) (ddl.Goal, error) { return goal, nil }); err != nil {
		return d, err
	}
	return c.databases(ctx)
}

// verifyRows compares all rows.
func (f *cutover) verifyRows(ctx context.Context) (err error) {
	if f.report, err = f.verifyTables(ctx, f.Limits, nil); err != nil {
		return err
	}
	if err := f.Record(ctx, f.report); err != nil {
		return err
	}
	if unequal := f.unequal(f.report); len(unequal) > 0 {
		return fmt.Errorf("%w. To finish with these tables as they are, give each name to --accept: %s", ErrNotEqual,
			rowsPrefix+strings.Join(unequal, ", "+rowsPrefix))
	} else if f.report.Reason != "" {
		return ErrNotEqual
	}
	return nil
}

// unequal returns the tables that are neither equal nor accepted.
func (f *cutover) unequal(report *verify.Report) (tables []string) {
	for _, t := range report.Tables {
		if t.Result != verify.Equal && !f.acceptsRows(t.Table) {
			tables = append(tables, t.Table)
		}
	}
	return tables
}

// commit stops the sink, completes the target, and checks that the source has stayed quiet. The source connector goes on, since it is what
// sees a late change. Any failure takes all of that back.
func (f *cutover) commit(ctx context.Context) (err error) {
	defer func() {
		if err == nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Minute)
		defer cancel()
		failure := f.begin(ctx) // without the lock, another process may have taken back only the first steps
		if failure == nil {
			failure = f.takeBack(ctx)
		}
		if failure != nil {
			err = fmt.Errorf("%w\nthe target is not written until weir copy run or weir copy finish has taken back the cutover: %w", err, failure)
		}
	}()
	if err := f.begin(ctx); err != nil {
		return err
	}
	if err := f.stop(ctx, f.Name.Sink()); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{f.completeSchema, f.setSequences, f.copyContents, f.checkStillQuiet, f.seal} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if err := f.ledger().SetProven(ctx, f.Selection); err != nil {
		return err
	}
	if f.hasLostLock(ctx) {
		return errors.New("the cutover has lost its lock, because the target has ended an idle session, so the copy goes on; finish again")
	}
	return nil
}

// begin marks the cutover under the lock, whose session may not have outlived a long verification.
func (f *cutover) begin(ctx context.Context) (err error) {
	if f.hasLostLock(ctx) {
		f.release()
		if f.unlock, err = f.lockTarget(ctx); err != nil {
			return err
		}
	}
	return f.ledger().BeginCutover(ctx)
}

// completeSchema resolves all that is left. Its last comparison is the proof of the catalog.
func (f *cutover) completeSchema(ctx context.Context) error {
	r, err := f.reach(ctx, ddl.Cutover, ddl.Cutover)
	if err != nil {
		return err
	} else if r.emptied {
		return errors.New("a table of the target had to be created again after the verification, so the copy goes on; finish again")
	}
	if f.report.ForgetSurplus(); len(r.Foreign) > 0 {
		f.Say("note: the target keeps what only it has: %s", abridge(objectNames(r.Foreign)))
	}
	return f.conclude(r)
}

// conclude refuses, or else names what the user has accepted.
func (f *cutover) conclude(r *schemaResult) error {
	if err := f.refuse(r); err != nil {
		return err
	}
	for _, name := range objectNames(slices.Concat(r.Blocked, r.Held, r.Due)) {
		f.Say("accepted: %s is not as in the source", name)
	}
	return nil
}

func (f *cutover) setSequences(ctx context.Context) error { return f.moveSequences(ctx, f.acceptsRows) }

func (c *Copy) moveSequences(ctx context.Context, mayStayAhead func(name string) bool) error {
	d, err := c.databases(ctx)
	if err != nil {
		return err
	}
	return counters.Mover{Source: c.Source, Target: c.Target, Catalogs: d, MayStayAhead: mayStayAhead, Say: c.Say}.Move(ctx)
}

// copyContents copies what is outside of the tables, such as large objects.
func (f *cutover) copyContents(ctx context.Context) error {
	if finisher, ok := f.targetComparer().(ddl.Finisher); ok {
		return f.resolveOnce(ctx, finisher.Contents)
	}
	return nil
}

func (f *cutover) seal(ctx context.Context) error {
	if sealer, ok := f.targetComparer().(ddl.Sealer); ok {
		return f.resolveOnce(ctx, sealer.Seal)
	}
	return nil
}

// resolveOnce is for differences that check their own results.
func (f *cutover) resolveOnce(ctx context.Context, list func(context.Context) ([]ddl.Difference, error)) error {
	differences, err := list(ctx)
	if err != nil {
		return err
	}
	s := &schemaChanges{copy: f.Copy, differences: differences, hasTables: true, resolver: &ddl.Resolver{Ledger: f.ledger(), Recreate: f.recreate}}
	if s.facts, err = f.ledger().Read(ctx); err != nil {
		return err
	}
	r := &schemaResult{Choice: s.choose(ddl.Everything(ddl.Cutover, true)), failures: map[ddl.Object]error{}}
	outcome, err := s.apply(ctx, r.Due)
	if err != nil {
		return err
	}
	r.note(outcome)
	r.Due = slices.DeleteFunc(r.Due, func(d ddl.Difference) bool { return r.failures[d.Object] == nil })
	return f.conclude(r)
}

// proveAgain is for a cutover that was interrupted while it cleaned up. The user may have taken that for a refusal, and started the
// source's writers again, which no connector has seen. It changes no row, since the user may just as well have moved to the target.
func (f *cutover) proveAgain(ctx context.Context) (err error) {
	f.Say("an earlier weir copy finish has ended the copy, but not cleaned up")
	if f.unlock, err = f.lockTarget(ctx); err != nil {
		return err
	}
	host := f.Host
	f.Host = nil
	defer func() { f.Host = host }()
	activity, err := f.openWriters(ctx, f.Timeout)
	if err != nil {
		return err
	}
	if f.report, err = f.verifyTables(ctx, Limits{Rate: f.Rate}, nil); err != nil {
		return err
	}
	s, err := f.compareSchemas(ctx)
	if err != nil {
		return err
	}
	choice := s.choose(ddl.Everything(ddl.Cutover, true))
	differing := slices.DeleteFunc(slices.Concat(choice.Due, choice.Blocked, choice.Held), func(d ddl.Difference) bool { return choice.IsAccepted(d, f.Accept) })
	if changes := slices.Concat(f.unequal(f.report), objectNames(differing), activity); len(changes) > 0 {
		return fmt.Errorf("the databases have changed since then (%s), and the copy cannot go on. If the application uses the target, "+
			"clean up with weir copy remove. If it uses the source, do that too, and start another copy", abridge(changes))
	}
	return f.moveSequences(ctx, func(string) bool { return true })
}
