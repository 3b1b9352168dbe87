package dbcopy

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/load"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// loadRound loads all tables that are loading, together, so that many tables cost one comparison of the catalogs and one restart of the sink.
//
// The invariant is that every range of a table is read after the source connector knows the table, and sees all changes before the offset at
// which the sink will begin. A row that differs at the end thus has a later record, which is a whole row or a delete. Or its table has
// changed without records, and the source repairs it between marks, like any other. So no snapshot has to outlive a range or a crash.
//
// A table that cannot be loaded is no reason to stop: the sink gets it, and the source is asked for its rows.
type loadRound struct {
	*Copy
	*loads

	plans   map[string]*load.Plan
	allowed bool // the user may have added a mask since the tables joined
	loader  *load.Loader
}

// errTargetBusy means that another command is altering the target. It waits for the load, and completes that itself.
var errTargetBusy = errors.New("another command has locked the target")

// errNeedsSink is the refusal of a table whose rows may not bypass the connectors.
var errNeedsSink = errors.New("its copy has other columns, or the connectors change its rows")

// begin reads the plans of the copy's tables, and takes those tables from the sink.
func (r *loadRound) begin(ctx context.Context) (err error) {
	r.Host.handover.Lock()
	defer r.Host.handover.Unlock()
	if r.plans, err = r.loadProgress().Plans(ctx); err != nil {
		return err
	}
	stored, err := r.assignTopics(ctx, slices.Collect(maps.Keys(r.plans)))
	listed := setOf(plan.Tables(stored.Source))
	maps.DeleteFunc(r.plans, func(table string, _ *load.Plan) bool { return !listed[table] })
	r.allowed = plan.Loads(stored.Source)
	return err
}

// assignTopics makes the sink read the topics of all tables but those that are loading, or are being set aside. It returns the former
// configurations.
func (r *loadRound) assignTopics(ctx context.Context, loading []string) (plan.Connectors, error) {
	stored, err := r.Stored(ctx)
	if err != nil || stored.Source == nil || stored.Sink == nil {
		return stored, cmp.Or(err, ErrNotStarted)
	}
	read, wanted := r.readTables(stored), without(plan.Tables(stored.Source), loading)
	if !slices.Equal(read, wanted) {
		aside, err := r.readAside(ctx)
		if err != nil {
			return stored, err
		}
		wanted = without(wanted, without(slices.Collect(maps.Keys(aside)), read))
	}
	configure := func() error { return r.configure(ctx, stored, stored.Reading(r.Name, wanted)) }
	switch {
	case len(without(read, wanted)) > 0: // its task must have ended before a copy is emptied
		return stored, r.whileStopped(ctx, r.Name.Sink(), configure)
	case len(wanted) > len(read):
		return stored, configure()
	}
	return stored, nil
}

func (r *loadRound) run(ctx context.Context, tables []string) error {
	say := r.rarely()
	r.loader = &load.Loader{Source: r.Source, Progress: r.loadProgress(), RangeBytes: load.RangeBytes, OnProgress: func(j *load.Job) {
		if j.IsDone() {
			r.loaded.Add(1)
		}
		say("%s", rowProgress(j.Name, j.Rows(), j.From.Rows))
	}}
	starts, err := r.findStarts(ctx, slices.DeleteFunc(slices.Clone(tables), func(table string) bool { return r.plans[table] != nil }))
	if err != nil {
		return err
	}
	jobs, err := r.prepare(ctx, tables, starts)
	if err != nil {
		return err
	}
	if err := r.loader.Run(ctx, slices.DeleteFunc(slices.Clone(jobs), func(j *load.Job) bool { return j.Refusal != nil })); err != nil {
		return err
	}
	if jobs, err = r.keepUnchanged(ctx, jobs); err != nil || len(jobs) == 0 {
		return err
	}
	jobs, unkeyed := r.buildIndexes(ctx, jobs)
	return errors.Join(unkeyed, r.handOver(ctx, jobs))
}

// findStarts returns the offsets at which the sink will begin the topics of tables whose load begins now. The earlier records may be from
// before a migration, or from another table with the name.
func (r *loadRound) findStarts(ctx context.Context, tables []string) (starts offsets, err error) {
	if len(tables) == 0 {
		return nil, nil
	}
	if r.isFirst { // its first offset follows its look at the tables, and the topics have nothing older
		err = r.awaitOffset(ctx, func(*sourceOffset) bool { return true })
	} else if err = r.awaitSignals(ctx); err == nil {
		if err = r.awaitLogEnd(ctx); err == nil {
			starts, err = r.ends(ctx, r.topicsOf(tables)...)
		}
	}
	if err != nil {
		return nil, err
	}
	return starts, r.awaitCommits(ctx, tables)
}

