package segment

import (
	"io"

	"github.com/weirstream/weir/broker/internal/record"
)

// TimeOffset is a record found by its timestamp.
type TimeOffset struct {
	Offset    int64
	Timestamp int64 // milliseconds
	Epoch     int32 // the leader epoch of its batch; -1 if unknown
}

// OffsetForTime returns the first record between the log start and upTo whose timestamp is at least ts, in milliseconds. It decodes
// one batch, or a few if their headers overstate the maximum timestamp.
func (v *View) OffsetForTime(ts, upTo int64) (found TimeOffset, ok bool, err error) {
	for _, s := range v.Segments {
		if s.Base >= upTo {
			break
		}
		if found, ok, err = v.searchTime(s, ts, upTo); ok || err != nil {
			return found, ok, err
		}
	}
	return found, false, nil
}

// searchTime is OffsetForTime within one segment.
func (v *View) searchTime(s *Segment, ts, upTo int64) (found TimeOffset, ok bool, err error) {
	size, interval := s.Size(), v.Interval
	if size == 0 {
		return found, false, nil
	}
	if err := s.EnsureIndexes(interval); err != nil {
		return found, false, err
	}
	if newest, _ := s.Largest(); newest < ts {
		return found, false, nil
	}
	start, err := s.BeforeTime(ts)
	if err != nil {
		return found, false, err
	}
	sc := s.Headers(nil)
	defer sc.Close()
	p, ok, err := s.FindOffset(sc, max(start, v.Start), size, interval)
	for ok && err == nil && p.Base < upTo {
		if p.MaxTime >= ts {
			found, ok, err = v.searchBatch(sc, p, func(r record.Record) bool { return r.Timestamp >= ts && r.Offset >= v.Start && r.Offset < upTo })
			if ok || err != nil {
				return found, ok, err
			}
		}
		p, ok, err = s.Find(sc, p.Pos+int64(p.Size), size, func(b record.Batch) bool { return b.MaxTimestamp() >= ts })
	}
	return TimeOffset{}, false, err
}

// searchBatch reads a batch for SearchBatch.
func (v *View) searchBatch(sc *Scanner, p BatchInfo, want func(record.Record) bool) (found TimeOffset, ok bool, err error) {
	buf := make([]byte, p.Size)
	if err := sc.ReadFull(buf, p.Pos); err != nil {
		return found, false, err
	}
	found, ok = SearchBatch(buf, v.Start, v.MaxDecompressed, want)
	return found, ok, nil
}

// SearchBatch returns the first record of a batch that matches want. If a client wrote undecodable records, the batch header
// is used instead, so that a timestamp search does not fail on them. start is the log start offset.
func SearchBatch(b record.Batch, start int64, maxDecompressed int, want func(record.Record) bool) (found TimeOffset, ok bool) {
	for r, err := range b.Records(maxDecompressed) {
		if err != nil {
			return TimeOffset{Offset: max(b.BaseOffset(), start), Timestamp: b.MaxTimestamp(), Epoch: b.LeaderEpoch()}, true
		}
		if want(r) {
			return TimeOffset{Offset: r.Offset, Timestamp: r.Timestamp, Epoch: b.LeaderEpoch()}, true
		}
	}
	return found, false
}

// MaxTimestamp returns the first record that has the largest timestamp of the log; ok is false when no record has
// one. It calls awaitAppend when a record is in the indexes and not yet in the segment.
func (v *View) MaxTimestamp(awaitAppend func()) (found TimeOffset, ok bool, err error) {
	var in *Segment
	newest, at := record.NoTimestamp, int64(0)
	for _, s := range v.Segments {
		if s.Size() == 0 {
			continue
		}
		if err := s.EnsureIndexes(v.Interval); err != nil {
			return found, false, err
		}
		if ts, offset := s.Largest(); ts > newest {
			newest, at, in = ts, offset, s
		}
	}
	if in == nil {
		return found, false, nil
	}
	sc := in.Headers(nil)
	defer sc.Close()
	p, ok, err := in.FindOffset(sc, at, in.Size(), v.Interval)
	if err == nil && !ok {
		awaitAppend() // it is written, and about to be published
		p, ok, err = in.FindOffset(sc, at, in.Size(), v.Interval)
	}
	if err != nil || !ok {
		return found, false, err
	}
	return v.searchBatch(sc, p, func(r record.Record) bool { return r.Timestamp == newest })
}

// observeTime raises the largest timestamp to that of a batch.
func (s *Segment) observeTime(b record.Batch) {
	s.timeMu.Lock()
	defer s.timeMu.Unlock()
	if ts := b.MaxTimestamp(); ts > s.maxTime && b.Count() > 0 { // an empty batch has no record to find
		s.maxTime, s.maxTimeOffset = ts, b.LastOffset()
	}
}

// RecoverLargest completes the largest timestamp from the headers between the last entry of the time index and a position. A crash
// may have left fewer entries there than in the offset index. Damage ends the search, and is left to the readers of those batches.
func (s *Segment) RecoverLargest(h io.ReaderAt, upTo int64) error {
	_, last := s.Largest()
	from, err := s.Floor(last)
	if err != nil {
		return err
	}
	sc := s.Headers(h)
	defer sc.Close()
	if _, _, err = s.Find(sc, from, upTo, func(b record.Batch) bool { s.observeTime(b); return false }); IsDamage(err) {
		return nil
	}
	return err
}
