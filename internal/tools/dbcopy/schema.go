package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl/across"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl/mysql"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl/postgres"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// newComparer returns the comparer for a pair of databases.
func (c *Copy) newComparer(target *sqldb.DB) ddl.Comparer {
	source, selection := c.Source, c.Selection
	if selection.ClonesPostgres(source.Kind, target.Kind) {
		return postgres.New(source, target, selection)
	}
	translator := across.New(source, target, selection, acrossHost{c, target})
	if source.Kind == sqldb.MySQL && target.Kind == sqldb.MySQL {
		return mysql.New(source, target, selection, translator)
	}
	return translator
}

// targetComparer returns the comparer for the target, which must exist.
func (c *Copy) targetComparer() ddl.Comparer {
	if c.comparer == nil {
		c.comparer = c.newComparer(c.Target)
	}
	return c.comparer
}

func (c *Copy) ledger() ddl.Ledger { return ddl.Ledger{DB: c.Target, Connector: c.Name.Sink()} }

// markCreated tells the catalog of the target which tables the copy has created.
func (c *Copy) markCreated(ctx context.Context, d plan.Databases) error {
	if c.Target == nil {
		return nil
	}
	facts, err := c.ledger().Summary(ctx)
	for _, t := range d.Source.Tables {
		if facts.HasCreated(t.Name) {
			if existing := d.Target.Find(d.TargetName(t)); existing != nil {
				existing.Created = true
			}
		}
	}
	return err
}

// schemaChanges is one comparison of the catalogs, with the ledger of its time.
type schemaChanges struct {
	copy        *Copy
	differences []ddl.Difference
	byTable     map[sqldb.Name][]ddl.Difference
	hasTables   bool // the source
	facts       ddl.Facts
	resolver    *ddl.Resolver
}

