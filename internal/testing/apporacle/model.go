package apporacle

import (
	"cmp"
	"fmt"
	"slices"
)

// This file is the model of one order: one thread reads the merged input, and applies each operator with a plain loop. It must use no
// code of the product.

// The input topics of the model's programs.
const (
	mainTopic    = "m-main"
	rawTopic     = "r-raw" // another app copies it to the main topic
	mergedTopic  = "a-merged"
	partnerTopic = "p-partners"
	tableTopic   = "t-table"  // a table
	foldedTopic  = "u-folded" // is aggregated into a table
)

// Event time, in milliseconds.
const (
	windowLength = 800
	sessionGap   = 200
	joinSpan     = 300
	timerDelay   = 300
	shortGrace   = 200
	shift        = 800_000 // by which a processor moves timestamps back
	updatesGrace = 60_000  // the default of windows that emit updates
	finalGrace   = 2000    // the default of windows that emit once
)

// The keys have two digits, so that their bytes are in the order of the numbers with every serde.
const firstKey, keyCount = 10, 8

// item is the value of all records.
type item struct {
	ID    string // unique in its stream
	N     int    // decides what the operators do, and depends on the order of all that was folded into it
	Trail string // the last ids that were folded into it
	Start int64  // of its window
	At    int64  `json:",omitempty"` // its event time, if the app takes that from the value
	Fate  string `json:",omitempty"` // set if it fails
}

// The functions of the user, which the model and the app both call.

func fold(list, v item) item {
	trail := list.Trail + " " + v.ID
	return item{ID: v.ID, N: (list.N*31 + v.N) % 9973, Trail: trail[max(0, len(trail)-48):]}
}

func otherKey(key int, v item) int { return firstKey + (key+v.N/7)%keyCount }

func (v item) marked(suffix string) item { return item{ID: v.ID + suffix, N: v.N + 1, Trail: v.Trail} }

// mark keeps the ids apart that two operators of a chain derive from one record.
func mark(sign string, stage int) string { return fmt.Sprint(sign, stage) }

func counted(key int, n int64) item { return item{ID: fmt.Sprint(key, "#", n), N: int(n) * 11} }

func (v item) inWindow(key int, start int64) item {
	v.ID, v.Start = fmt.Sprint(v.ID, "@", key, ":", start%1e8), start
	return v
}

// rowTime returns the time of a record's row, which may be in a later window than the record.
func rowTime(v item, at int64) int64 { return at + int64(v.N%3)*windowLength }

func lookedUp(v item, row *item) item { return fold(orZero(row), v) }

func paired(left, right *item) item {
	v := fold(orZero(left), orZero(right))
	v.ID = orZero(left).ID + "+" + v.ID
	return v
}

// fact is a record in the model.
type fact struct {
	position
	item

	key     int
	at      int64 // the timestamp
	deletes bool
	window  int64 // the start of the last window that it has come from
	// judged is the time by which windows take it for late. It is the order time, except for a result that an operator has held back.
	// That was on time when it reached the operator.
	judged int64
}

// position orders the facts. All that a fact causes has its position, and is listed in the order in which it was caused.
type position struct {
	order int64
	index int // in the merged input; 0 for the results of timers and closing windows, which precede the records of their time
}

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.order, q.order), cmp.Compare(p.index, q.index))
}

func (f fact) with(key int, v item) fact {
	f.key, f.item = key, v
	return f
}

// written is a committed record of an input topic.
type written struct {
	fact

	topic     string
	partition int32
	returned  int // above 0 if it has failed and returned; orders those that have, after the records of their order time
}

