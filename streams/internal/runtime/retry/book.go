// Package retry brings a failed record back to its task once, and at the same place in every later run. ADR 58 has the design, and package
// retrylog the format.
//
// An instance follows the app's retry log in one [Book]. Each task has a [Ledger], which gives its records their IDs, decides what
// becomes of one that has failed before, collects the task's entries for the log, and keeps its returns in order.
package retry

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/processor"
)

// record is the content of a message.
type record struct {
	key, value []byte
	headers    []processor.Header
}

// Lineage is what a return knows of the earlier attempts.
type Lineage struct {
	Origin        dlqheaders.Origin
	Attempts      int32
	FirstFailedAt int64
	Replays       int32
	ReplayedFrom  string
}

// failed is the state of a record that has failed.
type failed struct {
	ticket   retrylog.Ticket
	noted    bool
	closed   bool
	cleared  bool
	returned bool
	taken    bool // since the record was last held
	edited   bool
	reopened bool // its dead letter, after the replay

	original *record // as the last run has read it; nil unless that is a later run
	sent     *record // of the return
	lineage  *Lineage
	due      int64
	routes   []retrylog.Route // of the last run that has held it in a repartition topic
	place    *retrylog.Place  // where the return was first taken
	offset   int64            // of the entry that orders it: the first that has taken it, or else its return, or else its first
	number   int64            // the offset of its return
	release  *Release
	lateAt   int64 // see [retrylog.Entry.Late]
}

// isHeld reports whether a run must leave the record to its return, or out. The record of an open dead letter is tried again instead, so
// that a recomputation with a corrected function counts it, even if its replay came too late. An edit still holds.
func (f *failed) isHeld() bool {
	return !f.cleared && !f.noted && (f.closed || f.place != nil && (f.edited || !f.reopened))
}

// isRepeated reports whether an earlier run has processed the return.
func (f *failed) isRepeated() bool { return f.place != nil }

// isMoved reports whether an edit has sent the return to another task than the one that reads its record. That one may be far behind in a later
// run, so the task of the return holds it; see [Ledger.HoldMoved].
func (f *failed) isMoved() bool {
	return f.edited && f.place != nil && f.place.Partition != f.ticket.Partition
}

// Release says that the app has processed all input that existed when some returns were due.
type Release struct {
	// Times has, by sub-topology, the order time that the tasks downstream had reached.
	Times map[int]int64
	// Sources has, by repartition topic, the time that the streams upstream had reached.
	Sources map[string]int64

	batch int64 // the end of the log, which orders the releases
}

// Book is the state that the entries of a retry log add up to. It is safe for concurrent use.
//
// Invariant: a return is pending unless it has been taken since its record was last held. A reset therefore need not touch the log: a
// run that reads the record again holds it again, which brings its return back, and a run that starts after it does neither.
type Book struct {
	mu      Lock
	version Counter // changes when a task may have something to do
	records map[retrylog.ID]*failed
	pending map[retrylog.ID]*failed
	routes  []retrylog.Route // of the last entry that has any
	next    int64            // the offset after the last entry
	repeats int64            // how often a return has become pending again
	awaited int64            // how often one has become pending that [Book.IsBusy] waits for
	since   int64            // see [Book.IsBusy]
	from    int64            // see [NewBook]
	frozen  bool             // see [Book.Freeze]
}

// Lock is a *sync.RWMutex.
type Lock interface {
	Lock()
	Unlock()
	RLock()
	RUnlock()
}

// Counter is an *atomic.Uint64.
type Counter interface {
	Add(delta uint64) uint64
	Load() uint64
}

// NewBook returns the book of an empty log, at a time of the wall clock. The last reset has left the records before from alone.
func NewBook(mu Lock, version Counter, now, from int64) *Book {
	return &Book{since: now, from: from, mu: mu, version: version, records: map[retrylog.ID]*failed{}, pending: map[retrylog.ID]*failed{}}
}

