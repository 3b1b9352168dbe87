package dbcopy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/verify"
)

// Limits bound a verification; see [verify.Options].
type Limits struct {
	Rate   int
	MaxLag time.Duration

	quiet   bool
	earlier *verify.Report
}

// Verify compares the copy with its source. With a host, it first lets a snapshot or a backlog end, and knows the lag.
func (c *Copy) Verify(ctx context.Context, limits Limits) (*verify.Report, error) {
	if err := c.awaitLoads(ctx, limits.MaxLag); err != nil {
		return nil, err
	}
	if c.Host != nil {
		// If the copy does not get that far, the verification says what it lacks.
		const smallLag = 10_000
		_, _ = c.await(ctx, limits.MaxLag, func(t *tracker) (bool, error) {
			return !t.until.IsZero() || !t.inSnapshot() && t.lagRecords() < smallLag || c.blockingTable(t) != "", nil
		})
	}
	return c.verifyTables(ctx, limits, nil)
}

// verifyTables is the proof of a cutover, in which neither side is written.
func (f *cutover) verifyTables(ctx context.Context, limits Limits, only []string) (*verify.Report, error) {
	limits.quiet, limits.earlier = true, f.report
	return f.Copy.verifyTables(ctx, limits, only)
}

// verifyTables verifies some tables, or all if only is nil.
func (c *Copy) verifyTables(ctx context.Context, limits Limits, only []string) (*verify.Report, error) {
	o := verify.Options{Selection: c.Selection, Only: only, Rate: limits.Rate, MaxLag: limits.MaxLag, Clock: c.Clock, Say: c.Say}
	o.Quiet, o.Earlier = limits.quiet, limits.earlier
	var err error
	if o.Pending, err = c.pendingTables(ctx); err != nil {
		return nil, err
	}
	if c.tracker != nil {
		for _, table := range c.tracker.tables {
			c.Source.Expect(strings.TrimPrefix(table, c.Source.Database+"."))
		}
	}
	if c.Host != nil {
		o.Progress = func(ctx context.Context) verify.Progress {
			t, _ := c.track(ctx) // after an error, what it knew before still holds
			return verify.Progress{Tables: slices.Concat(t.tables, c.filled), Until: t.until, Moved: t.moved, Blocked: c.blockingTable(t) != ""}
		}
	}
	return verify.Run(ctx, c.Source, c.Target, o)
}

// pendingTables returns the tables that are set aside and have not been filled, with the reasons.
func (c *Copy) pendingTables(ctx context.Context) (map[string]string, error) {
	records, err := c.readAside(ctx)
	pending := map[string]string{}
	for table, a := range records {
		pending[table] = "it is still to be copied by weir copy finish, because " + a.Reason
		if a.Stopped {
			pending[table] = "it is still to be copied by weir copy finish, because a change cannot be copied: " + a.Reason
		}
	}
	for _, table := range c.filled {
		delete(pending, table)
	}
	return pending, err
}

// Record publishes the result of a verification.
func (c *Copy) Record(ctx context.Context, r *verify.Report) error {
	const maxNames = 100
	v := copystate.Verification{Time: r.Time, Result: r.Result}
	for _, t := range r.Tables {
		v.Rows, v.Different, v.Undecided = v.Rows+t.Rows, v.Different+int64(len(t.Different)), v.Undecided+int64(len(t.Undecided))+t.Unchecked
		if t.Result != verify.Equal && len(v.Unequal) < maxNames {
			v.Unequal = append(v.Unequal, t.Table)
		}
	}
	return c.publish(ctx, copystate.VerificationPart, v)
}