// compareSources breaks the ties between partitions. The sources of tables that are looked up come first.
func compareSources(a, b written) int {
	rank := map[string]int{tableTopic: -1, foldedTopic: -1}
	return cmp.Or(cmp.Compare(rank[a.topic], rank[b.topic]), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

// model has the input in its one order.
type model struct {
	topics    map[string][]fact
	end       int64 // the highest order time
	stage     int   // the place of the operator in its chain
	final     bool  // the operator gets only the final results of windows over streams
	compacted bool  // the table has lost versions
	bounded   bool  // a bounded run ends the input. That would cut a series of timers short, so there are none.
	// reaches returns the order time at which the clock of the next operator reaches a time. That is once all earlier results have left the operators before it.
	reaches func(at int64) int64
}

// newModel merges a log, in which the records of each partition are in the order of their offsets.
func newModel(log []written, compacted bool) *model {
	m, highest := &model{topics: map[string][]fact{}, compacted: compacted}, map[string]int64{}
	log = slices.Clone(log)
	for i, w := range log {
		partition := fmt.Sprint(w.topic, w.partition)
		highest[partition] = max(highest[partition], w.at)
		log[i].order = highest[partition]
	}
	slices.SortStableFunc(log, func(a, b written) int {
		return cmp.Or(cmp.Compare(a.order, b.order), cmp.Compare(a.returned, b.returned), compareSources(a, b))
	})
	for i, w := range log {
		w.index, w.judged, m.end = i+1, w.order, w.order
		m.topics[w.topic] = append(m.topics[w.topic], w.fact)
	}
	return m
}

// apply returns the output of the operator at a place in its chain.
func (m *model) apply(stage int, o operator, in []fact) []fact {
	m.stage, m.final = stage, m.final && stage > 0
	out := o.model(m, in)
	m.final = o.window != nil && o.window.final || o.isSessions() ||
		m.final && slices.Contains([]string{rekey, "flat-map", "fork", "join-table", "join-list"}, o.name)
	return out
}

// merged merges streams. Of facts with the same position, those of the first stream come first.
func merged(streams ...[]fact) []fact {
	all := slices.Concat(streams...)
	slices.SortStableFunc(all, func(a, b fact) int { return a.compare(b.position) })
	return all
}

// heldResult is a result that leaves its operator at a due time.
type heldResult struct {
	fact

	due, start int64
	side       int // of a join
}

// released returns the results that are due by the end of the input. See [model.lagBy] for lastDue.
func (m *model) released(results []heldResult, lastDue func(before int64) int64) (out []fact) {
	defer m.lagBy(lastDue)
	slices.SortStableFunc(results, func(a, b heldResult) int {
		return cmp.Or(cmp.Compare(a.due, b.due), cmp.Compare(a.start, b.start), cmp.Compare(a.side, b.side), cmp.Compare(a.key, b.key))
	})
	for _, r := range results {
		if r.position, r.judged = (position{order: m.reaches(r.due)}), 0; r.order <= m.end {
			out = append(out, r.fact)
		}
	}
	return out
}

// lagBy adds an operator whose results before a timestamp are due by lastDue of it.
func (m *model) lagBy(lastDue func(before int64) int64) {
	reaches := m.reaches
	m.reaches = func(at int64) int64 { return reaches(lastDue(at)) }
}

// isDue reports whether what is due at a time precedes a position. It follows what operators upstream emit at the same order time.
func (m *model) isDue(at int64, p position) bool {
	return m.reaches(at) < p.order || m.reaches(at) == p.order && p.index > 0
}

func (*model) rekey(in []fact) (out []fact) {
	for _, f := range in {
		out = append(out, f.with(otherKey(f.key, f.item), f.item))
	}
	return out
}

func (*model) flatMap(in []fact) (out []fact) {
	for _, f := range in {
		for i := range f.N % 4 {
			out = append(out, f.with(otherKey(f.key+i/2, f.item), f.marked(fmt.Sprint(".", i))))
		}
	}
	return out
}

func (m *model) fork(in []fact) (out []fact) {
	for _, f := range in {
		if f.N%2 == 0 {
			out = append(out, f.with(otherKey(f.key, f.item), f.marked(mark("'", m.stage))))
		}
		out = append(out, f)
	}
	return out
}

func (m *model) merge(in []fact) []fact { return merged(in, m.topics[mergedTopic]) }

// aggregated returns the updates of an aggregation. step gets the number of the key's records so far, with this one.
func aggregated(in []fact, step func(row item, f fact, n int64) item) (out []fact) {
	rows, counts := map[int]fact{}, map[int]int64{}
	for _, f := range in {
		counts[f.key]++
		f.item, f.at = step(rows[f.key].item, f, counts[f.key]), max(f.at, rows[f.key].at)
		rows[f.key], out = f, append(out, f)
	}
	return out
}

func listStep(row item, f fact, _ int64) item { return fold(row, f.item) }

func countStep(_ item, f fact, n int64) item { return counted(f.key, n) }

func (*model) toTable(in []fact) []fact { return in }

func (*model) keepLast(in []fact) []fact {
	return aggregated(in, func(_ item, f fact, _ int64) item { return f.item })
}

func (*model) list(in []fact) []fact { return aggregated(in, listStep) }

func (*model) count(in []fact) []fact { return aggregated(in, countStep) }

func (m *model) filterCount(in []fact) []fact {
	return slices.DeleteFunc(m.count(in), func(f fact) bool { return f.N%3 != 0 })
}

// joined looks up each record in the changes before it. If there is none and versions were lost, the oldest that is left counts.
func joined(in, changes []fact, lost, outer bool) (out []fact) {
	for _, f := range in {
		var version *fact
		for _, c := range changes {
			if c.key == f.key && (c.compare(f.position) < 0 || lost && version == nil) {
				version = &c
			}
		}
		if version != nil && !version.deletes {
			out = append(out, f.with(f.key, lookedUp(f.item, &version.item)))
		} else if outer {
			out = append(out, f.with(f.key, lookedUp(f.item, nil)))
		}
	}
	return out
}

func (m *model) joinTable(in []fact) []fact {
	return joined(in, m.topics[tableTopic], m.compacted, false)
}

func (m *model) joinList(in []fact) []fact {
	return joined(in, m.list(m.rekey(m.topics[foldedTopic])), false, true)
}

func (*model) process(in []fact) (out []fact) {
	last := map[int]item{}
	for _, f := range in {
		if last[f.key].N%3 != 0 {
			out = append(out, f.with(f.key, fold(last[f.key], f.item)))
		}
		last[f.key] = f.item
	}
	return out
}

// restamp must be the first operator, so that its tasks are the source partitions.
func (m *model) restamp(in []fact) (out []fact) {
	for _, f := range in {
		f.at, f.judged = f.at-shift, f.judged-shift
		out = append(out, f)
	}
	m.lagBy(func(before int64) int64 { return before + shift })
	return out
}

type timer struct {
	fact

	until int64 // the timestamp of a later record that has come too late to cancel it, and ends its series; 0 for none
}

// cancel removes the timer of a record's key, unless that was due by its timestamp.
func cancel(timers []timer, f fact) []timer {
	i := slices.IndexFunc(timers, func(t timer) bool { return t.key == f.key && t.until == 0 })
	switch {
	case i < 0:
	case timers[i].at <= f.at:
		timers[i].until = f.at
	default:
		return slices.Delete(timers, i, i+1)
	}
	return timers
}

func (m *model) timers(in []fact, grace int64) (out []fact) {
	var timers []timer
	last := map[int]item{}
	set := func(t timer) { // a key has one timer at a time
		timers = append(slices.DeleteFunc(timers, func(old timer) bool { return old.key == t.key && old.at == t.at }), t)
	}
	fire := func(p position) {
		for len(timers) > 0 {
			slices.SortStableFunc(timers, func(a, b timer) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.key, b.key)) })
			t := timers[0]
			if !m.isDue(t.at+grace, p) {
				return
			}
			if due := (position{order: m.reaches(t.at + grace)}); due.compare(t.position) > 0 { // otherwise it was set in the past, and follows its record
				t.position, t.judged = due, 0
			}
			timers, out = timers[1:], append(out, t.with(t.key, fold(last[t.key], t.marked(mark("!", m.stage)))))
			if t.at += timerDelay; t.N%4 == 1 && !m.bounded && (t.until == 0 || t.at <= t.until) {
				t.item = t.marked(mark("+", m.stage))
				set(t)
			}
		}
	}
	for _, f := range in {
		fire(f.position)
		if last[f.key] = f.item; f.N%2 == 0 {
			out = append(out, f)
		}
		timers = cancel(timers, f)
		if f.at += timerDelay; f.N%3 != 0 {
			set(timer{fact: f})
		}
	}
	fire(position{order: m.end, index: 1})
	m.lagBy(func(before int64) int64 { return before + grace })
	return out
}

