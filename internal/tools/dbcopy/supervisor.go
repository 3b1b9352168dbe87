package dbcopy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
)

const (
	superviseInterval = time.Second
	stepTimeout       = 5 * time.Minute
	trimInterval      = 10 * time.Minute
)

// Supervisor watches a copy that has been started. It reports its status, adds new tables and columns, and trims the topics. The connectors
// work without it.
type Supervisor struct {
	copy     *Copy
	onChange func(copystate.Status)

	newTables  newTables
	migrations migrations
	loads      loads
	review     review
	guard      guard
	estimates  map[string]int64 // of the rows of each table
	snapshots  map[string]int64 // the tables whose rows are being copied, with the end of the topic once all are in it, or else -1
	earlier    offsets          // for each table, the end of its topic before its snapshot
	trimAt     time.Time
	trimError  error
	say        func(format string, args ...any)

	status    atomic.Pointer[copystate.Status]
	published time.Time
}

// NewSupervisor returns a supervisor. It calls onChange when more than the lag has changed.
func NewSupervisor(c *Copy, p *Plan, consent plan.Consent, onChange func(copystate.Status)) *Supervisor {
	s := &Supervisor{
		copy: c, onChange: onChange, newTables: newTables{consent: consent}, review: review{consent: consent, aside: p.Aside},
		estimates: map[string]int64{}, snapshots: map[string]int64{},
		earlier: offsets{}, say: c.rarely(),
	}
	s.loads.isFirst = !p.Continues
	for _, t := range p.Tables {
		s.estimates[t.Name], s.snapshots[t.Name] = t.Rows, -1
	}
	selection, _ := json.Marshal(c.Selection) //nolint:errchkjson // strings always marshal
	s.status.Store(&copystate.Status{
		Source: c.Source.String(), Target: c.TargetURL.String(), Selection: selection, Connectors: []string{c.Name.Source(), c.Name.Sink()},
		Location: c.Location,
	})
	return s
}

// Status returns the latest status. It may be called from any goroutine.
func (s *Supervisor) Status() copystate.Status { return *s.status.Load() }

