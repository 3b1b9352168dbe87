package mysql

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/change"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/snapshot"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// window is a chunk of an incremental snapshot that waits for the stream.
//
// The invariant is that a row is never emitted after a newer change to it. The chunk reflects all that was streamed before
// it was read, and each change that is streamed afterward removes its row. The rest is emitted at the chunk's watermark,
// when the stream has also shown any DDL that preceded the read.
type window struct {
	*snapshot.Chunk
	rows debezium.Window[rowChange]
	last []string // key of the last row
}

// handleSignalRow executes a row of the signal table, whose columns are id, type and data.
func (s *source) handleSignalRow(ctx context.Context, t *table.Table, row table.Row) error {
	first := 0
	if t.Index("my_row_id") == 0 { // the primary key that MySQL generates
		first = 1
	}
	if len(row) < first+3 {
		s.Log.Warn("a signal needs the columns id, type and data", slog.String("table", t.String()))
		return nil
	}
	return s.handleSignal(ctx, debezium.Signal{ID: t.Text(row, first), Type: t.Text(row, first+1), Data: t.Text(row, first+2)})
}

func (s *source) handleSignal(ctx context.Context, signal debezium.Signal) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	s.unsaved = true
	return s.queue.Execute(signal, debezium.SignalTarget{
		Log: s.Log, Overrides: s.Overrides, Position: slog.String("position", s.reader.Position().String()),
		DropChunk: func() { s.window = nil },
		Tables: func() (names []string, err error) {
			tables, err := s.server.CapturedTables(ctx)
			for _, t := range tables {
				names = append(names, t.String())
			}
			return names, err
		},
	})
}

// needsChunk reports whether a chunk can be read. A chunk need not see a transaction that was streamed only in part.
func (s *source) needsChunk() bool {
	return s.queue.Running() && s.window == nil && s.snapshot == nil && !s.reader.Position().Partial() &&
		(s.failedAt == nil || s.reader.Position().Reached(*s.failedAt))
}

// advanceChunks reads the next chunk, and emits it once the stream has reached its watermark.
func (s *source) advanceChunks(ctx context.Context) error {
	if !s.queue.Running() {
		s.window = nil
		s.chunker.Close()
		return nil
	}
	if s.needsChunk() && !time.Now().Before(s.chunker.RetryAt) {
		if err := s.openWindow(ctx); err != nil {
			return err
		}
	}
	if s.window != nil && s.reader.Position().Reached(s.window.Watermark) {
		s.emitWindow()
	}
	return nil
}

func (s *source) openWindow(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	r, err := s.nextChunk(ctx)
	if r == nil || err != nil {
		return err
	}
	var chunk *snapshot.Chunk
	if err = snapshot.ErrNoKey; !r.SuspendsStream() {
		chunk, err = s.chunker.Read(ctx, *r, s.reader.Position())
	}
	switch {
	case errors.Is(err, snapshot.ErrNoKey) && (r.Repair == nil || r.Blocking):
		return s.startBlockingSnapshot(s.lifetime) //nolint:contextcheck // the snapshot outlives the timeout of a chunk
	case errors.Is(err, snapshot.ErrNoKey), errors.Is(err, snapshot.ErrRequest):
		return s.failRequest(ctx, err)
	}
	if chunk == nil {
		s.status.Retried(s.queue.Requests[0].Table, errChunkRetried)
		return err
	}
	s.status.Progressed()
	s.failedAt = nil
	s.expectRows(*r)
	s.history.AddFills(chunk.Table) // DDL that the stream has yet to reach discards the chunk
	shape, err := s.shapeOf(chunk.Table)
	if err != nil {
		s.finishRequest(err)
		return nil
	}
	s.window = &window{Chunk: chunk}
	if len(chunk.Rows) > 0 {
		s.history.NoteRows(chunk.Table.String())
	}
	for _, row := range chunk.Rows {
		s.window.last, _ = chunk.Table.Literals(row, chunk.Key)
		s.window.rows.Add(s.window.last, rowChange{shape: shape, op: debezium.Read, after: row})
	}
	return nil
}

var errChunkRetried = errors.New("its rows are locked, or the server is behind the binlog that was read")

