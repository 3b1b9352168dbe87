package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/wal"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// largestBatch bounds the text of the changes in a batch.
const largestBatch = 8 << 20

// follower is what a task knows while it follows the log.
type follower struct {
	relations map[uint32]*relation // by OID
	rest      []wal.Message        // that were received and not yet read
	tx        transaction
	resume    place // a transaction that was read in part before the task began

	reached bool // the point of the snapshot
	part    *part
	recent  [10_000]uint32 // the last transactions that were read, if there may be signals

	transactionsRead int

	out       []*plugin.Record
	size      int
	pending   []*plugin.Record // of the open transaction, for the next batch
	cells, or []change.Cell    // used again for each row: the new one and the old one
}

// transaction is one of the server that is being read.
type transaction struct {
	open      bool
	xid       int64
	time      time.Time
	lsn       uint64 // of the last change, and
	count     int64  // how many changes had it
	origin    string
	originLSN uint64

	before        place // where the task was when it began
	first         int   // index of its first record in the batch
	changes, size int   // of it that the worker has not been given
}

// follow opens the stream where the task is.
func (s *source) follow(ctx context.Context) error {
	from := s.at.commit
	if s.unchecked {
		from = min(from, s.at.last.LSN)
	}
	stream, err := s.openStream(ctx, from)
	for end := time.Now().Add(handOver); client.Code(err) == inUse && time.Now().Before(end) && ctx.Err() == nil; {
		env.Sleep(ctx, env.RealClock(), handOver/50)
		stream, err = s.openStream(ctx, from)
	}
	if err != nil {
		return fmt.Errorf("follow slot %s: %w", s.Slot, err)
	}
	s.saved.commit, s.saved.time = s.at.commit, time.Now()
	s.stream, s.follower = stream, follower{relations: map[uint32]*relation{}, resume: s.at}
	if !s.unchecked {
		return nil
	}
	s.unchecked = false
	return s.replay(ctx)
}

const (
	inUse    = "55006"
	handOver = 5 * time.Second // the server may take a while to see that an earlier connection has ended
)

// changes returns the next changes. A batch ends with a transaction of the server, unless that
// is larger than a batch.
func (s *source) changes(ctx context.Context) (plugin.Batch, error) {
	s.out, s.size, s.pending, s.tx.first = s.pending, s.tx.size, nil, 0
	for woken := false; ; woken = s.rest == nil {
		done, err := s.takeAll(ctx)
		if err == nil && !s.reached && (woken || !time.Now().Before(s.due())) {
			var told bool
			told, err = s.idle(ctx)
			done = done || told
		}
		if err != nil {
			return plugin.Batch{}, err
		}
		if done || len(s.out) > 0 && !s.tx.open && !s.stream.Waiting() {
			return s.cut(), nil
		}
		late := time.NewTimer(time.Until(s.due()))
		s.rest, err = s.stream.Next(ctx, late.C)
		if late.Stop(); err != nil {
			return s.interrupted(err)
		}
	}
}

// interrupted returns the whole transactions that were read before the context or the stream ended, and
// else the error. The next call goes on with the open transaction, or finds the stream's error again.
func (s *source) interrupted(err error) (plugin.Batch, error) {
	if s.tx.first > 0 || len(s.out) > 0 && !s.tx.open {
		return s.cut(), nil
	}
	s.pending = s.out
	return plugin.Batch{}, s.streamError(err)
}

// cut ends a batch. An open transaction is kept for the next one, unless it has the batch to itself.
func (s *source) cut() plugin.Batch {
	first := s.tx.first
	if first == 0 {
		s.tx.changes, s.tx.size = 0, 0
		return s.batch()
	}
	s.pending = slices.Clone(s.out[first:])
	return plugin.Batch{Records: s.out[:first:first], Positions: s.positions(s.tx.before)}
}

// idle does what is due while the server has nothing to say. told means that there is something
// for the worker.
func (s *source) idle(ctx context.Context) (told bool, err error) {
	if err := s.watch(ctx); err != nil || s.tx.open {
		return false, err
	}
	if err := s.between(ctx); err != nil {
		return false, err
	}
	beat, err := s.heartbeat(ctx)
	// A new position lets the server forget log that has no changes.
	moved := s.at.commit != s.saved.commit && time.Since(s.saved.time) >= s.Status()
	return beat || moved || s.unsaved || s.lapse != nil || len(s.out) > 0, err
}

