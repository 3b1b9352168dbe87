package task

import (
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
)

// After a deploy, a task may have to change its state before it processes a record. That work has phases: migrations (migrate.go),
// then handovers (handover.go), then fills (fill.go). A phase runs in small steps, so that the worker can poll and commit in
// between, and it ends with a commit, so that caches are flushed while the router still has the phase's edges open. Time stands
// still meanwhile: nothing closes, expires or punctuates.

// rowsPerStep is how many rows a step of a phase handles.
const rowsPerStep = 64

// progressInterval is how often a long phase is logged.
const progressInterval = 10 * time.Second

// phase is one part of the work.
type phase struct {
	what  string // for the log; empty if it is not worth a line
	begin func() error
	// step reports whether it has done any work, and whether the phase is complete.
	step func() (worked, done bool, err error)
}

// deployment is a task's remaining work.
type deployment struct {
	phases      []phase
	begun       bool // the first phase
	awaitCommit bool
	rows        int64 // of the first phase
	logged      time.Time
}

// Router returns the router for the task's operators, or nil if they need none.
func (t *Task) Router() *fill.Router { return t.router }

// Incomplete reports whether a store is in [fill.Plan.Incomplete].
func (t *Task) Incomplete(store string) bool { return t.o.Plan != nil && t.o.Plan.Incomplete[store] }

// incomplete reports whether the flush listener may get the deletion of a row that it has never got.
func (c *changelog) incomplete() bool { return c.t.Incomplete(c.s.Desc.Name) }

// Upgrading reports whether the task is changing its state instead of processing records.
func (t *Task) Upgrading() bool { return t.deployment != nil && len(t.deployment.phases) > 0 }

// adoptMarks replaces the committed marks of feeds with those of the plan.
func (t *Task) adoptMarks() {
	if t.o.Plan == nil {
		return
	}
	before := maps.Clone(t.marks)
	maps.DeleteFunc(t.marks, func(name string, _ int64) bool { return strings.HasPrefix(name, fill.Prefix) })
	maps.Copy(t.marks, t.o.Plan.Marks)
	if _, ok := before[fill.Prefix]; ok {
		before[fill.Prefix] = 0 // each partition has a stamp of its own
	}
	t.commitAll = t.o.Plan.Restamp || !maps.Equal(before, t.marks)
}

// setMark sets a mark that all partitions must commit together. They are merged by their maximum, and this one may fall.
func (t *Task) setMark(name string, value int64) {
	t.marks[name], t.commitAll, t.dirty = value, true, true
}

// planDeployment lists the phases. It reports whether one of them starts the operators.
func (t *Task) planDeployment() (startsOperators bool, err error) {
	t.adoptMarks()
	before, after, err := t.migrationPhases()
	if err != nil {
		return false, err
	}
	if migrated, ok := t.marks[fill.VersionsMark]; ok && len(before)+len(after) > 0 {
		t.marks[fill.VersionsMark] = migrated | 1
		after = append(after, phase{step: func() (bool, bool, error) {
			t.setMark(fill.VersionsMark, migrated)
			return true, true, nil
		}})
	}
	if p := t.o.Plan; p != nil {
		after = append(append(after, t.handoverPhases(p)...), t.fillPhases(p)...)
	}
	if len(after) > 0 {
		t.router = fill.NewRouter()
	}
	if startsOperators = len(before) > 0; startsOperators {
		before = append(before, phase{step: func() (bool, bool, error) { return true, true, t.startOperators() }})
	}
	// The first commit tells the other tasks which feeds are new, before those have records.
	if phases := append(before, after...); len(phases) > 0 || t.o.Plan != nil && t.o.Plan.Announce {
		t.deployment = &deployment{phases: phases}
		t.endPhase()
	}
	return startsOperators, nil
}

func (t *Task) endPhase() {
	t.deployment.awaitCommit, t.dirty, t.commitRequested, t.commitAll = true, true, true, true
}

