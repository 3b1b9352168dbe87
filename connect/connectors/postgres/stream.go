package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// maxBatchBytes limits the size of the changes in a batch.
const maxBatchBytes = 8 << 20

// fillTimeout is how long the batch after a full one may take to fill. During a backlog the server is often a moment behind the task, and
// each batch that ended there would be a transaction of its own.
const fillTimeout = 50 * time.Millisecond

// streamState is the state of a task while it is streaming.
type streamState struct {
	relations map[uint32]*relation // by OID
	described *relation            // by the last message, unless a change has followed
	inbox     []walMessage         // received but not yet processed
	tx        transaction
	resume    position // position within a transaction that was partially read before the task started

	reached bool // the stream has reached the snapshot's point
	chunk   *chunk
	recent  [10_000]uint32 // ring of the latest XIDs read

	transactionsRead int

	out     []*plugin.Record
	size    int
	pending []*plugin.Record // records of the open transaction, held for the next batch
	lookups lookups
	moment  change.Moment // of the last change
	rowBuffers
}

// rowBuffers are reused for the new and the old row.
type rowBuffers struct{ cells, oldCells []change.Cell }

// transaction is the database transaction being read.
type transaction struct {
	open      bool
	xid       int64
	time      time.Time
	lsn       uint64 // LSN of the last change
	count     int64  // number of changes at that LSN
	origin    string
	originLSN uint64
	invisible bool // queries have waited for it in vain

	before        position // the task's position when the transaction began
	first         int      // index of its first record in the batch
	changes, size int      // count and bytes of changes not yet returned to the worker
}

// follow opens the stream at the task's position.
func (s *source) follow(ctx context.Context) error {
	from := s.at.commit
	if s.unchecked {
		from = min(from, s.at.last.LSN)
	}
	stream, err := s.openStream(ctx, from)
	for end := time.Now().Add(slotHandoverTimeout); client.Code(err) == objectInUse && time.Now().Before(end) && ctx.Err() == nil; {
		env.Sleep(ctx, env.RealClock(), slotHandoverTimeout/50)
		stream, err = s.openStream(ctx, from)
	}
	if err != nil {
		return fmt.Errorf("follow slot %s: %w", s.Slot, err)
	}
	s.saved.commit, s.saved.time = s.at.commit, time.Now()
	s.stream, s.streamState = stream, streamState{relations: map[uint32]*relation{}, lookups: lookups{rows: map[lookup][][]byte{}}, resume: s.at}
	if !s.unchecked {
		return nil
	}
	s.unchecked = false
	return s.replay(ctx)
}

const (
	objectInUse         = "55006"
	slotHandoverTimeout = 5 * time.Second // the server may be slow to notice that an earlier connection has closed
)

// readChanges returns the next changes. A batch ends at a transaction boundary, unless the transaction is larger than a
// batch.
func (s *source) readChanges(ctx context.Context) (plugin.Batch, error) {
	s.out, s.size, s.pending, s.tx.first = s.pending, s.tx.size, nil, 0
	fillUntil := time.Now().Add(fillTimeout)
	for woken := false; ; woken = s.inbox == nil {
		done, err := s.handleMessages(ctx)
		if err == nil && !s.reached && (woken || !time.Now().Before(s.nextDeadline())) {
			var ready bool
			ready, err = s.idle(ctx)
			done = done || ready
		}
		if err != nil {
			return plugin.Batch{}, err
		}
		wait, ends := s.nextWait(fillUntil)
		if done || ends {
			full := s.snapshot == nil && s.full()
			s.stream.behind.Store(full)
			batch := s.endBatch()
			batch.Behind = full
			return batch, nil
		}
		timer := time.NewTimer(wait)
		s.inbox, err = s.stream.Next(ctx, timer.C)
		if timer.Stop(); err != nil {
			return s.interrupted(err)
		}
	}
}

// nextWait returns how long to wait for messages, and whether the batch ends instead. After a full batch, one ends by fillUntil even if
// it is empty, because the worker has been promised that it does not wait for changes.
func (s *source) nextWait(fillUntil time.Time) (wait time.Duration, ends bool) {
	wait = time.Until(s.nextDeadline())
	switch {
	case s.tx.open || s.stream.Waiting():
		return wait, false
	case !s.stream.behind.Load():
		return wait, len(s.out) > 0
	}
	wait = min(wait, time.Until(fillUntil))
	return wait, wait <= 0
}

