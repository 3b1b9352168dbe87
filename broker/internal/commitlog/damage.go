package commitlog

import (
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/scrub"
)

// IsDamage reports whether an error of a read or of Dir.Open may mean that a segment is damaged, shortened or gone.
func IsDamage(err error) bool { return scrub.IsDamage(err) }

// Damaged returns the base offset of the first segment that was found damaged, or before one that is missing. It counts as a gap
// until the log is truncated there with SaveAndTruncateTo. A start forgets it, and the next reader finds it again.
func (l *Log) Damaged() (offset int64, ok bool) { return l.scrub.Damaged(l.start.Load()) }

// CheckHeaders looks for damage that a truncation at an offset would meet. Damaged has the result.
func (l *Log) CheckHeaders(offset int64) { l.scrub.CheckHeaders(offset) }

// SetReplicated says whether another replica is in the ISR. If so, reads and compactions fail at a missing segment instead of
// skipping it, because its records can be copied again.
func (l *Log) SetReplicated(yes bool) { l.scrub.Replicated.Store(yes) }

// Replicated is what SetReplicated has said.
func (l *Log) Replicated() bool { return l.scrub.Replicated.Load() }

func (l *Log) scrubState() scrub.State {
	l.mu.Lock()
	defer l.mu.Unlock()
	epoch, _ := l.epochs.Latest()
	return scrub.State{Usable: l.usable() == nil, Cuts: l.cuts, Epoch: epoch}
}

// ResetRecoveryPoint has the next Open of a log, after one that failed, check all of its batches. It then ends at the first damaged
// one, and sets the rest aside.
func (d *Dir) ResetRecoveryPoint(topic string, partition int32) error {
	d.points.Lock()
	defer d.points.Unlock()
	return d.lowerPoint(&Log{tp: layout.TP{Topic: topic, Partition: partition}}, 0)
}
