package resize

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// Commit metadata says how far a task has come in event time. A new task gets rows from one or more old ones, its parents, whose
// times differ. If the new count is a multiple of the old one, each task has one parent and continues where that stopped. Otherwise:
//
//   - Partition times and most marks get the highest value. All input was read, so that time is a valid watermark, and a record for
//     a window that a parent has closed stays late.
//   - An operator behind another that holds records back gets the lowest time, since one parent may still have older records for it.
//     It catches up as they are released.
//   - Final results continue from the lowest close time, and skip what a parent has emitted. See [graph.KeyClass.EmittedMark].

// maxMetadata is the default of offset.metadata.max.bytes, less room for what a running task adds: 400 bytes for its progress and its
// cursor, and as much for the origin that each of them has.
const maxMetadata = 4096 - 3*400

// checkDeployed refuses a resize before every task has finished what the last deploy requires. The new offsets have no such marks.
func (m *mover) checkDeployed(ctx context.Context, p *plan, o *observation) error {
	pending := false
	for _, c := range o.offsets.Sorted() {
		if _, read := p.inputs[c.Topic]; !read {
			continue
		}
		for name, n := range commit.Decode(c.Metadata).Marks {
			pending = pending || strings.HasPrefix(name, fill.Prefix) && n%2 != 0
			if store := p.partlyEmitted(name); store != "" {
				return refuse("store %s has emitted only a part of a closed window: run the application until App.Drained reports true", store)
			}
		}
	}
	err := retry(ctx, func() (err error) {
		if !pending {
			pending, err = m.Pending(ctx)
		}
		return err
	})
	if pending || errors.Is(err, topology.ErrIncompatible) {
		return refuse("a new operator is still being filled, or a store migrated: run the application until App.Drained reports true")
	}
	return err
}

// partlyEmitted returns the store that has a mark for being in the middle of a window, or "". That mark holds only for the keys of its task.
func (p *plan) partlyEmitted(mark string) string {
	for i := range p.graph.Subtopologies {
		sub := &p.graph.Subtopologies[i]
		for j := range sub.Stores {
			if s := &sub.Stores[j]; s.Held && strings.HasPrefix(mark, op.PartlyEmittedPrefix(s.Name)) && p.changes(sub) {
				return s.Name
			}
		}
	}
	return ""
}

// newOffsets returns the offsets of all sub-topologies that change. The stores must have been read.
func (p *plan) newOffsets(o *observation) (offsets []offset, err error) {
	for i := range p.graph.Subtopologies {
		sub := &p.graph.Subtopologies[i]
		if !p.changes(sub) {
			continue
		}
		more, err := newLineage(p, sub, o).offsets()
		if err != nil {
			return nil, refuse("%w; choose a multiple of the old partition count", err)
		}
		offsets = append(offsets, more...)
	}
	return offsets, nil
}

// lineage derives the commits of a sub-topology's new tasks from those of the old ones.
type lineage struct {
	p       *plan
	sub     *graph.Subtopology
	o       *observation
	feeds   *fill.Feeds
	topics  []string
	tasks   counts
	regular bool                         // keys follow the default partitioner, and all inputs have the same counts
	old     map[string][]commit.Metadata // by topic and partition
	marks   []map[string]int64           // by old task; nil if it has processed nothing
}