// Run supervises the copy until ctx is done, or another process has ended the copy. It returns the copy's last state.
func (s *Supervisor) Run(ctx context.Context) (state string) {
	c := s.copy
	defer s.migrations.start(ctx, c)()
	defer s.loads.start(ctx, c)()
	defer s.guard.start(ctx, c)()
	for ctx.Err() == nil {
		stepCtx, cancel := context.WithTimeout(ctx, stepTimeout)
		state := s.step(stepCtx)
		if cancel(); state != "" {
			return state
		}
		env.Sleep(ctx, c.Clock, c.pause(superviseInterval))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	last := s.Status()
	last.State, last.Updated = copystate.Stopped, c.Clock.Now()
	_ = c.publish(ctx, copystate.StatusPart, last) // a status that is not renewed soon means the same
	return copystate.Stopped
}

// step returns the state of a copy that has ended, or "".
func (s *Supervisor) step(ctx context.Context) (ended string) {
	c := s.copy
	t, err := c.track(ctx)
	if errors.Is(err, ErrNotStarted) {
		if state, _ := c.State(ctx); state != nil && state.HasEnded() {
			return state.State
		}
		if c.Clock.Now().Sub(s.Status().Updated) < copystate.ReportInterval { // weir copy finish is cleaning up
			return ""
		}
		err = fmt.Errorf("%w; run weir copy finish again if that was interrupted, or else weir copy remove", err)
	}
	if err == nil {
		t, err = s.updateTables(ctx, t)
	}
	s.migrations.observe(t)
	if now := c.Clock.Now(); now.After(s.trimAt) && len(t.tables) > 0 {
		s.trimAt, s.trimError = now.Add(trimInterval), c.Trim(ctx, t.tables)
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		s.followSnapshots(t)
		s.report(ctx, s.describe(ctx, t, errors.Join(err, s.trimError)))
	}
	return ""
}

// updateTables sets tables aside and adds new ones. It tracks the copy again after each change.
func (s *Supervisor) updateTables(ctx context.Context, t *tracker) (*tracker, error) {
	c := s.copy
	reviewed, err := c.reviewTables(ctx, &s.review, t, &s.migrations)
	if reviewed && err == nil {
		s.newTables.names = "" // a table may have been released
		t, err = c.track(ctx)
		followed := setOf(t.tables)
		maps.DeleteFunc(s.snapshots, func(table string, _ int64) bool { return !followed[table] })
	}
	if err != nil {
		return t, err
	}
	added, err := c.addNewTables(ctx, &s.newTables, t)
	if len(added) == 0 {
		return t, err
	}
	for _, table := range added {
		s.snapshots[table] = -1
	}
	return c.track(ctx)
}

// followSnapshots says how far the rows of each table have come. Offsets also count commits, so the numbers are a little high.
func (s *Supervisor) followSnapshots(t *tracker) {
	for _, table := range t.tables {
		topic := s.copy.Name.Topic(table)
		end, copying := s.snapshots[table]
		switch known := t.offset != nil && t.offset.Signals >= t.signals; {
		case t.isSending(table) && (copying || known):
			end, copying, s.snapshots[table] = -1, true, -1
		case copying && end < 0:
			end, s.snapshots[table] = t.ends[topic], t.ends[topic]
		}
		if copying {
			s.sayProgress(table, t.written[topic], end)
		} else if t.offset != nil {
			s.earlier[table] = t.ends[topic]
		}
	}
}

func (s *Supervisor) sayProgress(table string, written, end int64) {
	done := end >= 0 && written >= end
	written -= s.earlier[table]
	if done {
		s.copy.Say("%s: copied", table)
		delete(s.snapshots, table)
		delete(s.estimates, table)
	} else if written > 0 && !s.copy.tracker.loading[table] {
		s.say("%s", rowProgress(table, written, s.estimates[table]))
	}
}

func rowProgress(table string, written, estimate int64) string {
	if estimate > written {
		return fmt.Sprintf("%s: %s of about %s rows, %d %%", table, humanize.Comma(written), humanize.Comma(estimate), 100*written/estimate)
	}
	return fmt.Sprintf("%s: about %s rows", table, humanize.Comma(written))
}

func (s *Supervisor) describe(ctx context.Context, t *tracker, failure error) copystate.Status {
	c, status := s.copy, s.Status()
	status.Updated, status.Tables, status.Copied = c.Clock.Now(), len(t.tables), max(len(t.tables)-len(s.snapshots), 0)
	status.LagSeconds, status.LagRecords = status.Updated.Sub(t.lagStart()).Round(100*time.Millisecond).Seconds(), t.lagRecords()
	status.Problems, status.Warnings = slices.Concat(c.problems(t), s.newTables.problems), warnings(t)
	s.migrations.describe(&status)
	s.loads.describe(&status)
	s.review.describe(&status, c.Source.Kind == c.TargetURL.Kind)
	status.Problems = append(status.Problems, s.guard.problems()...)
	if failure != nil {
		status.Problems = append(status.Problems, copystate.Problem{Text: failure.Error()})
	}
	if slot, _ := c.Slot(ctx); slot != nil { // the failure says that the source is down
		status.Slot, status.RetainedBytes = slot.Name, slot.RetainedBytes
	}
	switch {
	case t.source.failure() != "" || t.sink.failure() != "":
		status.State = copystate.Failing
	case t.source.isPaused() || t.sink.isPaused():
		status.State = copystate.Paused
	case len(s.snapshots)+len(t.loading) > 0 || t.inSnapshot():
		status.State = copystate.Copying
	default:
		status.State = copystate.Following
	}
	return status
}

func (s *Supervisor) report(ctx context.Context, status copystate.Status) {
	old := s.status.Swap(&status)
	changed := old.State != status.State || old.Tables != status.Tables || old.Copied != status.Copied ||
		!slices.Equal(old.Problems, status.Problems) || !slices.Equal(old.Warnings, status.Warnings) || !slices.Equal(old.Aside, status.Aside)
	if changed {
		s.onChange(status)
	}
	const lagInterval = copystate.ReportInterval / 4
	if changed || status.Updated.Sub(s.published) >= lagInterval {
		if s.published = status.Updated; s.copy.publish(ctx, copystate.StatusPart, status) != nil {
			s.published = time.Time{} // the brokers are down, which the next status says
		}
	}
}
