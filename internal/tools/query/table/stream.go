package table

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/scratch"
)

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
	rows        int            // how many it has returned
	isLeft      bool
	replay      *scratch.Reader // has the remaining rows after readAhead
}

func (s *Scanner) startStream(ctx context.Context, b Bounds) *stream {
	const blocks = 4
	ctx, cancel := context.WithCancel(ctx)
	st := &stream{scanner: s, bounds: b, decoder: s.table.newDecoder(s.used), cancel: cancel, full: make(chan []byte, blocks), empty: make(chan []byte, blocks+2)}
	if s.keeps && s.kept == nil && s.keeper == nil {
		st.keeping, s.keeper = s.table.catalog.Disk.NewSpool(), st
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
	if st.replay != nil {
		return st.replay.Next()
	}
	for ; len(st.rest) == 0; st.rest = st.block {
		var open bool
		if st.block != nil {
			st.empty <- st.block[:0]
		}
		if st.block, open = <-st.full; !open {
			if s := st.scanner; errors.Is(st.err, io.EOF) && st.keeping != nil {
				s.kept, s.keptBounds, st.keeping, s.keeper = st.keeping, st.bounds, nil, nil
			}
			return nil, st.err
		}
	}
	st.rows++
	if row, st.rest = cell.NextRow(st.rest); st.keeping != nil {
		err = st.keeping.Add(row)
	}
	return row, err
}

// readAhead keeps all remaining rows. The stream's own scan then goes on with those, as the outer one of a join with the same table.
func (st *stream) readAhead() (err error) {
	returned := st.rows
	st.block = nil // the scan's current row is in it, so it must not be filled again
	for err == nil {
		_, err = st.next()
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	st.replay, err = st.scanner.kept.Read(), nil
	for ; returned > 0 && err == nil && !st.isLeft; returned-- {
		_, err = st.replay.Next()
	}
	return err
}

func (st *stream) leave() {
	if st.isLeft = true; st.keeping == nil {
		st.close()
	}
}

func (st *stream) close() {
	st.cancel()
	for range st.full { // until the goroutine has ended
	}
	if st.scanner.table.absorbPart(st.decoder); st.keeping != nil {
		st.keeping.Close()
		st.keeping, st.scanner.keeper = nil, nil
	}
}