// Apply adds the next record of the log, and keeps its slices. It reports whether that is an entry.
func (b *Book) Apply(m *processor.Message) bool {
	e, headers, ok := retrylog.Read(toLetter(m.Headers))
	if !ok {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next = m.Offset + 1; reflect.DeepEqual(e.Routes, b.routes) {
		e.Routes = b.routes // the records share them
	} else if e.Routes != nil {
		b.routes = e.Routes
	}
	f := b.find(&e, m)
	if f == nil {
		return true
	}
	id, wasPending := f.ticket.ID, f.returned && !f.taken
	f.apply(&e, m, headers)
	switch isPending := f.returned && !f.taken; {
	case isPending && f.isRepeated():
		b.pending[id] = f
		b.repeats++
		b.Wake()
	case isPending && !wasPending && !b.frozen:
		b.pending[id] = f
	case !isPending:
		delete(b.pending, id)
	}
	if b.pending[id] != nil && b.awaits(f) {
		b.awaited++
	}
	return true
}

// find returns the state that an entry changes, or nil.
func (b *Book) find(e *retrylog.Entry, m *processor.Message) *failed {
	f := b.records[e.Ticket.ID]
	switch {
	case e.Kind == retrylog.Returned && f != nil && f.returned:
		if !e.Ticket.Edited { // a twin from a run without transactions, or a dead letter that was reopened
			return nil
		}
		e.Ticket.ID = e.Ticket.ID.And(retrylog.Named(string(m.Key) + "\x00" + string(m.Value)))
		if b.records[e.Ticket.ID] != nil {
			return nil
		}
		f = &failed{ticket: e.Ticket, cleared: true} // the edit comes too late, and the task has to say so
	case e.Kind == retrylog.Held && f != nil && f.cleared: // it fails anew
		delete(b.pending, e.Ticket.ID)
		f = &failed{ticket: e.Ticket, offset: b.next - 1}
	case f != nil:
		return f
	case e.Kind == retrylog.Held, e.Kind == retrylog.Noted, e.Kind == retrylog.Returned: // the entries before a return may have expired
		f = &failed{ticket: e.Ticket, offset: b.next - 1}
	default:
		return nil
	}
	if b.records[f.ticket.ID] = f; len(b.records) == 1 {
		b.Wake()
	}
	return f
}

func (f *failed) apply(e *retrylog.Entry, m *processor.Message, headers []dlqheaders.Header) {
	switch e.Kind {
	case retrylog.Held:
		f.ticket, f.routes, f.taken, f.release, f.noted = e.Ticket, e.Routes, false, nil, false
		if e.Due > 0 && !f.returned {
			f.setReturn(e, m, headers)
		} else if e.HasRecord {
			f.original = &record{m.Key, m.Value, fromLetter(headers)}
		}
	case retrylog.Returned:
		f.setReturn(e, m, headers)
	case retrylog.Taken:
		if f.taken, f.original, f.release = true, nil, nil; !f.edited { // the next run that holds the record has it
			f.sent = nil
		}
		if f.returned = true; f.place == nil { // the entry of the return may have expired
			f.place, f.offset = e.Place, m.Offset
		}
	case retrylog.Cleared:
		f.cleared, f.original = true, nil
	case retrylog.Noted:
		f.noted, f.lateAt = true, e.Late
	case retrylog.Closed, retrylog.Opened:
		f.closed, f.reopened = e.Kind == retrylog.Closed, e.Kind == retrylog.Opened && f.returned
	}
}

func (f *failed) setReturn(e *retrylog.Entry, m *processor.Message, headers []dlqheaders.Header) {
	f.returned, f.edited, f.due, f.offset, f.number = true, e.Ticket.Edited, e.Due, m.Offset, m.Offset
	f.sent = &record{key: m.Key, value: m.Value}
	f.sent.headers, f.lineage = splitLineage(headers)
}

// lookUp returns the state of a record.
func (b *Book) lookUp(id retrylog.ID) (f failed, ok bool) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if found := b.records[id]; found != nil {
		return *found, true
	}
	return f, false
}

// moved returns copies of the records that are [failed.isMoved], and that a run from nothing has to take again.
func (b *Book) moved() (all []*failed) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, f := range b.records {
		if f.isMoved() && f.isHeld() && f.ticket.Timestamp >= b.from {
			all = append(all, new(*f))
		}
	}
	return all
}

