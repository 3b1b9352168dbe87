package app

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/streams/internal/client"
)

// The retry log has the only copy of a delayed or edited record, and of what people have decided. So the app does not start if the log
// has lost what it needs, or if a recomputation would not find the records of those decisions.

// retryPlaceKey is the key of the [retryPlace] in the topology topic.
const retryPlaceKey = "retry-log"

// retryPlace is how far the app has come in its retry log.
type retryPlace struct {
	Needed int64 `json:"needed"` // no return before this offset is pending
	End    int64 `json:"end"`    // the offset after the last entry
}

// checkRetries returns an error if the app would lose a failed record, or a decision about one.
func (a *App) checkRetries(ctx context.Context, admin *client.Admin) error {
	r, id := a.retries, a.config.ApplicationID
	if r == nil || a.replay != nil {
		return nil
	}
	if a.recomputation.IsExact() {
		if lost := r.book.Unfindable(id, a.topology.Graph()); len(lost) > 0 {
			return recompute.Refuse(id, fmt.Sprintf("records that were delayed, replayed or resolved would lose that outcome, "+
				"because this version has other repartitions before their failure (%d, such as one of %s in %s).\n"+
				"Keep those repartitions, or reset the app to a later time.\n", len(lost), recompute.FormatTime(lost[0].Timestamp), lost[0].Topic))
		}
	}
	records, err := a.guard.Records(ctx)
	if err != nil || !records.Get(retryPlaceKey, &r.saved) {
		return err
	}
	tp := TopicPartition{Topic: retrylog.Topic(id)}
	starts, err := admin.Starts(ctx, []TopicPartition{tp})
	if err != nil || starts[tp] <= r.saved.Needed && max(starts[tp], r.book.End()) >= r.saved.End {
		return err
	}
	return a.losses.refuse(ctx, harm{
		code: appreport.InputExpired, topic: tp.Topic, event: fmt.Sprint(r.saved),
		cause:  fmt.Sprintf("topic %s was deleted, or has lost entries that the app had not finished", tp.Topic),
		fix:    "restore the topic from a backup, or reset the app",
		effect: "the records that were waiting there are missing from the results, and a reset forgets what was decided about dead letters",
	})
}

// saveRetryPlace saves the [retryPlace] if it has changed. After an error, the next call tries again.
func (a *App) saveRetryPlace(ctx context.Context, admin *client.Admin) {
	r, tp := a.retries, TopicPartition{Topic: retrylog.Topic(a.config.ApplicationID)}
	if r == nil || a.replay != nil || r.book.End() == 0 && r.saved == (retryPlace{}) {
		return
	}
	ends, err := admin.Readable(ctx, []TopicPartition{tp})
	if err == nil {
		err = r.refresh(ctx)
	}
	if now := (retryPlace{min(ends[tp], r.book.FirstPending()), r.book.End()}); err == nil && now != r.saved {
		if err = a.guard.Put(ctx, map[string]any{retryPlaceKey: now}); err == nil {
			r.saved = now
		}
	}
	if err != nil {
		a.log.Debug("cannot save the place in the retry log yet", slog.Any("error", err))
	}
}

// followRetryPlace repeats [App.saveRetryPlace] until ctx is done.
func (a *App) followRetryPlace(ctx context.Context, admin *client.Admin) {
	for wait := time.Duration(0); a.retries != nil && env.Sleep(ctx, env.RealClock(), wait); wait = checkInterval {
		a.saveRetryPlace(ctx, admin)
	}
}
