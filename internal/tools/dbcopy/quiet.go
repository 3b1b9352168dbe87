package dbcopy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/dbcopy/counters"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// quietTime is how long the source must have had no change to count as quiet.
const quietTime = 3 * time.Second

// sourceState is what a write to the source changes.
type sourceState struct {
	writers []string // the open transactions
	digest  string
	tables  []string // that are followed
	ends    offsets
}

// awaitQuiet waits until the source has not changed for a while, and the target has its last change.
func (f *cutover) awaitQuiet(ctx context.Context) error {
	before, err := f.observeSource(ctx, 0)
	if err != nil {
		return err
	}
	deadline, say := f.Clock.Now().Add(f.Timeout), f.rarely()
	for env.Sleep(ctx, f.Clock, quietTime) {
		if f.quiet, err = f.observeSource(ctx, quietTime); err != nil {
			return err
		}
		activity := f.activity(before, f.quiet)
		if len(activity) == 0 {
			return nil
		} else if f.Clock.Now().After(deadline) {
			return fmt.Errorf("the source is still written to (%s), so the copy goes on; stop its writers, and finish again", abridge(activity))
		}
		say("waiting for the source to be quiet: %s", abridge(activity))
		before = f.quiet
	}
	return ctx.Err()
}

// observeSource returns the state of the source once the target has caught up with it. weir copy run may be stopped, so it follows a
// migration itself.
func (f *cutover) observeSource(ctx context.Context, patience time.Duration) (*sourceState, error) {
	s, err := f.observeCatalog(ctx, patience)
	if err != nil {
		return nil, err
	}
	if f.followed == nil || *f.followed != s.digest {
		if _, err := f.reach(ctx, ddl.Loaded, ddl.Open); err != nil {
			return nil, err
		}
		if err := f.reviveSink(ctx); err != nil {
			return nil, err
		}
		f.followed = &s.digest
	}
	t, err := f.awaitCurrent(ctx, f.MaxLag)
	if err != nil {
		return nil, err
	}
	s.tables, s.ends = t.tables, t.ends
	return s, nil
}

// observeCatalog begins a state. The writers come first, so that one that commits meanwhile shows in what is read later.
func (f *cutover) observeCatalog(ctx context.Context, patience time.Duration) (s *sourceState, err error) {
	s = &sourceState{}
	if s.writers, err = f.openWriters(ctx, patience); err == nil {
		s.digest, err = f.targetComparer().Digest(ctx)
	}
	return s, err
}

// activity says what has happened between two states, and what still may.
func (f *cutover) activity(before, now *sourceState) (texts []string) {
	for _, table := range now.tables {
		if topic := f.Name.Topic(table); now.ends[topic] != before.ends[topic] {
			texts = append(texts, "changes in "+table)
		}
	}
	if now.digest != before.digest {
		texts = append(texts, "a change of the schema")
	} else if !slices.Equal(now.tables, before.tables) {
		texts = append(texts, "a table has joined or left the copy")
	}
	return append(texts, now.writers...)
}

// checkStillQuiet is the last check of a cutover. No log shows a change of a table that is not followed, so those are compared again.
func (f *cutover) checkStillQuiet(ctx context.Context) error {
	now, err := f.observeCatalog(ctx, max(f.Timeout, quietTime))
	if err != nil {
		return err
	}
	unfollowed, err := f.changedAside(ctx)
	if err != nil {
		return err
	}
	values, err := f.readCounters(ctx)
	if err != nil {
		return err
	}
	t, err := f.awaitSent(ctx, f.MaxLag, f.Timeout)
	if err != nil {
		return err
	}
	now.tables, now.ends = t.tables, t.ends
	activity := append(f.activity(f.quiet, now), unfollowed...)
	for name, last := range values {
		if before, known := f.counters[name]; known && last != before && !f.acceptsRows(name) {
			activity = append(activity, "the sequence "+name+" has advanced")
		}
	}
	if len(activity) > 0 {
		return fmt.Errorf("the source was written to during the cutover (%s), so the copy goes on; stop its writers, and finish again", abridge(activity))
	}
	return nil
}

func (f *cutover) changedAside(ctx context.Context) (texts []string, err error) {
	var tables []string
	for _, t := range f.report.Tables {
		if _, isFollowed := f.quiet.ends[f.Name.Topic(t.Table)]; !isFollowed && !f.acceptsRows(t.Table) {
			tables = append(tables, t.Table)
		}
	}
	if len(tables) == 0 {
		return nil, nil
	}
	report, err := f.verifyTables(ctx, f.Limits, tables)
	if err != nil {
		return nil, err
	}
	for _, table := range f.unequal(report) {
		texts = append(texts, "changes in "+table)
	}
	return texts, nil
}

// readCounters returns the last value of each sequence of the source from which the target continues.
func (f *cutover) readCounters(ctx context.Context) (map[string]string, error) {
	d, err := f.databases(ctx)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, s := range counters.Sources(d) {
		if _, isRead := values[s.Name.String()]; isRead {
			continue
		}
		counter, err := f.Source.Counter(ctx, s)
		if err != nil {
			return nil, err
		}
		values[s.Name.String()] = counter.Last.String()
	}
	return values, nil
}

// openTransactions is the name by which a user takes over the check for open transactions.
const openTransactions = "open-transactions"

// checkWritersVisible returns an error unless the source shows all transactions that could still commit a change.
func (c *Copy) checkWritersVisible(ctx context.Context) error {
	why, err := c.Source.HidesWriters(ctx)
	if why == "" {
		return err
	}
	return fmt.Errorf("weir copy finish cannot see whether a transaction is still open in the source: %s. If you know that none is, give it --accept %s", why, openTransactions)
}

// openWriters describes the open transactions that have written to the copy's tables, or may have.
//
// MySQL does not say which tables a transaction has written, and a session may write to any database. So all of the server count, but only
// if they outlast some patience: one that ends has put its changes into the log.
func (f *cutover) openWriters(ctx context.Context, patience time.Duration) (texts []string, err error) {
	if f.acceptsWriters() {
		return nil, nil
	}
	writers, err := f.Source.Writers(ctx)
	writers = slices.DeleteFunc(writers, func(w sqldb.Writer) bool { return w.Table != (sqldb.Name{}) && !f.Selection.Includes(w.Table) })
	// InnoDB refreshes its list only if nobody has read it for 100 ms.
	const pause = 300 * time.Millisecond
	for start := f.Clock.Now(); err == nil && len(writers) > 0 && f.Clock.Now().Sub(start) < patience && env.Sleep(ctx, f.Clock, pause); {
		var open []sqldb.Writer
		open, err = f.Source.Writers(ctx)
		writers = slices.DeleteFunc(writers, func(w sqldb.Writer) bool {
			return !slices.ContainsFunc(open, func(x sqldb.Writer) bool { return x.ID == w.ID })
		})
	}
	if err != nil {
		return nil, fmt.Errorf("look for open transactions in %s: %w", f.Source.Endpoint, err)
	}
	for _, w := range writers {
		texts = append(texts, "a transaction that has written is still open: "+w.Text)
	}
	slices.Sort(texts)
	return slices.Compact(texts), nil
}
