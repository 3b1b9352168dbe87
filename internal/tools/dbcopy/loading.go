package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/load"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Between servers of one kind, the first rows of a table bypass the broker. Such a table is loading: the source connector captures it, but
// the sink does not read its topic. This file has what decides that and what waits for it, and loadround.go the load itself.
//
// The target's [load.Progress] says which tables are loading. It is written before the connectors get a table, and [Copy.configure] derives
// the sink's topics from it, so a crash between the two is mended by the next configuration.

func (c *Copy) loadProgress() load.Progress {
	return load.Progress{Target: c.Target, Connector: c.Name.Sink()}
}

func (c *Copy) isOfOneKind() bool { return c.Target != nil && c.Source.Kind == c.Target.Kind }

// loadingTables returns the tables that are loading. Some may have left the copy since.
func (c *Copy) loadingTables(ctx context.Context) ([]string, error) {
	if !c.isOfOneKind() {
		return nil, nil
	}
	return c.loadProgress().Loading(ctx)
}

// withoutLoading takes the tables that are loading from the sink.
func (c *Copy) withoutLoading(ctx context.Context, wanted plan.Connectors) (plan.Connectors, error) {
	loading, err := c.loadingTables(ctx)
	if len(loading) == 0 {
		return wanted, err
	}
	return wanted.Reading(c.Name, without(c.readTables(wanted), loading)), nil
}

// readTables returns the tables of the source connector whose topics the sink reads.
func (c *Copy) readTables(configs plan.Connectors) []string {
	tables := plan.Tables(configs.Source)
	return without(tables, c.Name.Unread(configs.Sink, tables))
}

func without(names, others []string) []string {
	isOther := setOf(others)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return isOther[name] })
}

func loadOf(d plan.Databases, t *sqldb.Table) load.Table {
	return load.Table{From: t, To: d.Target.Find(d.TargetName(t)), Columns: d.Selection.Columns(t)}
}

// mayLoad reports whether a table that joins the copy can be loaded. A copy that is yet to be created is examined when it has been.
func mayLoad(d plan.Databases, t plan.Table) bool {
	table := loadOf(d, t.Source)
	return d.Source.Kind == d.Target.Kind && !t.HasRows && (table.To == nil || load.Supports(d.Source, d.Target, table))
}

// planLoads chooses the tables that a new copy loads. If most rows need the connectors, it chooses none, since a source connector reads
// faster by itself than on request.
func planLoads(d plan.Databases, s Settings, p *Plan) {
	keepsRows := d.Source.Kind == d.Target.Kind && s.Overrides.Reshaping() == ""
	if p.Continues {
		p.Connectors = p.Connectors.WithLoads(keepsRows && plan.Loads(p.Connectors.Source))
		return
	}
	var balance int64
	for _, t := range p.Tables {
		if mayLoad(d, t) {
			balance += t.Rows + 1
		} else {
			balance -= t.Rows + 1
		}
	}
	p.Connectors = p.Connectors.WithLoads(keepsRows && balance >= 0)
	for i, t := range p.Tables {
		p.Tables[i].Loads = plan.Loads(p.Connectors.Source) && mayLoad(d, t)
	}
}

// firstGoal returns how far the schemas of tables must be when they join. A table that is loaded gets its indexes afterwards.
func firstGoal(tables []plan.Table) ddl.Goal {
	phases := map[sqldb.Name]ddl.Phase{}
	for _, t := range tables {
		if phases[t.Source.Name] = ddl.Loaded; t.Loads {
			phases[t.Source.Name] = ddl.Open
		}
	}
	return goalOf(phases)
}

// arrangeFirstRows is [Copy.arrangeRows] for the tables of a new copy.
func (c *Copy) arrangeFirstRows(ctx context.Context, p *Plan) error {
	var loaded, sent []string
	for _, t := range p.Tables {
		if t.Loads {
			loaded = append(loaded, t.Name)
		} else {
			sent = append(sent, t.Name)
		}
	}
	return c.arrangeRows(ctx, p.Connectors.Source, sent, loaded)
}

// arrangeRows sees to it that tables get their first rows. It is called while no task of the source runs, before that gets the tables.
func (c *Copy) arrangeRows(ctx context.Context, source plan.Config, sent, loaded []string) error {
	if c.isOfOneKind() { // an earlier attempt may have chosen otherwise
		if err := errors.Join(c.loadProgress().End(ctx, sent), c.loadProgress().Begin(ctx, loaded)); err != nil {
			return err
		}
	}
	if !plan.Loads(source) {
		return nil
	}
	return c.requestRows(ctx, sent)
}

// requestRows asks the source for all rows of tables.
func (c *Copy) requestRows(ctx context.Context, tables []string) error {
	const tablesPerSignal = 500
	for some := range slices.Chunk(tables, tablesPerSignal) {
		expressions := make([]string, len(some))
		for i, table := range some {
			expressions[i] = plan.Expression(table)
		}
		if err := c.signal(ctx, "execute-snapshot", map[string]any{"data-collections": expressions}); err != nil {
			return fmt.Errorf("ask for the rows of %s: %w", abridge(some), err)
		}
	}
	return nil
}

// reload has a table of the copy loaded from the start, after a function that may drop and create its copy. It reports false, and does
// nothing, if the rows of this copy may not bypass the connectors. [Copy.awaitCurrent] waits for the load.
func (c *Copy) reload(ctx context.Context, table string, alter func() error) (bool, error) {
	c.Host.handover.Lock()
	defer c.Host.handover.Unlock()
	stored, err := c.Stored(ctx)
	if err != nil || !c.isOfOneKind() || !plan.Loads(stored.Source) || !slices.Contains(plan.Tables(stored.Source), table) {
		return false, err
	}
	begin := func() error { return c.loadProgress().Begin(ctx, []string{table}) }
	return true, c.whileStopped(ctx, c.Name.Sink(), func() error {
		err := begin()
		if err == nil {
			err = c.configure(ctx, stored, stored)
		}
		if err != nil {
			return err
		}
		return errors.Join(alter(), begin()) // a load may have begun in the old table meanwhile
	})
}