// windowing is an aggregation in windows of windowLength.
type windowing struct {
	advance, grace int64
	hasGrace       bool // the app sets it
	final, counts  bool
	distinct       bool // it counts ids, so a repeated record changes nothing
	suppressed     bool // a suppression makes the results final
}

func (w windowing) apply(m *model, in []fact) (updates []fact) {
	type window struct {
		key   int
		start int64
	}
	rows, counts, step := map[window]fact{}, map[window]int64{}, listStep
	if w.counts {
		step = countStep
	}
	if m.final && w.final && !w.hasGrace {
		w.grace = 0
	}
	for _, f := range in {
		for start := f.at - f.at%w.advance - windowLength + w.advance; start <= f.at; start += w.advance {
			if id, row := (window{f.key, start}), f; start+windowLength+w.grace > f.judged {
				counts[id]++
				row.item, row.at = step(rows[id].item, f, counts[id]), max(f.at, rows[id].at)
				rows[id], updates = row, append(updates, row.with(f.key, row.inWindow(f.key, start)))
			}
		}
	}
	if !w.final {
		return updates
	}
	var results []heldResult
	for id, row := range rows {
		results = append(results, heldResult{fact: row.with(id.key, row.inWindow(id.key, id.start)), due: id.start + windowLength + w.grace, start: id.start})
	}
	return m.released(results, func(before int64) int64 { return (before-1)/w.advance*w.advance + windowLength + w.grace })
}

