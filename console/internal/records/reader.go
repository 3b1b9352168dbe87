package records

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

// Budget bounds one read. The bytes bound its memory too. A read that has spent it returns what it has, with a cursor to go on.
type Budget struct {
	Bytes int64
	Time  time.Duration
}

const (
	// recordOverhead is what a record costs in memory besides its size, so that tiny records also exhaust a budget.
	recordOverhead = 128
	// MaxFetches is the number of concurrent fetches of one read.
	MaxFetches = 8
	// The first fetches of all partitions share maxFetchBytes, so that they fit the budget even if they are compressed. Each
	// further fetch of a partition is twice as large.
	minFetchBytes = 8 << 10
	maxFetchBytes = 1 << 20
)

// hit is a record that matches.
type hit struct {
	*kgo.Record
	aborted bool
}

// stream reads one partition in either direction. Its range shrinks to the offsets that are still unread.
type stream struct {
	offsetRange
	scanner kafka.Scanner
	hits    []hit // read but not yet taken, in the order of reading
	reached int64 // the timestamp of the last record that was read, whether it matched or not
	step    int64 // how many offsets to go back for the next fetch
}

// reader merges the partitions of a topic by timestamp.
//
// Timestamps only decide which partition is next. Each partition is taken strictly in offset order, so the records of a read
// are those between two cursors, and paging neither repeats nor skips any, whatever their timestamps are.
type reader struct {
	streams  []*stream
	backward bool
	filter   *filter
	maxBytes int64
	deadline time.Time

	scanned, bytes atomic.Int64
}

func (t *topic) newReader(q *query, f *filter, ranges []offsetRange, b Budget) *reader {
	rd := &reader{backward: q.backward(), filter: f, maxBytes: b.Bytes, deadline: time.Now().Add(b.Time)}
	reached := int64(math.MinInt64)
	if rd.backward {
		reached = math.MaxInt64
	}
	for _, r := range ranges {
		s := &stream{offsetRange: r, scanner: t.scanner(r.partition), step: int64(q.limit), reached: reached}
		s.scanner.MaxBytes = max(minFetchBytes, int32(maxFetchBytes/len(ranges)))
		rd.streams = append(rd.streams, s)
	}
	return rd
}

// spent is false before the first record was read, so every read makes progress.
func (rd *reader) spent() bool {
	bytes := rd.bytes.Load()
	return bytes >= rd.maxBytes || bytes > 0 && time.Now().After(rd.deadline)
}

// read returns up to limit records. Once the budget is spent, it stops where an unread record might be next, and the
// continuation finds the other hits again. Only if the budget did not cover one fetch of each partition does it return all its
// hits, out of order, since the continuation would do no better.
func (rd *reader) read(ctx context.Context, limit int) ([]hit, error) {
	ordered, err := rd.fillAll(ctx)
	if err != nil {
		return nil, err
	}
	var hits []hit
	for len(hits) < limit {
		spent := rd.spent()
		s := rd.next(spent && !ordered)
		if s == nil || spent && len(s.hits) == 0 {
			break
		}
		if len(s.hits) > 0 {
			hits, s.hits = append(hits, s.hits[0]), s.hits[1:]
		} else if err := rd.fill(ctx, s); err != nil {
			return nil, err
		}
	}
	return hits, nil
}

// fillAll reads once from each partition, because the merge needs a timestamp from all of them. It reports whether the
// budget allowed that. Those with the most unread offsets go first, so that a series of reads neglects none.
func (rd *reader) fillAll(ctx context.Context) (bool, error) {
	streams := slices.DeleteFunc(slices.Clone(rd.streams), func(s *stream) bool { return s.low >= s.high })
	slices.SortStableFunc(streams, func(a, b *stream) int { return cmp.Compare(b.high-b.low, a.high-a.low) })
	errs := make([]error, MaxFetches)
	var taken atomic.Int64
	var wg sync.WaitGroup
	for worker := range errs {
		wg.Go(func() {
			for errs[worker] == nil && !rd.spent() {
				i := int(taken.Add(1)) - 1
				if i >= len(streams) {
					return
				}
				errs[worker] = rd.fill(ctx, streams[i])
			}
		})
	}
	wg.Wait()
	return int(taken.Load()) >= len(streams), cmp.Or(errs...)
}

