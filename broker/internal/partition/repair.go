package partition

import (
	"errors"

	"github.com/weirstream/weir/broker/internal/commitlog"
)

// A replica with a damaged or missing segment reports a log that ends where that segment begins, and leaves the ISR. Once a leader
// responds to that, it saves the rest of its log aside and copies it again. The last member of the ISR changes nothing.
//
// It waits until it is out of the ISR because it could be elected with the short log. It waits for a response because the
// rest may be the last copy. It saves the rest because the leader may be damaged further on.

// ErrDamaged reports a follower that cannot copy or truncate yet because its log has a gap.
var ErrDamaged = errors.New("the log is damaged, and is copied again once this replica is out of the ISR")

// Damaged reports whether the log was found damaged. If so, the fetcher of a follower reports its shorter log to the leader.
func (p *Partition) Damaged() bool {
	_, damaged := p.log.Damaged()
	if damaged {
		p.copies.notify(p)
	}
	return damaged
}

// repair truncates the log at a gap. known says that the leader has seen the short log, or has nothing committed beyond it.
func (p *Partition) repair(epoch int32, gap int64, known bool) error {
	if !known {
		return ErrDamaged
	}
	p.log.CheckHeaders(gap)
	return p.cut(epoch, func(log commitlog.Resting) error { return p.truncate(log, gap, true) })
}

// truncate cuts the log of a follower at an offset, or at its gap if that is earlier. Records after a gap are always saved: no leader
// has compared them with its own log. The caller holds the mutex.
func (p *Partition) truncate(log commitlog.Resting, offset int64, save bool) error {
	gap, damaged := p.log.Gap()
	switch {
	case damaged && p.standing.InISR:
		return ErrDamaged
	case damaged:
		p.logger.Info("the log is copied again from its damaged or lost segment on")
		return log.SaveAndTruncateTo(min(offset, gap))
	case save:
		return log.SaveAndTruncateTo(offset)
	}
	return log.TruncateTo(offset)
}
