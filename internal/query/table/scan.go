package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/query/cell"
	"github.com/weirstream/weir/internal/query/scratch"
)

// OnError says what becomes of a record that cannot be decoded.
type OnError string

// The choices.
const (
	Fail OnError = "fail"
	Skip OnError = "skip"
	Keep OnError = "null" // its fields are null, and its key and value are as stored
)

// ErrUndecodable is wrapped by the error for a record that cannot be decoded.
var ErrUndecodable = errors.New("to go on without such records, pass --on-error skip; with --on-error null, their fields are null")

// Scanner makes the scans of a table for one run of a statement.
type Scanner struct {
	table *Table
	used  []bool
	// keeps is set once there may be another scan. The rows of the next complete one are then kept, so the topic is read once.
	keeps      bool
	kept       *scratch.Spool
	keptBounds Bounds

	undecodable  int64
	firstFailure string
}

// NewScanner returns a scanner for some of the columns that are known now. isShared says that there will be several scans.
func (t *Table) NewScanner(used []bool, isShared bool) *Scanner {
	return &Scanner{table: t, used: used, keeps: isShared}
}

// Close frees the scanner, whose scans must be closed.
func (s *Scanner) Close() {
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
	counts  bool // it is the first that meets its records
}

// Scan returns the rows within bounds, and perhaps more.
func (s *Scanner) Scan(ctx context.Context, b Bounds) *Rows {
	rows := &Rows{scanner: s, close: func() {}, counts: true}
	switch {
	case s.kept != nil && (s.keptBounds == b || s.keptBounds == Everything()):
		rows.next, rows.counts = s.kept.Read().Next, false
	case s.table.IsLatest:
		spool, err := s.table.readLatest(ctx, s.used)
		if rows.next = func() ([]byte, error) { return nil, err }; err == nil {
			s.kept, s.keptBounds, rows.next = spool, Everything(), spool.Read().Next
		}
	default:
		stream := s.startStream(ctx, b)
		rows.next, rows.close = stream.next, stream.close
	}
	return rows
}

// Next fills the cells, and returns a number that only this row has. It returns [io.EOF] at the end.
func (r *Rows) Next(cells []cell.Cell) (id int64, err error) {
	for s := r.scanner; ; {
		row, err := r.next()
		if err != nil {
			return 0, err
		}
		id, row = splitRow(row)
		if cell.Decode(cells, row); cells[failure].Kind == cell.Null {
			return id, nil
		}
		if r.counts {
			s.undecodable, s.firstFailure = s.undecodable+1, cmp.Or(s.firstFailure, string(cells[failure].Text))
		}
		switch s.table.catalog.OnError {
		case Keep:
			return id, nil
		case Skip:
		default:
			s.undecodable = 0
			return 0, fmt.Errorf("%s\n%w", cells[failure].Text, ErrUndecodable)
		}
	}
}

// Close ends the scan.
func (r *Rows) Close() { r.close() }

// stream fetches and decodes records in a goroutine of its own, while the statement works on the earlier ones.
type stream struct {
	scanner *Scanner
	bounds  Bounds
	decoder *decoder
	cancel  context.CancelFunc
	full    chan []byte // blocks of rows; it is closed after err is set
	empty   chan []byte
	err     error

	block, rest []byte
	keeping     *scratch.Spool // nil if the rows are not kept
}

func (s *Scanner) startStream(ctx context.Context, b Bounds) *stream {
	const blocks = 4
	ctx, cancel := context.WithCancel(ctx)
	st := &stream{scanner: s, bounds: b, decoder: s.table.newDecoder(s.used), cancel: cancel, full: make(chan []byte, blocks), empty: make(chan []byte, blocks+2)}
	if s.keeps && s.kept == nil {
		st.keeping = s.table.catalog.Disk.NewSpool()
	}
	s.keeps = true
	go func() {
		defer close(st.full)
		st.err = st.produce(ctx)
	}()
	return st
}

func (st *stream) produce(ctx context.Context) error {
	var block []byte
	send := func() error {
		select {
		case st.full <- block:
		case <-ctx.Done():
			return ctx.Err()
		}
		select {
		case block = <-st.empty:
		default:
			block = nil
		}
		return nil
	}
	err := st.scanner.table.read(ctx, st.bounds, true, func(r *kgo.Record) error {
		if err := st.decoder.decode(ctx, r); err != nil {
			return err
		}
		if block = cell.AppendRow(block, st.decoder.row); len(block) >= scratch.BlockBytes {
			return send()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return cmp.Or(send(), io.EOF)
}

func (st *stream) next() (row []byte, err error) {
	for open := true; len(st.rest) == 0; st.rest = st.block {
		if st.block != nil {
			st.empty <- st.block[:0]
		}
		if st.block, open = <-st.full; !open {
			if s := st.scanner; errors.Is(st.err, io.EOF) && st.keeping != nil && s.kept == nil {
				s.kept, s.keptBounds, st.keeping = st.keeping, st.bounds, nil
			}
			return nil, st.err
		}
	}
	if row, st.rest = cell.NextRow(st.rest); st.keeping != nil {
		err = st.keeping.Add(row)
	}
	return row, err
}

func (st *stream) close() {
	st.cancel()
	for range st.full { // until the goroutine has ended
	}
	if st.scanner.table.shape.merge(&st.decoder.shape); st.keeping != nil {
		st.keeping.Close()
	}
}