// next returns the stream that is furthest behind, or nil if none has a hit or unread offsets.
func (rd *reader) next(onlyWithHits bool) (best *stream) {
	var bestTime int64
	for _, s := range rd.streams {
		at := s.reached
		if len(s.hits) > 0 {
			at = s.hits[0].Timestamp.UnixMilli()
		} else if onlyWithHits || s.low >= s.high {
			continue
		}
		if best == nil || rd.backward && at >= bestTime || !rd.backward && at < bestTime {
			best, bestTime = s, at
		}
	}
	return best
}

// fill reads the next offsets of a stream that has no hits.
func (rd *reader) fill(ctx context.Context, s *stream) error {
	fetch := s.fetchNext
	if rd.backward {
		fetch = s.fetchPrevious
	}
	records, bytes, err := fetch(ctx)
	if err != nil {
		return err
	}
	s.scanner.MaxBytes = min(2*s.scanner.MaxBytes, maxFetchBytes)
	rd.scanned.Add(int64(len(records)))
	rd.bytes.Add(bytes)
	for _, h := range records {
		s.reached = h.Timestamp.UnixMilli()
		matches, err := rd.filter.match(ctx, h.Record)
		if err != nil {
			return err
		}
		if matches {
			s.hits = append(s.hits, h)
		}
	}
	return nil
}

func (s *stream) fetchNext(ctx context.Context) ([]hit, int64, error) {
	chunk, err := s.fetch(ctx, s.low)
	if err != nil {
		return nil, 0, err
	}
	from := s.low
	s.low = min(chunk.Next, s.high)
	return between(chunk, from, s.low), size(chunk), nil
}

// fetchPrevious reads the offsets just below high. Kafka only reads forward, so it guesses how far back one fetch can begin and
// still reach high. A fetch that falls short is discarded, since keeping all fetches of a step would take unbounded memory. The
// step then shrinks, and a step of one offset always succeeds.
func (s *stream) fetchPrevious(ctx context.Context) ([]hit, int64, error) {
	floor := s.low
	if s.high > s.stable {
		floor = max(floor, s.stable) // a fetch below it ends there
	}
	for {
		from := max(floor, s.high-s.step)
		chunk, err := s.fetch(ctx, from)
		if err != nil {
			return nil, 0, err
		}
		covered := min(chunk.Next-from, math.MaxInt64/4)
		s.step = max(1, covered*3/4)
		if chunk.Next < s.high {
			continue
		}
		if chunk.Next >= s.stable { // the response may have had room for more
			s.step = covered * 4
		}
		records := between(chunk, floor, s.high)
		if s.high = from; len(records) > 0 {
			s.high = min(from, records[0].Offset) // its first batch may begin earlier
		}
		slices.Reverse(records)
		return records, size(chunk), nil
	}
}

// fetch uses read_committed where it can, because only then does the broker list the aborted transactions.
func (s *stream) fetch(ctx context.Context, at int64) (kafka.Chunk, error) {
	to := s.high
	if s.scanner.Committed = at < s.stable; s.scanner.Committed {
		to = min(to, s.stable)
	}
	return s.scanner.Fetch(ctx, at, to)
}

// position returns the offset that separates the records that were taken from the others.
func (s *stream) position(backward bool) int64 {
	switch {
	case len(s.hits) > 0 && backward:
		return s.hits[0].Offset + 1
	case len(s.hits) > 0:
		return s.hits[0].Offset
	case backward:
		return s.high
	}
	return s.low
}

// between returns the records of a chunk in [from, to) in offset order, including the aborted ones.
func between(chunk kafka.Chunk, from, to int64) []hit {
	hits := make([]hit, 0, len(chunk.Records)+len(chunk.Aborted))
	for i, records := range [][]*kgo.Record{chunk.Aborted, chunk.Records} {
		for _, r := range records {
			if r.Offset >= from && r.Offset < to {
				hits = append(hits, hit{r, i == 0})
			}
		}
	}
	slices.SortStableFunc(hits, func(a, b hit) int { return cmp.Compare(a.Offset, b.Offset) })
	return slices.CompactFunc(hits, func(a, b hit) bool { return a.Offset == b.Offset })
}

// size is never 0, so that a range with nothing but markers counts against a budget too.
func size(chunk kafka.Chunk) int64 {
	n := int64(recordOverhead)
	for _, r := range slices.Concat(chunk.Records, chunk.Aborted) {
		n += int64(kafka.Size(r)) + recordOverhead
	}
	return n
}