// tableWindows returns the final counts of the rows in each window. Its input must have no late records, which would be corrections.
func (m *model) tableWindows(in []fact) []fact {
	var all []heldResult
	for _, f := range in {
		start := rowTime(f.item, f.at) / windowLength * windowLength
		i := slices.IndexFunc(all, func(r heldResult) bool { return r.key == f.key && r.start == start })
		if i < 0 {
			i, all = len(all), append(all, heldResult{fact: fact{key: f.key, at: start}, due: start + windowLength + finalGrace, start: start})
		}
		all[i].N, all[i].at = all[i].N+1, max(all[i].at, f.at)
	}
	for i, r := range all {
		all[i].item = counted(r.key, int64(r.N)).inWindow(r.key, r.start)
	}
	return m.released(all, func(before int64) int64 { return (before-1)/windowLength*windowLength + windowLength + finalGrace })
}

// sessions returns the final results of sessions. The timestamp of a session is its end.
func (m *model) sessions(in []fact, grace int64) []fact {
	var all []heldResult
	for _, f := range in {
		next := heldResult{fact: f.with(f.key, item{}), start: f.at}
		var others []heldResult
		for _, s := range all {
			if s.key == f.key && s.due > f.judged && s.start <= f.at+sessionGap && s.at >= f.at-sessionGap {
				next.item, next.start, next.at = fold(next.item, s.item), min(next.start, s.start), max(next.at, s.at)
			} else {
				others = append(others, s)
			}
		}
		if next.item, next.due = fold(next.item, f.item), next.at+sessionGap+grace+1; next.due > f.judged {
			all = append(others, next) //nolint:gocritic // the merged sessions are gone
			slices.SortStableFunc(all, func(a, b heldResult) int { return cmp.Compare(a.start, b.start) })
		}
	}
	for i, s := range all {
		all[i].item = s.inWindow(s.key, s.start)
	}
	return m.released(all, func(before int64) int64 { return before + sessionGap + grace })
}

// outerJoin joins with the partners. A late record meets only those that one on time could still meet.
func (m *model) outerJoin(left []fact, grace int64) (out []fact) {
	type stored struct {
		fact

		side    int // 0 for the right one
		matched bool
	}
	var in, seen []*stored
	for side, facts := range [][]fact{m.topics[partnerTopic], left} {
		for _, f := range facts {
			in = append(in, &stored{fact: f, side: side})
		}
	}
	slices.SortStableFunc(in, func(a, b *stored) int { return a.compare(b.position) })
	due := func(s *stored) int64 { return s.at + joinSpan + grace + 1 }
	result := func(s *stored, partner *item) fact {
		sides := [2]*item{partner, partner}
		sides[s.side] = &s.item
		return s.with(s.key, paired(sides[1], sides[0]))
	}
	for _, s := range in {
		from := max(s.at-joinSpan, s.judged-2*joinSpan-grace+1)
		for _, p := range seen {
			if p.key == s.key && p.side != s.side && p.at >= from && p.at <= s.at+joinSpan {
				f := result(s, &p.item)
				f.at, s.matched, p.matched = max(s.at, p.at), true, p.matched || !m.isDue(due(p), s.position)
				out = append(out, f)
			}
		}
		if !s.matched && m.isDue(due(s), s.position) {
			out, s.matched = append(out, result(s, nil)), true
		}
		seen = append(seen, s)
		slices.SortStableFunc(seen, func(a, b *stored) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.side, b.side)) })
	}
	var unmatched []heldResult
	for _, s := range seen {
		if !s.matched {
			unmatched = append(unmatched, heldResult{result(s, nil), due(s), s.at, s.side})
		}
	}
	return merged(out, m.released(unmatched, func(before int64) int64 { return before + joinSpan + grace }))
}
