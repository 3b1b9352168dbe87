package commitlog

import (
	"math"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
)

// SegmentInfo describes a closed segment, or the rest of one.
type SegmentInfo struct {
	Base, End int64
	Bytes     int64
	Time      int64 // what retention.ms counts from
}

// PrecedesHole reports whether a segment is missing after this one, given the offset after its last batch. See segment.CheckEnd.
func (s SegmentInfo) PrecedesHole(end int64) bool {
	return end < s.End && s.End-s.Base <= math.MaxInt32
}

// SegmentEnd returns the base offset of the first segment that begins after an offset, or the log end.
func (l *Log) SegmentEnd(offset int64) int64 {
	for _, s := range *l.segs.Load() {
		if s.Base > offset {
			return s.Base
		}
	}
	return l.end.Load()
}

// Tiered reports whether the log's retention is that of the local part of a tiered topic.
func (l *Log) Tiered() bool { return l.config.Load().Tiered }

// Epochs returns the leader epochs of the log.
func (l *Log) Epochs() []layout.EpochStart { return l.epochs.List() }

// SegmentsFrom returns the closed segments with records from an offset on, and the size of all those records, including the
// active segment's. Replicas roll independently, so the offset may lie within a segment.
func (l *Log) SegmentsFrom(from int64) (closed []SegmentInfo, bytes int64, err error) {
	err = l.withSegments(func(segs []*segment.Segment) error {
		closed, bytes = nil, 0
		for i, s := range segs {
			if s.Next() <= from {
				continue
			}
			size, err := l.sizeFrom(s, from)
			if err != nil {
				return err
			}
			if bytes += size; i == len(segs)-1 {
				break
			}
			newest, err := l.newest(s)
			if err != nil {
				return err
			}
			closed = append(closed, SegmentInfo{Base: s.Base, End: s.Next(), Bytes: size, Time: newest})
		}
		return nil
	})
	return closed, bytes, err
}

func (l *Log) sizeFrom(s *segment.Segment, from int64) (int64, error) {
	if from <= s.Base {
		return s.Size(), nil
	}
	v := l.view([]*segment.Segment{s})
	r, err := v.Read(segment.Query{From: from, UpTo: s.Next(), MaxBytes: math.MaxInt32, MinOne: true})
	defer r.Release()
	return int64(r.Len()), err
}