// compareSchemas compares the catalogs, and notes the source's objects in the ledger.
func (c *Copy) compareSchemas(ctx context.Context) (*schemaChanges, error) {
	s := &schemaChanges{copy: c, byTable: map[sqldb.Name][]ddl.Difference{}, resolver: &ddl.Resolver{Ledger: c.ledger(), Recreate: c.recreate}}
	unlock, err := c.lockTarget(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if s.facts, err = c.ledger().Read(ctx); err == nil && len(s.facts) == 0 {
		err = c.adoptTables(ctx, s.facts)
	}
	if err != nil {
		return nil, err
	}
	comparison, err := c.targetComparer().Compare(ctx)
	if err != nil {
		return nil, fmt.Errorf("compare the schemas: %w", err)
	}
	s.hasTables = slices.ContainsFunc(comparison.Objects, func(o ddl.Object) bool { return o.Kind == ddl.Table })
	for _, d := range comparison.Differences {
		if !d.Surplus || d.Table == (sqldb.Name{}) || c.Selection.Includes(d.Table) { // a table that has left the selection stays as it is
			s.differences, s.byTable[d.Table] = append(s.differences, d), append(s.byTable[d.Table], d)
		}
	}
	if err := c.ledger().NoteOwnTables(ctx, s.facts, comparison, c.joinedTables); err != nil {
		return nil, err
	}
	if err := c.ledger().Note(ctx, s.facts, comparison.Objects...); err != nil {
		return nil, err
	}
	return s, c.noteSentColumns(ctx, s)
}

// joinedTables returns the tables that are followed or set aside.
func (c *Copy) joinedTables(ctx context.Context) (map[string]bool, error) {
	stored, err := c.Stored(ctx)
	aside, failure := c.readAside(ctx)
	return setOf(slices.AppendSeq(plan.Tables(stored.Source), maps.Keys(aside))), errors.Join(err, failure)
}

// adoptTables enters the tables that an earlier release has created, and marked with a comment.
func (c *Copy) adoptTables(ctx context.Context, facts ddl.Facts) error {
	d, err := c.databases(ctx)
	if err != nil {
		return err
	}
	var tables []ddl.Object
	for _, t := range c.Selection.Of(d.Source) {
		if existing := d.Target.Find(d.TargetName(t)); existing != nil && d.HasCreated(existing) {
			tables = append(tables, ddl.TableObject(t.Name))
		}
	}
	if err := c.ledger().Note(ctx, facts, tables...); err != nil {
		return err
	}
	for _, o := range tables {
		facts[o] = ddl.Fact{Created: true}
	}
	return c.ledger().SetCreated(ctx, true, tables...)
}

// choose sorts the differences. A source without any table has been lost rather than migrated.
func (s *schemaChanges) choose(goal ddl.Goal) ddl.Choice {
	goal.MayDrop = goal.MayDrop && s.hasTables
	return ddl.Choose(s.differences, s.facts, goal)
}

// maxSchemaRounds limits the comparisons of [Copy.reachFully].
const maxSchemaRounds = 6

// schemaResult is what is left when a goal has been reached as far as possible.
type schemaResult struct {
	*schemaChanges // the last comparison
	ddl.Choice     // of that; its Due are those that could not be resolved
	failures       map[ddl.Object]error
	resolved       int
	emptied        bool
}

// reachFully compares and resolves until that achieves nothing more. A difference may drop what is in its way, such as a view on a column
// that gets another type, which the next comparison finds missing.
func (c *Copy) reachFully(ctx context.Context, goal func(*schemaChanges) (ddl.Goal, error)) (*schemaResult, error) {
	unlock, err := c.lockTarget(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	r := &schemaResult{failures: map[ddl.Object]error{}}
	isSame := func(a, b ddl.Difference) bool {
		return a.Object == b.Object && slices.Equal(a.Statements, b.Statements)
	}
	for round := 0; ; round++ {
		if r.schemaChanges, err = c.compareSchemas(ctx); err != nil {
			return nil, err
		}
		g, err := goal(r.schemaChanges)
		if err != nil {
			return nil, err
		}
		tried := r.Due
		if r.Choice = r.choose(g); round == maxSchemaRounds || slices.EqualFunc(r.Due, tried, isSame) {
			return r, nil
		}
		outcome, err := r.apply(ctx, r.Due)
		if err != nil {
			return nil, err
		}
		if r.note(outcome); outcome.Resolved == 0 {
			return r, nil
		}
	}
}

func (r *schemaResult) note(outcome ddl.Outcome) {
	clear(r.failures)
	for _, f := range outcome.Failures {
		r.failures[f.Object] = f.Err
	}
	r.resolved, r.emptied = r.resolved+outcome.Resolved, r.emptied || outcome.Emptied
}

// whyLeft says why a difference that was due is still there.
func (r *schemaResult) whyLeft(d ddl.Difference) string {
	if err := r.failures[d.Object]; err != nil {
		return err.Error()
	}
	return "the target does not have it as the source does"
}

// apply resolves differences of this comparison. It may be called from any goroutine.
func (s *schemaChanges) apply(ctx context.Context, due []ddl.Difference) (ddl.Outcome, error) {
	if len(due) == 0 {
		return ddl.Outcome{}, nil
	}
	unlock, err := s.copy.lockTarget(ctx)
	if err != nil {
		return ddl.Outcome{}, err
	}
	defer unlock()
	return s.resolver.Resolve(ctx, s.facts, due)
}

// converge reaches a goal for tables that have no rows of the source, of which some may be joining the copy. It deletes no values. It fails
// only if a table cannot be created, since the supervisor tries the rest again and reports it.
func (c *Copy) converge(ctx context.Context, goal ddl.Goal, joining ...plan.Table) error {
	unlock, err := c.lockTarget(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	s, err := c.compareSchemas(ctx)
	if err != nil {
		return err
	}
	if err := c.ledger().Admit(ctx, s.facts, s.differences, goal, ownRows(joining)); err != nil {
		return err
	}
	goal.Joins = true
	choice := s.choose(goal)
	outcome, err := s.apply(ctx, choice.Due)
	if err != nil {
		return err
	}
	return missingTables(choice, outcome)
}

// ownRows returns the ledger's entries for those of the joining tables whose copies have rows.
func ownRows(joining []plan.Table) (entries []ddl.Object) {
	for _, t := range joining {
		if t.HasRows {
			entries = append(entries, ddl.OwnRows(t.Source.Name))
		}
	}
	return entries
}

func goalFor(phase ddl.Phase, tables ...sqldb.Name) ddl.Goal {
	phases := map[sqldb.Name]ddl.Phase{}
	for _, table := range tables {
		phases[table] = phase
	}
	return goalOf(phases)
}

// goalOf returns the goal with a phase for each of some tables.
func goalOf(phases map[sqldb.Name]ddl.Phase) ddl.Goal {
	phases[sqldb.Name{}] = ddl.Open
	return ddl.Goal{Phase: func(table sqldb.Name) ddl.Phase {
		if phase, ok := phases[table]; ok {
			return phase
		}
		return ddl.Untouched
	}}
}

// missingTables returns why tables could not be created, after the failures that may have caused that; or nil.
func missingTables(choice ddl.Choice, outcome ddl.Outcome) error {
	var causes, missing []error
	for _, d := range choice.Blocked {
		outcome.Failures = append(outcome.Failures, ddl.Failure{Difference: d, Err: errors.New(d.Obstacle)})
	}
	for _, f := range outcome.Failures {
		if f.CreatesTable() {
			missing = append(missing, fmt.Errorf("create the copy of %s: %w; or create that table yourself", f.Table, f.Err))
		} else if f.Table == (sqldb.Name{}) && f.Obstacle == "" {
			causes = append(causes, f)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	const maxShown = 10
	return errors.Join(slices.Concat(causes[:min(len(causes), maxShown)], missing[:min(len(missing), maxShown)])...)
}

// prepareSchema makes the target ready for the sink: a new copy gets its tables, and one that continues loses what a cutover has left.
func (c *Copy) prepareSchema(ctx context.Context, p *Plan) error {
	if p.Continues {
		return c.takeBack(ctx)
	}
	tables := slices.Concat(p.Tables, p.AsideTables)
	return c.converge(ctx, firstGoal(tables), tables...)
}

// takeBack undoes a cutover that has not ended, and resumes the sink. It waits for one that is still going on.
func (c *Copy) takeBack(ctx context.Context) error {
	unlock, err := c.lockTarget(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	facts, err := c.ledger().Summary(ctx)
	if err != nil || !facts.InCutover() {
		return err
	}
	// Without the source connector, the copy is past the point of no return, and the target may be in use.
	if err := c.call(ctx, http.MethodGet, c.Name.Source(), "/config", nil, nil); err != nil {
		return err
	}
	if err := (&ddl.Resolver{Ledger: c.ledger()}).TakeBack(ctx, facts, c.targetComparer()); err != nil {
		return fmt.Errorf("%w; the copy waits until that object is gone from the target", err)
	}
	if err := c.call(ctx, http.MethodPut, c.Name.Sink(), "/resume", nil, nil); err != nil {
		return err
	}
	return c.ledger().EndCutover(ctx)
}

// sinkTables returns a test for the tables that the sink writes.
func (c *Copy) sinkTables(sink plan.Config) func(sqldb.Name) bool {
	isRead := c.Name.ReadBy(sink)
	return func(table sqldb.Name) bool { return isRead(table.String()) }
}

// recreate runs statements that empty the copy of a table, and has its rows copied again.
func (c *Copy) recreate(ctx context.Context, table sqldb.Name, resolve func() error) error {
	stored, err := c.Stored(ctx)
	if err != nil {
		return err
	}
	if err := c.checkEmptiable(ctx, table); err != nil {
		return err
	}
	c.Say("%s: creating its copy again, because the table has changed in a way that ALTER TABLE cannot follow", table)
	if reloads, err := c.reload(ctx, table.String(), resolve); reloads || err != nil {
		return err
	}
	if !c.sinkTables(stored.Sink)(table) {
		return resolve()
	}
	// The rows are asked for before the copy is emptied, so that a crash cannot leave it empty for good.
	topic := c.Name.Topic(table.String())
	return c.whileStopped(ctx, c.Name.Sink(), func() error {
		t, err := c.awaitSent(ctx, time.Minute, time.Minute)
		if err == nil {
			err = c.resend(ctx, table.String(), "")
		}
		if err == nil {
			err = resolve()
		}
		if err == nil {
			err = c.moveSink(ctx, topic, t.ends[topic])
		}
		if err != nil {
			return err
		}
		return c.converge(ctx, goalFor(ddl.Loaded, table))
	})
}
