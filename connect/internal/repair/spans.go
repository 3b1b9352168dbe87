package repair

import "github.com/weirstream/weir/connect/internal/sourcestate"

// maxEvenSpans is the number of spans after which a span may need several chunks. Their number then grows with the logarithm of the rows.
const maxEvenSpans = 16384

// spans divides the first pass over a table, so that the second reads only the parts with rows that are owed.
//
// Cursors cannot be compared, and a chunk that is read again ends earlier if rows were inserted. So a span is over only when the second
// pass meets its last row, or that of a later span. If those have all changed, it reads to the end of the table.
type spans struct {
	all    []span
	rows   int64              // of the first pass
	owed   bool               // one of the spans is
	cursor sourcestate.Cursor // the end of the last chunk
	final  bool               // that was the table's last

	again bool          // this is the second pass
	ends  map[rowID]int // the span that each row ends
	next  int           // the first span that the second pass has not covered
}

// span is some consecutive chunks.
type span struct {
	after sourcestate.Cursor
	rows  int64
	last  rowID
	owed  bool
}

// rowID identifies a row. The key alone would not do: if it is not the primary key, it can move to another span.
type rowID struct{ key, digest uint64 }

// addChunk notes a chunk that was read, and returns its span.
func (s *spans) addChunk(rows int, end sourcestate.Cursor) int {
	if !s.again {
		if n := len(s.all); n == 0 || s.all[n-1].rows > s.rows/maxEvenSpans {
			s.all = append(s.all, span{after: s.cursor})
		}
		s.all[len(s.all)-1].rows += int64(rows)
		s.rows += int64(rows)
	}
	s.cursor, s.final = end, end == nil
	return len(s.all) - 1
}

// addRow notes a row of a span, in the order of the table.
func (s *spans) addRow(i int, id rowID, owed bool) {
	if !s.again {
		s.all[i].last, s.all[i].owed, s.owed = id, s.all[i].owed || owed, s.owed || owed
	} else if ended, found := s.ends[id]; found {
		s.next = max(s.next, ended+1)
	}
}

// owes reports whether a second pass is to come.
func (s *spans) owes() bool { return s.owed && !s.again }

// rewind begins the second pass.
func (s *spans) rewind(whole bool) {
	if s.cursor, s.final, s.again, s.ends = nil, false, true, map[rowID]int{}; whole {
		s.all = []span{{owed: true}}
	}
	for i, span := range s.all {
		if span.last != (rowID{}) {
			s.ends[span.last] = i
		}
	}
}

// seek moves the cursor to the next chunk that is to be read, and reports whether there is one.
func (s *spans) seek() bool {
	if s.final || !s.again {
		return !s.final
	}
	for i := s.next; i < len(s.all); i++ {
		if s.all[i].owed {
			if i > s.next {
				s.next, s.cursor = i, s.all[i].after
			}
			return true
		}
	}
	return false
}