// interrupted returns the complete transactions read before the context or the stream ended, or else the error. The
// next call resumes the open transaction, or gets the stream's error again.
func (s *source) interrupted(err error) (plugin.Batch, error) {
	if s.tx.first > 0 || len(s.out) > 0 && !s.tx.open {
		return s.endBatch(), nil
	}
	s.pending = s.out
	return plugin.Batch{}, s.streamError(err)
}

// endBatch ends a batch. An open transaction is held for the next one, unless it is alone in the batch.
func (s *source) endBatch() plugin.Batch {
	first := s.tx.first
	if first == 0 {
		s.tx.changes, s.tx.size = 0, 0
		return s.batch()
	}
	s.pending = slices.Clone(s.out[first:])
	return plugin.Batch{Records: s.out[:first:first], Positions: s.positions(s.tx.before)}
}

// idle runs the periodic work between messages. ready reports whether there is something to return to the worker.
func (s *source) idle(ctx context.Context) (ready bool, err error) {
	if err := s.watch(ctx); err != nil || s.tx.open {
		return false, err
	}
	if err := s.processSignals(ctx); err != nil {
		return false, err
	}
	beat, err := s.heartbeat(ctx)
	// Committing a new position lets the server recycle WAL that contains no captured changes.
	moved := s.at.commit != s.saved.commit && time.Since(s.saved.time) >= s.StatusInterval()
	return beat || moved || s.unsaved || s.wantsSnapshot() || len(s.out) > 0, err
}

// handleMessages processes the received messages until the batch is full.
func (s *source) handleMessages(ctx context.Context) (full bool, err error) {
	for len(s.inbox) > 0 && !full {
		m, records := s.inbox[0], len(s.out)
		s.inbox, s.lookups.used = s.inbox[1:], 0
		if err := s.handleMessage(ctx, m); err != nil {
			return false, err
		}
		if len(s.out) > records {
			s.count(m)
		}
		if !s.tx.open {
			if err := s.processSignals(ctx); err != nil {
				return false, err
			}
		}
		if len(s.inbox) == 0 {
			s.lookups.forget()
		}
		full = s.reached || s.full()
	}
	return full, nil
}

// count accounts for a message that produced records.
func (s *source) count(m walMessage) {
	size := len(m.Data) + s.lookups.used
	s.size += size
	if s.tx.open && m.Data[0] != 'B' {
		s.tx.changes++
		s.tx.size += size
	}
}

// full reports whether the batch has to end.
func (s *source) full() bool {
	if s.tx.open && s.tx.first == 0 {
		return s.tx.changes >= s.MaxBatchSize || s.tx.size >= maxBatchBytes
	}
	return len(s.out) >= s.MaxBatchSize || s.size >= maxBatchBytes
}

// batch returns the records read so far, with the current position.
func (s *source) batch() plugin.Batch {
	return plugin.Batch{Records: s.out, Positions: s.positions(s.at)}
}

// positions encodes a position for the worker, including the WAL's identity.
func (s *source) positions(at position) []plugin.Position {
	at.identity, at.publication, at.members = s.wal.At(at.end()), s.Publication, s.at.members
	s.saved.commit, s.saved.time, s.unsaved = at.commit, time.Now(), false
	return []plugin.Position{{Partition: s.server, Offset: s.naming.AddTo(s.signals.topic.AddTo(at.offset()))}}
}

