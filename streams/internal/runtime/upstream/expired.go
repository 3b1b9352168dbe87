package upstream

import (
	"context"
	"time"
)

// The offsets of an application expire while it is stopped, but it will continue from the copy that it has saved. That copy stands in
// for them here too.

const (
	expiredInterval = time.Minute      // between searches for such applications
	savedInterval   = 10 * time.Second // between reads of one copy, which only its deletion can change
)

// findExpired adds the applications that have saved offsets and no others.
func (w *Writers) findExpired(ctx context.Context, hasOffsets func(app string) bool, now time.Time) error {
	if !w.savedAt.IsZero() && now.Sub(w.savedAt) < expiredInterval {
		return nil
	}
	apps, err := w.cluster.Apps(ctx)
	if err != nil {
		return err
	}
	for _, app := range apps {
		if app == w.own || hasOffsets(app) {
			delete(w.expired, app)
		} else if !w.expired[app] {
			if err := w.useSaved(ctx, app, now); err != nil {
				return err
			}
			w.expired[app] = true
		}
	}
	w.savedAt = now
	return nil
}

// useSaved updates an application whose group has no offsets.
func (w *Writers) useSaved(ctx context.Context, group string, now time.Time) error {
	if a := w.apps[group]; a != nil && a.expired && now.Sub(a.savedAt) < savedInterval {
		return nil
	}
	offsets, err := w.cluster.SavedOffsets(ctx, group)
	if err != nil {
		return err
	}
	if len(offsets) == 0 { // it may have just started, which commits the copy and then deletes it
		committed, err := w.cluster.GroupOffsets(ctx, []string{group})
		if err == nil {
			w.update(group, committed[group], now)
		}
		return err
	}
	if w.update(group, offsets, now); w.apps[group] != nil {
		w.apps[group].expired, w.apps[group].savedAt = true, now
	}
	return nil
}