func newLineage(p *plan, sub *graph.Subtopology, o *observation) *lineage {
	l := &lineage{p: p, sub: sub, o: o, feeds: fill.Find(p.graph), topics: sub.SourceTopics(p.app.ID), old: map[string][]commit.Metadata{}}
	for _, name := range l.topics {
		l.tasks = counts{max(l.tasks.from, p.inputs[name].from), max(l.tasks.to, p.inputs[name].to)}
	}
	l.regular = !slices.ContainsFunc(l.topics, func(name string) bool { return p.inputs[name] != l.tasks }) &&
		!slices.ContainsFunc(sub.Stores, func(s graph.Store) bool { return p.o.Place[s.Name] != nil })
	l.marks = make([]map[string]int64, l.tasks.from)
	for _, name := range l.topics {
		for partition := range p.inputs[name].from {
			c, _ := o.offsets.Lookup(name, partition)
			m := commit.Decode(c.Metadata)
			o.records.Get(fill.RecordKey(m.Marks), &m.Marks) // adds to them
			l.old[name] = append(l.old[name], m)
			if m.Time >= 0 || len(m.Marks) > 0 {
				l.marks[partition] = commit.MergeMarks(l.marks[partition], m.Marks)
			}
		}
	}
	return l
}

// parents returns the old partitions that may have had keys of a new one. A hash modulo either count is the same modulo their
// greatest common divisor.
func (l *lineage) parents(c counts, partition int32) (parents []int32) {
	first, step := int32(0), int32(1)
	switch {
	case !c.changed(), len(l.sub.Stores) == 0:
		first, step = partition, c.to
	case l.regular:
		step = c.from
		for b := c.to; b != 0; {
			step, b = b, step%b
		}
		first = partition % step
	}
	for p := first; p < c.from; p += step {
		parents = append(parents, p)
	}
	return parents
}

func (l *lineage) offsets() (offsets []offset, err error) {
	for partition := range l.tasks.to {
		marks, err := l.newMarks(partition)
		if err != nil {
			return nil, err
		}
		if r := fill.Pack(marks); r != nil {
			l.p.records[fill.RecordKey(marks)] = r
		}
		for _, name := range l.topics {
			if partition >= l.p.inputs[name].to || l.p.topics[name].partitions == 0 {
				continue
			}
			m := l.newTime(name, partition)
			m.Marks = marks
			metadata := m.Encode()
			if len(metadata) > maxMetadata && len(l.parents(l.tasks, partition)) > 1 {
				return nil, errors.New("the times of the old tasks do not fit into the metadata of an offset")
			}
			offsets = append(offsets, offset{name, partition, l.o.next(name, partition), metadata})
		}
	}
	return offsets, nil
}

// newTime returns the time and the progress of a new partition. The progress says that results may be due, and says nothing of what
// the task holds back, so other tasks and App.Drained wait until the task has committed.
func (l *lineage) newTime(topic string, partition int32) commit.Metadata {
	m, e, timed := commit.Metadata{Time: watermark.None}, watermark.NoEventTime(), false
	order, clock := watermark.Order{}, watermark.UnknownClock
	for _, parent := range l.parents(l.p.inputs[topic], partition) {
		old := l.old[topic][parent].AtOffset()
		if m.Time = max(m.Time, old.Time); old.Progress != nil {
			c := old.Progress.Committed
			e.Past, e.Latest, e.Futures, e.Present = max(e.Past, c.Past), max(e.Latest, c.Latest), max(e.Futures, c.Futures), e.Present || c.Present
			timed, order, clock = true, order.Merge(old.Progress.Order), max(clock, old.Progress.Clock)
		}
		if w := old.Writer; w != nil && (m.Writer == nil || w.Started > m.Writer.Started) {
			m.Writer = &commit.Writer{App: w.App, Held: watermark.None} // its readers wait until the task has committed
		}
	}
	if timed {
		m.Progress = &watermark.Progress{Committed: e, Sent: e, Waiting: watermark.None, Stop: watermark.None, Order: order, Clock: clock}
	}
	return m
}

