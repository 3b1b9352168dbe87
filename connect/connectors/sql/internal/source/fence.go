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

// server queries the server's role. Where the fence is incomplete, it demands a delay.
func (s *scan) server(ctx context.Context) (server, error) {
	role, err := s.db.role(ctx, s.db.DB)
	if err != nil {
		return role, err
	}
	var why string
	switch s.db.standby = role.standby; {
	case !s.fenced:
	case role.standby:
		why = "the server is a standby, which does not know a transaction that has taken its time or number and writes only later"
	case role.replica:
		why = "the server is a replica, which does not know the open transactions of its source"
	case s.origin.remote != "":
		why = "its rows are written on another server (table " + s.origin.remote + "), whose open transactions the source cannot see"
	}
	if why != "" && !s.config.Has(delayKey) {
		cause := fmt.Errorf("rows of %s that commit late could be lost: %s", s.name, why)
		return role, keyError{&plugin.TaskError{Code: readsReplica, Table: s.name, Cause: cause, Remedy: delayRemedy, Repair: plugin.Configure}, delayKey}
	}
	s.status.Clear(plugin.TaskCondition{Code: readsReplica}) // earlier releases had one for all tables
	s.update(readsReplica, why != "" && s.delay <= 0, "Rows of %s that commit late may be lost: %s.", s.name, why)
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