// handleMessage processes one replication message.
func (s *source) handleMessage(ctx context.Context, m walMessage) error {
	if m.Data == "" {
		if !s.tx.open {
			s.at.commit = max(s.at.commit, m.LSN)
			s.reached = s.snapshot != nil && s.at.commit >= s.snapshot.point
		}
		return nil
	}
	if kind := m.Data[0]; kind == 'I' || kind == 'U' || kind == 'D' {
		return s.handleRow(ctx, m)
	}
	parsed, err := pglogrepl.Parse([]byte(m.Data))
	if err != nil {
		return fmt.Errorf("decode pgoutput message: %w", err)
	}
	switch x := parsed.(type) {
	case *pglogrepl.BeginMessage:
		s.handleBegin(m, x)
	case *pglogrepl.CommitMessage:
		s.handleCommit(m, x)
	case *pglogrepl.OriginMessage:
		s.tx.origin, s.tx.originLSN = x.Name, uint64(x.CommitLSN)
	case *pglogrepl.RelationMessage:
		s.handleRelation(x)
	case *pglogrepl.TypeMessage:
		s.catalog.RecordType(x)
	case *pglogrepl.TruncateMessage:
		return s.handleTruncate(ctx, m, x)
	case *pglogrepl.LogicalDecodingMessage:
		return s.handleLogicalMessage(m, x)
	}
	return nil
}

// handleBegin starts a transaction, unless it commits after the snapshot's point.
func (s *source) handleBegin(m walMessage, x *pglogrepl.BeginMessage) {
	if s.snapshot != nil && uint64(x.FinalLSN) >= s.snapshot.point {
		s.reached = true
		return
	}
	s.tx = transaction{open: true, xid: int64(x.Xid), time: x.CommitTime, before: s.at, first: len(s.out)}
	s.at.last, s.described = markOf(x), nil
	if !s.Flag("provide.transaction.metadata") {
		return
	}
	if id := fmt.Sprint(x.Xid); s.at.counts.ID != id {
		s.at.counts = change.Transaction{ID: id}
		s.out = append(s.out, s.maker.Boundary(s.transactionTopic(), &s.at.counts, false, m.LSN, x.CommitTime))
	}
}

func (s *source) handleCommit(m walMessage, x *pglogrepl.CommitMessage) {
	if s.at.counts.ID != "" {
		s.out = append(s.out, s.maker.Boundary(s.transactionTopic(), &s.at.counts, true, m.LSN, x.CommitTime))
	}
	s.at.advance(uint64(x.TransactionEndLSN))
	s.at.micros = x.CommitTime.UnixMicro()
	s.recent[s.transactionsRead%len(s.recent)] = uint32(s.tx.xid)
	s.transactionsRead++
	s.tx, s.resume = transaction{}, position{}
}

// transactionTopic returns the name of the transaction metadata topic.
func (s *source) transactionTopic() string {
	return s.maker.Name(s.String("topic.prefix"), s.String("topic.transaction"))
}

// trackChange advances the position past a change. It returns false if the change was read before the task started.
func (s *source) trackChange(m walMessage) bool {
	if s.described = nil; s.tx.lsn != m.LSN {
		s.tx.lsn, s.tx.count = m.LSN, 0
	}
	s.tx.count++
	r := &s.resume
	if r.xid != 0 && r.xid == s.tx.xid && (m.LSN < r.lsn || m.LSN == r.lsn && s.tx.count <= r.count) {
		return false
	}
	s.at.xid, s.at.lsn, s.at.count = s.tx.xid, s.tx.lsn, s.tx.count
	return true
}

// changeMetadata returns the source metadata of a change, which is valid until the next call. Transaction metadata counts the change under table.
func (s *source) changeMetadata(table string) *change.Moment {
	s.moment = change.Moment{
		Time: s.tx.time, Now: time.Now(), Snapshot: "false", Xid: s.tx.xid, LSN: s.tx.lsn, Last: s.at.commit, Origin: s.tx.origin, OriginLSN: s.tx.originLSN,
	}
	if s.at.counts.ID != "" {
		s.moment.Count = func() any { return s.at.counts.Count(table, s.tx.lsn) }
	}
	return &s.moment
}

// handleRow processes an insert, an update or a delete.
func (s *source) handleRow(ctx context.Context, m walMessage) error {
	if !s.trackChange(m) {
		return nil
	}
	if len(m.Data) < 6 {
		return fmt.Errorf("decode pgoutput message: %w", errShort)
	}
	id := uint32(m.Data[1])<<24 | uint32(m.Data[2])<<16 | uint32(m.Data[3])<<8 | uint32(m.Data[4])
	table, err := s.table(ctx, id)
	if err != nil || table == nil {
		return err
	}
	old, cells, err := s.decodeRows(m.Data[5:])
	if err != nil {
		return fmt.Errorf("row of %s: %w", table.Table, err)
	}
	if s.awaitsRows(table) {
		return nil
	}
	if err := s.reloadEnums(ctx, table, cells); err != nil {
		return err
	}
	if old, cells, err = s.completeRow(ctx, table, old, cells); err != nil {
		return err
	}
	if err := s.allowNulls(table, old, cells); err != nil {
		return err
	}
	op := byte(change.Update)
	switch m.Data[0] {
	case 'I':
		op = change.Create
	case 'D':
		op = change.Delete
	}
	if s.isSuperseded(table, old, cells) {
		return s.emitRemoval(ctx, table, old, cells)
	}
	return s.emitChange(ctx, table, op, old, cells)
}

