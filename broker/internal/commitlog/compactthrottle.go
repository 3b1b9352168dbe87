package commitlog

import (
	"context"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// compactionThrottler limits compaction to log.cleaner.io.max.bytes.per.second.
type compactionThrottler struct {
	Clock env.Clock
	Start time.Time
	Rate  float64 // none when not positive
	bytes float64
}

// wait blocks until n more bytes fit the rate limit, or until ctx is canceled.
func (t *compactionThrottler) wait(ctx context.Context, n int) error {
	if t.bytes += float64(n); t.Rate > 0 {
		ahead := time.Duration(t.bytes/t.Rate*float64(time.Second)) - t.Clock.Now().Sub(t.Start)
		if ahead > minSleep {
			done := make(chan struct{})
			timer := t.Clock.AfterFunc(ahead, func() { close(done) })
			defer timer.Stop()
			select {
			case <-ctx.Done():
			case <-done:
			}
		}
	}
	return ctx.Err()
}

// minSleep is the shortest wait that is worth a timer.
const minSleep = 10 * time.Millisecond
