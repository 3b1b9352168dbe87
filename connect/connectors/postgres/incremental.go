package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

// chunk is a range of rows that an incremental snapshot has read, in key order, and has not emitted yet.
//
// An incremental snapshot reads a table while changes are being streamed. The invariant is that a snapshot row is never
// emitted after a newer change to the same row, so the last record for each key is the row's latest state. Three rules
// keep it:
//
//  1. A chunk's query must see every transaction that was already streamed, or the chunk is retried (missesStreamed).
//  2. After the query, the server's WAL position becomes the chunk's watermark. The rows are buffered until the stream
//     reaches it. By then every transaction that the query could see has been streamed.
//  3. A change that is streamed meanwhile removes its row from the buffer (deduplicate), since the change supersedes it.
//     If skipped.operations suppresses the record with the new row, the buffer gets that row instead.
//
// For example, the stream is at LSN 100 and a chunk reads rows 1 to 3. An update of row 2 commits at 110, and the
// watermark is 120. The update is emitted and evicts row 2, whether or not the query saw it. At 120, rows 1 and 3 are
// emitted. The last key is stored in the offset together with those records, so a restart resumes at the next chunk.
//
// By default, Debezium brackets each chunk with a low and a high watermark that it writes to the signal table and
// waits for in the stream. That needs a signal table and write privileges, and cannot work on a standby. Reading the
// LSN needs neither. Pausing the stream for the whole table would be simpler, but would delay all changes and make the
// slot retain WAL for that long.
type chunk struct {
	shape     *change.Shape
	watches   catalog.Watches
	rows      debezium.Window[[]change.Cell]
	end       debezium.ChunkEnd
	watermark uint64
}

// lockBackoff is how long to wait before retrying a chunk whose table was locked. Streaming continues meanwhile.
const lockBackoff = time.Second

// requestError is why a requested table cannot be read. It aborts that incremental snapshot, never the task.
type requestError string

func (e requestError) Error() string { return string(e) }

// advanceChunks emits the buffered chunk once the stream has reached its watermark, and then reads the next one. It is
// called between transactions.
func (s *source) advanceChunks(ctx context.Context) (err error) {
	if p := s.chunk; p != nil {
		if s.at.commit < p.watermark || len(s.out) >= s.MaxBatchSize {
			return nil
		}
		s.emitChunk(p)
	}
	if !s.at.queue.Running() || s.snapshot != nil || s.wantsSnapshot() || time.Now().Before(s.signals.retryAt) {
		return nil
	}
	if s.chunk, err = client.Detached(ctx, s.nextChunk); err == nil {
		return nil
	}
	switch code := client.Code(err); {
	case s.db.IsClosed(), code == "" && !errors.As(err, new(requestError)):
		return err
	case code == "55P03", strings.HasPrefix(code, "40"): // a lock, a deadlock, or a conflict with recovery
		s.signals.retryAt = time.Now().Add(lockBackoff)
		s.status.Retried(s.at.queue.Requests[0].Table, err)
	case strings.HasPrefix(code, "22") && s.hidesColumns():
		s.finishRequest(fmt.Errorf("the filter failed on a value (SQLSTATE %s); details are omitted, as they may quote a hidden column", code))
	default:
		s.finishRequest(s.Explain(err))
	}
	return nil
}

func (s *source) hidesColumns() bool {
	return len(s.Edits) > 0 || s.Has("column.exclude.list") || s.Has("column.include.list")
}

// chunkReady reports whether the stream has reached the buffered chunk's watermark. An idle server sends nothing more.
func (s *source) chunkReady() bool {
	return s.chunk != nil && s.at.commit >= s.chunk.watermark && len(s.at.queue.Requests) > 0
}

// finishRequest ends the current incremental snapshot. failure is nil if it was completed.
func (s *source) finishRequest(failure error) {
	s.at.queue.Finish(s.Log, failure)
	s.unsaved = true
	s.report()
}

// emitChunk converts the rows of a chunk to records.
func (s *source) emitChunk(p *chunk) {
	now, first := time.Now(), len(s.out)
	at := &change.Moment{Time: now, Now: now, Snapshot: "incremental", Last: s.at.commit, LSN: s.at.commit}
	s.status.Progressed()
	for _, row := range p.rows.Rows() {
		p.watches.Check(row)
		s.out = p.shape.Append(s.out, at, change.Read, nil, row)
	}
	s.chunk = nil
	n, finished := s.repairer.Advance(s.out[first:], p.end)
	s.out, s.unsaved = s.out[:first+n], s.unsaved || finished
	if finished {
		s.report()
	}
}