func (l *lineage) newMarks(partition int32) (map[string]int64, error) {
	marks := map[string]int64{}
	for _, parent := range l.parents(l.tasks, partition) {
		commit.MergeMarks(marks, l.marks[parent])
	}
	l.feeds.Move(marks, l.feeds.Subtopology[l.sub.Nodes[0].Name])
	for i := range l.sub.Stores {
		s := &l.sub.Stores[i]
		r, ok := l.p.placers[s.Name]
		if !ok {
			continue
		}
		parents := slices.DeleteFunc(l.parents(r.counts, partition), func(parent int32) bool { return l.marks[parent] == nil })
		l.setClock(marks, s, parents)
		if s.Held && !slices.Contains(l.p.o.Discard, s.Name) {
			if err := l.setEmitted(marks, s, r, partition, parents); err != nil {
				return nil, err
			}
		}
	}
	return marks, nil
}

// bounds returns the lowest and the highest value of a mark in some old tasks.
func (l *lineage) bounds(mark string, parents []int32) (lowest, highest int64) {
	lowest, highest = watermark.None, watermark.None
	for i, parent := range parents {
		n, ok := l.marks[parent][mark]
		if !ok {
			n = watermark.None
		}
		if highest = max(highest, n); i == 0 || n < lowest {
			lowest = n
		}
	}
	return lowest, highest
}

func setMark(marks map[string]int64, name string, at int64) {
	if marks[name] = at; at == watermark.None {
		delete(marks, name)
	}
}

// setClock sets the marks of the [op.Clock] that belongs to a store, if it has one.
func (l *lineage) setClock(marks map[string]int64, s *graph.Store, parents []int32) {
	mark := op.ClockMark(s.Name)
	if buffersRecords(s) {
		mark = s.Name
	}
	lowest, now := l.bounds(mark, parents)
	_, seen := l.bounds(op.SeenMark(mark), parents)
	if seen = max(seen, now); l.followsHolder(s) {
		now = lowest
	}
	if seen == now { // a clock has seen its own time
		seen = watermark.None
	}
	setMark(marks, mark, now)
	setMark(marks, op.SeenMark(mark), seen)
}

func buffersRecords(s *graph.Store) bool {
	return s.Keys.Layout == graph.UnmatchedKeys || s.Keys.Layout == graph.DelayedKeys
}

// followsHolder reports whether an operator in the same task can hold back records for the operator of a store.
func (l *lineage) followsHolder(s *graph.Store) bool {
	upstream := closure(l.sub, l.writers(s), parents)
	return slices.ContainsFunc(l.sub.Nodes, func(n graph.Node) bool { return n.Role == graph.Suppression && upstream[n.Name] }) ||
		slices.ContainsFunc(l.sub.Stores, func(other graph.Store) bool {
			return (other.Held || buffersRecords(&other)) && slices.ContainsFunc(l.writers(&other), func(name string) bool { return upstream[name] })
		})
}

// writers returns the users of a store, without those downstream that only look up its rows.
func (l *lineage) writers(s *graph.Store) []string {
	downstream := closure(l.sub, []string{s.Origin.Node}, children)
	return slices.DeleteFunc(users(l.sub, s.Name), func(name string) bool { return downstream[name] })
}

// setEmitted sets the marks that say which windows of a store have been emitted as final results.
func (l *lineage) setEmitted(marks map[string]int64, s *graph.Store, r *placer, partition int32, parents []int32) error {
	if r.choose != nil && r.changed() {
		parents = slices.DeleteFunc(parents, func(parent int32) bool { return !r.moved[counts{parent, partition}] })
	}
	lowest, highest := l.bounds(s.Name, parents)
	if lowest != highest && r.choose != nil {
		return errors.New("the tasks of store " + s.Name + " have emitted their windows up to different times, and a function places its keys")
	}
	setMark(marks, s.Name, lowest)
	for _, parent := range parents {
		if upTo, ok := l.marks[parent][s.Name]; ok {
			commit.MergeMarks(marks, map[string]int64{graph.KeyClass{Partition: parent, Of: r.from}.EmittedMark(s.Name): upTo})
		}
	}
	maps.DeleteFunc(marks, func(name string, upTo int64) bool {
		_, ok := graph.ParseEmittedMark(s.Name, name)
		return ok && upTo <= lowest
	})
	return nil
}