// await tracks the copy until a condition holds. It gives up if a connector has failed or is paused, and nothing has moved for a time.
func (c *Copy) await(ctx context.Context, patience time.Duration, done func(*tracker) (bool, error)) (t *tracker, err error) {
	say, start := c.rarely(), c.Clock.Now()
	err = c.poll(ctx, func() (_ bool, err error) {
		if t, err = c.track(ctx); err != nil {
			return true, err
		}
		if ok, err := done(t); ok || err != nil {
			return true, err
		}
		trouble, now := cmp.Or(t.source.trouble(), t.sink.trouble()), c.Clock.Now()
		if c.willUnblock(t) {
			start = now
		}
		if trouble != "" && now.Sub(t.moved) > patience && now.Sub(start) > patience {
			return true, fmt.Errorf("the copy is behind, and makes no progress: %s", trouble)
		}
		say("waiting for the copy to catch up: %s", cmp.Or(trouble, t.source.stall(), t.sink.stall(), t.loadingText(), humanize.Comma(t.lagRecords())+" records are in its topics"))
		env.Sleep(ctx, c.Clock, c.pause(0)/2)
		return false, nil
	})
	return t, err
}

// willUnblock reports whether a connector fails on a record whose table is about to be set aside.
func (c *Copy) willUnblock(t *tracker) bool {
	return c.blockingTable(t) != "" && !t.source.isPaused() && !t.sink.isPaused()
}

// awaitCurrent waits until the target has all changes that were committed before the call. It sets aside the tables that are in the way.
func (c *Copy) awaitCurrent(ctx context.Context, patience time.Duration) (*tracker, error) {
	return c.awaitTending(ctx, patience, false)
}

// awaitSchema is [Copy.awaitCurrent], and also follows the migrations up to then.
func (c *Copy) awaitSchema(ctx context.Context, patience time.Duration) (*tracker, error) {
	return c.awaitTending(ctx, patience, true)
}

// awaitTending does what a supervisor would do about a connector that fails, since there may be none.
func (c *Copy) awaitTending(ctx context.Context, patience time.Duration, migrates bool) (*tracker, error) {
	start, m, r := c.Clock.Now(), &migrations{}, &review{}
	var stepAt time.Time
	return c.await(ctx, patience, func(t *tracker) (bool, error) {
		if len(t.loading) > 0 { // this does nothing while another process is at it
			if err := c.load(ctx, &loads{}); err != nil {
				return false, err
			}
		}
		fails := t.source.failure() != "" || t.sink.failure() != ""
		if m.observe(t); (fails || migrates) && !c.Clock.Now().Before(stepAt) {
			pause, err := m.step(ctx, c)
			if stepAt = c.Clock.Now().Add(pause / 4); err != nil {
				return false, err
			}
		}
		if fails {
			_, err := c.reviewTables(ctx, r, t, m)
			return false, err
		}
		return !t.until.Before(start) && (!migrates || m.reached != nil && m.reached.phase == ddl.Current), nil
	})
}

// awaitSent waits until the topics have all changes that were committed before the call. It has some patience with a source connector
// that fails, and a timeout for one that waits for a transaction, as the creation of a slot does.
func (c *Copy) awaitSent(ctx context.Context, patience, timeout time.Duration) (t *tracker, err error) {
	say, start, r := c.rarely(), c.Clock.Now(), &review{}
	err = c.poll(ctx, func() (_ bool, err error) {
		if t, err = c.track(ctx); err == nil && t.source.failure() != "" {
			var reviewed bool
			if reviewed, err = c.reviewTables(ctx, r, t, &migrations{}); reviewed || c.willUnblock(t) {
				start = c.Clock.Now()
				return false, err
			}
		}
		trouble, limit := t.source.trouble(), patience
		if trouble == "" {
			trouble, limit = t.source.blocker(), timeout
		}
		if err == nil && trouble != "" && c.Clock.Now().Sub(start) > limit {
			err = fmt.Errorf("the source is not being read: %s", trouble)
		}
		say("waiting for the source to be read up to now: %s", cmp.Or(t.source.stall(), "it has a backlog"))
		return !t.sentUntil.Before(start), err
	})
	return t, err
}
