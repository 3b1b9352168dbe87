package op

import (
	"bytes"
	"slices"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// A join looks up the rows that the other table has forwarded. While a change of that table is on its way, in a cache or through
// another branch of the topology, a result may pair rows that never existed together. The join defers such results until the
// changes have arrived, which is at the end of the input record or during the next commit.
//
// Deferred records are thus never part of a commit, and need no store. A store would also have to serialize the results, whose
// type may not allow that, and would keep the results of windows forever.

// Upstream is the part of a task that feeds a table.
type Upstream struct {
	Nodes  []string
	Stores []string // those that have the rows of the nodes
}

// Backlog is the caches and the deferred records of an [Upstream].
type Backlog struct {
	caches   []statestore.Store
	deferred []*int
}

// OpenBacklog returns the backlog of the given parts of the task.
func (e *Env) OpenBacklog(parts ...Upstream) (*Backlog, error) {
	b := &Backlog{}
	for _, u := range parts {
		for _, node := range u.Nodes {
			b.deferred = append(b.deferred, e.deferredCount(node))
		}
		for _, name := range u.Stores {
			store, err := e.Store(name)
			if err != nil {
				return nil, err
			}
			if store.Spec().Cached {
				b.caches = append(b.caches, store)
			}
		}
	}
	return b, nil
}

// Empty reports whether all changes have been forwarded.
func (b *Backlog) Empty() bool {
	return !slices.ContainsFunc(b.caches, statestore.Store.Dirty) && !slices.ContainsFunc(b.deferred, func(n *int) bool { return *n > 0 })
}

// deferredCount returns where a node keeps the number of its deferred records.
func (e *Env) deferredCount(node string) *int {
	type key string
	return variable[int](e, key(node))
}

// settler releases the deferred records of a node.
type settler struct {
	count   *int
	awaited *Backlog
	release func() error
}

// Settle releases the deferred records that no longer wait for a change, upstream first. It must not be called by an operator.
func (e *Env) Settle() error {
	_, err := e.settle()
	return err
}

func (e *Env) settle() (released bool, _ error) {
	for _, s := range slices.Backward(e.settlers) {
		if *s.count > 0 && s.awaited.Empty() {
			if err := s.release(); err != nil {
				return true, err
			}
			released = true
		}
	}
	return released, nil
}

// Deferred is a queue of records that wait until a backlog is empty.
type Deferred struct {
	e       *Env
	records []deferredRecord
	count   *int // how many at the end of records have not been released
	hold    *watermark.Hold
	result  Result
	next    Next
}

type deferredRecord struct {
	record Record
	origin uint64
	cause  host.Cause
	replay bool
}

// NewDeferred returns the queue of the operator of s, which releases its records to next. The serdes of s need not be known, and describe
// a record that fails. Like timers, queues must be created from the sinks upward.
func NewDeferred(e *Env, s State, awaited *Backlog, next Next) *Deferred {
	d := &Deferred{e: e, count: e.deferredCount(s.Operator), hold: e.Hold(s.Operator), next: next}
	d.result = Result{Operator: s.Operator, Topic: Changelog(e.ApplicationID(), s.Operator), Key: s.Key, Value: s.Value}
	e.settlers = append(e.settlers, settler{d.count, awaited, d.release})
	return d
}

// Add appends a record.
func (d *Deferred) Add(r Record) {
	own := Extend(&d.records)
	own.replay, own.cause = false, 0
	*d.count++
	d.set(len(d.records)-1, r)
}

func (d *Deferred) set(i int, r Record) {
	own := &d.records[i]
	own.record.Assign(r)
	own.origin, own.replay = d.e.Origin(), own.replay || d.e.Replaying()
	own.cause = d.e.HoldCause(d.result.Operator, own.cause)
	d.hold.Lower(r.Timestamp)
}

// first returns the index of the first record that has not been released.
func (d *Deferred) first() int { return len(d.records) - *d.count }

func (d *Deferred) release() error {
	for *d.count > 0 {
		r := &d.records[d.first()]
		*d.count--
		d.result.Record, d.result.Origin, d.result.Cause = r.record, r.origin, r.cause
		if err := d.e.AsReplay(r.replay, d.emit); err != nil {
			return err
		}
	}
	for i := range d.records {
		d.records[i].record.Assign(Record{})
	}
	d.records = d.records[:0]
	d.hold.Set(watermark.Max)
	return nil
}

func (d *Deferred) emit() error {
	return d.result.Emit(d.e, func() error { return d.next(d.result.Record) })
}

// CloneHeaders returns a copy of headers that outlives their record.
func CloneHeaders(headers []processor.Header) []processor.Header {
	own := slices.Clone(headers)
	for i := range own {
		own[i].Value = bytes.Clone(own[i].Value)
	}
	return own
}

// DeferredChanges defers the changes of a table, and merges those of one row as a cache does.
type DeferredChanges struct {
	state State
	id    func(Value) ([2]uint64, error)
	queue *Deferred         // nil until Connect
	index map[[2]uint64]int // into the queue's records
	next  Next
}

// NewDeferredChanges returns the deferred changes of the operator of s. s.Old is set if they have old values. id hashes a key.
func NewDeferredChanges(s State, id func(Value) ([2]uint64, error)) *DeferredChanges {
	return &DeferredChanges{state: s, id: id, index: map[[2]uint64]int{}}
}

// Connect sets the backlog that changes wait for, and their destination.
func (c *DeferredChanges) Connect(e *Env, awaited *Backlog, next Next) {
	c.next = next
	c.queue = NewDeferred(e, c.state, awaited, func(r Record) error {
		if c.state.Old && r.NullValue && !r.HasOld && !e.Replaying() {
			return nil
		}
		return next(r)
	})
}

// Input returns an input whose changes are deferred unless other is empty. If other is nil, they always are.
func (c *DeferredChanges) Input(other *Backlog) Next {
	return func(r Record) error {
		if *c.queue.count == 0 && other != nil && other.Empty() || c.queue.e.Filling() { // no table changes during a fill
			return c.next(r)
		}
		id, i, ok, err := c.find(r.Key)
		switch {
		case err != nil:
			return Fail(c.state.Operator, processor.Serialize, err)
		case ok:
			first := &c.queue.records[i].record
			r.Old, r.HasOld = first.Old, first.HasOld
			c.queue.set(i, r)
		default:
			c.index[id] = len(c.queue.records)
			c.queue.Add(r)
		}
		return nil
	}
}

// find returns the position of a key's change in the queue, if it has one.
func (c *DeferredChanges) find(key Value) (id [2]uint64, i int, ok bool, err error) {
	const maxReused = 256 // clearing a map takes as long as its largest size
	switch {
	case len(c.queue.records) > 0:
	case len(c.index) > maxReused:
		c.index = map[[2]uint64]int{}
	default:
		clear(c.index)
	}
	id, err = c.id(key)
	i, ok = c.index[id]
	return id, i, ok && err == nil && i >= c.queue.first(), err
}

// Lookup returns the table's rows, in which a deferred change has not been forwarded yet. That needs old values.
func (c *DeferredChanges) Lookup(rows Lookup) Lookup {
	return func(key Value, asOf int64) (Value, int64, bool, error) {
		value, at, ok, err := rows(key, asOf)
		if err != nil || asOf != LastForwarded || *c.queue.count == 0 {
			return value, at, ok, err
		}
		_, i, deferred, err := c.find(key)
		if deferred {
			change := &c.queue.records[i].record
			return change.Old, at, change.HasOld, nil
		}
		return value, at, ok, err
	}
}
