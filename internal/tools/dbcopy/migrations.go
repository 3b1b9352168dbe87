package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// migrations keeps the schema of the target at that of the source. It has a goroutine and connections of its own, because an index may
// take hours to build.
//
// When the source's catalog changes, [ddl.Open] is resolved at once, so that the sink can write the rows of both schemas. [ddl.Current]
// follows once the target has all changes from before that time, and the catalog has not changed again. A table that the sink takes over
// counts as such a change, since its rows are of different times until then.
type migrations struct {
	progress atomic.Pointer[progress]
	report   atomic.Pointer[schemaReport]
	settled  atomic.Pointer[time.Time] // see [migrations.settledAt]

	// These belong to the goroutine.
	version   string    // the digest, and the sink's tables
	changedAt time.Time // when that was first seen
	reached   *stage    // for that version; nil if the next step has to compare again
	retryAt   time.Time // if something has failed
	failures  int       // in a row
	holds     bool      // some differences wait until they may delete values
}

// progress is what the supervisor knows about the connectors.
type progress struct {
	sentUntil, until time.Time
	sourceHasGap     bool
	sinkIsStopped    bool
	sinkFails        bool
}

// stage is a [ddl.Goal] for the tables that the sink writes.
type stage struct {
	phase   ddl.Phase
	mayDrop bool
}

// stageAt returns how far a catalog that was first seen at a time may be followed. The source connector finds out about a restore before
// it passes that time.
func (p *progress) stageAt(changedAt time.Time) stage {
	s := stage{ddl.Open, !p.sentUntil.Before(changedAt) && !p.sourceHasGap}
	if !p.until.Before(changedAt) {
		s.phase = ddl.Current
	} else if p.sinkFails { // it may lack a key, and would never get that far
		s.phase = ddl.Loaded
	}
	return s
}

func progressOf(t *tracker) *progress {
	return &progress{t.sentUntil, t.until, slices.ContainsFunc(t.source.Conditions, isGap), t.sink.isPaused(), t.sink.failure() != ""}
}

type schemaReport struct {
	problems []copystate.Problem
	warnings []string
}

func (m *migrations) observe(t *tracker) { m.progress.Store(progressOf(t)) }

// settledAt returns the last time at which a failing sink had all of the schema that it can get.
func (m *migrations) settledAt() time.Time {
	if at := m.settled.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

func (m *migrations) describe(status *copystate.Status) {
	if r := m.report.Load(); r != nil {
		status.Problems, status.Warnings = append(status.Problems, r.problems...), append(status.Warnings, r.warnings...)
	}
}

// start follows the migrations until stop is called.
func (m *migrations) start(ctx context.Context, parent *Copy) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	m.progress.Store(&progress{})
	go func() {
		defer close(done)
		var c *Copy
		for pause := time.Duration(0); env.Sleep(ctx, parent.Clock, pause); {
			var err error
			if pause = superviseInterval; c == nil {
				c, err = parent.fork(ctx)
			}
			if err == nil {
				pause, err = m.step(ctx, c)
			}
			if err != nil && ctx.Err() == nil && !errors.Is(err, ErrNotStarted) {
				m.reached, pause = nil, recheckInterval
				m.report.Store(&schemaReport{problems: []copystate.Problem{{Text: "following the source's schema fails, and is retried: " + err.Error()}}})
			}
		}
		if c != nil {
			c.Close(ctx)
		}
	}()
	return func() { cancel(); <-done }
}

// step returns the time until the next one, which grows with the cost of a digest.
func (m *migrations) step(ctx context.Context, c *Copy) (pause time.Duration, err error) {
	start := c.Clock.Now()
	version, _, err := c.schemaVersion(ctx)
	now, p := c.Clock.Now(), m.progress.Load()
	if pause = min(max(superviseInterval, 10*now.Sub(start)), time.Minute); err != nil {
		return pause, err
	}
	if version != m.version {
		m.version, m.changedAt, m.reached, m.failures = version, now, nil, 0
	}
	wanted := p.stageAt(m.changedAt)
	isDue := m.isDue(wanted, now)
	if !isDue && p.sinkFails && (!m.holds || p.sourceHasGap || !p.sentUntil.Before(m.changedAt)) {
		m.settled.Store(&start)
	}
	if !isDue && !p.sinkIsStopped {
		return pause, nil
	}
	unlock, err := c.tryLockTarget(ctx)
	if unlock == nil {
		return pause, err
	}
	defer unlock()
	if err := c.takeBack(ctx); err != nil || !isDue { // with the lock free, a cutover has been killed
		return pause, err
	}
	return pause, m.follow(ctx, c, wanted)
}

func (m *migrations) isDue(wanted stage, now time.Time) bool {
	return m.reached == nil || *m.reached != wanted || m.failures > 0 && now.After(m.retryAt)
}