func (b *Book) isEmpty() bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return len(b.records) == 0
}

func (b *Book) lastRoutes() []retrylog.Route {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.routes
}

// Freeze is for a trial. It leaves out the returns that no run has processed yet.
func (b *Book) Freeze() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.frozen = true
	maps.DeleteFunc(b.pending, func(_ retrylog.ID, f *failed) bool { return !f.isRepeated() })
}

// Wake makes the tasks look again.
func (b *Book) Wake() { b.version.Add(1) }

// End returns the offset after the last entry.
func (b *Book) End() int64 {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.next
}

// FirstPending returns the offset of the first entry that a pending return needs, or math.MaxInt64.
func (b *Book) FirstPending() int64 {
	b.mu.RLock()
	defer b.mu.RUnlock()
	first := int64(math.MaxInt64)
	for _, f := range b.pending {
		first = min(first, f.offset)
	}
	return first
}

// IsBusy reports whether the app has a return to process before it is drained, and returns a number that grows with each such return.
// Records whose delay ends after the book was opened do not count, since one that keeps failing would never let a bounded run end.
func (b *Book) IsBusy() (busy bool, count int64) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, f := range b.pending {
		if b.awaits(f) {
			return true, b.awaited
		}
	}
	return false, b.awaited
}

func (b *Book) awaits(f *failed) bool { return f.isRepeated() || f.due <= b.since }

// Batch is some returns that wait for the input before them.
type Batch struct {
	returns []*failed
	repeats int64
}

// Due returns the returns that are due and not released, or nil. New ones wait while an earlier run's are pending, since their
// records may stem from those.
//
// If the results of a topic's records are sorted, its partitions take turns, the one with the oldest return first. Nothing makes the reader wait for
// a return, so those of two tasks would meet there in the order of their arrival, which a later run cannot repeat.
func (b *Book) Due(now int64, isSorted func(topic string) bool) *Batch {
	b.mu.RLock()
	defer b.mu.RUnlock()
	due := slices.Collect(maps.Values(b.pending))
	if slices.ContainsFunc(due, (*failed).isRepeated) {
		due = slices.DeleteFunc(due, func(f *failed) bool { return !f.isRepeated() })
	} else {
		due = takeTurns(slices.DeleteFunc(due, func(f *failed) bool { return f.due > now }), isSorted)
	}
	if due = slices.DeleteFunc(due, func(f *failed) bool { return f.release != nil }); len(due) == 0 {
		return nil
	}
	return &Batch{due, b.repeats}
}

func takeTurns(due []*failed, isSorted func(topic string) bool) []*failed {
	var first *failed
	for _, f := range due {
		if isSorted(f.ticket.Topic) && (first == nil || f.offset < first.offset) {
			first = f
		}
	}
	return slices.DeleteFunc(due, func(f *failed) bool {
		return isSorted(f.ticket.Topic) && (f.ticket.Topic != first.ticket.Topic || f.ticket.Partition != first.ticket.Partition)
	})
}

// Release lets the tasks process a batch. The app must have processed all input that existed when [Book.Due] returned it, and the book
// must have the entries of that. A record and the rows that it needs have then come before its return, also in a recomputation.
func (b *Book) Release(batch *Batch, r *Release) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r.batch = b.next
	for _, f := range batch.returns {
		if !f.taken && (f.isRepeated() || batch.repeats == b.repeats) {
			f.release = r
		}
	}
	b.Wake()
}

// ready returns copies of the pending returns that are released or have a place, in their order.
func (b *Book) ready() (all []*failed) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, f := range b.pending {
		if f.release != nil || f.isRepeated() {
			all = append(all, new(*f))
		}
	}
	slices.SortFunc(all, compareReturns)
	return all
}

func compareReturns(a, b *failed) int {
	switch {
	case a.isRepeated() == b.isRepeated():
		return cmp.Compare(a.offset, b.offset)
	case a.isRepeated():
		return -1
	default:
		return 1
	}
}
