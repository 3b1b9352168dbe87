// Package flow decides which of a consumer's records may be handled now, how far its progress
// may be committed, and what may be fetched. The shell around it reads, runs and commits.
//
// Records are looked at when a worker needs some. A worker that is the only one in a partition takes
// them as they come. As soon as another joins it, their keys count: a record is blocked while an
// earlier one of its key is not handled, then it is ready. Records that are ready do not depend on one
// another, so any worker may take any of them. A record that was handled lets the next one of its key
// go. Its outputs may still be on their way then; only when they are safe the record is done. Progress
// goes up to the first record of a partition that is not done.
package flow

import (
	"hash/maphash"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Order says which records of a partition wait for one another.
type Order int

// The orders.
const (
	PerKey       Order = iota // those with the same key; those without a key do not wait
	PerPartition              // each for the one before it
	Unordered                 // none
)

// Options are fixed for a flow.
type Options struct {
	Order   Order
	Records int // that are not done, at most
	Bytes   int // in memory at most
	// Hold keeps records until their progress is committed: what they lead to is sent with that.
	Hold bool
	// Retries are the waits between the attempts of a record.
	Retries []time.Duration
}

// Flow is what a consumer has in memory.
type Flow struct {
	o       Options
	seed    maphash.Seed
	parts   map[Place]*Part
	turns   turns // partitions that may have something to take
	waits   waits
	guard   guard
	probes  probes
	free    *block
	records int
	bytes   int
	outputs int // of the bytes, those of outputs
	stopped int // partitions that have more to take once there is room for outputs
	halved  int // how often the room for failures in the metadata was halved

	stirred bool    // Steer would tell something new
	starved bool    // it said that there is no room
	resume  []Place // partitions that were given up while they were paused

	arrived, handled int64
}

// New returns an empty flow.
func New(o Options) *Flow {
	return &Flow{o: o, seed: maphash.MakeSeed(), parts: map[Place]*Part{}}
}

// Assign adds a partition. owner is the caller's. Its progress is known once it has records, or a
// call of Begin.
func (f *Flow) Assign(at Place, owner any) *Part {
	p := &Part{Place: at, Owner: owner, until: math.MaxInt64, top: -1, next: -1, committed: -1, end: -1}
	f.Drop(f.parts[at])
	f.parts[at] = p
	return p
}

// Part returns a partition, nil for one that is not assigned.
func (f *Flow) Part(at Place) *Part { return f.parts[at] }

// Begin notes the committed offset of a partition, from which it is read, and its metadata.
func (f *Flow) Begin(at Place, next int64, metadata string) {
	if p := f.parts[at]; p != nil && p.next < 0 {
		p.next, p.committed, p.metadata = next, next, metadata
		m := decode(next, metadata)
		p.before, p.inherited, p.began = m.spans, m.failures, f.guard.clock
		p.gaps = len(p.before) > 0
		f.guard.inherit(m.unproven)
	}
}

// Start notes where a partition begins of which nothing is committed, and returns it: a place that is noted stays.
// The next commit writes it, even if no record came.
func (f *Flow) Start(at Place, next int64) int64 {
	p := f.parts[at]
	if p == nil {
		return next
	}
	if p.next < 0 {
		p.next = next
	}
	return p.next
}

const (
	// overhead is about what a record takes in memory beside its bytes.
	overhead = 256
	// rest is what it takes when it is done and one before it is not.
	rest = 96
)

// Add takes records that were read from a partition, in their order. It reports whether they begin at an earlier offset
// than expected, because the partition has lost records.
func (f *Flow) Add(p *Part, records []*kgo.Record) (rewound bool) {
	if len(records) == 0 {
		return false
	}
	if rewound = records[0].Offset < max(p.next, p.read); rewound {
		p.rewind(records[0].Offset)
	}
	p.read = records[len(records)-1].Offset + 1
	if p.next < 0 {
		p.next, p.committed = records[0].Offset, records[0].Offset
	}
	bytes := 0
	for _, r := range records {
		bytes += sizeOf(r)
	}
	f.count(p, len(records), bytes)
	p.unseen.push(records)
	f.turns.push(p)
	return rewound
}

// sizeOf is what a record takes in memory, about.
func sizeOf(r *kgo.Record) int {
	size := overhead + len(r.Key) + len(r.Value)
	for i := range r.Headers {
		size += len(r.Headers[i].Key) + len(r.Headers[i].Value)
	}
	return min(size, math.MaxInt32)
}

// count notes that a partition holds more, or less.
func (f *Flow) count(p *Part, records, bytes int) {
	p.records += records
	f.records += records
	p.bytes += bytes
	f.bytes += bytes
}

// look looks at unseen records until a worker may take one, and returns it, nil if there is none. It may
// follow one that the same worker takes. For a worker that is alone, keys do not matter.
func (f *Flow) look(p *Part, alone bool) *Item {
	for !p.closed() {
		r := p.unseen.pop()
		if r == nil {
			break
		}
		it := p.window.append(f)
		*it = Item{Record: r, Offset: r.Offset, part: p, size: int32(sizeOf(r))}
		if len(p.inherited) > 0 {
			it.Past = p.inherits(r.Offset)
		}
		switch {
		case p.skips(r.Offset):
			f.unload(it)
			f.pass(p)
			continue
		case r.Attrs.IsControl(): // the end of a transaction: there is nothing to handle
			f.done(it)
			continue
		case it.Past != nil:
			p.open++
			f.link(it)
			f.Wait(it, it.Past.Due)
			continue
		}
		if p.open++; alone || f.link(it) {
			return it
		}
	}
	return nil
}

// link puts a record behind the last one of its key that is not handled. It reports whether a worker
// may take it now: with that one, or as there is none.
func (f *Flow) link(it *Item) bool {
	if it.key = f.key(it.Record); it.key == 0 {
		return true
	}
	before := it.part.lasts.put(it)
	if before == nil {
		return true
	}
	before.after, it.follows = it, true
	return before.state == picked
}

// share links what a worker took when it was alone in a partition, before others join it or one of the
// records has to wait.
func (f *Flow) share(p *Part) {
	if p.alone == nil {
		return
	}
	for _, it := range p.alone[len(p.alone)-p.open:] { // it handles them in their order
		f.link(it)
	}
	p.alone = nil
}

// key returns what the records have in common that wait for one another, 0 for nothing. Two keys
// that share a number wait for no reason, and do no harm.
func (f *Flow) key(r *kgo.Record) uint64 {
	switch {
	case f.o.Order == PerPartition:
		return 1
	case f.o.Order == Unordered || r.Key == nil:
		return 0
	}
	return max(maphash.Bytes(f.seed, r.Key), 1)
}

// mayBegin reports whether a worker may still get an item. A partition that is closed leaves its retries to the next owner.
func (it *Item) mayBegin() bool {
	p := it.part
	return !p.gone && it.Offset <= p.until && (!it.failed || !p.closed())
}

// push makes an item ready.
func (f *Flow) push(it *Item) {
	p := it.part
	it.state = blocked
	if !it.mayBegin() {
		return
	}
	it.state = ready
	p.ready.push(it)
	f.turns.push(p)
}

// Take appends up to most records to buf, all of one partition, and returns it. One worker handles
// them in this order: some may wait for others before them. The returned items stay as they are until the
// worker has reported them. Partitions take turns.
func (f *Flow) Take(buf []*Item, most int) []*Item {
	from := len(buf)
	if f.scarce(f.outputs) { // nobody knows what more they lead to
		most = 1
	}
	if f.guard.failure > f.guard.success { // a batch would be returned at its first failure, and begin after the records behind it
		most = 1
	}
	for len(buf) == from {
		p := f.turns.pop()
		if p == nil {
			break
		}
		buf = f.pick(p, buf, from+most)
		for _, it := range buf[from:] {
			it.state = taken
			p.top = max(p.top, it.Offset)
		}
		p.taken += len(buf) - from
		switch {
		case !p.more():
		case len(buf) == from:
			f.stop(p)
		default:
			f.turns.push(p)
		}
	}
	return buf
}

// pick appends records of a partition that one worker may handle, until buf has most.
func (f *Flow) pick(p *Part, buf []*Item, most int) []*Item {
	from, alone := len(buf), p.open == 0 && len(p.inherited) == 0
	if !alone {
		f.share(p)
	}
	last, full := p.until, f.scarce(p.outputs)
	if full { // what is done waits for all before it, so these go on
		last = min(last, p.top)
	}
	for len(buf) < most {
		it := p.ready.pop(last)
		if it == nil && !full {
			it = f.look(p, alone)
		}
		if it == nil {
			break
		}
		for it != nil && len(buf) < most && it.Offset <= last && it.state != waiting { // with those of its key
			it.state = picked
			buf = append(buf, it)
			it = it.after
		}
	}
	if alone {
		p.alone = buf[from:]
	}
	return buf
}

// Ready reports whether there is something to take.
func (f *Flow) Ready() bool { return f.turns.head != nil }

// Return takes records back that nobody began to handle.
func (f *Flow) Return(items []*Item) {
	if len(items) > 0 {
		f.share(items[0].part)
	}
	for _, it := range slices.Backward(items) { // as each goes to the front
		it.part.taken--
		it.state = blocked
		if !it.follows && it.mayBegin() {
			it.state = ready
			it.part.ready.unshift(it)
			f.turns.push(it.part)
		}
	}
}

// Finish notes that records were handled and that nothing of theirs is on its way. With Hold, what
// they lead to stands in their Past.
func (f *Flow) Finish(items []*Item) {
	for _, it := range items {
		it.part.taken--
		f.handled++
		if it.part.gone {
			continue
		}
		f.release(it)
		f.weigh(it)
		f.done(it)
	}
}

// Sent notes that a record was handled and that what it leads to is on its way. The next one of
// its key may go.
func (f *Flow) Sent(it *Item) {
	it.part.taken--
	it.part.sent++
	f.handled++
	if !it.part.gone {
		f.release(it)
		f.weigh(it)
		it.state = sent
	}
}

// Settle notes that what a record leads to has arrived.
func (f *Flow) Settle(it *Item) {
	it.part.sent--
	if !it.part.gone {
		f.done(it)
	}
}

// release lets the next record of a key go.
func (f *Flow) release(it *Item) {
	it.part.open--
	it.suspend(false)
	if it.key == 0 {
		return
	}
	next := it.after
	if next == nil {
		it.part.lasts.remove(it)
		return
	}
	it.after, next.follows = nil, false
	if next.state == blocked {
		f.push(next)
	}
}

func (f *Flow) done(it *Item) {
	it.state = done
	if !f.o.Hold {
		f.unload(it)
		f.pass(it.part)
	}
}

// unload forgets what a record held.
func (f *Flow) unload(it *Item) {
	f.lighten(it)
	f.count(it.part, -1, rest-int(it.size))
	if it.failed {
		it.part.failing--
	}
	it.state, it.Record, it.Past, it.failed = passed, nil, nil, false
}

// pass moves the progress of a partition on.
func (f *Flow) pass(p *Part) {
	for it := p.window.first(); it != nil && it.state == passed; it = p.window.first() {
		if p.stale > 0 {
			p.stale--
		} else {
			p.next = it.Offset + 1
		}
		f.count(p, 0, -rest)
		p.window.shift(f)
	}
	f.eased(p)
}
