package committed

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstream/weir/internal/logcopy/batch"
)

// ErrCompacted means that compaction may have removed records that a read needs.
var ErrCompacted = errors.New("compaction may have removed records")

// HasGaps reports whether the last read has passed offsets that compaction had removed, at any time.
func (r *Reader) HasGaps() bool { return r.gapsEnd > 0 }

// CheckReplaced returns [ErrCompacted] if the gaps of the last read may be of records that were replaced by one at end or later.
//
// No request tells how far compaction has come. But it never touches the active segment, and a fetch returns batches of only one segment.
// So fetches that overlap by a batch show whether end is in the segment that the log ends with.
func (r *Reader) CheckReplaced(ctx context.Context, end int64) error {
	first, logEnd := min(end, r.Log.Stable), int64(-1) // a transaction that was open at the cut may have committed since
	for at, next := first, first; ; {
		result, err := r.fetch(ctx, at, at, false, fetchBytes)
		if err != nil {
			return err
		}
		if logEnd < 0 {
			logEnd = result.HighWatermark
		}
		if logEnd <= end {
			return nil
		}
		last, continues := lastOfRun(result.RecordBatches, at)
		if continues && last.End() >= logEnd {
			return nil
		}
		if !continues || last.End() <= next && len(last) < fetchBytes/2 {
			return fmt.Errorf("%s: %w that were replaced after offset %d", r.Log, ErrCompacted, end)
		}
		if at, next = last.Base(), last.End(); len(last) >= fetchBytes/2 { // with the next batch it might not fit into a fetch
			at = next
		}
	}
}

// lastOfRun returns the last whole batch of a fetch, and whether all offsets from at up to its end have their records.
func lastOfRun(data []byte, at int64) (last batch.Batch, continues bool) {
	for {
		b, rest, err := batch.Split(data)
		switch {
		case err != nil || b == nil:
			return last, last != nil
		case b.Base() > at || b.HasGaps():
			return nil, false
		}
		last, at, data = b, b.End(), rest
	}
}

// CheckUnchanged returns [ErrCompacted] if compaction has run during the last read, which began at from and must have reached its end.
// That read then has a part of the log from before, and a part from after. To find out, it counts the records up to the last gap again.
func (r *Reader) CheckUnchanged(ctx context.Context, from int64) error {
	again := Reader{Client: r.Client, Log: r.Log}
	if err := again.eachBatch(ctx, from, r.gapsEnd, nil); err != nil || again.records == r.atGap {
		return err
	}
	return fmt.Errorf("%s: %w while they were read", r.Log, ErrCompacted)
}