// prepare returns the jobs. A table that has changed since its load began is left to the next round.
func (r *loadRound) prepare(ctx context.Context, tables []string, starts offsets) (jobs []*load.Job, _ error) {
	d, err := r.databases(ctx)
	if err != nil {
		return nil, err
	}
	var changed []string
	var misfits []*load.Job
	for _, table := range tables {
		j := &load.Job{Name: table, Plan: r.plans[table], Start: starts[r.Name.Topic(table)]}
		switch fits := r.fit(d, j); {
		case !fits && j.Plan != nil:
			changed = append(changed, table)
			continue
		case !fits, j.Plan == nil && len(j.To.Keys) > 0 && j.To.KeyOn(j.From.Key()) == nil:
			misfits = append(misfits, j)
		case j.Plan != nil:
			j.Start = j.Plan.Start
		}
		jobs = append(jobs, j)
	}
	return jobs, errors.Join(r.loadProgress().Begin(ctx, changed), r.refit(ctx, misfits))
}

// fit gives a job its table, and reports whether that can be loaded, and by the job's plan if it has one.
func (r *loadRound) fit(d plan.Databases, j *load.Job) (fits bool) {
	from := d.Source.Find(d.NameOf(j.Name))
	if j.Table = (load.Table{}); from == nil {
		return false
	}
	if j.Table, fits = loadOf(d, from), true; j.Plan != nil {
		j.Table, fits = j.Plan.Fits(j.Table)
	}
	return fits && r.allowed && load.Supports(d.Source, d.Target, j.Table)
}

// refit empties the copies of tables that a migration may have changed, and lets them follow it. Those that still do not fit are refused.
func (r *loadRound) refit(ctx context.Context, jobs []*load.Job) error {
	if len(jobs) == 0 {
		return nil
	}
	unlock, err := r.claimTarget(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	phases := map[sqldb.Name]ddl.Phase{}
	for _, j := range jobs {
		if j.From != nil {
			phases[j.From.Name] = ddl.Open
		}
	}
	if err := r.loader.Empty(ctx, jobs); err != nil {
		return err
	}
	goal := goalOf(phases)
	goal.MayDrop = true // these copies have no values left
	if _, err := r.reachFully(ctx, func(*schemaChanges) (ddl.Goal, error) { return goal, nil }); err != nil {
		return err
	}
	d, err := r.databases(ctx)
	for _, j := range jobs {
		if err == nil && !r.fit(d, j) {
			j.Refusal = errNeedsSink
		}
	}
	return err
}

func (r *loadRound) claimTarget(ctx context.Context) (unlock func(), err error) {
	if unlock, err = r.tryLockTarget(ctx); unlock == nil && err == nil {
		err = errTargetBusy
	}
	return unlock, err
}

// keepUnchanged returns the jobs whose tables are as they were when their loads began. The others begin again, since their ranges may have
// other types or another key.
func (r *loadRound) keepUnchanged(ctx context.Context, jobs []*load.Job) ([]*load.Job, error) {
	d, err := r.databases(ctx)
	if err != nil {
		return nil, err
	}
	var changed []string
	jobs = slices.DeleteFunc(jobs, func(j *load.Job) bool {
		if fits := r.fit(d, j); fits || errors.Is(j.Refusal, errNeedsSink) {
			return false
		}
		changed = append(changed, j.Name)
		r.Say("%s: loading it again, because it has changed meanwhile", j.Name)
		return true
	})
	return jobs, r.loadProgress().Begin(ctx, changed)
}

// buildIndexes returns the jobs whose tables the sink can write, also with an error for the others.
func (r *loadRound) buildIndexes(ctx context.Context, jobs []*load.Job) ([]*load.Job, error) {
	unlock, err := r.claimTarget(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	s, err := r.compareSchemas(ctx)
	if err != nil {
		return nil, err
	}
	compared, _, err := r.logEnd(ctx)
	if err != nil {
		return nil, err
	}
	failures, err := r.resolveEach(ctx, s, jobs, ddl.Open, ddl.Loaded)
	if err != nil {
		return nil, err
	} else if len(failures) > 0 {
		return r.keepKeyed(ctx, jobs, failures)
	}
	// The supervisor would get to these only after the sink has started. It also repeats and reports what fails here.
	_, err = r.resolveEach(ctx, s, r.findQuiet(ctx, s, jobs, compared), ddl.Current, ddl.Current)
	return jobs, err
}

// dueFor returns the differences of a job's table between two phases.
func dueFor(s *schemaChanges, j *load.Job, first, last ddl.Phase) []ddl.Difference {
	if j.From == nil {
		return nil
	}
	due := ddl.Choose(s.byTable[j.From.Name], s.facts, ddl.Everything(last, false)).Due
	return slices.DeleteFunc(due, func(d ddl.Difference) bool { return d.Phase < first })
}

// resolveEach resolves the differences of several tables at a time.
func (r *loadRound) resolveEach(ctx context.Context, s *schemaChanges, jobs []*load.Job, first, last ddl.Phase) ([]ddl.Failure, error) {
	const builders, manyRows = 3, 1_000_000
	var shares [builders][]ddl.Difference
	var rows [builders]int64
	tables := 0
	for _, j := range load.LargestFirst(jobs) {
		if due := dueFor(s, j, first, last); len(due) > 0 {
			i := slices.Index(rows[:], slices.Min(rows[:]))
			shares[i], rows[i], tables = append(shares[i], due...), rows[i]+j.Rows()+1000, tables+1 // an empty table is not free
		}
	}
	if slices.Max(rows[:]) > manyRows && first < ddl.Current {
		r.Say("building the indexes of %s", english.Plural(tables, "table", ""))
	}
	var group errgroup.Group
	var failures [builders][]ddl.Failure
	for i, due := range shares {
		group.Go(func() error {
			outcome, err := s.apply(ctx, due)
			failures[i] = outcome.Failures
			return err
		})
	}
	err := group.Wait()
	return slices.Concat(failures[:]...), err
}

// keepKeyed keeps a table whose key could not be built from the sink, which would stop for all.
func (r *loadRound) keepKeyed(ctx context.Context, jobs []*load.Job, failures []ddl.Failure) ([]*load.Job, error) {
	d, err := r.databases(ctx)
	if err != nil {
		return nil, err
	}
	var causes []error
	jobs = slices.DeleteFunc(jobs, func(j *load.Job) bool {
		if r.fit(d, j); j.From == nil || j.To == nil || j.To.KeyOn(j.From.Key()) != nil {
			return false
		}
		i := slices.IndexFunc(failures, func(f ddl.Failure) bool { return f.Table == j.From.Name })
		if i >= 0 {
			causes = append(causes, failures[i])
		}
		return i >= 0
	})
	return jobs, errors.Join(causes...)
}

// findQuiet returns the jobs whose tables have had no change from their start until a position, so that their copies are current.
func (r *loadRound) findQuiet(ctx context.Context, s *schemaChanges, jobs []*load.Job, until logPosition) []*load.Job {
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j *load.Job) bool { return !j.IsDone() || len(dueFor(s, j, ddl.Current, ddl.Current)) == 0 })
	if len(jobs) == 0 {
		return nil
	}
	const patience = 2 * time.Second // the other tables wait meanwhile
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if r.awaitOffset(waiting, func(o *sourceOffset) bool { return !o.position(r.Source.Kind).before(until) && !o.owesRows() }) != nil {
		return nil
	}
	ends, err := r.ends(ctx, r.topicsOf(namesOf(jobs))...)
	return slices.DeleteFunc(jobs, func(j *load.Job) bool { return err != nil || ends[r.Name.Topic(j.Name)] > j.Start })
}

