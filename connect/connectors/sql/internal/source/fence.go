package source

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"
)

const (
	// fenceLook is how often open transactions are looked at.
	fenceLook = 50 * time.Millisecond
	// fenceWord is when the log tells what a source waits for.
	fenceWord = 10 * time.Second
	// lastingName begins the names of transactions that keep it until they end.
	lastingName = "transaction "
)

// fence waits until the transactions have ended that were open when the end of a look was
// chosen. They may hold numbers and times that are smaller than some that can be seen: without
// this, a source that passed those would never read theirs.
//
// It is asked again and again and never blocks, so that the other tables of a task go on: what
// these have open may be what it waits for.
type fence struct {
	open            []string
	looked, renamed bool
	began, told     time.Time
}

// passing says that a transaction can get another name before it ends.
func passing(name string) bool { return !strings.HasPrefix(name, lastingName) }

func newFence() *fence {
	now := time.Now()
	return &fence{began: now, told: now}
}

// passed says that the transactions have ended.
func (f *fence) passed(ctx context.Context, s *scan) (bool, error) {
	now, err := s.db.open(ctx, s.db.DB, len(s.times) == 0)
	if err != nil {
		return false, err
	}
	if !f.looked {
		f.open, f.looked, f.renamed = now, true, slices.ContainsFunc(now, passing)
	} else {
		f.open = slices.DeleteFunc(f.open, func(name string) bool { return !slices.Contains(now, name) })
		if len(f.open) == 0 && f.renamed { // some may go on under such a name
			f.renamed, f.open = false, slices.DeleteFunc(now, passing)
		}
	}
	if len(f.open) > 0 && time.Since(f.told) > fenceWord {
		f.told = time.Now()
		s.log.Warn("the source waits for open transactions, which may hold earlier rows", slog.String("table", s.what),
			slog.Duration("for", time.Since(f.began).Round(time.Second)), slog.Any("transactions", f.open))
	}
	return len(f.open) == 0, nil
}