// takeAll reads the messages that were received, until a batch is full.
func (s *source) takeAll(ctx context.Context) (full bool, err error) {
	for len(s.rest) > 0 && !full {
		m, records := s.rest[0], len(s.out)
		s.rest = s.rest[1:]
		if err := s.take(ctx, m); err != nil {
			return false, err
		}
		if len(s.out) > records {
			s.count(m)
		}
		if !s.tx.open {
			if err := s.between(ctx); err != nil {
				return false, err
			}
		}
		full = s.reached || s.full()
	}
	return full, nil
}

// count notes a message that has made records.
func (s *source) count(m wal.Message) {
	s.size += len(m.Data)
	if s.tx.open && m.Data[0] != 'B' {
		s.tx.changes++
		s.tx.size += len(m.Data)
	}
}

// full reports whether the batch has to end.
func (s *source) full() bool {
	if s.tx.open && s.tx.first == 0 {
		return s.tx.changes >= s.Most || s.tx.size >= largestBatch
	}
	return len(s.out) >= s.Most || s.size >= largestBatch
}

// batch gives the worker what was read.
func (s *source) batch() plugin.Batch {
	return plugin.Batch{Records: s.out, Positions: s.positions(s.at)}
}

// positions returns a place as the worker stores it, with the identity of the log.
func (s *source) positions(at place) []plugin.Position {
	at.log, at.publication, at.members = s.wal.At(at.end()), s.Publication, s.at.members
	s.saved.commit, s.saved.time, s.unsaved = at.commit, time.Now(), false
	return []plugin.Position{{Partition: s.server, Offset: s.signals.topic.AddTo(at.offset())}}
}

// take reads one message of the server.
func (s *source) take(ctx context.Context, m wal.Message) error {
	if m.Data == "" {
		if !s.tx.open {
			s.at.commit = max(s.at.commit, m.LSN)
			s.reached = s.snapshot != nil && s.at.commit >= s.snapshot.point
		}
		return nil
	}
	if kind := m.Data[0]; kind == 'I' || kind == 'U' || kind == 'D' {
		return s.row(ctx, m)
	}
	parsed, err := pglogrepl.Parse([]byte(m.Data))
	if err != nil {
		return fmt.Errorf("message of the server: %w", err)
	}
	switch x := parsed.(type) {
	case *pglogrepl.BeginMessage:
		s.beginning(m, x)
	case *pglogrepl.CommitMessage:
		s.commit(m, x)
	case *pglogrepl.OriginMessage:
		s.tx.origin, s.tx.originLSN = x.Name, uint64(x.CommitLSN)
	case *pglogrepl.RelationMessage:
		s.describe(x)
	case *pglogrepl.TypeMessage:
		s.catalog.Announce(x)
	case *pglogrepl.TruncateMessage:
		return s.truncate(ctx, m, x)
	case *pglogrepl.LogicalDecodingMessage:
		return s.message(m, x)
	}
	return nil
}

// beginning begins a transaction, unless it is one behind the point of a snapshot.
func (s *source) beginning(m wal.Message, x *pglogrepl.BeginMessage) {
	if s.snapshot != nil && uint64(x.FinalLSN) >= s.snapshot.point {
		s.reached = true
		return
	}
	s.tx = transaction{open: true, xid: int64(x.Xid), time: x.CommitTime, before: s.at, first: len(s.out)}
	s.at.last = markOf(x)
	if id := fmt.Sprint(x.Xid); s.Flag("provide.transaction.metadata") && s.at.counts.ID != id {
		s.at.counts = change.Transaction{ID: id}
		s.out = append(s.out, s.maker.Boundary(s.transactions(), &s.at.counts, false, m.LSN, x.CommitTime))
	}
}

func (s *source) commit(m wal.Message, x *pglogrepl.CommitMessage) {
	if s.at.counts.ID != "" {
		s.out = append(s.out, s.maker.Boundary(s.transactions(), &s.at.counts, true, m.LSN, x.CommitTime))
	}
	s.at.pass(uint64(x.TransactionEndLSN))
	s.at.micros = x.CommitTime.UnixMicro()
	if s.Signals != "" || s.signals.topic.Active() {
		s.recent[s.transactionsRead%len(s.recent)] = uint32(s.tx.xid)
		s.transactionsRead++
	}
	s.tx, s.resume = transaction{}, place{}
}

// transactions is the topic with the beginnings and ends of transactions.
func (s *source) transactions() string {
	return s.maker.Name(s.String("topic.prefix"), s.String("topic.transaction"))
}

