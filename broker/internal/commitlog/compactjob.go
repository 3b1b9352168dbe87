package commitlog

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"

	"github.com/weirstream/weir/broker/internal/commitlog/cleaner"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
)

// compactionJob is one round of compaction on one log. It does not need the log's lock, because its segments are sealed.
type compactionJob struct {
	Plan      cleaner.Plan
	Segments  []*segment.Segment // the input; after Run, the output
	Round     *cleaner.Round
	Offsets   *cleaner.OffsetMap
	Throttler compactionThrottler
	Files     *segment.Pool

	SegmentBytes       int64 // small segments are merged up to this size
	SegmentIndexBytes  int
	IndexIntervalBytes int
	RefuseHoles        bool // a missing segment is an error; otherwise its neighbors are merged, which hides the loss

	// Aborted returns the aborted transactions of the log from an offset on.
	Aborted func(from int64) []layout.AbortedTxn
	// Replace finishes a rewritten segment and swaps it in for the old ones. It returns the segment that the log then has.
	Replace func(o *segment.Rewrite, old []*segment.Segment, aborted []layout.AbortedTxn) (*segment.Segment, error)
	// OnWriteError handles a failed write and returns the error to report.
	OnWriteError func(*segment.WriteError) error

	read, written int64
}

// errOffsetMapFull stops indexing when the offset map cannot hold more keys.
var errOffsetMapFull = errors.New("offset map is full")

// Run performs the round. After an error, segments that were already replaced stay replaced.
func (j *compactionJob) Run(ctx context.Context) error {
	err := j.index(ctx)
	for err == nil {
		before := len(j.Segments)
		if err = j.rewrite(ctx); len(j.Segments) > before/2 {
			break // another pass is only useful to merge segments that have become small
		}
	}
	return err
}

// index fills the offset map from the start of the plan. If the map becomes full, it drops the later segments from the job.
func (j *compactionJob) index(ctx context.Context) error {
	for i, s := range j.Segments {
		if s.Next() <= j.Plan.From {
			continue
		}
		err := s.Each(func(b record.Batch, _ bool) error {
			if err := j.throttle(ctx, b); err != nil {
				return err
			}
			full, err := j.Round.Index(b)
			if full {
				return errOffsetMapFull
			}
			return err
		})
		if errors.Is(err, errOffsetMapFull) {
			j.Segments = j.Segments[:i+1]
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rewrite filters the segments, merges small ones, and swaps the results in one by one. It leaves them in j.Segments.
func (j *compactionJob) rewrite(ctx context.Context) error {
	j.Round.Rewind(j.Aborted(j.Segments[0].Base))
	end := int64(0) // end offset of the last batch that was read
	filter := func(b record.Batch) (record.Batch, error) {
		end = b.NextOffset()
		if err := j.throttle(ctx, b); err != nil {
			return nil, err
		}
		return j.Round.Filter(b)
	}
	var output []*segment.Segment
	for rest := j.Segments; len(rest) > 0; {
		out := segment.NewRewrite(j.Files, filepath.Dir(rest[0].Prefix), rest[0].Base, j.IndexIntervalBytes)
		n, err := 0, error(nil)
		for err == nil && n < len(rest) && (n == 0 || out.Fits(rest[n], j.SegmentBytes, j.SegmentIndexBytes)) {
			err = out.Copy(rest[n], filter, cleaner.Placeholder)
			err = cmp.Or(err, j.checkEnd(rest[n], end))
			n++
		}
		var s *segment.Segment
		if err == nil {
			s, err = j.Replace(out, rest[:n], j.Round.TakeAborted())
		}
		if failed, ok := errors.AsType[*segment.WriteError](err); ok {
			err = j.OnWriteError(failed)
		}
		if err != nil {
			return errors.Join(err, out.Discard())
		}
		j.written += out.Written()
		output, rest = append(output, s), rest[n:]
	}
	j.Segments = output
	return nil
}

func (j *compactionJob) checkEnd(s *segment.Segment, end int64) error {
	if !j.RefuseHoles {
		return nil
	}
	return s.CheckEnd(end)
}

// throttle counts a batch as read and waits as long as the rate limit requires.
func (j *compactionJob) throttle(ctx context.Context, b record.Batch) error {
	j.read += int64(len(b))
	return j.Throttler.wait(ctx, len(b))
}
