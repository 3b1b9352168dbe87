package table

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/scratch"
)

// OnError says what becomes of a record that cannot be decoded.
type OnError string

// The choices.
const (
	Fail OnError = "fail"
	Skip OnError = "skip"
	Keep OnError = "null" // its fields are null, and its key and value are as stored
)

// UndecodableError describes the record that has ended a scan with [Fail]. The caller tells the user how to choose another [OnError].
type UndecodableError string

// Error implements error.
func (e UndecodableError) Error() string { return string(e) }

// Scanner makes the scans of a table for one run of a statement.
type Scanner struct {
	table *Table
	used  []bool
	// keeps is set once there may be another scan. The rows of the next complete one are then kept, so the topic is read once.
	keeps      bool
	kept       *scratch.Spool
	keptBounds Bounds
	keeper     *stream // it keeps its rows, and has not reached its end

	strict []strictColumn

	undecodable  int64
	firstFailure string
}

// NewScanner returns a scanner for some of the columns that are known now. isShared says that there will be several scans.
func (t *Table) NewScanner(used []bool, isShared bool) *Scanner {
	return &Scanner{table: t, used: used, keeps: isShared}
}

// Close frees the scanner, whose scans must be closed.
func (s *Scanner) Close() {
	if s.keeper != nil {
		s.keeper.close()
	}
	if s.kept != nil {
		s.kept.Close()
	}
	if s.undecodable > 0 {
		outcome := map[OnError]string{Skip: "are left out", Keep: "have null for their fields"}[s.table.catalog.OnError]
		s.table.catalog.warn("undecodable "+s.table.String(), "records of %s that cannot be decoded and %s: %d; the first is %s",
			s.table, outcome, s.undecodable, s.firstFailure)
	}
}

// Rows is a scan.
type Rows struct {
	scanner *Scanner
	next    func() (row []byte, err error)
	close   func()

	undecodable int64
}

// Scan returns the rows within bounds, and perhaps more.
func (s *Scanner) Scan(ctx context.Context, b Bounds) *Rows {
	rows := &Rows{scanner: s, close: func() {}}
	switch err := s.finishKeeper(b); {
	case err != nil:
		rows.next = func() ([]byte, error) { return nil, err }
	case s.kept != nil && (s.keptBounds == b || s.keptBounds == Everything()):
		rows.next = s.kept.Read().Next
	case s.table.IsLatest:
		spool, err := s.table.readLatest(ctx, s.used)
		if rows.next = func() ([]byte, error) { return nil, err }; err == nil {
			s.kept, s.keptBounds, rows.next = spool, Everything(), spool.Read().Next
		}
	default:
		stream := s.startStream(ctx, b)
		rows.next, rows.close = stream.next, stream.leave
	}
	return rows
}

// finishKeeper reads the rest of the stream that keeps its rows, if a scan has the same bounds. Otherwise it ends one that was left, as by EXISTS.
func (s *Scanner) finishKeeper(b Bounds) (err error) {
	st := s.keeper
	if st == nil {
		return nil
	} else if st.bounds == b {
		err = st.readAhead()
	}
	if st.isLeft {
		st.close()
	}
	return err
}

// Next fills the cells, and returns a number that only this row has. It returns [io.EOF] at the end.
func (r *Rows) Next(cells []cell.Cell) (id int64, err error) {
	for s := r.scanner; ; {
		row, err := r.next()
		if err != nil {
			return 0, err
		}
		id, row = splitRow(row)
		cell.Decode(cells, row)
		if s.checkTypes(id, cells); cells[failure].Kind == cell.Null {
			return id, nil
		}
		r.undecodable++
		s.undecodable, s.firstFailure = max(s.undecodable, r.undecodable), cmp.Or(s.firstFailure, string(cells[failure].Text))
		switch s.table.catalog.OnError {
		case Keep:
			return id, nil
		case Skip:
		default:
			s.undecodable = 0
			return 0, UndecodableError(cells[failure].Text)
		}
	}
}

// checkTypes makes a value that its column cannot hold null, and notes that as the row's failure.
func (s *Scanner) checkTypes(id int64, cells []cell.Cell) {
	for _, column := range s.strict {
		c := cells[column.index]
		if f := familyOfKind(c.Kind); f == noFamily || f == column.family {
			continue
		}
		if cells[column.index] = (cell.Cell{}); cells[failure].Kind == cell.Null {
			t, partitions := s.table, int64(len(s.table.topic.Leaders))
			cells[failure] = cell.Cell{Kind: cell.Failure, Text: fmt.Appendf(nil, "%s-%d, offset %d: the field %s is %.40q, but others have the type %s",
				t.topic.Name, id%partitions, id/partitions, column.name, c.String(), column.typ)}
		}
	}
}

// Close ends the scan.
func (r *Rows) Close() { r.close() }