// deployNext does one step, and reports whether there was one to do.
func (t *Task) deployNext() (bool, error) {
	d := t.deployment
	if _, waits := t.RetryAt(); waits || d.awaitCommit {
		t.commitRequested = t.commitRequested || d.awaitCommit
		return false, nil
	}
	p := &d.phases[0]
	if !d.begun && p.begin != nil {
		if err := p.begin(); err != nil {
			return false, fmt.Errorf("task %s: %s: %w", t.id, p.what, err)
		}
	}
	if !d.begun {
		d.begun, d.rows, d.logged = true, 0, t.Now()
	}
	worked, done, err := p.step()
	switch {
	case err != nil && p.what == "":
		return false, err
	case err != nil:
		return false, t.rewindOnOutage(fmt.Errorf("task %s: %s: %w", t.id, p.what, err))
	case done:
		if d.rows > 0 {
			t.log.Info("finished an upgrade step", slog.String("step", p.what), slog.Int64("rows", d.rows))
		}
		d.phases, d.begun = d.phases[1:], false
		t.endPhase()
	case t.Now().Sub(d.logged) >= progressInterval:
		t.log.Info("upgrading", slog.String("step", p.what), slog.Int64("rows", d.rows))
		d.logged = t.Now()
	}
	t.dirty = t.dirty || worked
	return worked, nil
}

// deploymentCommitted lets the next phase begin, or the processing of records.
func (t *Task) deploymentCommitted() {
	d := t.deployment
	if t.commitAll = false; d == nil {
		return
	}
	if d.awaitCommit = false; len(d.phases) > 0 {
		return
	}
	if t.deployment = nil; t.router != nil {
		t.router.Route("", nil)
	}
	t.Wake()
}

// cursor reads the rows of a store in steps.
type cursor struct {
	store taskdb.Rows
	next  []byte // the position at which to continue; nil at the start
}

func newCursor(s *storeState) *cursor {
	return &cursor{store: s.Rows}
}

// step passes up to limit rows to f, and reports whether those were the last.
func (c *cursor) step(limit int, f func(position []byte, r *fill.Row) error) (done bool, err error) {
	done = true
	scanErr := c.store.Scan(nil, nil, -1<<63, 1<<63-1, c.next, statestore.Ascending, func(position []byte, r *fill.Row) bool {
		if r == nil {
			return true
		}
		if limit--; limit < 0 {
			c.next, done = append([]byte{}, position...), false
			return false
		}
		err = f(position, r)
		return err == nil
	})
	if err == nil {
		err = scanErr
	}
	return done, err
}

func (t *Task) storeState(name string) *storeState {
	for _, s := range t.stores {
		if s.Desc.Name == name {
			return s
		}
	}
	return nil
}

// deleteRows returns a phase's step that deletes all rows of a key-value store, and passes each to f first.
func (t *Task) deleteRows(s *storeState, f func(*fill.Row) error) func() (worked, done bool, err error) {
	c := newCursor(s)
	return func() (bool, bool, error) {
		rows, err := statestore.AsKeyValue(s.Rows, rawCodec{}, rawCodec{})
		if err != nil {
			return false, false, err
		}
		done, err := c.step(rowsPerStep, func(_ []byte, r *fill.Row) error {
			t.deployment.rows++
			if err := f(r); err != nil {
				return err
			}
			return rows.DeleteAt(r.Key, r.Timestamp)
		})
		return true, done, err
	}
}

// rawCodec is the codec of serialized keys and values.
type rawCodec struct{}

// Append implements statestore.Codec.
func (rawCodec) Append(dst, b []byte) ([]byte, error) { return append(dst, b...), nil }

// Decode implements statestore.Codec.
func (rawCodec) Decode(b []byte) ([]byte, error) { return append([]byte{}, b...), nil }

// routeToCurrent opens the route on which a change reaches every operator that is up to date. The others get the changed row with their fill.
// That sends nothing for a deleted row, so an output that has records stays on the route, with its foreign-key join.
// allow restricts the route further, unless it is nil.
func (t *Task) routeToCurrent(allow func(from, child string) bool) {
	pending, retracts := map[string]bool{}, false
	if t.o.Plan != nil {
		for _, j := range t.o.Plan.Jobs {
			open := t.fillState(&j).Retracts() && (j.Feed.Kind == fill.Output || j.Feed.Kind == fill.Subscriptions)
			pending[j.Feed.Node.Name], retracts = !open, retracts || open
		}
	}
	t.router.Route("", func(from, child string) bool { return !pending[child] && (allow == nil || allow(from, child)) })
	t.router.Replaying = retracts
}