// nextChunk reads the next chunk of the first requested table. It returns nil if the read has to be retried.
func (s *source) nextChunk(ctx context.Context) (*chunk, error) {
	want := s.at.queue.Requests[0]
	tables, err := s.catalog.PublishedTables(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(tables, func(p catalog.PublishedTable) bool { return p.String() == want.Table })
	if at < 0 {
		return nil, requestError("the table was dropped, or is no longer published")
	}
	// Streaming is blocked meanwhile, so lock waits and slow filters need timeouts. The table is locked before the MVCC
	// snapshot is taken, because a rewritten table looks empty to an older snapshot.
	var p *chunk
	_, err = s.db.Exec(ctx, "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY; SET LOCAL lock_timeout = '200ms'; "+
		"SET LOCAL statement_timeout = '45s'; SELECT FROM "+tables[at].From()+" LIMIT 0")
	if err == nil {
		p, err = s.readChunk(ctx, &tables[at], want)
	}
	if _, end := s.db.Exec(ctx, "ROLLBACK"); err == nil {
		err = end
	}
	if err != nil || p == nil {
		return nil, err
	}
	return p, nil
}

func (s *source) readChunk(ctx context.Context, t *catalog.PublishedTable, want debezium.Request) (*chunk, error) {
	var seen string
	if err := s.db.QueryRow(ctx, "SELECT pg_current_snapshot()::text").Scan(&seen); err != nil || s.missesStreamed(seen) {
		return nil, err
	}
	x, err := s.scanChunk(ctx, t, want)
	if err != nil {
		return nil, err
	}
	if len(x.key) == 0 { // its rows cannot be matched with streamed changes
		s.signals.blocking = want.Table
		return nil, nil
	}
	p := &chunk{shape: x.shape, watches: x.watches, end: debezium.ChunkEnd{Columns: x.shape.Table.Unique}}
	for range x.pageSize {
		row, err := x.next(nil)
		if err != nil {
			return nil, err
		}
		if p.end.Final = row == nil; p.end.Final {
			break
		}
		p.end.Last = x.keyOf(row)
		p.rows.Add(p.end.Last, row)
	}
	if err := x.close(); err != nil {
		return nil, err
	}
	if p.end.Final && want.Key != nil {
		if err := s.checkRowSecurity(ctx, t); err != nil {
			return nil, err
		}
	}
	// At the start of a WAL page the insert LSN points past the page header, which an idle server's stream never reaches.
	return p, s.db.QueryRow(ctx, `SELECT lsn - CASE WHEN lsn % pg_size_bytes(current_setting('wal_segment_size')) = 40 THEN 40
		WHEN lsn % current_setting('wal_block_size')::int = 24 THEN 24 ELSE 0 END FROM (SELECT (CASE WHEN pg_is_in_recovery()
		THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END - '0/0')::bigint) now(lsn)`).Scan(&p.watermark)
}

// checkRowSecurity fails a request if row security hides rows. The check may scan the whole table, so it runs only for
// the first and the last chunk.
func (s *source) checkRowSecurity(ctx context.Context, t *catalog.PublishedTable) error {
	problem, err := s.catalog.RowSecurity(ctx, t.OID)
	if problem != "" {
		return requestError(problem)
	}
	return err
}

// scanChunk starts a scan after the last key of the previous chunk.
func (s *source) scanChunk(ctx context.Context, t *catalog.PublishedTable, want debezium.Request) (*scan, error) {
	if want.Key == nil {
		if err := s.checkRowSecurity(ctx, t); err != nil {
			return nil, err
		}
	}
	condition, statement := want.Selection()
	x, err := s.newScan(ctx, s.db, t, statement)
	if err != nil && client.Code(err) == "" {
		return nil, requestError(err.Error()) // the caller detects a connection error by IsClosed
	}
	if err != nil {
		return nil, err
	}
	if len(x.key) == 0 && want.SurrogateKey != "" {
		if err := x.useSurrogateKey(ctx, want); err != nil {
			return nil, err
		}
	}
	if len(x.key) == 0 && want.Condition != "" && want.Condition != s.Overrides.ForTable(want.Table) {
		return nil, requestError("the table has no primary key or unique index; name a surrogate-key in the signal, or omit the filter")
	}
	s.expectRows(t.OID)
	if want.Key == nil && want.Condition == "" {
		s.expectAllRows(t)
	}
	x.pageSize, x.condition = int(s.Int("incremental.snapshot.chunk.size")), condition
	x.after = resumeKey(want.Key, want.Columns, x.shape.Table.Unique)
	return x, nil
}

// expectAllRows forgets what is known of the rows of a table whose snapshot is about to bring them all.
func (s *source) expectAllRows(t *catalog.PublishedTable) {
	if s.status.Values.ForgetTable(t.String()); s.doubted[t.OID] {
		s.layouts.ByOID(t.OID).Doubts = nil
		s.storeLayouts()
	}
}

// useSurrogateKey makes a column the key of a scan. Rows would be skipped if it were not unique.
func (x *scan) useSurrogateKey(ctx context.Context, want debezium.Request) error {
	t := x.shape.Table
	at := slices.IndexFunc(t.Columns, func(c change.Column) bool { return c.Name == strings.Trim(want.SurrogateKey, `"`) })
	if at < 0 {
		return requestError("the table has no column " + want.SurrogateKey + "; correct the signal's surrogate-key")
	}
	unique := true
	if want.Key == nil {
		if err := x.db.QueryRow(ctx, "SELECT count(*) = count(DISTINCT "+x.columns[at]+") FROM "+x.from).Scan(&unique); err != nil {
			return err
		}
	}
	if !unique {
		return requestError("the surrogate-key " + want.SurrogateKey + " has nulls or duplicates; name another column, or none")
	}
	x.key, t.Unique = []int{at}, []string{t.Columns[at].Name}
	return nil
}

// startBlockingSnapshot reads the requested table as the initial snapshot does, which needs no key but suspends the
// stream. All records read so far must have been returned to the worker.
func (s *source) startBlockingSnapshot(ctx context.Context) error {
	s.at.tables, s.at.repeated, s.at.only = &cursor{}, true, s.signals.blocking
	if err := s.closeReaders(); err != nil {
		return err
	}
	return s.takeSnapshot(ctx, plan{})
}

// blockingRequest returns the request that the running snapshot serves, or nil.
func (s *source) blockingRequest() *debezium.Request {
	if all := s.at.queue.Requests; len(all) > 0 && all[0].Table == s.at.only {
		return &all[0]
	}
	return nil
}

// deduplicate applies a change to the buffered chunk, so that no row is emitted after a newer change. records are those
// that the change produced.
func (s *source) deduplicate(t *change.Table, old, cells []change.Cell, records []*plugin.Record) {
	p := s.chunk
	if p == nil || p.shape.Table.Name != t.Name || p.shape.Table.Schema != t.Schema {
		return
	}
	var keys [][]string
	for _, row := range [][]change.Cell{old, cells} {
		if row == nil {
			continue
		}
		key, ok := keyIn(t, row, p.shape.Table.Unique)
		if !ok || !slices.EqualFunc(t.Columns, p.shape.Table.Columns, sameColumn) {
			s.chunk = nil // the row cannot be identified, so the chunk is read again
			return
		}
		keys = append(keys, key)
	}
	if !p.apply(keys[0], keys[len(keys)-1], old, cells, cells != nil && !debezium.HasNewRow(records)) {
		s.chunk = nil
	}
}

// apply drops a row whose key was from and is now to. If the change's record is skipped or omits unchanged TOAST values,
// the buffered row is still needed, and is updated instead. apply returns false if the chunk has to be read again.
func (p *chunk) apply(from, to []string, old, cells []change.Cell, skipped bool) bool {
	held, found := p.rows.Get(from)
	p.rows.Drop(from)
	p.rows.Drop(to)
	partial := slices.ContainsFunc(cells, func(c change.Cell) bool { return c.Kind == change.Same })
	needed := found && partial && old == nil
	if skipped {
		needed = found || p.rows.Had(to)
	}
	if !needed {
		return true
	}
	if partial && (!found || !slices.Equal(from, to)) { // after a key change, held may be a later row with the old key
		return false
	}
	row := slices.Clone(cells)
	for i := range row {
		if row[i].Kind == change.Same {
			row[i] = held[i]
		}
	}
	p.rows.Put(to, row)
	return true
}

func sameColumn(a, b change.Column) bool {
	return a.Name == b.Name && a.Type.Name == b.Type.Name && a.Modifier == b.Modifier
}
