package flow

import (
	"math"
	"slices"
	"strings"
)

// Commit is the progress of a partition.
type Commit struct {
	*Part
	Next     int64   // all before it is done
	Metadata string  // says what is done behind it, and what has failed
	items    []*Item // that are held until it is committed
}

// Repeats reports whether the commit says the same as the last one, as it can when only records from before a rewind are held.
func (c Commit) Repeats() bool { return c.Next == c.committed && c.Metadata == c.metadata }

// Load is what a commit takes along with Hold.
type Load struct {
	Records, Bytes int     // at most: how many records that lead to something, and about how much that is
	Items          []*Item // these records, each partition's in the order of their offsets
	More           bool    // there was no room for all
}

// takes adds a record, if there is room.
func (l *Load) takes(it *Item) bool {
	if len(l.Items) >= l.Records || l.Bytes <= 0 {
		l.More = true
		return false
	}
	l.Items = append(l.Items, it)
	l.Bytes -= it.Past.size
	return true
}

// Progress returns what can be committed, and loads what it leads to.
func (f *Flow) Progress(load *Load) (commits []Commit) {
	for _, p := range f.parts {
		a := account{f: f, p: p, load: load, next: p.next, stale: p.stale}
		if c := a.commit(); c.Next >= 0 && (c.Next != p.committed || c.Metadata != p.metadata || len(c.items) > 0) {
			commits = append(commits, c)
		}
	}
	return commits
}

// account goes through the records of a partition and finds what can be committed.
type account struct {
	f     *Flow
	p     *Part
	load  *Load
	items []*Item

	next   int64
	spans  []span // behind it
	room   int    // for more spans
	stale  int    // of the partition's, those that are not visited yet
	front  bool   // all before is done
	joined bool   // the record before is done
	beyond bool   // what is done behind a gap counts
}

// commit finds the progress. Usually the first record that is not done is on its way, and the rest of the story
// can wait. If it was the same one at the last commit, what is done behind it is committed too: others would do it again, and with
// Hold nobody would see its results.
func (a *account) commit() Commit {
	p := a.p
	first := p.window.first()
	stuck := first != nil && first.state < done && p.next == p.committed
	a.beyond = p.stale == 0 && (stuck || p.gaps || p.closed())
	if a.f.o.Hold || a.beyond {
		a.front, a.joined = true, true
		a.room = mostSpans - len(p.before)
		if a.f.o.Hold && p.gaps {
			a.room -= p.kept()
		}
		p.window.each(a.visit)
		for _, s := range p.before {
			if n := len(a.spans); n > 0 && a.spans[n-1].to == s.from {
				a.spans[n-1].to = s.to
			} else {
				a.spans = append(a.spans, s)
			}
		}
	}
	m := metadata{spans: a.spans, unproven: len(a.f.guard.unproven), halved: a.f.halved}
	if p.stale == 0 {
		m.failures = a.f.failures(p, a.next)
	}
	return Commit{Part: p, Next: a.next, Metadata: m.encode(a.next), items: a.items}
}

// kept counts the spans of what was committed behind gaps. They have to stay in the metadata.
func (p *Part) kept() (n int) {
	joined := false
	p.window.each(func(it *Item) bool {
		if it.state == passed && !joined {
			n++
		}
		joined = it.state == passed
		return true
	})
	return n
}

// visit looks at the next record, and tells whether to go on.
func (a *account) visit(it *Item) bool {
	counts := false
	switch it.state {
	case passed:
		counts = a.f.o.Hold || a.joined || a.room > 0
		if !a.f.o.Hold && !a.joined {
			a.room--
		}
	case done:
		counts = a.take(it)
	case blocked, ready, picked, taken, sent, waiting:
	}
	switch {
	case !counts:
		a.front = false
	case a.stale > 0:
		a.stale--
	case a.front:
		a.next = it.Offset + 1
	case a.joined:
		a.spans[len(a.spans)-1].to = it.Offset + 1
	default:
		a.spans = append(a.spans, span{it.Offset, it.Offset + 1})
	}
	a.joined = counts
	return a.front || a.beyond
}

// take takes a record that is held, if there is room for it.
func (a *account) take(it *Item) bool {
	if !a.front && (!a.beyond || !a.joined && a.room <= 0) {
		return false
	}
	if it.Past != nil && len(it.Past.Results) > 0 && !a.load.takes(it) {
		return false
	}
	if !a.joined {
		a.room--
	}
	a.items = append(a.items, it)
	return true
}

// Committed notes that progress is safe.
func (f *Flow) Committed(commits []Commit) {
	for _, c := range commits {
		p := c.Part
		if p.gone {
			continue
		}
		p.committed, p.metadata, p.gaps = c.Next, c.Metadata, strings.HasPrefix(c.Metadata, mark)
		for _, it := range c.items {
			f.unload(it)
		}
		f.pass(p)
	}
}

// Close lets no more records of a partition begin, but for those that came before one that did: what
// is done behind a gap is done again by whoever has the partition next. With finish unset none begins.
func (f *Flow) Close(p *Part, finish bool) {
	if p == nil {
		return
	}
	p.until = p.top
	if !finish {
		p.until = -1
	}
	all := p.ready
	p.ready = queue{}
	for it := all.pop(math.MaxInt64); it != nil; it = all.pop(math.MaxInt64) {
		f.push(it)
	}
}

// closed reports whether no more records begin, but for some that were seen before.
func (p *Part) closed() bool { return p.until < math.MaxInt64 }

// Busy reports whether something of a partition runs or is on its way, or is yet to begin.
func (p *Part) Busy() bool { return p.taken+p.sent > 0 || p.ready.head != nil }

// Drop forgets a partition. Whatever is reported of its records afterwards has no effect.
func (f *Flow) Drop(p *Part) {
	if p == nil || p.gone {
		return
	}
	p.gone = true
	p.ready, p.unseen, p.alone = queue{}, unseen{}, nil
	delete(f.parts, p.Place)
	f.probes.items = slices.DeleteFunc(f.probes.items, func(it *Item) bool { return it.part == p })
	f.records -= p.records
	f.bytes -= p.bytes
	f.outputs -= p.outputs
	if p.stopped {
		f.stopped--
	}
	if p.paused { // the client goes on with that when the partition comes back
		f.resume = append(f.resume, p.Place)
	}
	f.stirred = true
}