func namesOf(jobs []*load.Job) (names []string) {
	for _, j := range jobs {
		names = append(names, j.Name)
	}
	return names
}

// handOver gives tables to the sink. Until their progress is deleted, a crash only repeats this.
func (r *loadRound) handOver(ctx context.Context, jobs []*load.Job) error {
	if len(jobs) == 0 {
		return nil
	}
	r.Host.handover.Lock()
	defer r.Host.handover.Unlock()
	plans, err := r.loadProgress().Plans(ctx)
	if err != nil {
		return err
	}
	// A table may have been made to begin again, or a crash of the target may have cost its last ranges.
	jobs = slices.DeleteFunc(jobs, func(j *load.Job) bool { return j.Plan != nil && !plans[j.Name].Covers(j.Plan) })
	if err := errors.Join(r.requestLacking(ctx, jobs), r.skipToStarts(ctx, jobs), r.loadProgress().MarkTarget(ctx)); err != nil {
		return err
	}
	r.loaded.Store(0)
	if err := r.loadProgress().End(ctx, namesOf(jobs)); err != nil {
		return err
	}
	_, err = r.assignTopics(ctx, without(slices.Collect(maps.Keys(plans)), namesOf(jobs)))
	return err
}

// requestLacking asks the source for the rows that could not be loaded.
func (r *loadRound) requestLacking(ctx context.Context, jobs []*load.Job) error {
	var whole []string
	for _, j := range jobs {
		if j.IsDone() || j.From == nil {
			continue
		}
		r.Say("%s: its rows go through the connectors, because they cannot be loaded directly: %v", j.Name, j.Refusal)
		filters := j.Lacking(r.Source.Kind)
		if filters == nil || len(filters) > maxFilters {
			whole, filters = append(whole, j.Name), nil
		}
		for _, filter := range filters {
			if err := r.resend(ctx, j.Name, filter); err != nil {
				return err
			}
		}
	}
	return r.requestRows(ctx, whole)
}

func (r *loadRound) skipToStarts(ctx context.Context, jobs []*load.Job) error {
	written, err := r.written(ctx)
	moves := offsets{}
	for _, j := range jobs {
		if topic := r.Name.Topic(j.Name); written[topic] < j.Start {
			moves[topic] = j.Start
		}
	}
	if err != nil || len(moves) == 0 {
		return err
	}
	return r.whileStopped(ctx, r.Name.Sink(), func() error { return r.moveSinkTo(ctx, moves) })
}
