package flow

import (
	"math"
	"slices"
	"strings"
)

// Commit is the offset and metadata to commit for a partition.
type Commit struct {
	*PartitionState
	Next     int64   // all earlier offsets are done
	Metadata string  // lists the later offsets that are done or have failed
	items    []*Item // released once the commit succeeds
}

// Unchanged reports whether the commit equals the previous one. That can happen when it covers only records that were
// fetched before a rewind.
func (c Commit) Unchanged() bool { return c.Next == c.committed && c.Metadata == c.metadata }

// TxnBatch collects the records whose outputs are sent with a commit in transactional mode.
type TxnBatch struct {
	MaxRecords, BytesLeft int     // limits on the number of records with outputs and, roughly, on the size of the outputs
	Items                 []*Item // in offset order within each partition
	More                  bool    // some records did not fit
}

// add adds a record if it fits, and reports whether it did.
func (b *TxnBatch) add(it *Item) bool {
	if len(b.Items) >= b.MaxRecords || b.BytesLeft <= 0 {
		b.More = true
		return false
	}
	b.Items = append(b.Items, it)
	b.BytesLeft -= it.History.size
	return true
}

// Progress returns the commits that are due, and adds the records whose outputs belong to them to batch.
//
// The invariant is that a commit covers only records that are done, and that in transactional mode it covers a record
// if and only if the record's outputs are in this transaction or an earlier one. Records finish out of order, so the
// offset that may be committed is that of the first record that is not done, not the highest one that is. The next
// owner starts there, and loses nothing.
//
// For example, offsets 10 to 14 are fetched, 11 fails and waits a minute for its retry, and the others succeed. The
// commit is 11. On its own, that would make the next owner handle 12 to 14 again, and a transaction could not include
// their outputs without risking duplicates. So once the offset has stayed at 11 from one commit to the next, the
// metadata also lists the span [12, 15) as done, and the next owner skips it. When 11 succeeds, the commit is 15.
//
// The metadata has space for maxSpans spans. In at-least-once mode the rest are left out, which at worst repeats work.
// In transactional mode a committed span must stay listed until the offset passes it, or its outputs would be produced
// twice. Finished records that would need a further span therefore keep their outputs in memory until there is space.
//
// Two alternatives were rejected. Committing the polled position, as auto-commit does, loses record 11 in a crash.
// Waiting for each polled batch to finish before polling again needs no metadata, but lets one slow record stop every
// other key in the batch's partitions.
func (f *Flow) Progress(batch *TxnBatch) (commits []Commit) {
	for _, p := range f.partitions {
		b := commitBuilder{f: f, p: p, batch: batch, next: p.next, stale: p.stale}
		if c := b.build(); c.Next >= 0 && (c.Next != p.committed || c.Metadata != p.metadata || len(c.items) > 0) {
			commits = append(commits, c)
		}
	}
	return commits
}

// commitBuilder walks a partition's window to compute its commit.
type commitBuilder struct {
	f     *Flow
	p     *PartitionState
	batch *TxnBatch
	items []*Item

	next         int64
	spans        []span // finished ranges after next
	spansLeft    int    // how many more spans fit
	stale        int    // records from before a rewind that have not been visited yet
	contiguous   bool   // all records so far are included
	prevIncluded bool   // the previous record is included
	afterGaps    bool   // include finished records after a gap
}

// build computes the commit. Usually the first unfinished record is about to finish, so later records can wait for the
// next commit. If the offset has not moved since the last commit, finished records after it are included too.
// Otherwise the next owner would repeat them, and in transactional mode their outputs would stay invisible.
func (b *commitBuilder) build() Commit {
	p := b.p
	first := p.window.first()
	stuck := first != nil && first.state < done && p.next == p.committed
	b.afterGaps = p.stale == 0 && (stuck || p.hasSpans || p.closed())
	if b.f.o.Transactional || b.afterGaps {
		b.contiguous, b.prevIncluded = true, true
		b.spansLeft = maxSpans - len(p.skipSpans)
		if b.f.o.Transactional && p.hasSpans {
			b.spansLeft -= p.committedSpans()
		}
		p.window.each(b.visit)
		for _, s := range p.skipSpans {
			if n := len(b.spans); n > 0 && b.spans[n-1].to == s.from {
				b.spans[n-1].to = s.to
			} else {
				b.spans = append(b.spans, s)
			}
		}
	}
	m := metadata{spans: b.spans, unproven: len(b.f.guard.unproven), halvings: b.f.halvings, moves: p.movesAt(b.next)}
	if p.stale == 0 {
		m.failures = b.f.failures(p, b.next)
	}
	return Commit{PartitionState: p, Next: b.next, Metadata: m.encode(b.next), items: b.items}
}

