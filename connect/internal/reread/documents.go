package reread

import (
	"cmp"
	"slices"

	"github.com/weirstream/weir/connect/internal/sinkstate"
)

// maxLastDocuments is how many documents of a partition are compared with its log.
const maxLastDocuments = 100

// LastDocuments has the documents of a partition with the highest offsets, from the group's offset on. They stand in for an anchor: a log
// loses records only at its end, and a restore takes the group back too.
//
// The invariant of a target without a restore is that the log writes each of them again. It has the document's record, or else compaction
// has removed that for a later one with the same id. A log that passes this by chance replaces those documents, so their values need no
// comparison.
//
// For example, the group is at offset 2, and the document c is from offset 3. After a crash or a reset of the offsets, the record there has
// the id c. After a restore, the log ends before it, or the record has another id.
//
// Two alternatives were rejected. The highest offset alone cannot tell a restore from a crash or a reset across a change of leader. And a
// version conflict does not reveal a lost document whose key gets no new record.
type LastDocuments struct{ documents []sinkstate.Document }

// Add keeps a document if it is among the last.
func (l *LastDocuments) Add(d sinkstate.Document) {
	if l.documents = append(l.documents, d); len(l.documents) >= 2*maxLastDocuments {
		l.documents = append(l.documents[:0], l.Sorted()...)
	}
}

// Sorted returns the documents by ascending offset.
func (l *LastDocuments) Sorted() []sinkstate.Document {
	slices.SortFunc(l.documents, func(a, b sinkstate.Document) int {
		return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.ID, b.ID))
	})
	l.documents = slices.CompactFunc(l.documents, func(a, b sinkstate.Document) bool { return a.Offset == b.Offset && a.ID == b.ID })
	return l.documents[max(0, len(l.documents)-maxLastDocuments):]
}

// DocumentMatcher compares [LastDocuments] with the records of a log.
type DocumentMatcher struct {
	Ahead   []sinkstate.Document // whose offsets are yet to come, in ascending order
	missing []sinkstate.Document // whose offsets have no record
	// Strict is set if the log has ended, or changed its leader, between the group's offset and the last document, as a restore makes it do.
	// Otherwise only a record with another id counts: a second connector may write the records that this one drops.
	Strict bool
}

// Next takes the id of the next record, which is "" if a transform drops it, and reports whether more are needed. A record that fails
// matches any document, because its dead letter may have been edited and replayed.
func (m *DocumentMatcher) Next(offset int64, id string, fails bool) (more bool) {
	for ; len(m.Ahead) > 0 && m.Ahead[0].Offset <= offset; m.Ahead = m.Ahead[1:] {
		switch d := m.Ahead[0]; {
		case d.Offset < offset:
			if m.Strict {
				m.missing = append(m.missing, d)
			}
		case d.ID == id: // the log is the same up to here, also if a transform drops the tombstone that has removed an earlier record
			m.missing = nil
		case !fails && (id != "" || m.Strict):
			m.Strict = true
			return false
		}
	}
	m.missing = slices.DeleteFunc(m.missing, func(d sinkstate.Document) bool { return d.ID == id })
	return len(m.Ahead)+len(m.missing) > 0
}

// Unmatched returns a document that shows a restore. Those below the log start offset prove nothing.
func (m *DocumentMatcher) Unmatched(start int64) (_ sinkstate.Document, found bool) {
	for _, d := range slices.Concat(m.Ahead, m.missing) {
		if m.Strict && d.Offset >= start {
			return d, true
		}
	}
	return sinkstate.Document{}, false
}