// emitChange converts a change to records.
func (s *source) emitChange(ctx context.Context, table *relation, op byte, old, cells []change.Cell) (err error) {
	name := table.Table.String()
	if name == s.Signals {
		if op == change.Create {
			if err := s.handleSignalRow(ctx, table.Table, cells); err != nil {
				return err
			}
		}
		if !s.Captures(table.Table.Schema, table.Table.Name) {
			return nil
		}
	}
	if s.snapshot != nil && !s.at.repeated {
		if op, old, cells, err = s.filterChange(ctx, table.Table, op, old, cells); op == 0 {
			return err
		}
	}
	if s.unchanged(table, old, cells) {
		return nil
	}
	first := len(s.out)
	table.watches.Check(cells)
	s.out = table.Append(s.out, s.changeMetadata(name), op, old, cells)
	s.emitted(table, old, cells, s.out[first:])
	s.notePlaceholders(table, old, cells, s.out[first:])
	s.deduplicate(table.Table, old, cells, s.out[first:])
	return nil
}

// decodeRows decodes the old and the new row. Either is nil if the message lacks it.
func (b *rowBuffers) decodeRows(data string) (old, cells []change.Cell, err error) {
	if data[0] != 'N' {
		if b.oldCells, data, err = change.ReadTuple(data[1:], b.oldCells); err != nil {
			return nil, nil, err
		}
		old = b.oldCells
	}
	if data != "" {
		if b.cells, _, err = change.ReadTuple(data[1:], b.cells); err != nil {
			return nil, nil, err
		}
		cells = b.cells
	}
	return old, cells, nil
}

var errShort = errors.New("message is truncated")

// handleTruncate processes a TRUNCATE.
func (s *source) handleTruncate(ctx context.Context, m walMessage, x *pglogrepl.TruncateMessage) error {
	if !s.trackChange(m) {
		return nil
	}
	for _, id := range x.RelationIDs {
		table, err := s.table(ctx, id)
		if err != nil {
			return err
		}
		if table == nil || s.snapshot != nil && !s.at.repeated && s.snapshot.notStarted(s.at.tables, table.Table.String()) {
			continue
		}
		if s.chunk != nil && s.chunk.shape.Table.String() == table.Table.String() {
			s.chunk.rows.Clear()
		}
		s.truncated(id)
		s.out = table.Append(s.out, s.changeMetadata(table.Table.String()), change.Truncate, nil, nil)
	}
	return nil
}

// handleLogicalMessage processes a message from pg_logical_emit_message. A non-transactional one has its own position:
// its LSN is where it ends and the next WAL record, possibly a commit, begins.
func (s *source) handleLogicalMessage(m walMessage, x *pglogrepl.LogicalDecodingMessage) error {
	if x.Transactional && !s.trackChange(m) {
		return nil
	}
	if !x.Transactional && s.snapshot != nil && m.LSN > s.snapshot.point { // it is emitted after the snapshot
		s.reached = true
		return nil
	}
	if s.Prefixes.Includes(x.Prefix) {
		at := s.changeMetadata("LOGICAL_DECODING_MESSAGE")
		if !x.Transactional {
			at.Time, at.Xid, at.LSN = at.Now, 0, m.LSN
		}
		r, err := s.maker.Message(s.maker.Name(s.String("topic.prefix"), "message"), at, x.Prefix, string(x.Content))
		if err != nil {
			return err
		}
		s.out = append(s.out, r)
	}
	if !x.Transactional {
		s.at.commit = max(s.at.commit, m.LSN)
	}
	return nil
}
