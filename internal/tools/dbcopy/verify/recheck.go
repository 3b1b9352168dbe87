package verify

import (
	"context"
	"slices"
	"time"
)

const (
	lookupKeys = 200 // in one query
	// A row whose value alternates could show the same difference a few times by chance.
	minSamples  = 6
	maxVersions = 64
)

// suspect is a key whose rows have differed, perhaps only because of lag.
type suspect struct {
	id   uint64      // the digest of the key
	keys [2][][]byte // as each side has it; nil until the side has shown the row

	versions [2]version // at the last sample
	history  []version  // of the source, the latest last
	since    time.Time  // when the source's version was first seen
	samples  int        // with these two versions
}

// version identifies the rows with a key: usually one, or none.
type version struct {
	rows int
	sum  uint64
}

// observe records a sample that ended at a time. It reports whether the target has a version that the source had during the verification.
func (x *suspect) observe(now [2]version, at time.Time) (equal bool) {
	if x.history == nil || now[source] != x.versions[source] {
		x.history, x.since = append(x.history[max(0, len(x.history)+1-maxVersions):], now[source]), at
	}
	if now != x.versions {
		x.samples = 0
	}
	x.versions, x.samples = now, x.samples+1
	return slices.Contains(x.history, now[target])
}

// isSettled reports whether the difference cannot be lag, given that the copy has all changes from before a time.
func (x *suspect) isSettled(copiedUntil time.Time) bool {
	return x.samples >= minSamples && !copiedUntil.Before(x.since)
}

// read visits the present rows of some suspects on both sides, the source's first. It calls done for each part of the suspects
// once it has read their rows.
func (v *verifier) read(ctx context.Context, t *table, suspects []*suspect, visit func(x *suspect, side int, row [][]byte), done func([]*suspect)) error {
	size := len(suspects)
	if size == 0 {
		return nil
	}
	hasNull := func(x *suspect) bool {
		return slices.ContainsFunc(slices.Concat(x.keys[:]...), func(text []byte) bool { return text == nil })
	}
	findsRows := func(s *side) bool { return s.indexed && !s.oddKeys && !s.unsearchable }
	if !t.scansOnly && findsRows(t.sides[source]) && findsRows(t.sides[target]) && !slices.ContainsFunc(suspects, hasNull) {
		size = lookupKeys
	} else {
		t.scansOnly = true
	}
	for part := range slices.Chunk(suspects, size) {
		byID := make(map[uint64]*suspect, len(part))
		for _, x := range part {
			byID[x.id] = x
		}
		for i, s := range t.sides {
			began, rows := v.Clock.Now(), 0
			each := func(row [][]byte) error {
				if x := byID[s.digest(row[:s.keyed])]; x != nil {
					x.keys[i] = decodeKey(s.appendKey(nil, row))
					visit(x, i, row)
				}
				rows++
				return nil
			}
			var err error
			if t.scansOnly {
				err = s.scan(ctx, v.chunkRows(), each)
			} else {
				err = s.db.Each(ctx, s.selectFrom(s.columns)+" WHERE "+s.among(i, t.sides[1-i], part), each)
			}
			if err != nil {
				return err
			}
			v.pace(ctx, began, rows)
		}
		done(part)
	}
	return nil
}

// sample reads the suspects of a table again, and drops those that have become equal.
func (v *verifier) sample(ctx context.Context, t *table) error {
	var remaining []*suspect
	versions := map[*suspect][2]version{}
	err := v.read(ctx, t, t.suspects, func(x *suspect, side int, row [][]byte) {
		both := versions[x]
		both[side] = version{both[side].rows + 1, both[side].sum + t.sides[side].digest(row)}
		versions[x] = both
	}, func(part []*suspect) {
		now := v.Clock.Now()
		for _, x := range part {
			switch {
			case !x.observe(versions[x], now):
				remaining = append(remaining, x)
			case len(x.history) == 1 && x.since.Before(now): // it has waited all along, so the copy is still catching up
				v.lastArrival = now
			}
		}
		clear(versions)
	})
	if err == nil {
		t.suspects = remaining
	}
	return err
}
