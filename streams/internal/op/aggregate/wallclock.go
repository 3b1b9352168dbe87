package aggregate

import (
	"time"

	"github.com/weirstream/weir/streams/internal/op"
)

// maxClockSkew is how far a record may be ahead of the wall clock, and still be combined with others.
const maxClockSkew = time.Minute

// wallClock judges timestamps, and seldom reads the clock for that.
type wallClock struct {
	latest int64 // a later timestamp was not plausible when the clock was last read
}

// isPlausible reports whether a record may be combined with others. Brokers may refuse a later timestamp, which must not cost the others
// their results.
func (c *wallClock) isPlausible(e *op.Env, at int64) bool {
	if at > c.latest {
		c.latest = e.Now().Add(maxClockSkew).UnixMilli()
	}
	return at <= c.latest
}