// fresh notes a change, and says whether it was not read before the task began.
func (s *source) fresh(m wal.Message) bool {
	if s.tx.lsn != m.LSN {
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

// moment is where a change stands. table is what its transaction counts it under.
func (s *source) moment(table string) *change.Moment {
	at := &change.Moment{
		Time: s.tx.time, Now: time.Now(), Snapshot: "false", Xid: s.tx.xid, LSN: s.tx.lsn, Last: s.at.commit, Origin: s.tx.origin, OriginLSN: s.tx.originLSN,
	}
	if s.at.counts.ID != "" {
		at.Count = func() any { return s.at.counts.Count(table, s.tx.lsn) }
	}
	return at
}

// row reads an insert, an update or a delete.
func (s *source) row(ctx context.Context, m wal.Message) error {
	if !s.fresh(m) {
		return nil
	}
	if len(m.Data) < 6 {
		return fmt.Errorf("message of the server: %w", errShort)
	}
	id := uint32(m.Data[1])<<24 | uint32(m.Data[2])<<16 | uint32(m.Data[3])<<8 | uint32(m.Data[4])
	table, err := s.table(ctx, id)
	if err != nil || table == nil {
		return err
	}
	old, cells, err := s.cellsOf(m.Data[5:])
	if err != nil {
		return fmt.Errorf("row of %s: %w", table.Table, err)
	}
	if cells != nil && s.fills {
		if err := s.fill(ctx, table, old, cells); err != nil {
			return err
		}
	}
	if err := s.fit(ctx, table, old, cells); err != nil {
		return err
	}
	op := byte(change.Update)
	switch m.Data[0] {
	case 'I':
		op = change.Create
	case 'D':
		op = change.Delete
	}
	return s.change(ctx, table, op, old, cells)
}

// change makes the records of a change.
func (s *source) change(ctx context.Context, table *relation, op byte, old, cells []change.Cell) (err error) {
	if name := table.Table.String(); name == s.Signals {
		if op == change.Create {
			if err := s.signalRow(ctx, table.Table, cells); err != nil {
				return err
			}
		}
		if !s.Chosen(table.Table.Schema, table.Table.Name) {
			return nil
		}
	}
	if s.snapshot != nil && !s.at.repeated {
		if op, old, cells, err = s.split(ctx, table.Table, op, old, cells); op == 0 {
			return err
		}
	}
	if s.unchanged(table, old, cells) {
		return nil
	}
	s.touched(table.Table, old, cells)
	s.out = table.Append(s.out, s.moment(table.Table.String()), op, old, cells)
	return nil
}

// cellsOf reads the old row and the new one, nil for one that is not there.
func (s *source) cellsOf(data string) (old, cells []change.Cell, err error) {
	if data[0] != 'N' {
		if s.or, data, err = change.ReadTuple(data[1:], s.or); err != nil {
			return nil, nil, err
		}
		old = s.or
	}
	if data != "" {
		if s.cells, _, err = change.ReadTuple(data[1:], s.cells); err != nil {
			return nil, nil, err
		}
		cells = s.cells
	}
	return old, cells, nil
}

var errShort = errors.New("it ends too early")

// truncate reads that tables were emptied.
func (s *source) truncate(ctx context.Context, m wal.Message, x *pglogrepl.TruncateMessage) error {
	if !s.fresh(m) {
		return nil
	}
	for _, id := range x.RelationIDs {
		table, err := s.table(ctx, id)
		if err != nil {
			return err
		}
		if table == nil || s.snapshot != nil && !s.at.repeated && s.snapshot.ahead(s.at.tables, table.Table.String()) {
			continue
		}
		if s.part != nil && s.part.shape.Table.String() == table.Table.String() {
			s.part.rows.Clear()
		}
		s.out = table.Append(s.out, s.moment(table.Table.String()), change.Truncate, nil, nil)
	}
	return nil
}

// message reads what a program wrote into the log. Outside of transactions, it has a place of
// its own: its LSN is where it ends and the next record begins, which may be a commit.
func (s *source) message(m wal.Message, x *pglogrepl.LogicalDecodingMessage) error {
	if x.Transactional && !s.fresh(m) {
		return nil
	}
	if !x.Transactional && s.snapshot != nil && m.LSN > s.snapshot.point { // it comes after the rows
		s.reached = true
		return nil
	}
	if s.Prefixes.Has(x.Prefix) {
		at := s.moment("LOGICAL_DECODING_MESSAGE")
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
