package flow

import (
	"math"
	"time"
)

// failure describes a range of offsets whose records have all failed and are not done. Failures are stored in the
// commit metadata, so the partition's next owner continues their attempt counts and backoffs.
type failure struct {
	span
	attempts   int
	proven     bool
	due, first int64 // Unix milliseconds of the next attempt and of the first failure
}

// failures lists the failed records of a partition, starting at offset next.
func (f *Flow) failures(p *PartitionState, next int64) []failure {
	var all []failure
	if remaining, adjacent := p.failing, false; remaining > 0 {
		p.window.each(func(it *Item) bool {
			if it.failed {
				remaining--
			}
			if !it.failed || it.Offset < next {
				adjacent = false
				return remaining > 0
			}
			entry := failure{
				span: span{it.Offset, it.Offset + 1}, attempts: it.History.Failures, proven: it.History.Proven || f.guard.proves(it.History.First),
				due: millis(it.History.Due.Add(time.Millisecond - 1)), first: millis(it.History.FirstFailed),
			}
			if adjacent { // compaction may have left offsets without records between them
				entry.from = all[len(all)-1].to
			}
			all, adjacent = append(all, entry), true
			return remaining > 0
		})
	}
	for _, entry := range p.inherited {
		if entry.from = max(entry.from, next); entry.from < entry.to {
			entry.proven = entry.proven || f.guard.proves(p.restoredAt)
			all = append(all, entry)
		}
	}
	return all
}

func millis(t time.Time) int64 { return max(t.UnixMilli(), 0) }

// inheritedHistory returns the previous owner's retry state for an offset, or nil. Offsets must be passed in order.
func (p *PartitionState) inheritedHistory(offset int64) *History {
	for len(p.inherited) > 0 && offset >= p.inherited[0].to {
		p.inherited = p.inherited[1:]
	}
	if len(p.inherited) == 0 || offset < p.inherited[0].from {
		return nil
	}
	entry := &p.inherited[0]
	entry.from = offset + 1
	return &History{
		Failures: entry.attempts, FirstFailed: time.UnixMilli(entry.first), Due: time.UnixMilli(entry.due),
		First: p.restoredAt, Proven: entry.proven, Inherited: true,
	}
}

// encodeFailures encodes the number of unproven dead letters and the failures in at most maxBits bits. It writes the
// failed offsets first, and then the attempt counts and times, once for each group of neighboring records.
//
// The offsets are exact, so that no record waits or loses an attempt because another one failed. Records that do not
// fit are left out and restart at their first attempt. Groups are merged until they fit.
func encodeFailures(unproven int, all []failure, maxBits int) bitString {
	var runs bitString
	count, end := 0, int64(0)
	for i := 0; i < len(all); {
		j := i + 1
		for j < len(all) && all[j].from == all[j-1].to {
			j++
		}
		gap, length := uint64(all[i].from-end), uint64(all[j-1].to-all[i].from-1)
		if count > 0 {
			gap-- // runs are never adjacent
		}
		if len(runs)+uintBits(gap)+uintBits(length) > maxBits*3/4 {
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
		if groups, fits := encodeGroups(all, maxBits-len(b)); fits {
			return append(b, groups...)
		}
		if len(all) <= 1 {
			return nil
		}
	}
}

// maxTolerance is roughly the largest difference between the due times within one group, in milliseconds.
const maxTolerance = 1 << 16

// groupSimilar merges neighbors that differ only slightly in their times. No backoff gets shorter. It overwrites all.
func groupSimilar(all []failure, tolerance int64) []failure {
	groups := all[:0]
	var earliest int64
	for _, entry := range all {
		if n := len(groups); n > 0 {
			g := &groups[n-1]
			if g.attempts == entry.attempts && g.proven == entry.proven && max(g.due, entry.due)-min(earliest, entry.due) <= tolerance {
				g.to, g.due, g.first, earliest = entry.to, max(g.due, entry.due), min(g.first, entry.first), min(earliest, entry.due)
				continue
			}
		}
		groups, earliest = append(groups, entry), entry.due
	}
	return groups
}

// groupPairs merges neighbors pairwise, however much they differ. A record may then be retried earlier and more often,
// but it is never dead-lettered too early. It overwrites all.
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

func encodeGroups(groups []failure, maxBits int) (b bitString, fits bool) {
	var last failure
	b.putUint(uint64(len(groups)))
	for _, g := range groups {
		b.putUint(uint64(g.to - last.to))
		b.putInt(int64(g.attempts - last.attempts))
		b = append(b, g.proven)
		b.putInt(g.due - last.due)
		b.putInt(g.first - last.first)
		if last = g; len(b) > maxBits {
			break
		}
	}
	return b, len(b) <= maxBits
}

// decodeFailures decodes the output of encodeFailures. Invalid input yields no failures.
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
			entry := g
			entry.span = span{runs[0].from, min(runs[0].to, g.to)}
			all = append(all, entry)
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