// schemaVersion returns a text that changes with the source's catalog and with the tables that the sink writes.
func (c *Copy) schemaVersion(ctx context.Context) (version string, stored plan.Connectors, err error) {
	if stored, err = c.Stored(ctx); err == nil && (stored.Source == nil || stored.Sink == nil) {
		err = ErrNotStarted
	}
	if err == nil {
		version, err = c.targetComparer().Digest(ctx)
	}
	return version + "\n" + stored.Sink["topics"], stored, err
}

func (m *migrations) follow(ctx context.Context, c *Copy, wanted stage) error {
	if stored, err := c.Stored(ctx); err != nil || stored.Source == nil { // the copy may have ended while another process had the lock
		return err
	}
	r, err := c.reachFully(ctx, func(s *schemaChanges) (ddl.Goal, error) {
		version, stored, err := c.schemaVersion(ctx)
		if version != m.version { // the comparison may have a newer migration
			wanted = stage{phase: ddl.Open}
		}
		return c.followingGoal(stored, s.facts, wanted), err
	})
	if err != nil {
		return err
	}
	if m.reached, m.holds = &wanted, len(r.Held) > 0; r.emptied {
		m.changedAt, m.reached = c.Clock.Now(), nil
	}
	if len(r.Due) == 0 {
		m.failures = 0
	} else { // a unique index may fail at the end of a long build
		m.failures++
		m.retryAt = c.Clock.Now().Add(recheckInterval << min(m.failures-1, 7))
	}
	m.report.Store(r.report(wanted.mayDrop || m.progress.Load().sourceHasGap))
	if r.resolved == 0 {
		return nil
	}
	return c.reviveSink(ctx)
}

// followingGoal leaves a table alone until it has joined the copy, and at [ddl.Open] until the sink writes it. A user who has forbidden the
// sink to alter tables keeps them as they are until the cutover.
func (c *Copy) followingGoal(stored plan.Connectors, facts ddl.Facts, wanted stage) ddl.Goal {
	isWritten, captured := c.sinkTables(stored.Sink), map[string]bool{}
	for _, table := range plan.Tables(stored.Source) {
		captured[table] = true
	}
	return ddl.Goal{MayDrop: wanted.mayDrop, Phase: func(table sqldb.Name) ddl.Phase {
		switch {
		case table == sqldb.Name{}:
			return wanted.phase
		case !facts.HasCreated(table) && (!captured[table.String()] || !plan.AddsColumns(stored.Sink)):
			return ddl.Untouched
		case isWritten(table):
			return wanted.phase
		}
		return ddl.Open
	}}
}

// reviveSink restarts a sink that has failed, perhaps on the old schema, and waits until its failure is gone or is a new one.
func (c *Copy) reviveSink(ctx context.Context) error {
	s, err := c.status(ctx, c.Name.Sink())
	if err != nil || s.failure() == "" || s.isPaused() {
		return err
	}
	if err := c.call(ctx, http.MethodPost, c.Name.Sink(), "/restart?includeTasks=true&onlyFailed=true", nil, nil); err != nil {
		return err
	}
	start := c.Clock.Now()
	return c.poll(ctx, func() (bool, error) {
		s, err := c.status(ctx, c.Name.Sink())
		return s.failure() == "" || c.Clock.Now().Sub(start) > recheckInterval, err
	})
}

const heldReason = "the source no longer has it in this form, but is empty or has lost changes, as after a restore, so the target keeps its values"

// maxSchemaProblems keeps the status small.
const maxSchemaProblems = 20

// report makes a problem of each difference that is left. An object without an equivalent matters only to a cutover, so it is a warning.
// isSettled reports that the differences that are held do not merely wait for the source connector.
func (r *schemaResult) report(isSettled bool) *schemaReport {
	var problems []copystate.Problem
	for _, d := range r.Due {
		problems = append(problems, copystate.Problem{Table: d.Table.String(), Text: fmt.Sprintf("%s cannot be brought to the target, and is retried: %s", d.Object, r.whyLeft(d))})
	}
	for _, d := range r.Held {
		if isSettled {
			problems = append(problems, copystate.Problem{Table: d.Table.String(), Text: d.String() + ": " + heldReason + ".", Advice: repairAdvice})
		}
	}
	problems = slices.Compact(problems)
	report := &schemaReport{problems: problems[:min(len(problems), maxSchemaProblems)]}
	if blocked := r.choose(ddl.Everything(ddl.Cutover, true)).Blocked; len(blocked) > 0 {
		report.warnings = []string{"weir copy finish will ask for what cannot be copied: " + abridge(objectNames(blocked))}
	}
	return report
}

func objectNames(differences []ddl.Difference) []string {
	names := make([]string, len(differences))
	for i, d := range differences {
		names[i] = d.String()
	}
	return names
}

// abridge joins the first few names.
func abridge(names []string) string {
	const maxNames = 5
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}
