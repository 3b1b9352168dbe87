package partition

import (
	"cmp"
	"context"
	"errors"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/tiered/remotelog"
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
	case TimeEarliest, TimeEarliestLocal, TimeLatestTiered, TimeEarliestUpload:
		offset, epoch := p.boundary(ts, limit)
		return offset, -1, epoch, nil
	}
	if ts < 0 && ts != TimeMax {
		return -1, -1, -1, kerr.UnsupportedVersion
	}
	found, ok, err := p.searchTime(ts, limit)
	if err != nil || !ok || found.Offset >= limit {
		return -1, -1, -1, cmp.Or(err, endErr)
	}
	return found.Offset, found.Timestamp, found.Epoch, nil
}

// boundary returns the offset and leader epoch at which the log or one of its tiers starts or ends, or -1, -1.
func (p *Partition) boundary(which, limit int64) (offset int64, epoch int32) {
	start, local, remote := p.starts()
	switch {
	case which == TimeEarliest:
		offset = start
	case which == TimeEarliestLocal:
		offset = max(start, local)
	case which == TimeLatestTiered && !remote.Empty():
		offset = remote.End - 1
	case which == TimeEarliestUpload && p.Tiered() && max(start, remote.End) < limit:
		offset = max(start, remote.End)
	default:
		return -1, -1
	}
	if offset < local {
		return offset, remote.EpochAt(offset)
	}
	if epoch = p.localEpochAt(offset); offset < p.log.StartOffset() { // a deletion has just removed the record, and perhaps its epoch
		return p.boundary(which, limit)
	}
	return offset, epoch
}

// searchTime looks up a timestamp or TimeMax in both tiers.
func (p *Partition) searchTime(ts, limit int64) (found commitlog.TimeOffset, ok bool, err error) {
	p.ApplyRemoteStart()
	for {
		start, local, remote := p.starts()
		if start > local {
			return found, false, kerr.OffsetNotAvailable // a new leader, whose high watermark is stale
		}
		if ts == TimeMax {
			found, ok, err = p.maxTimestamp(remote, start, local)
		} else if found, ok, err = remote.OffsetForTime(ts, start, local, p.config.Load().maxDecompressed()); !ok && err == nil {
			found, ok, err = p.log.OffsetForTime(ts, limit)
		}
		if err = p.remoteError(remote, err); p.log.StartOffset() == local && !errors.Is(err, errMoved) {
			return found, ok, err
		}
	}
}

// maxTimestamp returns the first record with the largest timestamp. As in a local log, that may be a deleted record of the first segment.
func (p *Partition) maxTimestamp(remote *remotelog.Log, start, local int64) (found commitlog.TimeOffset, ok bool, err error) {
	found, ok, err = p.log.MaxTimestamp()
	if err != nil || start == local || ok && found.Timestamp > remote.All.MaxTime {
		return found, ok, err
	}
	ts, base, err := remote.MaxTime()
	if err != nil || ts < 0 || ok && found.Timestamp > ts {
		return found, ok, err
	}
	older, isOlder, err := remote.OffsetForTime(ts, base, local, p.config.Load().maxDecompressed())
	if isOlder || err != nil {
		return older, isOlder, err
	}
	return found, ok, nil
}

// AwaitDownload waits if an error of OffsetForTime says that the remote log is being downloaded. It reports whether the call
// should be repeated.
func AwaitDownload(ctx context.Context, err error) (repeat bool) { return remotelog.Await(ctx, err) }

// IsDownloading reports whether AwaitDownload would wait.
func IsDownloading(err error) bool { return remotelog.IsPending(err) }

// IsStoreError reports whether a read has failed because the store of the remote log does.
func IsStoreError(err error) bool { return errors.Is(err, remotelog.ErrStore) }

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

// localEpochAt returns the leader epoch in which the record at an offset was or will be appended, or -1 if the log has no
// epochs. End offsets grow with the epoch, so it searches for the first epoch that ends after the offset.
func (p *Partition) localEpochAt(offset int64) int32 {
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
	if start, local, remote := p.starts(); start < local && end >= 0 && end <= local && epoch < p.localEpochAt(local) {
		found, end = remote.EpochEnd(epoch, local)
	}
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

// CheckDeletion returns the offset before which a request deletes records; -1 means the high watermark. It returns
// POLICY_VIOLATION if cleanup.policy does not include delete, and OFFSET_OUT_OF_RANGE if the offset is above the high
// watermark.
//
// The policy does not apply to a mirrored topic, whose source may have deleted records under an earlier one.
func (p *Partition) CheckDeletion(offset int64) (int64, error) {
	if err := p.checkLeader(-1); err != nil {
		return -1, err
	}
	if c := p.config.Load(); !c.Delete && c.Mirror == "" {
		return -1, kerr.PolicyViolation
	}
	endErr := p.checkEndKnown() // before reading the high watermark, which may advance meanwhile
	hw := p.hw.Load()
	if offset == -1 {
		offset = hw
	}
	if offset > hw && endErr != nil {
		return -1, p.notLeading() // clients retry no other error of DeleteRecords
	}
	if offset < 0 || offset > hw {
		return -1, kerr.OffsetOutOfRange
	}
	return offset, nil
}

// DeleteRecords advances the start of the local log to the result of CheckDeletion, and returns the new log start. An offset below
// the start changes nothing. If the partition HasHead, the caller must have moved the start of the remote log.
func (p *Partition) DeleteRecords(offset int64) (low int64, err error) {
	if offset, err = p.CheckDeletion(offset); err != nil {
		return -1, err
	}
	if err := p.log.SetStartOffset(offset); err != nil {
		return -1, err
	}
	p.watchers.notify(p)
	p.replicaWatchers.notify(p) // followers must delete too, or the records would reappear after a leader change
	return p.StartOffset(), nil
}