// committedSpans counts the spans that were already committed after gaps. They must stay in the metadata.
func (p *PartitionState) committedSpans() (n int) {
	inSpan := false
	p.window.each(func(it *Item) bool {
		if it.state == released && !inSpan {
			n++
		}
		inSpan = it.state == released
		return true
	})
	return n
}

// visit processes the next item and reports whether to continue.
func (b *commitBuilder) visit(it *Item) bool {
	included := false
	switch it.state {
	case released:
		included = b.f.o.Transactional || b.prevIncluded || b.spansLeft > 0
		if !b.f.o.Transactional && !b.prevIncluded {
			b.spansLeft--
		}
	case done:
		included = b.include(it)
	case blocked, ready, picked, taken, sent, waiting:
	}
	switch {
	case !included:
		b.contiguous = false
	case b.stale > 0:
		b.stale--
	case b.contiguous:
		b.next = it.Offset + 1
	case b.prevIncluded:
		b.spans[len(b.spans)-1].to = it.Offset + 1
	default:
		b.spans = append(b.spans, span{it.Offset, it.Offset + 1})
	}
	b.prevIncluded = included
	return b.contiguous || b.afterGaps
}

// include adds a finished record to the transaction if it fits, and reports whether it did.
func (b *commitBuilder) include(it *Item) bool {
	if !b.contiguous && (!b.afterGaps || !b.prevIncluded && b.spansLeft <= 0) {
		return false
	}
	if it.History != nil && len(it.History.Outputs) > 0 && !b.batch.add(it) {
		return false
	}
	if !b.prevIncluded {
		b.spansLeft--
	}
	b.items = append(b.items, it)
	return true
}

// Committed records that commits have succeeded, and releases their items.
func (f *Flow) Committed(commits []Commit) {
	for _, c := range commits {
		p := c.PartitionState
		if p.dropped {
			continue
		}
		p.committed, p.metadata, p.hasSpans = c.Next, c.Metadata, strings.HasPrefix(c.Metadata, spansPrefix)
		for _, it := range c.items {
			f.releaseRecord(it)
		}
		f.advanceOffset(p)
	}
}

// Close stops a partition's records from starting. If finish is set, records before the highest started offset may
// still start, which closes gaps after which the next owner might repeat finished records.
func (f *Flow) Close(p *PartitionState, finish bool) {
	if p == nil {
		return
	}
	p.maxAllowed = p.maxTaken
	if !finish {
		p.maxAllowed = -1
	}
	all := p.ready
	p.ready = queue{}
	for it := all.pop(math.MaxInt64); it != nil; it = all.pop(math.MaxInt64) {
		f.markReady(it)
	}
}

// closed reports whether Close was called.
func (p *PartitionState) closed() bool { return p.maxAllowed < math.MaxInt64 }

// Busy reports whether the partition has records that are ready, running or waiting for their outputs to be delivered.
func (p *PartitionState) Busy() bool { return p.taken+p.sent > 0 || p.ready.head != nil }

// Drop removes a partition. Later reports about its records have no effect.
func (f *Flow) Drop(p *PartitionState) {
	if p == nil || p.dropped {
		return
	}
	p.dropped = true
	p.ready, p.fetched, p.exclusive = queue{}, fetchBuffer{}, nil
	delete(f.partitions, p.TopicPartition)
	f.probes.items = slices.DeleteFunc(f.probes.items, func(it *Item) bool { return it.partition == p })
	f.records -= p.records
	f.bytes -= p.bytes
	f.outputBytes -= p.outputBytes
	if p.stalled {
		f.stalled--
	}
	if p.paused { // the client would keep it paused when it is assigned again
		f.resume = append(f.resume, p.TopicPartition)
	}
	f.planChanged = true
}
