package partition

import (
	"cmp"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"
)

// The special ListOffsets timestamps that select a position instead of a time (KIP-79, 734, 405, 1005).
const (
	TimeLatest         int64 = -1
	TimeEarliest       int64 = -2
	TimeMax            int64 = -3
	TimeEarliestLocal  int64 = -4
	TimeLatestTiered   int64 = -5
	TimeEarliestUpload int64 = -6
)

// OffsetForTime implements ListOffsets. It returns the first visible record whose timestamp is at least ts, in
// milliseconds, or one of the special positions above. It returns -1, -1, -1 if there is no such record. The error is a
// fencing error, a log error, or one from checkEndKnown.
func (p *Partition) OffsetForTime(ts int64, readCommitted bool, currentEpoch int32) (offset, timestamp int64, epoch int32, err error) {
	if err := p.checkLeader(currentEpoch); err != nil {
		return -1, -1, -1, err
	}
	endErr := p.checkEndKnown() // before reading the limit, which may advance meanwhile
	limit := p.hw.Load()
	if readCommitted {
		limit = p.LastStable()
	}
	switch ts {
	case TimeLatest:
		if endErr != nil {
			return -1, -1, -1, endErr
		}
		epoch, _ := p.leadership()
		return limit, -1, epoch, nil
	case TimeEarliest, TimeEarliestLocal:
		start := p.log.StartOffset()
		return start, -1, p.epochAt(start), nil
	case TimeLatestTiered, TimeEarliestUpload:
		return -1, -1, -1, nil // nothing is ever tiered
	case TimeMax:
		found, ok, err := p.log.MaxTimestamp()
		if err != nil || !ok || found.Offset >= limit {
			return -1, -1, -1, cmp.Or(err, endErr)
		}
		return found.Offset, found.Timestamp, found.Epoch, nil
	}
	if ts < 0 {
		return -1, -1, -1, kerr.UnsupportedVersion
	}
	found, ok, err := p.log.OffsetForTime(ts, limit)
	if err != nil || !ok || found.Offset >= limit {
		return -1, -1, -1, cmp.Or(err, endErr)
	}
	return found.Offset, found.Timestamp, found.Epoch, nil
}

// checkEndKnown returns an error if the partition may have more committed records than this broker knows of. Either it
// was just elected and its high watermark is stale (KIP-207), or it may no longer be the leader. A client that trusted
// such an end offset would conclude that records were lost, and reset its position or continue without them.
func (p *Partition) checkEndKnown() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.replicas.HighWatermarkCurrent():
		return kerr.OffsetNotAvailable
	case p.leaseExpired():
		return p.notLeaderError()
	}
	return nil
}

// epochAt returns the leader epoch in which the record at an offset was or will be appended, or -1 if the log has no
// epochs. End offsets grow with the epoch, so it searches for the first epoch that ends after the offset.
func (p *Partition) epochAt(offset int64) int32 {
	latest, ok := p.log.LatestEpoch()
	if !ok {
		return -1
	}
	epoch := sort.Search(int(latest), func(e int) bool {
		found, end := p.log.EpochEnd(int32(e))
		return found >= 0 && end > offset
	})
	if found, end := p.log.EpochEnd(int32(epoch)); end > offset {
		return found
	}
	return latest
}

// EpochEnd implements OffsetForLeaderEpoch. It returns the largest epoch with data that is not above the given one, and
// its end offset, or -1, -1 if there is none. The only errors are fencing errors.
func (p *Partition) EpochEnd(currentEpoch, epoch int32) (int32, int64, error) {
	if err := p.checkLeader(currentEpoch); err != nil {
		return -1, -1, err
	}
	found, end := p.log.EpochEnd(epoch)
	if (end < 0 || end >= p.log.EndOffset()) && p.LeaseExpired() {
		return -1, -1, p.notLeading() // a consumer would mistake the new leader's later records for truncated ones
	}
	return found, end, nil
}

// maxConcurrentDeletes is how many partitions delete records at a time. Concurrent deletions share their syncs.
const maxConcurrentDeletes = 128

// DeleteConcurrently calls f concurrently for each index below deletions, and waits for all calls.
func DeleteConcurrently(deletions int, f func(i int)) {
	var deleting errgroup.Group
	deleting.SetLimit(maxConcurrentDeletes)
	for i := range deletions {
		deleting.Go(func() error { f(i); return nil })
	}
	_ = deleting.Wait() // f records its own errors
}

// DeleteRecords advances the log start to an offset, -1 for the high watermark, and returns the new log start. It returns
// POLICY_VIOLATION if cleanup.policy does not include delete, and OFFSET_OUT_OF_RANGE if the offset is above the high
// watermark. An offset below the log start changes nothing.
//
// The policy does not apply to a mirrored topic, whose source may have deleted records under an earlier one.
func (p *Partition) DeleteRecords(offset int64) (low int64, err error) {
	if err := p.checkLeader(-1); err != nil {
		return -1, err
	}
	if c := p.config.Load(); !c.Delete && c.Mirror == "" {
		return -1, kerr.PolicyViolation
	}
	hw := p.hw.Load()
	if offset == -1 {
		offset = hw
	}
	if offset < 0 || offset > hw {
		return -1, kerr.OffsetOutOfRange
	}
	if err := p.log.SetStartOffset(offset); err != nil {
		return -1, err
	}
	p.watchers.notify(p)
	p.replicaWatchers.notify(p) // followers must delete too, or the records would reappear after a leader change
	return p.log.StartOffset(), nil
}
