package verify

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/env"
)

const (
	maxChunkRows  = 20_000
	maxChunkBytes = 4 << 20  // of keys
	maxMatchBytes = 32 << 20 // of the rows that wait for a partner
)

// chunk has the digests and the keys of consecutive rows.
type chunk struct {
	digests []uint64
	ends    []int // of each key in keys
	keys    []byte
}

// cursor reads the chunks of one side.
type cursor struct {
	side   int
	chunks <-chan *chunk
	*chunk
	next int
}

// valid reports whether there is a row, and waits for it.
func (c *cursor) valid() bool {
	for c.chunk == nil || c.next == len(c.digests) {
		var open bool
		if c.chunk, open = <-c.chunks; !open {
			return false
		}
		c.next = 0
	}
	return true
}

func (c *cursor) digest() uint64 { return c.digests[c.next] }

// moveTo hands the row to a matcher.
func (c *cursor) moveTo(m *matcher) error {
	start := 0
	if c.next > 0 {
		start = c.ends[c.next-1]
	}
	c.next++
	return m.add(c.digests[c.next-1], unmatched{c.side, 1, c.keys[start:c.ends[c.next-1]]})
}

// scan reads both sides at the same time and at the same pace, and calls visit for each row that the other side lacks. Only the rows that
// change just then differ because of lag.
func (v *verifier) scan(ctx context.Context, t *table, visit func(unmatched)) error {
	m := newMatcher(maxMatchBytes, 0)
	defer m.close()
	group, ctx := errgroup.WithContext(ctx)
	var cursors [2]cursor
	for i, s := range t.sides {
		chunks := make(chan *chunk, 1)
		cursors[i] = cursor{side: i, chunks: chunks}
		group.Go(func() error {
			defer close(chunks)
			return v.readChunks(ctx, s, func(c *chunk) error {
				if i == source {
					v.sayRarely("%s: read %s", t.Table, progressText(int64(s.scanned.rows), s.table.Rows))
				}
				select {
				case chunks <- c:
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
		})
	}
	group.Go(func() error { return match(&cursors[source], &cursors[target], m) })
	if err := group.Wait(); err != nil {
		return err
	}
	return m.finish(visit)
}

// isStillEqual reports whether the source has the rows with which a table was found equal; see [Options.Earlier].
func (v *verifier) isStillEqual(ctx context.Context, t *table) (bool, error) {
	earlier := v.Earlier.find(t.Table)
	if earlier == nil || earlier.Result != Equal {
		return false, nil
	}
	s := t.sides[source]
	err := v.readChunks(ctx, s, func(*chunk) error { return nil })
	return err == nil && s.scanned == earlier.sides[source].scanned, err
}

func (v *verifier) chunkRows() int {
	if v.Rate > 0 {
		return min(maxChunkRows, max(v.Rate/4, 1))
	}
	return maxChunkRows
}

// pace waits until a number of rows since a time is within the rate.
func (v *verifier) pace(ctx context.Context, since time.Time, rows int) {
	if v.Rate > 0 {
		env.Sleep(ctx, v.Clock, time.Duration(rows)*time.Second/time.Duration(v.Rate)-v.Clock.Now().Sub(since))
	}
}

func (v *verifier) readChunks(ctx context.Context, s *side, out func(*chunk) error) error {
	s.scanned = version{}
	c, began, chunkRows := &chunk{}, v.Clock.Now(), v.chunkRows()
	send := func() error {
		if err := out(c); err != nil {
			return err
		}
		v.pace(ctx, began, len(c.digests))
		c = &chunk{make([]uint64, 0, len(c.digests)), make([]int, 0, len(c.ends)), make([]byte, 0, len(c.keys))}
		began = v.Clock.Now()
		return nil
	}
	err := s.scan(ctx, chunkRows, func(row [][]byte) error {
		s.oddKeys = s.oddKeys || s.indexed && s.isOddKey(row)
		digest := s.digest(row)
		s.scanned = version{s.scanned.rows + 1, s.scanned.sum + digest}
		c.digests, c.keys = append(c.digests, digest), s.appendKey(c.keys, row)
		if c.ends = append(c.ends, len(c.keys)); len(c.digests) < chunkRows && len(c.keys) < maxChunkBytes {
			return nil
		}
		return send()
	})
	if err != nil {
		return err
	}
	return send()
}

// match drops the rows that meet, and hands the others to m. After a missing or an extra row, the side that is behind finds its
// partners there, until the two meet again.
func match(a, b *cursor, m *matcher) (err error) {
	for err == nil {
		switch hasA, hasB := a.valid(), b.valid(); {
		case !hasA && !hasB:
			return nil
		case hasA && hasB && a.digest() == b.digest():
			a.next++
			b.next++
		case !hasB || hasA && m.awaits(a.side, a.digest()):
			err = a.moveTo(m)
		case !hasA || m.awaits(b.side, b.digest()):
			err = b.moveTo(m)
		default:
			if err = a.moveTo(m); err == nil {
				err = b.moveTo(m)
			}
		}
	}
	return err
}
