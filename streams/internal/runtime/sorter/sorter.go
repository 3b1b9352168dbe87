// Package sorter puts the records of a repartition topic's partition into the order of event time.
//
// The partition interleaves the records of several tasks. Each task writes its own in the order of their [Position]. Sorting by that and
// the offset thus merges the tasks, and keeps the order of each.
//
// The topic is the only durable copy. A task commits the offset of the first record that it has not processed, with a [Cursor] that
// identifies the processed records after it.
package sorter

import (
	"math"
	"sort"

	"github.com/weirstream/weir/streams/processor"
)

// Cursor identifies the records that a sorter has returned. The zero value has none.
type Cursor struct {
	Position // of the last one

	Next int64 // the offset after it
	End  int64 // the offset after the records that the sorter had when it reached that position

	Keyed bool // the sorter keeps the order of each key; see keys.go
	Moved bool // and has moved records for that, so only a sorter can tell which of them the cursor covers

	TimedFrom int64 // if positive, the rows of a snapshot were added with their timestamps from this offset on; set by the task
}

// Covers reports whether a record was returned.
func (c Cursor) Covers(p Position, offset int64) bool {
	order := p.Compare(c.Position)
	return order < 0 && offset < c.End || order <= 0 && offset < c.Next
}

// Limit returns the offset from which the cursor covers no record.
func (c Cursor) Limit() int64 { return max(c.End, c.Next) }

// Sample is the offset of a record, and the time with which it was added.
type Sample struct{ Offset, Time int64 }

// Sorter holds the records that have been fetched and not returned yet.
type Sorter struct {
	memory heap
	bytes  int // of the records in memory
	budget int
	runs   runs

	batches []batch // by offset; the first one has records
	cursor  Cursor
	next    int64 // the offset after the last record
	len     int
	oldest  map[string]location // see [Sorter.Oldest]; nil until that is called
	keys    keyTimes
}

// batch counts the records that were added between two calls of [Sorter.Seal].
type batch struct {
	first Sample
	round int64
	left  int
}

// unsealed is the round of a batch that still grows.
const unsealed = math.MaxInt64

// New returns a sorter that continues after a cursor. Once its records take more than budget bytes, it moves them to a file, unless
// create is nil.
func New(from Cursor, budget int, create func() (File, error)) *Sorter {
	return &Sorter{cursor: from, next: from.Limit(), budget: budget, runs: runs{create: create}}
}

// Add adds the next message of the partition. One that is before the cursor follows the others of the cursor's position.
func (s *Sorter) Add(m *processor.Message, own Stamp) error {
	if n := len(s.batches); n == 0 || s.batches[n-1].round != unsealed {
		s.batches = append(s.batches, batch{first: Sample{m.Offset, own.Time}, round: unsealed})
	}
	at := s.raised(own.Position)
	if own.Time >= 0 {
		s.keys.planMove(m, at.Time)
	}
	s.batches[len(s.batches)-1].left++
	s.next, s.len = max(s.next, m.Offset+1), s.len+1
	return s.hold(&entry{*m, own}, at)
}

func (s *Sorter) hold(e *entry, at Position) error {
	m := &e.Message
	if s.memory.push(at, e); s.cursor.Keyed {
		s.keys.add(m.Key, at.Time)
	}
	if s.oldest != nil {
		s.noteOldest(at, m, location{})
	}
	if s.bytes += size(m); s.bytes <= s.budget || s.runs.create == nil {
		return nil
	}
	s.bytes, s.oldest = 0, nil
	return s.runs.add(&s.memory)
}

func (s *Sorter) raised(p Position) Position {
	if s.cursor.Next > 0 && p.Compare(s.cursor.Position) < 0 {
		return s.cursor.Position
	}
	return p
}

func size(m *processor.Message) int {
	const overhead = 224
	n := overhead + len(m.Key) + len(m.Value)
	for _, h := range m.Headers {
		n += overhead/4 + len(h.Key) + len(h.Value)
	}
	return n
}

// Seal states that the records so far existed when a round began.
func (s *Sorter) Seal(round int64) {
	if n := len(s.batches); n > 0 && s.batches[n-1].round == unsealed {
		s.batches[n-1].round = round
	}
}

// Len returns the number of records.
func (s *Sorter) Len() int { return s.len }

// Large reports whether the records take at least half of the budget.
func (s *Sorter) Large() bool { return s.runs.len() > 0 || s.bytes >= s.budget/2 }

// First returns a record at or below the offsets of all that are left. There must be one, as for the next three methods.
func (s *Sorter) First() Sample { return s.batches[0].first }

// Round returns the round by which the first record that was added is known to have existed.
func (s *Sorter) Round() int64 { return s.batches[0].round }

// Next returns the position of the record that is next.
func (s *Sorter) Next() Position {
	if s.runIsNext() {
		return s.runs.first().Position
	}
	return s.memory.first().Position
}

func (s *Sorter) runIsNext() bool {
	return s.runs.len() > 0 && (s.memory.len() == 0 || s.runs.first().before(s.memory.first()))
}

// Pop removes the next record, and returns it with the stamp that it was added with.
func (s *Sorter) Pop() (m processor.Message, own Stamp, _ error) {
	if err := s.Move(); err != nil {
		return m, own, err
	}
	at := s.Next()
	e, err := s.take()
	if err != nil {
		return m, own, err
	}
	if s.keys.remove(e.Key, at.Time); at != s.cursor.Position || s.cursor.Next == 0 {
		s.cursor.Position, s.cursor.End = at, s.next
	}
	s.cursor.Next = e.Offset + 1
	s.release(e.Offset)
	return e.Message, e.stamp, nil
}

// Cursor returns a cursor that covers the records which were returned.
func (s *Sorter) Cursor() Cursor { return s.cursor }

// take removes the next record from the memory or its file.
func (s *Sorter) take() (entry, error) {
	if s.runIsNext() {
		return s.runs.pop()
	}
	e := s.memory.pop()
	s.bytes -= size(&e.Message)
	return e, nil
}

// release stops counting a record.
func (s *Sorter) release(offset int64) {
	s.batches[sort.Search(len(s.batches), func(i int) bool { return s.batches[i].first.Offset > offset })-1].left--
	for len(s.batches) > 0 && s.batches[0].left == 0 {
		s.batches = s.batches[1:]
	}
	if s.len--; len(s.oldest) > 2*s.len { // most of its records are gone
		s.oldest = nil
	}
}

// Reset forgets the cursor, and reports whether it could. Call it when every record that the cursor covers is below the offset to commit.
// Records that it has raised need it until they are gone: later ones of the same writer would overtake them.
func (s *Sorter) Reset() bool {
	if s.len == 0 {
		s.cursor, s.oldest = Cursor{Keyed: s.cursor.Keyed}, nil
		s.keys.clear()
	}
	return s.len == 0
}

// Close deletes the files.
func (s *Sorter) Close() error { return s.runs.close() }
