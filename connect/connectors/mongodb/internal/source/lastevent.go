package source

import (
	"context"
	"errors"
	"time"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
)

// A restored server is recognized by the lack of the last event that was read, or of the snapshot's time in its oplog. If the oplog
// cannot be read, a snapshot needs an event too. The last one before it serves: a backup that has that event has the snapshot's data.

// searchTimeout limits the search for that event, in which the server may have to scan its whole oplog.
const searchTimeout = 10 * time.Second

// ensureLastEvent looks for the last event up to the snapshot's time, unless a restore can be detected without it.
func (s *source) ensureLastEvent(ctx context.Context) error {
	if s.lastEvent != 0 || s.copier.searched {
		return nil
	}
	err := s.findReads(ctx)
	if errors.Is(err, errNoOplog) {
		s.lastEvent, err = searchBriefly(ctx, s.copier.at, s.scanEvents)
		if err == nil && s.lastEvent != 0 {
			if err = s.findLastEvent(ctx, s.settings); client.Code(err) == historyLost {
				err = nil
			}
		} else if err == nil && len(s.copied.filled) == 0 {
			s.lastRead = 0 // the snapshot sends nothing, so there is nothing to verify
		}
	}
	s.copier.searched = err == nil
	return err
}

// scanner is like [source.scanEvents].
type scanner func(ctx context.Context, from, to clusterTime, all bool) (clusterTime, error)

// searchBriefly is like [searchLastEvent], but returns 0 after searchTimeout.
func searchBriefly(ctx context.Context, at clusterTime, scan scanner) (clusterTime, error) {
	limited, cancel := context.WithCancel(ctx) // with a deadline, the driver would fail its last requests in other ways
	defer cancel()
	defer time.AfterFunc(searchTimeout, cancel).Stop()
	found, err := searchLastEvent(limited, at, scan)
	if limited.Err() != nil {
		err = ctx.Err()
	}
	return found, err
}

// errBeforeOplog means that a scan starts before the oplog does.
var errBeforeOplog = errors.New("the time has left the oplog")

// searchLastEvent returns the time of the last event up to at, or 0 if the oplog has none. A change stream only runs forward, so it
// takes ever longer steps back, and then bisects.
func searchLastEvent(ctx context.Context, at clusterTime, scan scanner) (clusterTime, error) {
	const second = clusterTime(1) << 32
	const maxAge = 10 * 365 * 24 * 60 * 60 * second
	var low, found clusterTime // the event is in [low, high]; none is in (high, at]
	for high, step := at, second; high-low > second; step = min(4*step, maxAge) {
		if low == 0 && at-high >= maxAge {
			return 0, nil // a complete oplog takes any time, however early
		}
		from := high - min(step, (high-low)/2)
		switch first, err := scan(ctx, from, high, false); {
		case errors.Is(err, errBeforeOplog):
			low = from
		case err != nil:
			return 0, err
		case first != 0:
			low, found = first, first
		default:
			high = from - 1
		}
	}
	if found == 0 {
		return 0, nil
	}
	last, err := scan(ctx, found, at, true)
	if err != nil && !errors.Is(err, errBeforeOplog) {
		return 0, err
	}
	return max(last, found), nil
}

// scanEvents returns the time of the first event in [from, to], or with all that of the last one. It returns 0 if there is none.
func (s *source) scanEvents(ctx context.Context, from, to clusterTime, all bool) (found clusterTime, _ error) {
	c := s.newTokenCursor(s.client, from, briefWait)
	defer c.close()
	for all || found == 0 {
		next, err := c.peek(ctx)
		switch {
		case client.Code(err) == historyLost:
			return 0, errBeforeOplog
		case err != nil:
			return 0, err
		case next == nil && s.hasScanned(c, to) || next != nil && next.token.time() > to:
			return found, nil
		case next != nil:
			found = c.take().token.time()
		}
	}
	return found, nil
}