// expectRows forgets the changed values of a table if a request is about to send all its rows.
func (s *source) expectRows(r debezium.Request) {
	if r.BeginsTable() {
		s.status.Values.ForgetTable(r.Table)
	}
}

func (s *source) finishRequest(failure error) {
	name := s.queue.Requests[0].Table
	if s.queue.Finish(s.Log, failure); s.history.Tables[name] == nil { // dropped, or no longer captured
		s.queue.CloseGap(name)
	}
	s.unsaved, s.failedAt = true, nil
}

func (s *source) emitWindow() {
	w, first := s.window, len(s.out)
	s.window, s.unsaved = nil, true
	s.emitIncremental(w.rows.Rows()...)
	end := debezium.ChunkEnd{Last: w.last, Columns: []string{w.Signature}, Final: w.Final}
	n, _ := s.repairer.Advance(s.out[first:], end)
	s.out = s.out[:first+n]
}

// sourceOfChunk returns the source metadata of a record that no event has caused.
func (s *source) sourceOfChunk(marker string) *change.Source {
	now, position := time.Now(), s.reader.Position()
	return &change.Source{Time: now, Now: now, Snapshot: marker, File: position.File, Pos: position.Pos}
}

func (s *source) emitIncremental(rows ...rowChange) {
	at := s.sourceOfChunk("incremental")
	for _, row := range rows {
		s.emit(at, row)
	}
}

// reconcileChange applies a streamed change to the running incremental snapshot. If the configuration suppresses the
// change's record, the snapshot still owes the row, in its new state.
func (s *source) reconcileChange(c rowChange) {
	t := c.shape.Table
	if len(s.queue.Requests) == 0 || s.queue.Requests[0].Table != t.String() {
		return
	}
	key := t.Unique
	if key == nil {
		key = s.server.SubstituteKey(t, s.queue.Requests[0])
	}
	if s.window != nil && t.Signature(key) != s.window.Table.Signature(s.window.Key) {
		s.window = nil // the row cannot be identified, so the chunk is read again
	}
	oldKey, hadOld := s.dropRow(t, key, c.before)
	newKey, hadNew := s.dropRow(t, key, c.after)
	if c.after == nil || c.shape.EmitsRow(c.op, c.before, c.after) {
		return
	}
	owed := rowChange{shape: c.shape, op: debezium.Read, after: slices.Clone(c.after)}
	moved := c.before != nil && !slices.Equal(oldKey, newKey)
	switch {
	case hadNew:
		s.window.rows.Put(newKey, owed)
	case moved && (hadOld || s.queue.Requests[0].Condition == ""): // its new key may be behind the cursor
		s.emitIncremental(owed)
	}
}

// dropRow removes a row from the window. It returns the row's key, and whether the chunk had that key.
func (s *source) dropRow(t *table.Table, columns []string, row table.Row) (key []string, had bool) {
	if row == nil {
		return nil, false
	}
	key, _ = t.Literals(row, columns)
	if s.window == nil {
		return key, false
	}
	s.window.rows.Drop(key)
	return key, s.window.rows.Had(key)
}

// reconcileDDL applies a streamed statement to the running incremental snapshot.
func (s *source) reconcileDDL(statement *ddl.Statement) {
	if w := s.window; w != nil && snapshot.Affects(statement, config.Quote(w.Table.Database, w.Table.Name)) {
		s.window = nil
	}
	if len(s.queue.Requests) == 0 {
		return
	}
	r := s.queue.Requests[0]
	if r.Repair != nil { // another repair follows if the statement has changed rows
		if s.history.Tables[r.Table] == nil {
			s.queue.ResumeAfter(nil, nil) // it does not begin again
			s.window = nil
		}
		return
	}
	if r.Key != nil && snapshot.MovesRows(statement) && slices.ContainsFunc(statement.Tables, func(n ddl.Name) bool { return strings.EqualFold(n.String(), r.Table) }) {
		s.Log.Warn("a table was altered or replaced during the snapshot; reading it again from the start", slog.String("table", r.Table))
		s.queue.ResumeAfter(nil, nil)
	}
}
