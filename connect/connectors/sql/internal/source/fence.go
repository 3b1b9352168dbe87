package source

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

const (
	// fenceInterval is how often open transactions are listed.
	fenceInterval = 50 * time.Millisecond
	// fenceWarning is how often the source logs the transactions it is waiting for.
	fenceWarning = 10 * time.Second
	// fencePatience is how long it waits for them without a condition.
	fencePatience = time.Minute
	// stableNamePrefix starts the name of a transaction whose name does not change until it ends.
	stableNamePrefix = "transaction "
)

// server is a snapshot of a database server's replication role.
type server struct {
	replica bool // its rows are written on another server
	standby bool // it is a replica that knows which transactions have written on the primary
	// replayedUntil is the primary's time up to which a standby has replayed commits; nil if it appears to be caught up.
	replayedUntil *time.Time
}

// server queries the server's role, and raises a condition if the fence is incomplete there.
func (s *scan) server(ctx context.Context) (server, error) {
	role, err := s.db.role(ctx, s.db.DB)
	if err != nil {
		return role, err
	}
	s.db.standby = role.standby
	c := plugin.TaskCondition{
		Code: readsReplica, Text: "The server is a replica, which does not know the open transactions of its source, so rows that commit late may be lost.",
	}
	if role.standby {
		c.Text = "The server is a standby: the source waits for transactions that have written on the primary, but cannot see one " +
			"that has taken its time or number and writes only later."
	}
	c.Remedy = "To cover that, set timestamp.delay.interval.ms to the longest transaction plus the replication lag, or read from the primary."
	s.status.Update(s.fenced && s.delay <= 0 && role.replica, c)
	role.replica = role.replica || s.origin.remote != ""
	return role, nil
}

// fence waits for the transactions that were open when the upper bound of a pass was chosen. They may hold numbers or
// timestamps smaller than some that are already visible. For example, if transaction A takes ID 7 and B commits ID 8
// first, a source that moved its offset to 8 would never read row 7.
//
// The fence is polled and never blocks, so that the task's other tables make progress: their open statements may be
// among the transactions that it is waiting for.
type fence struct {
	open            []string
	listed, renamed bool
	horizon         int64 // on a standby, the first transaction ID that it does not wait for; otherwise 0
	due             time.Time
	started, warned time.Time
}

// hasTemporaryName reports whether a transaction's name can change before it ends.
func hasTemporaryName(name string) bool { return !strings.HasPrefix(name, stableNamePrefix) }

// newFence returns a fence that lists the transactions after a delay, never immediately: a statement that has already
// taken its number or timestamp may not be listed yet.
func newFence(delay time.Duration) *fence {
	due := time.Now().Add(max(delay, fenceInterval))
	return &fence{due: due, started: due, warned: due}
}

// passed reports whether the transactions have ended.
func (f *fence) passed(ctx context.Context, s *scan) (bool, error) {
	if time.Now().Before(f.due) {
		return false, nil
	}
	var err error
	if f.horizon > 0 || s.db.standby { // also after a promotion, which ends all of them
		err = f.listOnStandby(ctx, s)
	} else {
		err = f.list(ctx, s)
	}
	if err != nil {
		return false, err
	}
	f.due = time.Now().Add(fenceInterval)
	if len(f.open) > 0 && time.Since(f.warned) > fenceWarning {
		f.warned = time.Now()
		s.log.Warn("the source waits for open transactions, which may hold earlier rows", slog.String("table", s.name),
			slog.Duration("for", time.Since(f.started).Round(time.Second)), slog.Any("transactions", f.open))
	}
	if time.Since(f.started) > fencePatience {
		s.update(fenceWaits, len(f.open) > 0, "No rows of %s are sent while the source waits for open transactions.", s.name)
	}
	return len(f.open) == 0, nil
}

func (f *fence) list(ctx context.Context, s *scan) error {
	now, err := s.db.openTransactions(ctx, s.db.DB, !s.timed())
	if err != nil {
		return err
	}
	if !f.listed {
		f.open, f.listed, f.renamed = now, true, slices.ContainsFunc(now, hasTemporaryName)
		return nil
	}
	f.open = slices.DeleteFunc(f.open, func(name string) bool { return !slices.Contains(now, name) })
	if len(f.open) == 0 && f.renamed { // some may continue under a stable name
		f.renamed, f.open = false, slices.DeleteFunc(now, hasTemporaryName)
	}
	return nil
}

// listOnStandby uses transaction IDs, since the primary's locks are not visible on a standby.
func (f *fence) listOnStandby(ctx context.Context, s *scan) error {
	oldest, next, err := transactionIDs(ctx, s.db.DB)
	if err != nil {
		return err
	}
	if f.horizon == 0 {
		f.horizon = next
	}
	if f.open = nil; oldest < f.horizon {
		f.open = []string{fmt.Sprintf("%s%d on the primary", stableNamePrefix, oldest)}
	}
	return nil
}