// loads loads the tables of a supervised copy. It has a goroutine and connections of its own, because that may take hours.
type loads struct {
	isFirst bool // the source connector has just been created
	loaded  atomic.Int64
	failure atomic.Pointer[error]
}

// start loads tables as they come, until stop is called.
func (l *loads) start(ctx context.Context, parent *Copy) (stop func()) {
	if !parent.isOfOneKind() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		var c *Copy
		for pause := time.Duration(0); env.Sleep(ctx, parent.Clock, pause); {
			var err error
			if c == nil {
				c, err = parent.fork(ctx)
			}
			if err == nil {
				err = c.load(ctx, l)
			}
			if l.isFirst = false; err == nil || ctx.Err() != nil || errors.Is(err, ErrNotStarted) {
				pause, err = superviseInterval, nil
			} else {
				pause = min(2*pause+superviseInterval, time.Minute)
			}
			l.failure.Store(&err)
		}
		if c != nil {
			c.Close(ctx)
		}
	}()
	return func() { cancel(); <-done }
}

func (l *loads) describe(status *copystate.Status) {
	status.Copied = min(status.Copied+int(l.loaded.Load()), status.Tables)
	if err := l.failure.Load(); err != nil && *err != nil {
		status.Problems = append(status.Problems, copystate.Problem{Text: "loading the target fails, and is retried: " + (*err).Error()})
	}
}

// loadingText names the tables that are loading, or is "".
func (t *tracker) loadingText() string {
	if len(t.loading) == 0 {
		return ""
	}
	return "it is loading " + abridge(slices.Sorted(maps.Keys(t.loading)))
}

// awaitLoads waits until no table is loading, for a command that only reads. It gives up if weir copy run is not running or has a problem, for some time.
func (c *Copy) awaitLoads(ctx context.Context, patience time.Duration) error {
	stillLoading := func(tables []string, why string) error {
		return fmt.Errorf("the target does not have all rows of %s yet, and %s", abridge(tables), why)
	}
	const stopped = "only weir copy run goes on loading them; continue it"
	if c.Host == nil {
		if tables, _ := c.loadingTables(ctx); len(tables) > 0 { // a user who may only read the tables gets their differences
			return stillLoading(tables, stopped)
		}
	}
	if c.Host == nil || !c.isOfOneKind() {
		return nil
	}
	say, fine := c.rarely(), c.Clock.Now()
	return c.poll(ctx, func() (bool, error) {
		stored, err := c.Stored(ctx)
		tables := c.Name.Unread(stored.Sink, plan.Tables(stored.Source))
		if len(tables) == 0 || err != nil {
			return true, err
		}
		state, err := c.State(ctx)
		isStopped := state == nil || state.State == copystate.Stopped
		switch now := c.Clock.Now(); {
		case !isStopped && len(state.Problems) == 0:
			fine = now
		case now.Sub(fine) <= patience, err != nil:
		case isStopped:
			err = stillLoading(tables, stopped)
		default:
			err = stillLoading(tables, "the copy has a problem: "+state.Problems[0].Text)
		}
		say("waiting for the first rows of %s", abridge(tables))
		return false, err
	})
}

// load takes the tables that are loading as far as it can. It does nothing while another process or goroutine loads.
func (c *Copy) load(ctx context.Context, l *loads) error {
	loading, err := c.loadingTables(ctx)
	if err != nil {
		return err
	}
	stored, err := c.Stored(ctx)
	if tables := plan.Tables(stored.Source); err != nil || len(without(c.readTables(stored), loading)) == len(tables) {
		return err
	}
	unlock, err := c.tryLockLoads(ctx)
	if unlock == nil {
		return err
	}
	defer unlock()
	defer l.loaded.Store(0)
	r := &loadRound{Copy: c, loads: l}
	if err := r.begin(ctx); err != nil || len(r.plans) == 0 {
		return err
	}
	tables := slices.Sorted(maps.Keys(r.plans))
	running, stop := c.whileListed(ctx, tables)
	defer stop()
	if err = r.run(running, tables); errors.Is(err, errTargetBusy) || running.Err() != nil {
		return ctx.Err() // the next round continues with the tables that are left
	}
	return err
}

func (c *Copy) tryLockLoads(ctx context.Context) (unlock func(), err error) {
	lock, err := c.Target.TryLock(ctx, c.Name.Prefix()+" load")
	if lock == nil {
		return nil, err
	}
	return lock.Release, nil
}

// whileListed returns a context that ends when one of some tables leaves the source connector, or the copy ends.
func (c *Copy) whileListed(ctx context.Context, tables []string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for env.Sleep(ctx, c.Clock, superviseInterval) {
			if stored, err := c.Stored(ctx); err == nil && len(without(tables, plan.Tables(stored.Source))) > 0 {
				cancel()
			}
		}
	})
	return ctx, func() { cancel(); watching.Wait() }
}

// awaitNoLoad waits until another process has noticed that the connectors are gone, and no longer writes the target.
func (c *Copy) awaitNoLoad(ctx context.Context) error {
	if c.Host == nil || !c.isOfOneKind() {
		return nil
	}
	say := c.rarely()
	return c.poll(ctx, func() (bool, error) {
		unlock, err := c.tryLockLoads(ctx)
		if unlock != nil {
			unlock()
		}
		say("waiting for weir copy run to stop loading the target")
		return unlock != nil, err
	})
}
