package source

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
)

const (
	// fenceInterval is how often open transactions are listed.
	fenceInterval = 50 * time.Millisecond
	// fenceWarning is how often the log says what a source waits for.
	fenceWarning = 10 * time.Second
	// lastingName begins the names of transactions that keep it until they end.
	lastingName = "transaction "
)

// server is the role of a database server at one moment.
type server struct {
	replica bool // its rows are written on another server
	standby bool // it is a replica that knows which transactions have written there
	// behind is the time on the primary up to which a standby has the commits; nil if it has all that it can tell of.
	behind *time.Time
}

// server asks for the role of the server, and notes what the fence cannot do there.
func (s *scan) server(ctx context.Context) (server, error) {
	role, err := s.db.role(ctx, s.db.DB)
	if err != nil {
		return role, err
	}
	s.db.standby = role.standby
	text := ""
	switch {
	case !s.fenced || s.delay > 0 || !role.replica:
	case role.standby:
		text = "the server is a standby: the source waits for transactions that have written on the primary, but cannot see one " +
			"that has taken its time or number and writes only later; set timestamp.delay.interval.ms to cover that, or read from the primary"
	default:
		text = "the server is a replica, which does not know the open transactions of its source, so rows that commit late may be lost; " +
			"set timestamp.delay.interval.ms to the longest transaction plus the replication lag, or read from the primary"
	}
	s.notes.set(subject{topic: "replica"}, text)
	return role, nil
}

// fence waits until the transactions have ended that were open when the end of a pass was chosen. They may hold numbers
// and times that are smaller than some that can be seen: without this, a source that passed those would never read theirs.
//
// It is asked again and again and never blocks, so that the other tables of a task go on: what these have open may be
// what it waits for.
type fence struct {
	open            []string
	listed, renamed bool
	horizon         int64 // on a standby, the id after those of the transactions that it waits for; else 0
	due             time.Time
	began, warned   time.Time
}

// passing reports whether a transaction can get another name before it ends.
func passing(name string) bool { return !strings.HasPrefix(name, lastingName) }

// newFence lists the transactions after a delay, and never at once: a statement that has its number or its time may not
// be in the list yet.
func newFence(delay time.Duration) *fence {
	due := time.Now().Add(max(delay, fenceInterval))
	return &fence{due: due, began: due, warned: due}
}

// passed reports whether the transactions have ended.
func (f *fence) passed(ctx context.Context, s *scan) (bool, error) {
	if time.Now().Before(f.due) {
		return false, nil
	}
	var err error
	if f.horizon > 0 || s.db.standby { // after a promotion too, which ends them all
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
		s.notes.log.Warn("the source waits for open transactions, which may hold earlier rows", slog.String("table", s.what),
			slog.Duration("for", time.Since(f.began).Round(time.Second)), slog.Any("transactions", f.open))
	}
	return len(f.open) == 0, nil
}

func (f *fence) list(ctx context.Context, s *scan) error {
	now, err := s.db.open(ctx, s.db.DB, !s.timed())
	if err != nil {
		return err
	}
	if !f.listed {
		f.open, f.listed, f.renamed = now, true, slices.ContainsFunc(now, passing)
		return nil
	}
	f.open = slices.DeleteFunc(f.open, func(name string) bool { return !slices.Contains(now, name) })
	if len(f.open) == 0 && f.renamed { // some may go on under such a name
		f.renamed, f.open = false, slices.DeleteFunc(now, passing)
	}
	return nil
}

// listOnStandby goes by transaction ids, since the primary's locks do not reach a standby.
func (f *fence) listOnStandby(ctx context.Context, s *scan) error {
	oldest, next, err := transactionIDs(ctx, s.db.DB)
	if err != nil {
		return err
	}
	if f.horizon == 0 {
		f.horizon = next
	}
	if f.open = nil; oldest < f.horizon {
		f.open = []string{fmt.Sprintf("%s%d on the primary", lastingName, oldest)}
	}
	return nil
}
