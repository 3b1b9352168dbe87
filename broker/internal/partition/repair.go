package partition

import (
	"errors"

	"github.com/weirstream/weir/broker/internal/commitlog"
)

// A replica with a damaged or missing segment reports a log that ends where that segment starts, and leaves the ISR. Once
// a leader responds to that report, the replica saves the rest of its log to -stray files and fetches it again. The last
// ISR member changes nothing.
//
// The replica waits until it is out of the ISR because it could otherwise be elected with the short log. It waits for a
// response because its records may be the last copy. It saves them because the leader's log may be damaged further on.

// ErrDamaged means that a follower cannot append or truncate yet because its log has a gap.
var ErrDamaged = errors.New("the log is damaged; it will be replicated again once this replica is out of the ISR")

// Damaged reports whether the log was found damaged. If so, it wakes the fetcher to report the shorter log to the leader.
func (p *Partition) Damaged() bool {
	_, damaged := p.log.Damaged()
	if damaged {
		p.replicaWatchers.notify(p)
	}
	return damaged
}

// repair truncates the log at a gap. known means that the leader has seen the short log or committed nothing beyond it.
func (p *Partition) repair(epoch int32, gap int64, known bool) error {
	if !known {
		return ErrDamaged
	}
	p.log.CheckHeaders(gap)
	return p.runTruncation(epoch, func(log commitlog.Quiesced) error { return p.truncateLog(log, gap, true) })
}

// truncateLog truncates a follower's log at an offset, or at its gap if that is earlier. Records after a gap are always
// saved, because no leader has compared them with its own log. The caller holds the mutex.
func (p *Partition) truncateLog(log commitlog.Quiesced, offset int64, save bool) error {
	gap, damaged := p.log.Gap()
	switch {
	case damaged && p.followerState.InISR:
		return ErrDamaged
	case damaged:
		p.logger.Info("replicating the log again, starting at its damaged or lost segment")
		return log.SaveAndTruncateTo(min(offset, gap))
	case save:
		return log.SaveAndTruncateTo(offset)
	}
	return log.TruncateTo(offset)
}
