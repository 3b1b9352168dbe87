package flow

import (
	"math"
	"time"
)

// failure describes the records in a range of offsets, all of which have failed and are not done. Failures are part of the
// commit's metadata, so the next owner of the partition continues their attempts and waits.
type failure struct {
	span
	attempts   int
	proven     bool
	due, first int64 // Unix milliseconds of the next attempt and of the first failure
}

// failures lists the failed records of a partition from an offset on.
func (f *Flow) failures(p *Part, next int64) []failure {
	var all []failure
	if left, adjacent := p.failing, false; left > 0 {
		p.window.each(func(it *Item) bool {
			if it.failed {
				left--
			}
			if !it.failed || it.Offset < next {
				adjacent = false
				return left > 0
			}
			one := failure{
				span: span{it.Offset, it.Offset + 1}, attempts: it.Past.Failures, proven: it.Past.Proven || f.guard.proves(it.Past.First),
				due: millis(it.Past.Due.Add(time.Millisecond - 1)), first: millis(it.Past.FirstFailed),
			}
			if adjacent { // compaction may have left offsets without records between them
				one.from = all[len(all)-1].to
			}
			all, adjacent = append(all, one), true
			return left > 0
		})
	}
	for _, one := range p.inherited {
		if one.from = max(one.from, next); one.from < one.to {
			one.proven = one.proven || f.guard.proves(p.began)
			all = append(all, one)
		}
	}
	return all
}

func millis(t time.Time) int64 { return max(t.UnixMilli(), 0) }

// inherits returns what the previous owner knew about the record at an offset, or nil. Offsets must be passed in order.
func (p *Part) inherits(offset int64) *Past {
	for len(p.inherited) > 0 && offset >= p.inherited[0].to {
		p.inherited = p.inherited[1:]
	}
	if len(p.inherited) == 0 || offset < p.inherited[0].from {
		return nil
	}
	one := &p.inherited[0]
	one.from = offset + 1
	return &Past{
		Failures: one.attempts, FirstFailed: time.UnixMilli(one.first), Due: time.UnixMilli(one.due),
		First: p.began, Proven: one.proven, Inherited: true,
	}
}

// encodeFailures writes the count of unproven dead letters and the failures in at most room bits. It writes which offsets
// have failed, and then their attempts and times by groups of neighbours.
//
// The offsets are exact, so that no record waits or loses an attempt for another's failure; those that do not fit are
// left out, and start again at their first attempt. The groups grow until they fit.
func encodeFailures(unproven int, all []failure, room int) bitString {
	var runs bitString
	count, end := 0, int64(0)
	for i := 0; i < len(all); {
		j := i + 1
		for j < len(all) && all[j].from == all[j-1].to {
			j++
		}
		gap, length := uint64(all[i].from-end), uint64(all[j-1].to-all[i].from-1)
		if count > 0 {
			gap-- // runs do not touch
		}
		if len(runs)+uintBits(gap)+uintBits(length) > room*3/4 {
			all = all[:i]
			break
		}
		runs.putUint(gap)
		runs.putUint(length)
		count, end, i = count+1, all[j-1].to, j
	}
	var b bitString
	b.putUint(uint64(unproven))
	b.putUint(uint64(count))
	b = append(b, runs...)
	for tolerance := int64(0); ; tolerance = max(8*tolerance, 2) {
		if tolerance <= maxTolerance {
			all = groupSimilar(all, tolerance)
		} else {
			all, tolerance = groupPairs(all), maxTolerance
		}
		if groups, fits := encodeGroups(all, room-len(b)); fits {
			return append(b, groups...)
		}
		if len(all) <= 1 {
			return nil
		}
	}
}

// maxTolerance is how many milliseconds apart, about, the waits of one group may end.
const maxTolerance = 1 << 16

// groupSimilar merges neighbours that differ only by a little in time. No wait gets shorter. It reuses all.
func groupSimilar(all []failure, tolerance int64) []failure {
	groups := all[:0]
	var earliest int64
	for _, one := range all {
		if n := len(groups); n > 0 {
			g := &groups[n-1]
			if g.attempts == one.attempts && g.proven == one.proven && max(g.due, one.due)-min(earliest, one.due) <= tolerance {
				g.to, g.due, g.first, earliest = one.to, max(g.due, one.due), min(g.first, one.first), min(earliest, one.due)
				continue
			}
		}
		groups, earliest = append(groups, one), one.due
	}
	return groups
}

// groupPairs merges neighbours whatever they are. A record may be retried earlier and more often then, but it never becomes
// a dead letter too early. It reuses all.
func groupPairs(all []failure) []failure {
	groups := all[:0]
	for i := 0; i < len(all); i += 2 {
		a, b := all[i], all[min(i+1, len(all)-1)]
		groups = append(groups, failure{
			span: span{a.from, b.to}, attempts: min(a.attempts, b.attempts), proven: a.proven && b.proven,
			due: min(a.due, b.due), first: min(a.first, b.first),
		})
	}
	return groups
}

func encodeGroups(groups []failure, room int) (b bitString, fits bool) {
	var last failure
	b.putUint(uint64(len(groups)))
	for _, g := range groups {
		b.putUint(uint64(g.to - last.to))
		b.putInt(int64(g.attempts - last.attempts))
		b = append(b, g.proven)
		b.putInt(g.due - last.due)
		b.putInt(g.first - last.first)
		if last = g; len(b) > room {
			break
		}
	}
	return b, len(b) <= room
}

// decodeFailures reads what encodeFailures wrote. Anything else has no failures.
func decodeFailures(b bitString) (unproven int, all []failure) {
	r := bitReader{rest: b}
	unproven = int(min(r.uint(), MaxUnproven))
	var runs []span
	for n, end := r.uint(), int64(-1); n > 0 && !r.bad; n-- {
		from := end + 1 + int64(r.uint())
		end = from + 1 + int64(r.uint())
		runs = append(runs, span{from, end})
	}
	var g failure
	for n := r.uint(); n > 0 && !r.bad; n-- {
		g.span = span{g.to, g.to + int64(r.uint())}
		g.attempts += int(r.int())
		g.proven = r.bit()
		g.due += r.int()
		g.first += r.int()
		r.bad = r.bad || g.attempts < 1 || g.attempts > math.MaxInt32
		for len(runs) > 0 && runs[0].from < g.to {
			one := g
			one.span = span{runs[0].from, min(runs[0].to, g.to)}
			all = append(all, one)
			if runs[0].to > g.to {
				runs[0].from = g.to
			} else {
				runs = runs[1:]
			}
		}
	}
	if r.bad {
		return 0, nil
	}
	return unproven, all
}
