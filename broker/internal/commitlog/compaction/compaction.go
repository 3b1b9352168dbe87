// Package compaction writes the segments of a log anew with the records that package cleaner leaves.
package compaction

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

// Job is one round on one log. It needs no lock of the log: the segments take no appends.
type Job struct {
	Plan     cleaner.Plan
	Segments []*segment.Segment // to compact; after Run those that came of them
	Round    *cleaner.Round
	Offsets  *cleaner.OffsetMap
	Pace     Pacer
	Files    *segment.Pool

	SegmentBytes       int64 // the largest segment that small ones are written together to
	SegmentIndexBytes  int
	IndexIntervalBytes int
	RefuseHoles        bool // a missing segment is an error; else its neighbours are merged, and nothing shows the loss any more

	// Aborted returns the aborted transactions of the log from an offset on.
	Aborted func(from int64) []layout.AbortedTxn
	// Replace finishes a segment and puts it in the place of old ones. It returns what stands there then.
	Replace func(o *segment.Rewrite, old []*segment.Segment, aborted []layout.AbortedTxn) (*segment.Segment, error)
	// Judge says what a failed write means for the log.
	Judge func(*segment.WriteError) error

	read, written int64
}

// errFull ends the indexing of a log whose keys do not all find a place.
var errFull = errors.New("offset map is full")

// Run does the round. After an error the segments that were replaced before stay so.
func (j *Job) Run(ctx context.Context) error {
	err := j.index(ctx)
	for err == nil {
		before := len(j.Segments)
		if err = j.rewrite(ctx); len(j.Segments) > before/2 {
			break // what became small is written together
		}
	}
	return err
}

// index takes the batches from the plan's beginning on into the offset map, and forgets the
// segments behind the one where the map is full.
func (j *Job) index(ctx context.Context) error {
	for i, s := range j.Segments {
		if s.Next() <= j.Plan.From {
			continue
		}
		err := s.Each(func(b record.Batch, _ bool) error {
			if err := j.pass(ctx, b); err != nil {
				return err
			}
			full, err := j.Round.Index(b)
			if full {
				return errFull
			}
			return err
		})
		if errors.Is(err, errFull) {
			j.Segments = j.Segments[:i+1]
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rewrite writes the segments anew, small ones together, and swaps them in one by one. j.Segments are
// what came of them.
func (j *Job) rewrite(ctx context.Context) error {
	j.Round.Rewind(j.Aborted(j.Segments[0].Base))
	end := int64(0) // of the last batch that was read
	filter := func(b record.Batch) (record.Batch, error) {
		end = b.NextOffset()
		if err := j.pass(ctx, b); err != nil {
			return nil, err
		}
		return j.Round.Filter(b)
	}
	var made []*segment.Segment
	for rest := j.Segments; len(rest) > 0; {
		out := segment.NewRewrite(j.Files, filepath.Dir(rest[0].Prefix), rest[0].Base, j.IndexIntervalBytes)
		n, err := 0, error(nil)
		for err == nil && n < len(rest) && (n == 0 || out.Takes(rest[n], j.SegmentBytes, j.SegmentIndexBytes)) {
			err = out.Copy(rest[n], filter, cleaner.Rest)
			err = cmp.Or(err, j.checkEnd(rest[n], end))
			n++
		}
		var s *segment.Segment
		if err == nil {
			s, err = j.Replace(out, rest[:n], j.Round.TakeAborted())
		}
		if failed, ok := errors.AsType[*segment.WriteError](err); ok {
			err = j.Judge(failed)
		}
		if err != nil {
			return errors.Join(err, out.Discard())
		}
		j.written += out.Written()
		made, rest = append(made, s), rest[n:]
	}
	j.Segments = made
	return nil
}

func (j *Job) checkEnd(s *segment.Segment, end int64) error {
	if !j.RefuseHoles {
		return nil
	}
	return s.CheckEnd(end)
}

// pass counts a batch that was read, and waits until the next may be.
func (j *Job) pass(ctx context.Context, b record.Batch) error {
	j.read += int64(len(b))
	return j.Pace.wait(ctx, len(b))
}
