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
	"github.com/weirstream/weir/connect/internal/sourcestate"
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

const lockNotAvailable = "55P03"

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
	if err = s.stepRequest(ctx); err == nil {
		return nil
	}
	switch code := client.Code(err); {
	case s.db.IsClosed(), code == "" && !errors.As(err, new(requestError)):
		return err
	case code == lockNotAvailable, strings.HasPrefix(code, "40"): // a lock, a deadlock, or a conflict with recovery
		s.signals.retryAt = time.Now().Add(lockBackoff)
		s.status.Retried(s.at.queue.Requests[0].Table, err)
	case strings.HasPrefix(code, "22") && s.HidesColumns():
		s.finishRequest(fmt.Errorf("the filter failed on a value (SQLSTATE %s); details are omitted, as they may quote a hidden column", code))
	default:
		s.finishRequest(s.Explain(err))
	}
	return nil
}

// stepRequest reads the next chunk of the running request, or emits the deletes of a repair.
func (s *source) stepRequest(ctx context.Context) error {
	step, err := s.repairer.Next(time.Now(), func(r debezium.Request) (sourcestate.Table, error) { return s.describeRepair(ctx, r.Table) })
	s.out, s.unsaved = append(s.out, step.Records...), s.unsaved || step.Finished
	if step.Read == nil {
		return err
	}
	_, err = client.Detached(ctx, func(ctx context.Context) (any, error) {
		return nil, s.withTable(ctx, step.Read.Table, func(t *catalog.PublishedTable) (err error) {
			s.chunk, err = s.readChunk(ctx, t, *step.Read)
			return err
		})
	})
	if err != nil {
		s.chunk = nil
	} else if s.chunk == nil {
		s.signals.retryAt = time.Now().Add(chunkBackoff)
	}
	return err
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
	at, first := s.momentOfChunk(), len(s.out)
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

// withTable calls read in a transaction that has locked a table.
func (s *source) withTable(ctx context.Context, name string, read func(*catalog.PublishedTable) error) error {
	tables, err := s.catalog.PublishedTables(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(tables, func(p catalog.PublishedTable) bool { return p.String() == name })
	if at < 0 {
		return requestError("the table was dropped, or is no longer published")
	}
	// Streaming is blocked meanwhile, so lock waits and slow filters need timeouts. The table is locked before the MVCC
	// snapshot is taken, because a rewritten table looks empty to an older snapshot.
	_, err = s.db.Exec(ctx, "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY; SET LOCAL lock_timeout = '200ms'; "+
		"SET LOCAL statement_timeout = '45s'; SELECT FROM "+tables[at].From()+" LIMIT 0")
	if err == nil {
		err = read(&tables[at])
	}
	if _, end := s.db.Exec(ctx, "ROLLBACK"); err == nil {
		err = end
	}
	return err
}

// readChunk reads the next chunk of a request. It returns nil if the read has to be retried.
func (s *source) readChunk(ctx context.Context, t *catalog.PublishedTable, want debezium.Request) (*chunk, error) {
	var seen string
	if err := s.db.QueryRow(ctx, "SELECT pg_current_snapshot()::text").Scan(&seen); err != nil || s.missesStreamed(seen) {
		return nil, err
	}
	x, err := s.scanChunk(ctx, t, want)
	if err != nil {
		return nil, err
	}
	if len(x.key) == 0 || want.SuspendsStream() { // its rows cannot be matched with streamed changes
		s.signals.blocking = want.Table
		return nil, nil
	}
	p := &chunk{shape: x.shape, watches: x.watches, end: debezium.ChunkEnd{Columns: x.signature(want)}}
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
	p.watermark, err = s.watermark(ctx)
	return p, err
}

// watermark returns an LSN that follows every transaction that is visible now. If none has ended since the last call, that call's LSN
// still does. A later one could lie in WAL that an idle server is in no hurry to flush.
func (s *source) watermark(ctx context.Context) (uint64, error) {
	var seen string
	var lsn uint64
	// At the start of a WAL page the insert LSN points past the page header, which an idle server's stream never reaches.
	err := s.db.QueryRow(ctx, `SELECT pg_current_snapshot()::text, lsn - CASE WHEN lsn % pg_size_bytes(current_setting('wal_segment_size')) = 40 THEN 40
		WHEN lsn % current_setting('wal_block_size')::int = 24 THEN 24 ELSE 0 END FROM (SELECT (CASE WHEN pg_is_in_recovery()
		THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END - '0/0')::bigint) now(lsn)`).Scan(&seen, &lsn)
	if err == nil && (seen != s.signals.seen || s.wal.Standby) { // a standby's snapshot does not list the open transactions
		s.signals.seen, s.signals.seenLSN = seen, lsn
	}
	return s.signals.seenLSN, err
}

// signature describes the key of a scan. A repair also starts over for another table or type, which may order the rows differently.
func (x *scan) signature(want debezium.Request) []string {
	t := x.shape.Table
	if want.Repair == nil {
		return t.Unique
	}
	all := append(slices.Clone(t.Unique), fmt.Sprint(x.table.OID))
	for _, at := range x.key {
		all = append(all, t.Columns[at].Type.Name)
	}
	return all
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
	x, err := s.newRequestScan(ctx, t, statement)
	if err != nil {
		return nil, err
	}
	if len(x.key) == 0 {
		if err := s.findKey(ctx, x, want); err != nil {
			return nil, err
		}
	}
	if len(x.key) > 0 {
		s.expectRows(t.OID)
	}
	if want.BeginsTable() {
		s.status.Values.ForgetTable(t.String())
	}
	x.pageSize, x.condition = int(s.Int("incremental.snapshot.chunk.size")), condition
	if want.Repair == nil {
		x.after = resumeKey(want.Key, want.Columns, x.shape.Table.Unique)
	} else if slices.Equal(want.Columns, x.signature(want)) {
		x.after = want.Key
	}
	return x, nil
}

// findKey gives the scan of a table without a unique index the key that a request allows, if there is one.
func (s *source) findKey(ctx context.Context, x *scan, want debezium.Request) error {
	switch {
	case want.SurrogateKey != "":
		return x.useKey(ctx, []string{strings.Trim(want.SurrogateKey, `"`)}, "the signal's surrogate-key", want.Key == nil)
	case want.Repair != nil && !want.Blocking:
		return x.useKey(ctx, x.shape.Table.Key, "message.key.columns", want.Key == nil)
	case want.Condition != "" && want.Condition != s.Overrides.ForTable(want.Table):
		return requestError("the table has no primary key or unique index; name a surrogate-key in the signal, or omit the filter")
	}
	return nil
}

// newRequestScan is newScan for a request, which a table that has no valid shape only ends.
func (s *source) newRequestScan(ctx context.Context, t *catalog.PublishedTable, statement string) (*scan, error) {
	x, err := s.newScan(ctx, s.db, t, statement)
	if err != nil && client.Code(err) == "" {
		return nil, requestError(err.Error()) // the caller detects a connection error by IsClosed
	}
	return x, err
}

// useKey makes the columns that a setting names the key of a scan. Rows would be skipped if they were not unique, which check verifies.
func (x *scan) useKey(ctx context.Context, names []string, setting string, check bool) error {
	t := x.shape.Table
	var selected []string
	for _, name := range names {
		at := slices.IndexFunc(t.Columns, func(c change.Column) bool { return c.Name == name })
		if at < 0 {
			return requestError("the table has no column " + name + "; correct " + setting)
		}
		x.key, selected = append(x.key, at), append(selected, x.columns[at])
	}
	unique, row := len(names) > 0, "ROW("+strings.Join(selected, ", ")+")"
	if check && unique {
		query := "SELECT count(*) = count(DISTINCT " + row + ") FILTER (WHERE " + row + " IS NOT NULL) FROM " + x.from
		if err := x.db.QueryRow(ctx, query).Scan(&unique); err != nil {
			return err
		}
	}
	if !unique {
		return requestError("the key (" + strings.Join(names, ", ") + ") has nulls or duplicates; correct " + setting)
	}
	t.Unique = names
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
